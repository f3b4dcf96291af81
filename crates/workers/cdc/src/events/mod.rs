//! The forms of events.
//!
//! ```text
//!   Change ──► EventWriter ──► KbrokerForm    exact values
//!                        └───► DebeziumForm   equal to Debezium's, with Kafka Connect's schemas or without
//! ```
//!
//! Decisions that depend only on a table are made once and cached (`TableCache`). Rows are then written as JSON without any steps
//! in between.

mod array;
mod debezium;
mod decimal;
mod exact;
mod hstore;
mod interval;
mod json;
mod kbroker;
mod loss;
mod mask;
#[cfg(test)]
mod message_test;
mod outbox_columns;
#[cfg(test)]
mod reference_test;
mod shown_row;
mod table_cache;
pub(crate) mod time;
mod topic;
mod transaction_count;
mod value;
#[cfg(test)]
mod writer_test;

use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, EventFormat, Operation};
use flotilla_transforms::AvroSchemas;

pub(crate) use self::debezium::{AvroParts, CONTEXT_HEADERS};
use self::debezium::{DebeziumForm, Schemas, heartbeat_event, message_event, transaction_event};
use self::kbroker::KbrokerForm;
pub(crate) use self::loss::Losses;
pub(crate) use self::outbox_columns::OutboxColumns;
pub(crate) use self::shown_row::shown_row;
pub(crate) use self::table_cache::{configured_key, key_columns};
use self::transaction_count::TransactionCount;
use self::value::ColumnError;
use crate::change::{Change, Origin, Table};
use crate::event::{Event, EventError};

/// Writes changes as events, in the configured form.
pub(crate) struct EventWriter {
    settings: ConnectorSettings,
    form: Form,
    schemas: Schemas,
    count: TransactionCount,
    losses: Losses,
}

enum Form {
    Kbroker(KbrokerForm),
    Debezium(DebeziumForm),
}

impl EventWriter {
    #[cfg(test)]
    pub(crate) fn new(settings: ConnectorSettings) -> Self {
        Self::with_avro(settings, AvroParts::default())
    }

    pub(crate) fn with_avro(settings: ConnectorSettings, avro: AvroParts) -> Self {
        let (form, schemas) = match settings.format {
            EventFormat::Kbroker => (Form::Kbroker(KbrokerForm::default()), Schemas::default()),
            EventFormat::Debezium {
                key_schemas,
                value_schemas,
            } => {
                let schemas = Schemas {
                    key: key_schemas,
                    value: value_schemas,
                };
                (
                    Form::Debezium(DebeziumForm::new(&settings, schemas, avro)),
                    schemas,
                )
            }
        };
        Self {
            settings,
            form,
            schemas,
            count: TransactionCount::default(),
            losses: Losses::default(),
        }
    }

    /// The events of one change, in their order. None if the change is not selected.
    pub(crate) fn write(&mut self, change: &Change<'_>) -> Result<Vec<Event>, EventError> {
        let events = match &mut self.form {
            Form::Kbroker(form) => form.write(&self.settings, change, &mut self.losses)?,
            Form::Debezium(form) => {
                let origin = self.count.place(change);
                form.write(
                    &self.settings,
                    &Change { origin, ..*change },
                    &mut self.losses,
                )?
            }
        };
        if self.settings.has_transaction_events {
            let count = events.iter().filter(|event| event.value.is_some()).count();
            self.count.add(change.table, count);
        }
        Ok(events)
    }

    pub(crate) fn settings(&self) -> &ConnectorSettings {
        &self.settings
    }

    /// What the events so far have lacked.
    pub(crate) fn losses(&self) -> &Losses {
        &self.losses
    }

    /// Adds what the events of a table are likely to lack to `losses`.
    pub(crate) fn foresee(&self, table: &Table, has_full_identity: bool, losses: &mut Losses) {
        if let Form::Debezium(form) = &self.form {
            form.foresee(&self.settings, table, has_full_identity, losses);
        }
    }

    /// The event at the beginning of a transaction, if these are configured.
    pub(crate) fn begin(&mut self, origin: &Origin) -> Option<Event> {
        self.count = TransactionCount::default();
        if !self.settings.has_transaction_events {
            return None;
        }
        transaction_event(&self.settings, self.schemas, origin, None)
    }

    /// The event of a message in the log of the database, if it is selected.
    pub(crate) fn message(
        &mut self,
        prefix: &str,
        content: &Bytes,
        origin: &Origin,
    ) -> Option<Event> {
        let selection = self.settings.messages.as_ref();
        if !selection.is_some_and(|selection| selection.selects(prefix)) {
            self.count.skip();
            return None;
        }
        let origin = self.count.shift(origin);
        Some(message_event(
            &self.settings,
            self.schemas,
            prefix,
            content,
            &origin,
        ))
    }

    /// The event of a heartbeat, if these are configured.
    pub(crate) fn heartbeat(&self, now_ms: i64) -> Option<Event> {
        let topic = self.settings.heartbeat_topic.as_ref()?;
        Some(heartbeat_event(&self.settings, self.schemas, topic, now_ms))
    }

    /// The event at the end of a transaction, if these are configured. `origin.order` is the number of its changes, and
    /// `tables` has them by `schema.table`.
    pub(crate) fn end(&mut self, origin: &Origin, tables: &[(String, u64)]) -> Option<Event> {
        let count = std::mem::take(&mut self.count);
        if !self.settings.has_transaction_events {
            return None;
        }
        let tables = count.events_of(tables);
        transaction_event(&self.settings, self.schemas, origin, Some(&tables))
    }
}

/// How both forms name an operation.
fn code(operation: Operation) -> &'static str {
    match operation {
        Operation::Read => "r",
        Operation::Insert => "c",
        Operation::Update => "u",
        Operation::Delete => "d",
        Operation::Truncate => "t",
    }
}

fn event(topic: &str, key: Option<Bytes>, value: Option<Bytes>) -> Event {
    Event {
        topic: topic.to_owned(),
        key,
        value,
        headers: Vec::new(),
        timestamp_ms: None,
        partition: None,
        avro: AvroSchemas::default(),
    }
}

fn failed(table: &Table, error: ColumnError) -> EventError {
    EventError(format!("table {}.{}: {error}", table.schema, table.name))
}
