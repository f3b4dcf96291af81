//! Makes the deletes of keys with other columns than the table's key has now, as after a new primary key or a renamed column.

use std::collections::HashMap;
use std::sync::Arc;

use flotilla_json::unquoted;
use flotilla_postgres::{TypeDefinition, TypeKind};

use super::json::{before, members};
use super::reader::{EventReader, TABLE_IN_KEY};
use super::renderer::Renderer;
use crate::change::{Column, Origin, Table};
use crate::event::Event;

/// Topics can contain any keys. Those with further sets of columns get no delete.
const FORMS_MAX: usize = 16;

/// By the names of the columns.
#[derive(Default)]
pub(crate) struct FormerKeys {
    /// The schema before the payload. A delete needs the same bytes, for the partition and for compaction.
    frames: HashMap<Vec<String>, Vec<u8>>,
    latest_frame: Vec<u8>,
    renderers: HashMap<Vec<String>, Renderer>,
}

impl FormerKeys {
    /// Notes the key of a record. `payload` must be a slice of it.
    pub(crate) fn note(&mut self, key: &[u8], payload: &[u8]) {
        let frame = before(key, payload);
        if frame != self.latest_frame && self.frames.len() < FORMS_MAX {
            self.latest_frame = frame.to_vec();
            self.frames.insert(names(payload), frame.to_vec());
        }
    }

    /// The events that the connector would write if the table still had such a key. `key` is without its schema.
    pub(crate) fn delete(
        &mut self,
        present: &Renderer,
        reader: &EventReader,
        key: &[u8],
        origin: Origin,
    ) -> Option<Vec<Event>> {
        let names = names(key);
        if !self.renderers.contains_key(&names) && self.renderers.len() < FORMS_MAX {
            let renderer = present.for_table(with_key(present, key)?);
            self.renderers.insert(names.clone(), renderer);
        }
        let renderer = self.renderers.get_mut(&names)?;
        let mut events = renderer.delete(reader, key, origin)?;
        // The schema of a value with a column that the table has lost must not become a version of the subject.
        if renderer.table().columns.len() > present.table().columns.len()
            && let Some(first) = events
                .first_mut()
                .filter(|first| first.avro.value.is_some())
        {
            first.value = None;
            events.truncate(1);
        }
        let whole = match self.frames.get(&names).filter(|frame| !frame.is_empty()) {
            Some(frame) => [frame, key, b"}"].concat(),
            None => key.to_vec(),
        };
        for event in &mut events {
            event.key = Some(whole.clone().into());
        }
        Some(events)
    }
}

/// The fields of a key that are columns, each with its value.
fn fields(key: &[u8]) -> impl Iterator<Item = (String, &[u8])> {
    let fields = members(key).filter(|(name, _)| *name != TABLE_IN_KEY);
    fields.map(|(name, value)| {
        let quoted = format!("\"{}\"", String::from_utf8_lossy(name));
        (unquoted(&quoted), value)
    })
}

fn names(key: &[u8]) -> Vec<String> {
    fields(key).map(|(name, _)| name).collect()
}

/// The table with the columns of this key as its key.
fn with_key(present: &Renderer, key: &[u8]) -> Option<Table> {
    let table = present.table();
    let mut former = Table {
        key: Vec::new(),
        ..table.clone()
    };
    for (name, value) in fields(key) {
        let place = (0..table.columns.len()).find(|place| present.field_name(*place) == name);
        former.key.push(place.unwrap_or(former.columns.len()));
        if place.is_none() {
            former.columns.push(lost_column(name, value)?);
        }
    }
    (!former.key.is_empty()).then_some(former)
}

/// A column that the table no longer has, with a type that fits its value.
fn lost_column(name: String, value: &[u8]) -> Option<Column> {
    let (id, type_name) = match value.first()? {
        b'"' => (25, "text"),
        b't' | b'f' => (16, "bool"),
        b'-' | b'0'..=b'9' => (20, "int8"),
        _ => return None,
    };
    Some(Column {
        name,
        definition: Arc::new(TypeDefinition {
            id,
            schema: "pg_catalog".to_owned(),
            name: type_name.to_owned(),
            kind: TypeKind::Base,
        }),
        type_modifier: -1,
        is_required: true,
        default: None,
    })
}
