//! Handles the events of the replication stream.

use std::collections::BTreeMap;

use bytes::Bytes;
use flotilla_cdc_config::{CopyMode, valid_topic_name};
use flotilla_client::{ProducerRecord, TopicName};
use flotilla_postgres::pgoutput::{Begin, Message, OldRow, RelationId, decode};
use flotilla_postgres::{Lsn, ReplicationEvent};

use super::Capture;
use crate::change::{Change, ChangeKind, Origin};
use crate::error::Problem;
use crate::event::Event;
use crate::position::Part;
use crate::row_events;
use crate::steps::StepEnd;
use crate::tables::Captured;

/// The transaction whose changes are being received.
pub(super) struct Transaction {
    begin: Begin,
    step: u64,
    /// Number of its changes, also of those that are not selected.
    pub(super) number: u64,
    /// Number of its changes by table.
    tables: BTreeMap<RelationId, u64>,
}

impl Capture {
    pub(super) async fn on_event(&mut self, event: ReplicationEvent) -> Result<(), Problem> {
        match event {
            ReplicationEvent::Data { start, message } => {
                let message =
                    decode(message).map_err(|error| Problem::Lasting(error.to_string()))?;
                self.on_message(start, message).await
            }
            ReplicationEvent::Reached(position) => {
                self.on_reached(position);
                Ok(())
            }
        }
    }

    /// There is nothing more to capture before this position.
    pub(super) fn on_reached(&mut self, position: Lsn) {
        if self.transaction.is_some() || position <= self.reached {
            return;
        }
        self.reached = position;
        let now = (self.tools.clock)().as_millis();
        self.steps.reach(position, now.saturating_mul(1_000));
        self.finish_steps();
    }

    async fn on_message(&mut self, lsn: Lsn, message: Message) -> Result<(), Problem> {
        match message {
            Message::Begin(begin) => self.on_begin(begin).await?,
            Message::Commit(commit) => self.on_commit(commit.end).await?,
            Message::Relation(relation) => {
                self.tables
                    .learn(&relation, &self.settings, &self.session)
                    .await?;
            }
            Message::Insert { relation, new } => {
                self.counts.inserts += 1;
                self.on_change(relation, lsn, ChangeKind::Insert { new: &new })
                    .await?;
            }
            Message::Update { relation, old, new } => {
                self.counts.updates += 1;
                let kind = ChangeKind::Update {
                    old: old.as_ref(),
                    new: &new,
                };
                self.on_change(relation, lsn, kind).await?;
            }
            Message::Delete { relation, old } => {
                self.counts.deletes += 1;
                self.on_change(relation, lsn, ChangeKind::Delete { old: &old })
                    .await?;
            }
            Message::Truncate { relations } => {
                self.counts.truncates += 1;
                for relation in relations {
                    self.on_change(relation, lsn, ChangeKind::Truncate).await?;
                }
            }
            Message::Logical(message) => self.on_logical_message(message).await?,
            Message::Origin { .. } | Message::Type { .. } => {}
        }
        Ok(())
    }

    async fn on_begin(&mut self, begin: Begin) -> Result<(), Problem> {
        let transaction = Transaction {
            begin,
            step: self.steps.begin(begin.committed_at_micros),
            number: 0,
            tables: BTreeMap::new(),
        };
        let origin = self.origin(&transaction, begin.commit);
        self.transaction = Some(transaction);
        match self.writer.begin(&origin) {
            Some(event) if self.captures_changes() => self.send(vec![event], 0).await,
            _ => Ok(()),
        }
    }

    async fn on_commit(&mut self, end: Lsn) -> Result<(), Problem> {
        let Some(transaction) = &self.transaction else {
            return Ok(());
        };
        let (step, number) = (transaction.step, transaction.number);
        let mut origin = self.origin(transaction, transaction.begin.commit);
        origin.order = number;
        let tables = transaction.tables.iter().filter_map(|(relation, count)| {
            let captured = self.tables.get(*relation)?;
            Some((captured.table().full_name(), *count))
        });
        let tables: Vec<_> = tables.collect();
        self.recent.push(transaction.begin.transaction);
        if let Some(event) = self.writer.end(&origin, &tables)
            && self.captures_changes()
        {
            self.send(vec![event], number + 1).await?;
        }
        self.transaction = None;
        self.previous_end = Some(end);
        self.reached = self.reached.max(end);
        self.counts.transactions += 1;
        self.steps.end(step, StepEnd::Captured(end));
        self.finish_steps();
        // The next transaction may have begun when the capture gets to copying by itself.
        self.write_copied().await?;
        self.copy_on();
        Ok(())
    }

    async fn on_change(
        &mut self,
        relation: RelationId,
        lsn: Lsn,
        kind: ChangeKind<'_>,
    ) -> Result<(), Problem> {
        let Some(transaction) = &mut self.transaction else {
            return Err(Problem::Transient(
                "the database has sent a change without its transaction".to_owned(),
            ));
        };
        transaction.number += 1;
        let Some(captured) = self.tables.get(relation).cloned() else {
            return Ok(());
        };
        let in_table = transaction.tables.entry(relation).or_default();
        *in_table += 1;
        let (number, order_in_table) = (transaction.number, *in_table);
        let transaction_id = (transaction.begin.transaction, transaction.begin.commit);
        if !self.captures_changes() {
            return Ok(());
        }
        self.copying
            .note_change(captured.table(), transaction_id, &kind);
        let transaction = self
            .transaction
            .as_ref()
            .expect("invariant: it was there a moment ago");
        let mut origin = self.origin(transaction, lsn);
        (origin.order, origin.order_in_table) = (number, order_in_table);
        let change = Change {
            table: captured.table(),
            kind,
            origin,
        };
        let events = self.events_of(&captured, &change).await?;
        if events.is_empty() {
            return Ok(());
        }
        self.send(events, number).await
    }

    /// The events of a change. One that cannot be written as an event goes to the dead-letter topic.
    pub(super) async fn events_of(
        &mut self,
        captured: &Captured,
        change: &Change<'_>,
    ) -> Result<Vec<Event>, Problem> {
        if let Captured::Outbox(table) = captured {
            self.note_stored_row(table, &change.kind);
        }
        let events = match (captured, &self.outbox) {
            (Captured::Outbox(_), Some(outbox)) => outbox.route(change),
            _ => match (self.writer.write(change), &self.settings.rows) {
                (Ok(events), Some(rows)) => row_events::rows(rows, events),
                (events, _) => events,
            },
        };
        match events {
            Ok(events) => Ok(events),
            Err(error) => {
                let letter = letter(change);
                let stored = self.dead_letters.store(&[letter], &error.to_string()).await;
                stored.map_err(Problem::Lasting)?;
                self.counts.dead_lettered += 1;
                Ok(Vec::new())
            }
        }
    }

    /// What is captured at present belongs to this position.
    pub(super) fn position(&self) -> Lsn {
        let transaction = self.transaction.as_ref();
        transaction.map_or(self.reached, |transaction| transaction.begin.commit)
    }

    /// Sends the events of a change of the present transaction.
    pub(super) async fn send(&mut self, events: Vec<Event>, number: u64) -> Result<(), Problem> {
        let Some(transaction) = &self.transaction else {
            return Ok(());
        };
        let (begin, step) = (transaction.begin, transaction.step);
        let part = Part::Change {
            commit: begin.commit,
            number,
        };
        let committed_at_ms = begin.committed_at_micros / 1_000;
        self.write(events, part, (step, number), committed_at_ms)
            .await
    }

    /// Writes the events of one change or piece. `number` distributes records without a key.
    pub(super) async fn write(
        &mut self,
        events: Vec<Event>,
        part: Part,
        (step, number): (u64, u64),
        timestamp_ms: i64,
    ) -> Result<(), Problem> {
        for event in &events {
            if !self.sink.knows(&event.topic) {
                self.open_topic(event).await?;
            }
        }
        let groups = self.sink.send(events, part, (step, number), timestamp_ms);
        self.steps.add(step, groups);
        Ok(())
    }

    pub(super) fn origin(&self, transaction: &Transaction, lsn: Lsn) -> Origin {
        Origin {
            lsn,
            previous_end: self.previous_end,
            transaction: Some(transaction.begin.transaction),
            committed_at_micros: transaction.begin.committed_at_micros,
            captured_at_ms: (self.tools.clock)().as_millis(),
            order: 0,
            order_in_table: 0,
        }
    }

    pub(super) fn captures_changes(&self) -> bool {
        self.settings.copy != CopyMode::InitialOnly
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

/// A topic name for the place where a letter comes from.
pub(super) fn letter_topic(place: &str) -> TopicName {
    let name = TopicName::parse(&valid_topic_name(place));
    name.unwrap_or_else(|_| TopicName::parse("unknown").expect("invariant: it is a name"))
}
