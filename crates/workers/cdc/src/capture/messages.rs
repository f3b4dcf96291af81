//! Handles messages that applications and connectors write into the log of the database.

use flotilla_client::ProducerRecord;
use flotilla_client::admin::ConnectorDescription;
use flotilla_postgres::Lsn;
use flotilla_postgres::pgoutput::LogicalMessage;

use super::Capture;
use super::changes::letter_topic;
use crate::change::Origin;
use crate::copy::MESSAGE_PREFIX;
use crate::error::Problem;
use crate::event::Event;
use crate::position::Part;
use crate::steps::StepEnd;

/// Content of the heartbeats of a connector. Others can capture the same database.
pub(super) fn heartbeat(connector: &ConnectorDescription) -> String {
    format!("heartbeat {}", connector.name)
}

impl Capture {
    pub(super) async fn on_logical_message(
        &mut self,
        message: LogicalMessage,
    ) -> Result<(), Problem> {
        if message.prefix == MESSAGE_PREFIX {
            return self.on_own_message(&message).await;
        }
        if !self.captures_changes() {
            return Ok(());
        }
        // Also messages without an event count, so that changes keep their numbers if the configuration changes.
        if let Some(transaction) = &mut self.transaction {
            transaction.number += 1;
        }
        let origin = self.message_origin(message.lsn);
        let outbox = self.settings.outbox.as_ref();
        let prefix = outbox.and_then(|outbox| outbox.message_prefix.as_deref());
        let events = if prefix == Some(message.prefix.as_str()) {
            self.route_message(message, &origin).await?
        } else {
            let content = (message.prefix.as_str(), &message.content);
            self.writer.message(content, &origin).into_iter().collect()
        };
        match &self.transaction {
            _ if events.is_empty() => Ok(()),
            Some(_) => self.send(events, origin.order).await,
            None => self.send_alone(events, origin.lsn).await,
        }
    }

    async fn on_own_message(&mut self, message: &LogicalMessage) -> Result<(), Problem> {
        if self.transaction.is_none()
            && message.content == heartbeat(&self.connector)
            && let Some(event) = self.writer.heartbeat((self.tools.clock)().as_millis())
        {
            if self.sink.knows(&event.topic) {
                return self.send_alone(vec![event], message.lsn).await;
            }
            match self.open_topic(&event).await {
                // The creator of the connector has no permission to write to this topic.
                Err(Problem::Lasting(error)) => tracing::warn!(error, "heartbeats have no events"),
                opened => {
                    opened?;
                    return self.send_alone(vec![event], message.lsn).await;
                }
            }
        }
        self.on_reached(message.lsn);
        self.write_copied().await
    }

    /// Sends events that do not belong to a transaction. `lsn` is the end of their message, where the next transaction can
    /// begin.
    async fn send_alone(&mut self, events: Vec<Event>, lsn: Lsn) -> Result<(), Problem> {
        let now_ms = (self.tools.clock)().as_millis();
        let step = self.steps.begin(now_ms.saturating_mul(1_000));
        let part = Part::Change {
            commit: Lsn::new(lsn.get().saturating_sub(1)),
            number: u64::MAX,
        };
        self.write(events, part, (step, 0), now_ms).await?;
        self.reached = self.reached.max(lsn);
        self.steps.end(step, StepEnd::Captured(lsn));
        self.finish_steps();
        Ok(())
    }

    /// The events of a message for the outbox. One that has none goes to the dead-letter topic.
    async fn route_message(
        &mut self,
        message: LogicalMessage,
        origin: &Origin,
    ) -> Result<Vec<Event>, Problem> {
        let Some(outbox) = &self.outbox else {
            return Ok(Vec::new());
        };
        match outbox.route_message(&message.content, origin) {
            Ok(events) => Ok(events),
            Err(error) => {
                let record = ProducerRecord::new(letter_topic(&message.prefix), message.content);
                let stored = self.dead_letters.store(&[record], &error.to_string()).await;
                stored.map_err(Problem::Lasting)?;
                self.counts.dead_lettered += 1;
                Ok(Vec::new())
            }
        }
    }

    /// `order` is the place of the message in its transaction, if it has one.
    fn message_origin(&self, lsn: Lsn) -> Origin {
        if let Some(transaction) = &self.transaction {
            return Origin {
                order: transaction.number,
                ..self.origin(transaction, lsn)
            };
        }
        let now_ms = (self.tools.clock)().as_millis();
        Origin {
            lsn,
            previous_end: self.previous_end,
            committed_at_micros: now_ms.saturating_mul(1_000),
            captured_at_ms: now_ms,
            ..Origin::default()
        }
    }
}
