//! Passes events through the chain of transformations.

use flotilla_cdc_config::{
    Action, ConnectorSettings, EventFormat, OutboxForm, Side, valid_topic_name,
};
use flotilla_client::TopicName;
use flotilla_transforms::{Encoding, Encodings, Handover, Record, TransformError, Transformer};

use crate::change::{Origin, Table};
use crate::event::{Event, EventError};
use crate::events::CONTEXT_HEADERS;

pub(super) struct Chained {
    transformer: Transformer,
    tables: Encodings,
    outbox: Encodings,
    needs_envelope: bool,
}

/// Whether a transformation gives keys to the events of a table.
pub(super) fn makes_keys(settings: &ConnectorSettings, table: &Table) -> bool {
    let topic = settings.original_topic(&table.schema, &table.name);
    let traced = settings
        .chain
        .as_ref()
        .and_then(|chain| chain.trace(&topic));
    let mut steps = traced.into_iter().flat_map(|(steps, _)| steps);
    steps.any(|step| matches!(step.action, Action::ValueToKey(_)))
}

impl Chained {
    /// Takes the chain out of the settings, and makes them write what it needs: schemas, and NULL in place of defaults.
    pub(super) fn take_from(settings: &mut ConnectorSettings) -> Option<Self> {
        let chain = settings.chain.take()?;
        settings.values.null_is_default = false;
        let encoding = match &mut settings.format {
            EventFormat::Kbroker => Encoding::Schemaless,
            EventFormat::Debezium {
                key_schemas,
                value_schemas,
            } => {
                (*key_schemas, *value_schemas) = (true, true);
                Encoding::WithSchema
            }
        };
        let (before, after) = chain.around_outbox();
        let outbox_encoding = |side, form: Option<&mut OutboxForm>| match form {
            Some(form) if after.iter().any(|step| step.action.reads(side)) => {
                *form = OutboxForm::Json { has_schema: true };
                Encoding::WithSchema
            }
            _ => Encoding::Opaque,
        };
        let outbox = &mut settings.outbox;
        Some(Self {
            tables: Encodings {
                key: encoding,
                value: encoding,
            },
            outbox: Encodings {
                key: outbox_encoding(
                    Side::Key,
                    outbox.as_mut().map(|outbox| &mut outbox.key_form),
                ),
                value: outbox_encoding(
                    Side::Value,
                    outbox.as_mut().map(|outbox| &mut outbox.value_form),
                ),
            },
            needs_envelope: !before.is_empty(),
            transformer: Transformer::new(chain),
        })
    }

    pub(super) fn apply(&mut self, event: Event) -> Result<Option<Event>, EventError> {
        let record = self.transformer.apply(event.into(), self.tables)?;
        Ok(record.map(with_valid_topic))
    }

    /// Whether there are steps before the event router. They get the event that the row would have in another table.
    pub(super) fn needs_envelope(&self) -> bool {
        self.needs_envelope
    }

    pub(super) fn apply_to_outbox(
        &mut self,
        envelope: Option<Event>,
        origin: &Origin,
        route: impl FnOnce() -> Result<Vec<Event>, EventError>,
    ) -> Result<Vec<Event>, EventError> {
        let handover =
            envelope.map(|event| self.transformer.until_router(event.into(), self.tables));
        let mut headers = match handover.transpose()? {
            Some(Handover::Done(record)) => {
                return Ok(Vec::from_iter(record.map(with_valid_topic)));
            }
            Some(Handover::Route(headers)) => headers,
            None => Vec::new(),
        };
        headers.retain(|(name, _)| !name.starts_with(CONTEXT_HEADERS));
        let Some(mut event) = route()?.pop() else {
            return Ok(Vec::new());
        };
        headers.append(&mut event.headers);
        event.headers = headers;
        // `InsertField` needs the time that the record would get anyway.
        event
            .timestamp_ms
            .get_or_insert_with(|| origin.committed_at_micros.div_euclid(1000));
        let Some(record) = self.transformer.after_router(event.into(), self.outbox)? else {
            return Ok(Vec::new());
        };
        let topic = TopicName::parse(&record.topic);
        topic.map_err(|error| EventError(format!("the event has no valid topic: {error}")))?;
        Ok(vec![record.into()])
    }
}

fn with_valid_topic(record: Record) -> Event {
    Event {
        topic: valid_topic_name(&record.topic),
        ..record.into()
    }
}

impl From<Event> for Record {
    fn from(event: Event) -> Self {
        Self {
            topic: event.topic,
            key: event.key,
            value: event.value,
            headers: event.headers,
            timestamp_ms: event.timestamp_ms,
            partition: event.partition,
        }
    }
}

impl From<Record> for Event {
    fn from(record: Record) -> Self {
        Self {
            topic: record.topic,
            key: record.key,
            value: record.value,
            headers: record.headers,
            timestamp_ms: record.timestamp_ms,
            partition: record.partition,
        }
    }
}

impl From<TransformError> for EventError {
    fn from(error: TransformError) -> Self {
        Self(error.to_string())
    }
}
