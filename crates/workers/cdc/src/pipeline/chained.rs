//! Passes events through the chain of transformations.

use flotilla_cdc_config::{
    Action, Chain, ConnectorSettings, Converter, EventFormat, OutboxForm, Side, valid_topic_name,
};
use flotilla_client::TopicName;
use flotilla_transforms::{Encoding, Encodings, Handover, Record, TransformError, Transformer};
use flotilla_types::capture_headers::NULL_HEADER;

use super::nulls::chain_replaces_null;
use crate::change::{Origin, Table};
use crate::event::{Event, EventError};
use crate::events::{AvroParts, CONTEXT_HEADERS};

pub(super) struct Chained {
    transformer: Transformer,
    /// Of the events of heartbeats, messages and transactions.
    others: Encodings,
    tables: Encodings,
    avro: AvroParts,
    leaves_tables_alone: bool,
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
        settings.values.chain_replaces_null = chain_replaces_null(&chain);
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
        let avro = avro_parts(&chain, settings.outbox.is_some());
        let table_encoding = |is_final| if is_final { Encoding::Opaque } else { encoding };
        let has_only_router = chain
            .steps
            .iter()
            .all(|step| matches!(step.action, Action::Outbox));
        let needs_schema = |side| {
            converter_of(&chain, side).avro().is_some()
                || after.iter().any(|step| step.action.reads(side))
        };
        let outbox_encoding = |side, form: Option<&mut OutboxForm>| match form {
            Some(form) if needs_schema(side) => {
                *form = OutboxForm::Json { has_schema: true };
                Encoding::WithSchema
            }
            _ => Encoding::Opaque,
        };
        let outbox = &mut settings.outbox;
        Some(Self {
            others: Encodings {
                key: encoding,
                value: encoding,
            },
            tables: Encodings {
                key: table_encoding(avro.key.is_some()),
                value: table_encoding(avro.value.is_some()),
            },
            avro,
            leaves_tables_alone: has_only_router && avro.key.is_some() && avro.value.is_some(),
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

    /// What the writer of events has to do about Avro.
    pub(super) fn avro(&self) -> AvroParts {
        self.avro
    }

    /// Whether the events of tables are final when they are written.
    pub(super) fn leaves_tables_alone(&self) -> bool {
        self.leaves_tables_alone
    }

    /// For an event that belongs to no table.
    pub(super) fn apply(&mut self, event: Event) -> Result<Option<Event>, EventError> {
        let record = self.transformer.apply(event.into(), self.others)?;
        Ok(record.map(with_valid_topic))
    }

    pub(super) fn apply_to_table(&mut self, event: Event) -> Result<Option<Event>, EventError> {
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
        headers.retain(|(name, _)| !name.starts_with(CONTEXT_HEADERS) && name != NULL_HEADER);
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

fn avro_parts(chain: &Chain, has_outbox: bool) -> AvroParts {
    // The steps before an event router get envelopes, of which the router needs the row.
    let needs_envelope = has_outbox && !chain.around_outbox().0.is_empty();
    let at_once = |side| {
        if needs_envelope || chain.steps.iter().any(|step| step.action.touches(side)) {
            return None;
        }
        converter_of(chain, side).avro()
    };
    AvroParts {
        key: at_once(Side::Key),
        value: at_once(Side::Value),
        has_strict_values: chain.converters.value.avro().is_some(),
    }
}

fn converter_of(chain: &Chain, side: Side) -> Converter {
    match side {
        Side::Key => chain.converters.key,
        Side::Value => chain.converters.value,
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
            avro: event.avro,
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
            avro: record.avro,
        }
    }
}

impl From<TransformError> for EventError {
    fn from(error: TransformError) -> Self {
        Self(error.to_string())
    }
}
