//! The outbox event router: rows of an outbox table become events, each with its own topic, key and value.
//!
//! An application writes such a row in the transaction of its other changes, so that there is an event exactly if they are
//! committed. The options and their effects are those of Debezium's event router.

mod expansion;
mod field;
#[cfg(test)]
mod router_test;
mod time;
mod trace;

use std::iter;

use bytes::Bytes;
use flotilla_cdc_config::{
    ConnectorSettings, OnInvalidOperation, Outbox, OutboxField, OutboxForm, OutboxPlacement,
};
use flotilla_client::TopicName;
use flotilla_json::quoted;
use flotilla_transforms::AvroSchemas;
use serde_json::json;

use crate::change::{Change, ChangeKind, Origin, Table};
use crate::event::{Event, EventError};
use crate::json::{in_connect_order, read_object};
use expansion::Expansion;
use field::{Field, Kind, Record};

type Headers = Vec<(String, Option<Bytes>)>;

pub(crate) struct OutboxRouter {
    settings: Outbox,
    /// See [`flotilla_cdc_config::Lifecycle::has_connect_keys`].
    has_connect_keys: bool,
}

impl OutboxRouter {
    pub(crate) fn new(settings: Outbox) -> Self {
        Self {
            settings,
            has_connect_keys: false,
        }
    }

    pub(crate) fn of(settings: &ConnectorSettings) -> Option<Self> {
        Some(Self {
            has_connect_keys: settings.lifecycle.has_connect_keys,
            ..Self::new(settings.outbox.clone()?)
        })
    }

    /// The event of a new row. None for other changes, such as the deletion of rows that are no longer needed.
    pub(crate) fn route(&self, change: &Change<'_>) -> Result<Vec<Event>, EventError> {
        let table = change.table;
        match change.kind {
            ChangeKind::Read { row, .. } | ChangeKind::Insert { new: row } => self
                .event(&Record::Row { table, row })
                .map(|event| vec![event]),
            ChangeKind::Update { .. } => self.on_update(table),
            ChangeKind::Delete { .. } | ChangeKind::Truncate => Ok(Vec::new()),
        }
    }

    /// The event of a message of `pg_logical_emit_message`. The content is JSON with the columns of an outbox table. Without
    /// an id, the event has its position in the write-ahead log.
    pub(crate) fn route_message(
        &self,
        content: &[u8],
        origin: &Origin,
    ) -> Result<Vec<Event>, EventError> {
        let text = std::str::from_utf8(content);
        let text =
            text.map_err(|error| EventError(format!("the message is not UTF-8: {error}")))?;
        let fields = read_object(text).map_err(|reason| {
            EventError(format!(
                "the message is not a JSON object with the columns of an outbox: {reason}"
            ))
        })?;
        let mut fields: Vec<_> = fields
            .into_iter()
            .map(|(name, node)| (name, Field::of_json(&node)))
            .collect();
        if !fields.iter().any(|(name, _)| *name == self.settings.id) {
            let id = Field::of_text(origin.lsn.to_string());
            fields.push((self.settings.id.clone(), id));
        }
        self.event(&Record::Message(fields))
            .map(|event| vec![event])
    }

    fn on_update(&self, table: &Table) -> Result<Vec<Event>, EventError> {
        let (schema, name) = (&table.schema, &table.name);
        match self.settings.on_update {
            OnInvalidOperation::Warn => {
                tracing::warn!(schema, table = name, "an update of an outbox has no event");
            }
            OnInvalidOperation::Error => {
                tracing::error!(schema, table = name, "an update of an outbox has no event");
            }
            OnInvalidOperation::Fatal => {
                return Err(EventError(format!(
                    "a row of the outbox {schema}.{name} was updated"
                )));
            }
        }
        Ok(Vec::new())
    }

    fn event(&self, record: &Record<'_>) -> Result<Event, EventError> {
        let settings = &self.settings;
        let route = record.field(&settings.route_by)?;
        let route = route.text.as_deref().ok_or_else(|| {
            EventError(format!(
                "the column `{}`, which names the topic, is NULL",
                settings.route_by
            ))
        })?;
        let key = record.field(&settings.key)?;
        let id = record.field(&settings.id)?.plain();
        let mut headers = vec![("id".to_owned(), id.clone())];
        let mut partition = None;
        let mut envelope = Vec::new();
        for field in &settings.fields {
            let value = match record.field(&field.column) {
                Ok(value) => value,
                Err(error) if settings.missing_field_is_error => return Err(error),
                Err(_) => continue,
            };
            match field.placement {
                OutboxPlacement::Header => headers.push((field.alias.clone(), value.plain())),
                OutboxPlacement::Partition => partition = read_partition(field, &value)?,
                OutboxPlacement::Envelope => envelope.push((field.alias.as_str(), value)),
            }
        }
        let context = record.field(&settings.tracing_field).ok();
        let context = context.as_ref().and_then(|context| context.text.as_deref());
        headers.extend(trace::headers(settings, context, &id.unwrap_or_default()));
        let topic = self.settings.topic_of(route);
        TopicName::parse(&topic).map_err(|error| {
            let column = &settings.route_by;
            EventError(format!(
                "the column `{column}` names the topic {topic:?}: {error}"
            ))
        })?;
        Ok(Event {
            topic,
            key: key.text.is_some().then(|| match settings.key_form {
                OutboxForm::Json { has_schema: true } if self.has_connect_keys => {
                    field::with_schema(Some(in_connect_order(&key.schema())), &key.json())
                }
                form => key.written(form),
            }),
            value: self.value(record, &envelope, route)?,
            headers,
            timestamp_ms: match &settings.timestamp {
                Some(column) => record.field(column)?.timestamp_ms(column)?,
                None => None,
            },
            partition,
            avro: AvroSchemas::default(),
        })
    }

    fn value(
        &self,
        record: &Record<'_>,
        envelope: &[(&str, Field<'_>)],
        route: &str,
    ) -> Result<Option<Bytes>, EventError> {
        let settings = &self.settings;
        let payload = record.field(&settings.payload)?;
        let text = payload.text.as_deref().unwrap_or_default();
        if settings.has_tombstones && text.trim().is_empty() {
            return Ok(None);
        }
        let (schema, value) = match self.expanded(text) {
            Some((schema, value)) => (schema, value),
            None if envelope.is_empty() => {
                let is_null = payload.text.is_none() && settings.value_form == OutboxForm::Plain;
                return Ok((!is_null).then(|| payload.written(settings.value_form)));
            }
            // Other forms are chosen for the text in a JSON string, and this one for the value as it is.
            None if settings.value_form == OutboxForm::Plain && payload.kind == Kind::Json => (
                payload.schema(),
                payload.text.as_deref().unwrap_or("null").to_owned(),
            ),
            None => (payload.schema(), payload.json()),
        };
        if envelope.is_empty() {
            let schema = self.has_schemas().then_some(schema);
            return Ok(Some(field::with_schema(schema, &value)));
        }
        let mut written = format!("{{\"payload\":{value}");
        for (name, field) in envelope {
            written.push_str(&format!(",{}:{}", quoted(name), field.json()));
        }
        written.push('}');
        let schema = match self.has_schemas() {
            true => Some(self.envelope_schema(record, schema, envelope, route)?),
            false => None,
        };
        Ok(Some(field::with_schema(schema, &written)))
    }

    fn has_schemas(&self) -> bool {
        self.settings.value_form == OutboxForm::Json { has_schema: true }
    }

    fn envelope_schema(
        &self,
        record: &Record<'_>,
        payload: serde_json::Value,
        envelope: &[(&str, Field<'_>)],
        route: &str,
    ) -> Result<serde_json::Value, EventError> {
        let others = envelope
            .iter()
            .map(|(name, field)| field::named(field.schema(), name));
        let fields: Vec<_> = iter::once(field::named(payload, "payload"))
            .chain(others)
            .collect();
        let name = format!(
            "{}.{}.{route}.Value",
            self.settings.prefix,
            record.table_name()
        );
        let mut schema =
            json!({"type": "struct", "fields": fields, "optional": false, "name": name});
        if let Some(column) = &self.settings.schema_version {
            let version = record.field(column)?.text;
            let version = version.and_then(|version| version.parse::<i32>().ok());
            let version = version.ok_or_else(|| {
                EventError(format!(
                    "the column `{column}`, the version of the schema, is not a number"
                ))
            })?;
            schema["version"] = json!(version);
        }
        Ok(schema)
    }

    /// The schema and the value of a payload that is to be expanded. As in Debezium, it stays text if it is no object or array,
    /// or if the elements of an array have different types.
    fn expanded(&self, text: &str) -> Option<(serde_json::Value, String)> {
        let settings = &self.settings;
        if !settings.expands_json || text.trim().is_empty() {
            return None;
        }
        let expansion = Expansion {
            keeps_nulls: settings.keeps_json_nulls,
            keeps_empty_arrays: settings.keeps_empty_arrays,
        };
        let expanded = expansion.expand(&settings.payload, text);
        let expanded = expanded.inspect_err(|reason| {
            tracing::warn!(reason, "the payload of an outbox event cannot be expanded");
        });
        expanded.ok()
    }
}

fn read_partition(field: &OutboxField, value: &Field<'_>) -> Result<Option<u32>, EventError> {
    let Some(text) = value.text.as_deref() else {
        return Ok(None);
    };
    let partition = text.parse().map(Some);
    partition.map_err(|_| {
        EventError(format!(
            "`{text}` in the column `{}` is not a partition",
            field.column
        ))
    })
}
