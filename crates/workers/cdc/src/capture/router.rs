//! Turns changes and logical messages into events, or into dead letters if that fails.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, valid_topic_name};
use flotilla_client::admin::ChangeCounts;
use flotilla_client::{ProducerRecord, TopicName};
use flotilla_postgres::Session;
use flotilla_postgres::pgoutput::{LogicalMessage, OldRow};

use super::cautions::Cautions;
use crate::change::{Change, ChangeKind, Origin};
use crate::dead_letter::DeadLetters;
use crate::error::CaptureError;
use crate::event::{Event, EventError};
use crate::events::{Losses, shown_row};
use crate::pipeline::{Pipeline, conceals_columns, visible_part};
use crate::progress::Progress;
use crate::tables::Captured;

pub(super) struct Router {
    settings: Arc<ConnectorSettings>,
    pipeline: Pipeline,
    cautions: Cautions,
    dead_letters: Arc<DeadLetters>,
}

/// An event that belongs to no table.
pub(super) enum Marker<'a> {
    Begin(&'a Origin),
    /// The end of a transaction, with the number of changes of each table.
    End(&'a Origin, &'a [(String, u64)]),
    Heartbeat {
        now_ms: i64,
    },
}

impl Router {
    pub(super) fn new(settings: Arc<ConnectorSettings>, dead_letters: Arc<DeadLetters>) -> Self {
        Self {
            pipeline: Pipeline::new(&settings),
            cautions: Cautions::new(),
            settings,
            dead_letters,
        }
    }

    /// The event of a marker, if these are configured.
    pub(super) async fn route_marker(
        &mut self,
        marker: Marker<'_>,
        counts: &mut ChangeCounts,
    ) -> Result<Option<Event>, CaptureError> {
        let (place, event) = match marker {
            Marker::Begin(origin) => ("transaction", self.pipeline.begin(origin)),
            Marker::End(origin, tables) => ("transaction", self.pipeline.end(origin, tables)),
            Marker::Heartbeat { now_ms } => ("heartbeat", self.pipeline.heartbeat(now_ms)),
        };
        match event {
            Ok(event) => Ok(event),
            Err(error) => {
                let letter = ProducerRecord::new(letter_topic(place), Bytes::from_static(b"{}"));
                // Every transaction comes here, so the rare case must not enlarge the future.
                Box::pin(self.reject(letter, &error, counts)).await?;
                Ok(None)
            }
        }
    }

    /// The events of a change. A change that cannot be converted goes to the dead-letter topic.
    pub(super) async fn route_change(
        &mut self,
        captured: &Captured,
        change: &Change<'_>,
        counts: &mut ChangeCounts,
    ) -> Result<Vec<Event>, CaptureError> {
        let events = match captured {
            Captured::Outbox(_) => self.pipeline.outbox_events(change),
            Captured::Rows(_) => self.pipeline.table_events(change),
        };
        match events {
            Ok(events) => Ok(events),
            Err(error) => self.reject(self.letter(change), &error, counts).await,
        }
    }

    /// The events of a logical message. A message that cannot be converted goes to the dead-letter topic.
    pub(super) async fn route_message(
        &mut self,
        message: LogicalMessage,
        origin: &Origin,
        counts: &mut ChangeCounts,
    ) -> Result<Vec<Event>, CaptureError> {
        let outbox = self.settings.outbox.as_ref();
        let prefix = outbox.and_then(|outbox| outbox.message_prefix.as_deref());
        let events = if prefix == Some(message.prefix.as_str()) {
            self.pipeline
                .outbox_message_events(&message.content, origin)
        } else {
            let event = self
                .pipeline
                .message(&message.prefix, &message.content, origin);
            event.map(Vec::from_iter)
        };
        match events {
            Ok(events) => Ok(events),
            Err(error) => {
                let content = match conceals_columns(&self.settings) {
                    true => Bytes::from_static(b"{}"),
                    false => message.content,
                };
                let letter = ProducerRecord::new(letter_topic(&message.prefix), content);
                self.reject(letter, &error, counts).await
            }
        }
    }

    /// Looks for tables whose events have ambiguous topics or keys, if that is due.
    pub(super) async fn check_tables(
        &mut self,
        session: &Session,
        progress: &Progress,
    ) -> Result<(), CaptureError> {
        Ok(self
            .cautions
            .refresh(session, &self.settings, progress)
            .await?)
    }

    /// What events lack, for the state of the connector. Empty if they lack nothing.
    pub(super) fn warning(&self) -> String {
        let cautions = self.cautions.warnings().iter().cloned();
        let warnings: Vec<_> = cautions.chain(self.pipeline.losses().warnings()).collect();
        warnings.join("; ")
    }

    pub(super) fn losses(&self) -> &Losses {
        self.pipeline.losses()
    }

    fn letter(&self, change: &Change<'_>) -> ProducerRecord {
        let Some((table, row)) = visible_part(&self.settings, change) else {
            return letter(&self.settings, change);
        };
        let part = Change {
            table: &table,
            kind: ChangeKind::Insert { new: &row },
            origin: change.origin,
        };
        letter(&self.settings, &part)
    }

    /// Stores a dead letter in place of the events.
    async fn reject(
        &self,
        letter: ProducerRecord,
        error: &EventError,
        counts: &mut ChangeCounts,
    ) -> Result<Vec<Event>, CaptureError> {
        let stored = self.dead_letters.store(&[letter], &error.0).await;
        stored.map_err(CaptureError::Permanent)?;
        counts.dead_lettered += 1;
        Ok(Vec::new())
    }
}

/// The values of a row as JSON, for the dead-letter topic.
fn letter(settings: &ConnectorSettings, change: &Change<'_>) -> ProducerRecord {
    let row = match change.kind {
        ChangeKind::Read { row, .. } => Some(row),
        ChangeKind::Insert { new } | ChangeKind::Update { new, .. } => Some(new),
        ChangeKind::Delete { old } => Some(OldRow::row(old)),
        ChangeKind::Truncate => None,
    };
    let text = row.map_or_else(
        || "{}".to_owned(),
        |row| shown_row(settings, change.table, row),
    );
    ProducerRecord::new(letter_topic(&change.table.full_name()), Bytes::from(text))
}

/// A topic name for the source of a dead letter.
fn letter_topic(place: &str) -> TopicName {
    let name = TopicName::parse(&valid_topic_name(place));
    name.unwrap_or_else(|_| TopicName::parse("unknown").expect("invariant: it is a name"))
}
