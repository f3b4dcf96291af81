//! Makes the events of one table as the capture does, with all masks and transformations.
//!
//! Placeholders of large values and the marks of deletes depend on many properties. They are taken from the events of made-up
//! changes, so that they cannot differ from what the capture writes.

use std::borrow::Cow;

use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, EventFormat, Operation};
use flotilla_json::unquoted;
use flotilla_postgres::pgoutput::OldRow;
use flotilla_postgres::{Lsn, Row, Value};
use flotilla_types::capture_headers::NULL_HEADER;

use super::fields::written;
use super::json::{is_object, member, members, payload, replaced};
use super::reader::{EventReader, Meaning};
use crate::change::{Change, ChangeKind, CopyPlace, Origin, Table};
use crate::event::Event;
use crate::pipeline::{KeyLayout, Layout, Pipeline, RowLayout, keeping_nulls, replaces_null};

/// How transformations mark the row of a delete.
const DELETE_MARKS: [&[u8]; 3] = [b"\"d\"", b"\"true\"", b"true"];

pub(crate) struct Renderer {
    settings: ConnectorSettings,
    pipeline: Pipeline,
    table: Table,
    /// Writes NULL where the capture writes the default of a column. `None` if it never does.
    exact: Option<(Pipeline, Table)>,
    /// Keys are objects with the names of their columns.
    has_named_keys: bool,
    /// Copied rows have no events, so rows are written as inserts.
    skips_reads: bool,
    has_own_form: bool,
}

/// What the topic says about deleted rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Deletes {
    Written,
    Skipped,
    /// Their events have another key than the row, or look like a row.
    Unrecognisable,
}

impl Renderer {
    pub(crate) fn new(settings: &ConnectorSettings, table: &Table, layout: &Layout) -> Self {
        Self {
            settings: settings.clone(),
            pipeline: Pipeline::new(settings),
            table: table.clone(),
            exact: exact_pipeline(settings, table),
            has_named_keys: matches!(layout.key, KeyLayout::Columns),
            skips_reads: settings.skipped.contains(&Operation::Read),
            has_own_form: settings.format == EventFormat::Kbroker,
        }
    }

    pub(super) fn table(&self) -> &Table {
        &self.table
    }

    /// The name that events have for a column.
    pub(super) fn field_name(&self, place: usize) -> Cow<'_, str> {
        self.settings
            .avro
            .field_names
            .apply(&self.table.columns[place].name)
    }

    /// For another definition of the table, whose key replaces a configured one.
    pub(super) fn for_table(&self, table: Table) -> Self {
        let mut settings = self.settings.clone();
        settings.keys.clear();
        Self {
            pipeline: Pipeline::new(&settings),
            exact: exact_pipeline(&settings, &table),
            settings,
            table,
            ..*self
        }
    }

    /// The event of a copied row. `None` if the row cannot be written, or has no key.
    ///
    /// NULL stays null in its value. The default of today says nothing about earlier events, and must not replace their null.
    pub(crate) fn row(&mut self, row: &Row, origin: Origin) -> Option<Event> {
        let mut values = self.table.columns.iter().zip(&row.0);
        let has_default = values.any(|(column, value)| {
            *value == Value::Null && !column.is_required && column.default.is_some()
        });
        let mut event = self.written_row(row, origin)?;
        let kind = self.kind_of(row);
        if has_default
            && let Some((pipeline, table)) = &mut self.exact
            && let Some(exact) = decoded_events(pipeline, table, kind, origin).pop()
        {
            event.value = exact.value;
            event.avro.value = exact.avro.value;
            event.headers.retain(|(name, _)| name != NULL_HEADER);
        }
        Some(event)
    }

    /// What the events of the rows so far lack, so that it cannot be compared.
    pub(crate) fn lost_values(&self) -> impl Iterator<Item = String> {
        self.pipeline.losses().warnings_of_rows()
    }

    /// Learns the form of the events from one of the `rows`. Returns `None` if not even a made-up row has an event.
    pub(crate) fn reader(
        &mut self,
        layout: &Layout,
        rows: &[Row],
    ) -> Option<(EventReader, Deletes)> {
        let origin = Origin::default();
        let made_up =
            [Value::Text("1".into()), Value::Null].map(|key| self.with_key(|_| key.clone()));
        let mut candidates = rows.iter().chain(&made_up);
        let (row, event) = candidates.find_map(|row| Some((row, self.row(row, origin)?)))?;
        let mut reader = EventReader::new(&event, matches!(layout.row, RowLayout::After));
        reader.has_moves = self.has_own_form;
        reader.accepts_defaults = self.exact.is_some();
        let example = reader.row(event.value.as_deref()?);
        reader.fields.learn(example);
        let ignored = ignored_fields(&layout.row, example);
        ignored.iter().for_each(|name| reader.fields.ignore(name));
        // Transformations can copy more of the change into the row.
        let later = Origin {
            lsn: Lsn::new(1),
            committed_at_micros: 1_000,
            captured_at_ms: 1,
            ..origin
        };
        let again = self.row(row, later)?.value?;
        for (name, value) in members(reader.row(&again)) {
            if member(example, name) != Some(value) {
                reader.fields.ignore(name);
            }
        }

        let key = self.with_key(|place| row.0[place].clone());
        let mut new = key.clone();
        let others = new.0.iter_mut().filter(|value| **value == Value::Null);
        others.for_each(|value| *value = Value::Unchanged);
        let update = self
            .events(
                ChangeKind::Update {
                    old: None,
                    new: &new,
                },
                origin,
            )
            .pop();
        let update = update.and_then(|event| event.value).unwrap_or_default();
        let [empty, exact] = [self.written_row(&key, origin), self.row(&key, origin)]
            .map(|event| event.and_then(|event| event.value).unwrap_or_default());
        let empty = reader.row(&empty);
        for (name, value) in members(reader.row(&exact)) {
            let written = member(empty, name).unwrap_or(value);
            reader.fields.set_null(name, written, value);
        }
        for (column, field) in &layout.fields {
            reader.fields.set_column(column, field);
        }
        for (name, value) in members(reader.row(&update)) {
            let is_value = |row| member(row, name) == Some(value);
            let is_placeholder = if value == b"null" {
                !self.has_own_form
            } else {
                !is_value(example) && !is_value(empty)
            };
            if is_placeholder {
                reader.fields.set_placeholder(name, value);
            }
        }

        let deletes = self.delete_of(key, origin);
        if !reader.has_envelope {
            let marked = deletes.iter().find_map(|event| event.value.as_deref());
            let mut marks = members(payload(marked.unwrap_or_default()));
            let marker = marks.find(|(name, value)| {
                DELETE_MARKS.contains(value)
                    && member(example, name) != Some(*value)
                    && ignored.iter().any(|ignored| ignored == name)
            });
            reader.delete_marker = marker.map(|(name, value)| (name.to_vec(), value.to_vec()));
        }
        let deletes = if deletes.is_empty() || !layout.has_deletes {
            Deletes::Skipped
        } else if deletes_key(&reader, &deletes, payload(event.key.as_deref()?)) {
            Deletes::Written
        } else {
            Deletes::Unrecognisable
        };
        Some((reader, deletes))
    }

    /// The events of a delete of the row that has this key in the topic. `None` if they cannot be made.
    pub(crate) fn delete(
        &mut self,
        reader: &EventReader,
        key: &[u8],
        origin: Origin,
    ) -> Option<Vec<Event>> {
        // Most types have the same text in a key as in the database.
        let row = self.with_key(|place| {
            let value = self.value_in(key, place).filter(|value| *value != b"null");
            let text = value.map(|value| unquoted(&String::from_utf8_lossy(value)));
            text.map_or(Value::Null, |text| Value::Text(text.into()))
        });
        let events = self.delete_of(row, origin);
        if deletes_key(reader, &events, key) {
            return Some(events);
        }
        // The others are put into the events of a delete of another key.
        let made_up = [
            "1",
            "2000-01-01 00:00:00+00",
            "2000-01-01 00:00:00",
            "2000-01-01",
            "00:00:00",
            "\\x00",
            "t",
        ];
        let row = self.made_up_key(&made_up, origin);
        let mut events = self.delete_of(row, origin);
        for event in &mut events {
            let other = event.key.as_deref()?;
            event.key = Some(replaced(other, payload(other), key).into());
            if let Some(value) = &event.value {
                event.value = Some(self.with_key_fields(value, key, reader.has_envelope)?);
            }
        }
        deletes_key(reader, &events, key).then_some(events)
    }

    /// A row whose key has the first of the `texts` that fits each of its columns.
    fn made_up_key(&mut self, texts: &[&'static str], origin: Origin) -> Row {
        let mut row = self.with_key(|_| Value::Null);
        for place in self.table.key.clone() {
            let fits = texts.iter().any(|text| {
                row.0[place] = Value::Text(Bytes::from_static(text.as_bytes()));
                self.row(&row, origin).is_some()
            });
            if !fits {
                row.0[place] = Value::Null;
            }
        }
        row
    }

    /// The value of a delete, with the values of `key` in its old row. `None` if the fields of the key are not known by name.
    fn with_key_fields(&self, value: &[u8], key: &[u8], has_envelope: bool) -> Option<Bytes> {
        let mut value = value.to_vec();
        for place in &self.table.key {
            let content = payload(&value);
            let row = if has_envelope {
                member(content, b"before")?
            } else {
                content
            };
            let name = written(&self.field_name(*place));
            if let Some(old) = member(row, &name) {
                value = replaced(&value, old, self.value_in(key, *place)?);
            } else if !has_envelope && row != b"null" {
                return None;
            }
        }
        Some(value.into())
    }

    /// The value of a column in a key.
    fn value_in<'a>(&self, key: &'a [u8], place: usize) -> Option<&'a [u8]> {
        match self.table.key.as_slice() {
            [_] if !self.has_named_keys && is_object(key) => {
                members(key).next().map(|(_, value)| value)
            }
            [_] if !self.has_named_keys => Some(key),
            _ => member(key, &written(&self.field_name(place))),
        }
    }

    /// A row with only the columns of the key, by their places.
    fn with_key(&self, value: impl Fn(usize) -> Value) -> Row {
        let mut row = Row(vec![Value::Null; self.table.columns.len()]);
        for place in &self.table.key {
            row.0[*place] = value(*place);
        }
        row
    }

    fn delete_of(&mut self, key: Row, origin: Origin) -> Vec<Event> {
        let old = OldRow::Key(key);
        self.events(ChangeKind::Delete { old: &old }, origin)
    }

    /// The event of a copied row, as the capture writes it.
    fn written_row(&mut self, row: &Row, origin: Origin) -> Option<Event> {
        let event = self.events(self.kind_of(row), origin).pop();
        event.filter(|event| event.key.is_some() && event.value.is_some())
    }

    fn kind_of<'a>(&self, row: &'a Row) -> ChangeKind<'a> {
        if self.skips_reads {
            ChangeKind::Insert { new: row }
        } else {
            let place = CopyPlace::default();
            ChangeKind::Read { row, place }
        }
    }

    fn events(&mut self, kind: ChangeKind<'_>, origin: Origin) -> Vec<Event> {
        decoded_events(&mut self.pipeline, &self.table, kind, origin)
    }
}

fn exact_pipeline(settings: &ConnectorSettings, table: &Table) -> Option<(Pipeline, Table)> {
    replaces_null(settings).then(|| {
        let (settings, table) = keeping_nulls(settings, table);
        (Pipeline::new(&settings), table)
    })
}

/// With JSON in place of Avro. Empty if the change cannot be written.
fn decoded_events(
    pipeline: &mut Pipeline,
    table: &Table,
    kind: ChangeKind<'_>,
    origin: Origin,
) -> Vec<Event> {
    let change = Change {
        table,
        kind,
        origin,
    };
    let events = pipeline.table_events(&change).unwrap_or_default();
    let decoded: Option<Vec<_>> = events.into_iter().map(Event::into_decoded).collect();
    decoded.unwrap_or_default()
}

/// The fields beside the columns in the `example` of a row, as they are written in JSON.
fn ignored_fields(layout: &RowLayout, example: &[u8]) -> Vec<Vec<u8>> {
    match layout {
        RowLayout::After => Vec::new(),
        RowLayout::Whole { ignored } => ignored.iter().map(|name| written(name)).collect(),
        RowLayout::Flat { prefix } => {
            let (names, prefix) = (members(example).map(|(name, _)| name), written(prefix));
            names
                .filter(|name| !name.starts_with(&prefix))
                .map(<[u8]>::to_vec)
                .collect()
        }
    }
}

/// Whether all events have this key, and leave it without a row.
fn deletes_key(reader: &EventReader, events: &[Event], key: &[u8]) -> bool {
    let has_key = |event: &Event| event.key.as_deref().map(payload) == Some(key);
    events.iter().all(has_key)
        && events.last().is_some_and(|event| {
            let reading = reader.read_value(Some(key), event.value.as_deref(), &mut Vec::new());
            reading.meaning == Meaning::Deleted
        })
}
