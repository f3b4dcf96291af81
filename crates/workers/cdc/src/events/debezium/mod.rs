//! Debezium's form of events, as Kafka Connect's JSON converter writes them, with schemas or without.
//!
//! Events are equal to those of Debezium 3.7, also where these lose information. Such losses are reported.

mod column;
mod default_value;
mod framing;
mod message;
mod metadata;
mod schema;
mod source;
mod transaction;
mod value;
#[cfg(test)]
mod value_test;
mod value_type;

use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, Operation};
use flotilla_postgres::pgoutput::OldRow;
use flotilla_postgres::{Row, Value};
use flotilla_transforms::AvroSchemas;
use uuid::Uuid;

pub(crate) use self::framing::AvroParts;
pub(super) use self::message::{heartbeat_event, message_event};
pub(super) use self::transaction::transaction_event;

use self::column::FieldWriter;
use self::framing::Framing;
use self::metadata::Metadata;
use self::source::SourceWriter;
use super::failed;
use super::json::Separator;
use super::loss::{Loss, Losses};
use super::table_cache::{SelectedColumns, TableCache};
use super::topic::renamed;
use super::value::{ColumnError, latest_value, unknown_key_column, value_at};
use crate::change::{Change, ChangeKind, Table};
use crate::event::{Event, EventError};
use crate::json::in_connect_order;

/// The beginning of the names of the headers that say which process has written an event.
pub(crate) const CONTEXT_HEADERS: &str = "__debezium.context.";

/// Which parts of a record have a schema beside them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Schemas {
    pub(super) key: bool,
    pub(super) value: bool,
}

pub(super) struct DebeziumForm {
    schemas: Schemas,
    avro: AvroParts,
    tables: TableCache<DebeziumTable>,
    /// Of all events of rows.
    headers: Vec<(String, Option<Bytes>)>,
    /// Its memory is used again for each event.
    buffer: Vec<u8>,
}

struct DebeziumTable {
    topic: String,
    fields: Vec<FieldWriter>,
    key: Vec<FieldWriter>,
    key_framing: Framing,
    value_framing: Framing,
    source: SourceWriter,
    /// The places of the columns that are `NOT NULL` today.
    required: Vec<usize>,
    /// Those of them that are null in place of an unchanged value, if that is not allowed in a required field.
    without_placeholder: Vec<usize>,
    /// The table before some of them became so.
    earlier: Option<Box<DebeziumTable>>,
}

/// The bytes before and after a payload in JSON: its schema.
struct Frame {
    start: Vec<u8>,
    end: &'static [u8],
}

/// One event of a change. A change of the key has two.
struct Part<'a> {
    operation: Operation,
    before: Option<&'a Row>,
    after: Option<&'a Row>,
    key: Option<Vec<u8>>,
    /// The other key, if it has changed.
    header: Option<(&'static str, Vec<u8>)>,
}

impl DebeziumForm {
    pub(super) fn new(settings: &ConnectorSettings, schemas: Schemas, avro: AvroParts) -> Self {
        let run = Uuid::new_v4().to_string();
        let headers = [
            ("connectorLogicalName", settings.topics.prefix.clone()),
            ("taskId", "0".to_owned()),
            ("connectorName", "postgresql".to_owned()),
            ("runId", run),
        ];
        let headers =
            headers.map(|(name, value)| (format!("{CONTEXT_HEADERS}{name}"), Some(value.into())));
        Self {
            schemas,
            avro,
            tables: TableCache::default(),
            headers: headers.into(),
            buffer: Vec::new(),
        }
    }

    pub(super) fn write(
        &mut self,
        settings: &ConnectorSettings,
        change: &Change<'_>,
        losses: &mut Losses,
    ) -> Result<Vec<Event>, EventError> {
        let schemas = self.schemas;
        let avro = self.avro;
        let table = self.tables.get(change.table, || {
            DebeziumTable::new(settings, schemas, avro, change.table, losses)
        });
        let table = table.at(change, |table| {
            DebeziumTable::new(settings, schemas, avro, table, losses)
        });
        let fail = |error| failed(change.table, error);
        let not_converted = |converter, error| {
            EventError(format!(
                "table {}: {converter}: {error}",
                change.table.full_name()
            ))
        };
        let (old, copied) = match change.kind {
            ChangeKind::Read { place, .. } => (None, Some(place)),
            ChangeKind::Update { old, .. } => (old, None),
            ChangeKind::Delete { old } => (Some(old), None),
            ChangeKind::Insert { .. } | ChangeKind::Truncate => (None, None),
        };
        let mut origin = change.origin;
        let mut events = Vec::new();
        for part in table.parts(change, losses).map_err(fail)? {
            if settings.skipped.contains(&part.operation) {
                continue;
            }
            let out = &mut self.buffer;
            table.value_framing.begin(out);
            out.extend_from_slice(b"{\"before\":");
            let mut altered = Vec::new();
            table
                .write_row(part.before, None, out, &mut altered)
                .map_err(fail)?;
            // The header about NULL describes the row of the event. An old key has NULL for all that is unknown.
            let is_whole_row = part.after.is_none() && matches!(old, Some(OldRow::Full(_)));
            altered.retain(|(_, loss)| is_whole_row || *loss != Loss::NullAsDefault);
            out.extend_from_slice(b",\"after\":");
            table
                .write_row(part.after, old, out, &mut altered)
                .map_err(fail)?;
            let metadata = Metadata {
                source: &table.source,
                origin: &origin,
                copied,
                has_transaction: settings.has_transaction_events && copied.is_none(),
                operation: part.operation,
            };
            let value = table.value_framing.finish(out, &metadata);
            let key = part
                .key
                .map(|key| table.key_framing.around(&key))
                .transpose();

            let header = part
                .header
                .map(|(name, key)| (name.to_owned(), Some(key.into())));
            let mut event = Event {
                topic: table.topic.clone(),
                key: key.map_err(|error| not_converted("key.converter", error))?,
                value: Some(value.map_err(|error| not_converted("value.converter", error))?),
                headers: header
                    .into_iter()
                    .chain(self.headers.iter().cloned())
                    .collect(),
                timestamp_ms: None,
                partition: None,
                avro: AvroSchemas {
                    key: table.key_framing.avro_schema(),
                    value: table.value_framing.avro_schema(),
                },
            };
            // A row whose key is unknown must not remove the records of another one.
            let is_gone = part.operation == Operation::Delete
                && (event.key.is_some() || table.key.is_empty());
            let tombstone = (settings.has_tombstones && is_gone).then(|| Event {
                value: None,
                ..event.clone()
            });
            altered.sort_unstable();
            altered.dedup();
            for (place, loss) in altered {
                losses.mark(&mut event, change.table, place, loss);
            }
            events.push(event);
            events.extend(tombstone);
            origin.order += 1;
            origin.order_in_table += 1;
        }
        Ok(events)
    }

    /// Notes what the events of a table are likely to lack, without any of its rows.
    pub(super) fn foresee(
        &self,
        settings: &ConnectorSettings,
        table: &Table,
        has_full_identity: bool,
        losses: &mut Losses,
    ) {
        for field in DebeziumTable::new(settings, self.schemas, self.avro, table, losses).fields {
            for loss in field.likely_losses(has_full_identity) {
                losses.note(table, field.place, loss);
            }
        }
    }
}

impl DebeziumTable {
    fn new(
        settings: &ConnectorSettings,
        schemas: Schemas,
        avro: AvroParts,
        table: &Table,
        losses: &mut Losses,
    ) -> Self {
        let selected = SelectedColumns::new(settings, table);
        let mut fields = |places: &[usize], is_key| -> Vec<_> {
            let fields = places
                .iter()
                .filter_map(|place| FieldWriter::new(settings, table, *place, is_key, losses));
            fields.collect()
        };
        let key = fields(&selected.key, true);
        let mut fields = fields(&selected.values, false);
        let mut without_placeholder = Vec::new();
        for field in &mut fields {
            let is_key = selected.key.contains(&field.place);
            if !avro.has_strict_values || is_key || !field.lacks_placeholder() {
                continue;
            }
            if field.is_often_large() {
                field.make_optional();
            } else {
                without_placeholder.push(field.place);
            }
        }
        let schemas_of = |fields: &[FieldWriter]| {
            fields
                .iter()
                .map(|field| field.schema.clone())
                .collect::<Vec<_>>()
        };
        // Transformations rename the topic, but not the schemas.
        let name = settings.original_topic(&table.schema, &table.name);
        let key_schema = schemas.key.then(|| schema::key(&name, &schemas_of(&key)));
        let value_schema = schemas
            .value
            .then(|| schema::envelope(&name, &schemas_of(&fields)));
        let places = fields.iter().chain(&key).map(|field| field.place);
        let mut required: Vec<_> = places
            .filter(|place| table.columns[*place].is_required)
            .collect();
        required.sort_unstable();
        required.dedup();
        Self {
            required,
            without_placeholder,
            earlier: None,
            topic: renamed(&settings.topics.renaming, &name),
            fields,
            key,
            key_framing: match (&key_schema, avro.key) {
                (Some(schema), Some(options)) => Framing::avro(schema, options),
                _ => Framing::Json(Frame::of_key(key_schema.as_ref(), settings)),
            },
            value_framing: match (&value_schema, avro.value) {
                (Some(schema), Some(options)) => Framing::avro(schema, options),
                _ => Framing::Json(Frame::new(value_schema.as_ref())),
            },
            source: SourceWriter::new(settings, &table.schema, &table.name),
        }
    }

    /// The table as it was at a change. The stream does not say which columns were `NOT NULL`, but a NULL proves that the catalog
    /// is newer. Such a column was optional, and its default is unknown.
    fn at(&mut self, change: &Change<'_>, new: impl FnOnce(&Table) -> Self) -> &Self {
        let rows = complete_rows(change.kind);
        let is_unchanged = |place: usize| match change.kind {
            ChangeKind::Update { old, new } => *latest_value(place, new, old) == Value::Unchanged,
            _ => false,
        };
        let has_null = |place: &usize| {
            let mut rows = rows.iter().flatten();
            rows.any(|row| matches!(value_at(*place, row), Value::Null))
                || (is_unchanged(*place) && self.without_placeholder.contains(place))
        };
        if !self.required.iter().any(has_null) {
            return self;
        }
        let required = self
            .earlier
            .as_ref()
            .map_or(&self.required, |earlier| &earlier.required);
        if required.iter().any(has_null) {
            let mut table = change.table.clone();
            for place in self
                .required
                .iter()
                .filter(|place| has_null(place) || !required.contains(place))
            {
                let column = &mut table.columns[*place];
                (column.is_required, column.default) = (false, None);
            }
            self.earlier = Some(Box::new(new(&table)));
        }
        self.earlier.as_deref().unwrap_or(self)
    }

    fn parts<'a>(
        &self,
        change: &Change<'a>,
        losses: &mut Losses,
    ) -> Result<Vec<Part<'a>>, ColumnError> {
        let part = |operation, before, after, key| Part {
            operation,
            before,
            after,
            key,
            header: None,
        };
        Ok(match change.kind {
            ChangeKind::Read { row, .. } => {
                vec![part(
                    Operation::Read,
                    None,
                    Some(row),
                    self.key(|place| value_at(place, row))?,
                )]
            }
            ChangeKind::Insert { new } => {
                vec![part(
                    Operation::Insert,
                    None,
                    Some(new),
                    self.key(|place| value_at(place, new))?,
                )]
            }
            ChangeKind::Update { old, new } => {
                let new_value = |place| latest_value(place, new, old);
                // The old row may contain only some columns of the key. The others are taken for unchanged.
                let old_value = |place| match old.map(|old| value_at(place, old.row())) {
                    None | Some(Value::Null | Value::Unchanged) => new_value(place),
                    Some(value) => value,
                };
                let before = old.map(OldRow::row);
                let key = self.key(new_value)?;
                if self
                    .key
                    .iter()
                    .all(|field| old_value(field.place) == new_value(field.place))
                {
                    return Ok(vec![part(Operation::Update, before, Some(new), key)]);
                }
                let old_key = self.key(old_value)?;
                let header =
                    |name, key: &Option<Vec<u8>>| Some((name, key.clone().unwrap_or_default()));
                vec![
                    Part {
                        header: header("__debezium.newkey", &key),
                        ..part(Operation::Delete, before, None, old_key.clone())
                    },
                    Part {
                        header: header("__debezium.oldkey", &old_key),
                        ..part(Operation::Insert, None, Some(new), key)
                    },
                ]
            }
            ChangeKind::Delete { old } => {
                let key = self.deleted_key(change.table, old, losses)?;
                vec![part(Operation::Delete, Some(old.row()), None, key)]
            }
            ChangeKind::Truncate => vec![part(Operation::Truncate, None, None, None)],
        })
    }

    /// `None` if the replica identity lacks a part of the key. Debezium makes one up, which can belong to another row.
    fn deleted_key(
        &self,
        table: &Table,
        old: &OldRow,
        losses: &mut Losses,
    ) -> Result<Option<Vec<u8>>, ColumnError> {
        let places = self.key.iter().map(|field| field.place);
        let Some(place) = unknown_key_column(places, table, old) else {
            return self.key(|place| value_at(place, old.row()));
        };
        losses.note(table, place, Loss::UnknownKey);
        Ok(None)
    }

    /// The key without its schema.
    fn key<'a>(&self, value: impl Fn(usize) -> &'a Value) -> Result<Option<Vec<u8>>, ColumnError> {
        if self.key.is_empty() {
            return Ok(None);
        }
        let mut out = vec![b'{'];
        let mut separator = Separator::default();
        for field in &self.key {
            separator.write(&mut out);
            field.write(value(field.place), &mut out)?;
        }
        out.push(b'}');
        Ok(Some(out))
    }

    /// `old` can contain large values that are missing in the new row.
    fn write_row(
        &self,
        row: Option<&Row>,
        old: Option<&OldRow>,
        out: &mut Vec<u8>,
        altered: &mut Vec<(usize, Loss)>,
    ) -> Result<(), ColumnError> {
        let Some(row) = row else {
            out.extend_from_slice(b"null");
            return Ok(());
        };
        let mut separator = Separator::default();
        out.push(b'{');
        for field in &self.fields {
            separator.write(out);
            if let Some(loss) = field.write(latest_value(field.place, row, old), out)? {
                altered.push((field.place, loss));
            }
        }
        out.push(b'}');
        Ok(())
    }
}

impl Frame {
    fn of_key(schema: Option<&serde_json::Value>, settings: &ConnectorSettings) -> Self {
        match settings.lifecycle.has_connect_keys {
            true => Self::new(schema.map(in_connect_order)),
            false => Self::new(schema),
        }
    }

    fn new(schema: Option<impl std::fmt::Display>) -> Self {
        match schema {
            Some(schema) => Self {
                start: format!(r#"{{"schema":{schema},"payload":"#).into_bytes(),
                end: b"}",
            },
            None => Self {
                start: Vec::new(),
                end: b"",
            },
        }
    }

    fn around(&self, payload: &[u8]) -> Bytes {
        [&self.start, payload, self.end].concat().into()
    }
}

/// The rows of a change in which NULL is a value, and does not stand for an unknown one.
fn complete_rows(kind: ChangeKind<'_>) -> [Option<&Row>; 2] {
    let (old, new) = match kind {
        ChangeKind::Read { row, .. } | ChangeKind::Insert { new: row } => (None, Some(row)),
        ChangeKind::Update { old, new } => (old, Some(new)),
        ChangeKind::Delete { old } => (Some(old), None),
        ChangeKind::Truncate => (None, None),
    };
    [
        old.filter(|old| matches!(old, OldRow::Full(_)))
            .map(OldRow::row),
        new,
    ]
}
