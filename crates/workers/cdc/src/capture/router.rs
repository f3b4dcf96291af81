//! Turns changes and logical messages into events, or into dead letters if that fails.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, valid_topic_name};
use flotilla_client::admin::ChangeCounts;
use flotilla_client::{ProducerRecord, TopicName};
use flotilla_postgres::pgoutput::{LogicalMessage, OldRow};

use crate::change::{Change, ChangeKind, Origin};
use crate::dead_letter::DeadLetters;
use crate::error::CaptureError;
use crate::event::Event;
use crate::events::EventWriter;
use crate::outbox::OutboxRouter;
use crate::row_events;
use crate::tables::Captured;

pub(super) struct Router {
    settings: Arc<ConnectorSettings>,
    events: EventWriter,
    outbox: Option<OutboxRouter>,
    dead_letters: Arc<DeadLetters>,
}

impl Router {
    pub(super) fn new(settings: Arc<ConnectorSettings>, dead_letters: Arc<DeadLetters>) -> Self {
        Self {
            events: EventWriter::new(ConnectorSettings::clone(&settings)),
            outbox: settings.outbox.clone().map(OutboxRouter::new),
            settings,
            dead_letters,
        }
    }

    /// The event at the beginning of a transaction, if these are configured.
    pub(super) fn begin_event(&mut self, origin: &Origin) -> Option<Event> {
        self.events.begin(origin)
    }

    /// The event at the end of a transaction, if these are configured.
    pub(super) fn end_event(&mut self, origin: &Origin, tables: &[(String, u64)]) -> Option<Event> {
        self.events.end(origin, tables)
    }

    /// The event of a heartbeat, if these are configured.
    pub(super) fn heartbeat_event(&self, now_ms: i64) -> Option<Event> {
        self.events.heartbeat(now_ms)
    }

    /// The events of a change. A change that cannot be converted goes to the dead-letter topic.
    pub(super) async fn route_change(
        &mut self,
        captured: &Captured,
        change: &Change<'_>,
        counts: &mut ChangeCounts,
    ) -> Result<Vec<Event>, CaptureError> {
        let events = match (captured, &self.outbox) {
            (Captured::Outbox(_), Some(outbox)) => outbox.route(change),
            _ => match (self.events.write(change), &self.settings.rows) {
                (Ok(events), Some(rows)) => row_events::rows(rows, events),
                (events, _) => events,
            },
        };
        match events {
            Ok(events) => Ok(events),
            Err(error) => {
                self.reject(letter(change), &error.to_string(), counts)
                    .await
            }
        }
    }

    /// The events of a logical message. A message for the outbox that cannot be converted goes to the dead-letter topic.
    pub(super) async fn route_message(
        &mut self,
        message: LogicalMessage,
        origin: &Origin,
        counts: &mut ChangeCounts,
    ) -> Result<Vec<Event>, CaptureError> {
        let outbox = self.settings.outbox.as_ref();
        let prefix = outbox.and_then(|outbox| outbox.message_prefix.as_deref());
        if prefix != Some(message.prefix.as_str()) {
            let event = self
                .events
                .message(&message.prefix, &message.content, origin);
            return Ok(event.into_iter().collect());
        }
        let Some(outbox) = &self.outbox else {
            return Ok(Vec::new());
        };
        match outbox.route_message(&message.content, origin) {
            Ok(events) => Ok(events),
            Err(error) => {
                let letter = ProducerRecord::new(letter_topic(&message.prefix), message.content);
                self.reject(letter, &error.to_string(), counts).await
            }
        }
    }

    /// Stores a dead letter in place of the events.
    async fn reject(
        &self,
        letter: ProducerRecord,
        reason: &str,
        counts: &mut ChangeCounts,
    ) -> Result<Vec<Event>, CaptureError> {
        let stored = self.dead_letters.store(&[letter], reason).await;
        stored.map_err(CaptureError::Permanent)?;
        counts.dead_lettered += 1;
        Ok(Vec::new())
    }
}

/// The values of a row as JSON, for the dead-letter topic.
fn letter(change: &Change<'_>) -> ProducerRecord {
    let row = match change.kind {
        ChangeKind::Read { row, .. } => Some(row),
        ChangeKind::Insert { new } | ChangeKind::Update { new, .. } => Some(new),
        ChangeKind::Delete { old } => Some(OldRow::row(old)),
        ChangeKind::Truncate => None,
    };
    let values = row.map(|row| {
        let values = change.table.columns.iter().zip(&row.0);
        let values = values.map(|(column, value)| (column.name.clone(), value.text().into()));
        values.collect::<serde_json::Map<_, _>>()
    });
    let text = serde_json::Value::from(values.unwrap_or_default()).to_string();
    ProducerRecord::new(letter_topic(&change.table.full_name()), Bytes::from(text))
}

/// A topic name for the source of a dead letter.
fn letter_topic(place: &str) -> TopicName {
    let name = TopicName::parse(&valid_topic_name(place));
    name.unwrap_or_else(|_| TopicName::parse("unknown").expect("invariant: it is a name"))
}
