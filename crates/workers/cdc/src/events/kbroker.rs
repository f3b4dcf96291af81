//! The form `kbroker`: `{"before":…,"after":…,"op":…,"source":…}`, with exact values.

use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, Operation};
use flotilla_postgres::pgoutput::OldRow;
use flotilla_postgres::{Row, Value};

use super::exact::ExactType;
use super::json::{Separator, take, write_integer, write_text, write_unsigned};
use super::loss::{Loss, Losses};
use super::mask::Mask;
use super::table_cache::{SelectedColumns, TableCache};
use super::topic::renamed;
use super::value::{ColumnError, ValueError, latest_value, text_of, unknown_key_column, value_at};
use super::{code, event, failed};
use crate::change::{Change, ChangeKind, Origin, Table};
use crate::event::{Event, EventError};

#[derive(Default)]
pub(super) struct KbrokerForm {
    tables: TableCache<KbrokerTable>,
    /// Its memory is used again for each event.
    buffer: Vec<u8>,
}

struct KbrokerTable {
    topic: String,
    columns: Vec<ExactColumn>,
    key: Vec<ExactColumn>,
    /// The beginning of `source`, which does not depend on the change.
    source: Vec<u8>,
}

struct ExactColumn {
    /// In the row.
    place: usize,
    name: String,
    /// The name in JSON, with its colon.
    label: Vec<u8>,
    value_type: ExactType,
    mask: Option<Mask>,
}

impl KbrokerForm {
    pub(super) fn write(
        &mut self,
        settings: &ConnectorSettings,
        change: &Change<'_>,
        losses: &mut Losses,
    ) -> Result<Vec<Event>, EventError> {
        let (operation, old, new) = match change.kind {
            ChangeKind::Read { row, .. } => (Operation::Read, None, Some(row)),
            ChangeKind::Insert { new } => (Operation::Insert, None, Some(new)),
            ChangeKind::Update { old, new } => (Operation::Update, old, Some(new)),
            ChangeKind::Delete { old } => (Operation::Delete, Some(old), None),
            ChangeKind::Truncate => (Operation::Truncate, None, None),
        };
        if settings.skipped.contains(&operation) {
            return Ok(Vec::new());
        }
        let table = self
            .tables
            .get(change.table, || KbrokerTable::new(settings, change.table));
        let out = &mut self.buffer;
        out.clear();
        let fail = |error| failed(change.table, error);
        out.extend_from_slice(b"{\"before\":");
        table.write_before(old, out).map_err(fail)?;
        out.extend_from_slice(b",\"after\":");
        let unchanged = table.write_after(old, new, out).map_err(fail)?;
        out.extend_from_slice(b",\"op\":\"");
        out.extend_from_slice(code(operation).as_bytes());
        out.extend_from_slice(b"\",");
        table.write_source(&change.origin, out);
        out.push(b'}');
        let value = take(out);

        let key = match (new, old) {
            (Some(new), _) => table.key(new, old, out),
            (None, Some(old)) => {
                let places = table.key.iter().map(|column| column.place);
                match unknown_key_column(places, change.table, old) {
                    Some(place) => {
                        losses.note(change.table, place, Loss::UnknownKey);
                        Ok(None)
                    }
                    None => table.key(old.row(), None, out),
                }
            }
            (None, None) => Ok(None),
        };
        let key = key.map_err(fail)?;
        let old_key = match old {
            Some(old) if table.has_key(old.row()) => {
                table.key(old.row(), None, out).map_err(fail)?
            }
            _ => None,
        };
        // Without a tombstone, the log would keep a deleted row, or a row with its old key, when it is compacted.
        let is_gone = old_key.is_some() && (new.is_none() || old_key != key);
        let mut events = vec![event(&table.topic, key, Some(value))];
        // A transformation that extracts the row drops the list in the value.
        for place in unchanged {
            losses.mark(&mut events[0], change.table, place, Loss::Unchanged);
        }
        if settings.has_tombstones && is_gone {
            events.push(event(&table.topic, old_key, None));
        }
        Ok(events)
    }
}

impl KbrokerTable {
    fn new(settings: &ConnectorSettings, table: &Table) -> Self {
        let selected = SelectedColumns::new(settings, table);
        let column = |place: &usize| {
            let column = &table.columns[*place];
            let mut label = Vec::new();
            write_text(&column.name, &mut label);
            label.push(b':');
            ExactColumn {
                place: *place,
                name: column.name.clone(),
                label,
                value_type: ExactType::of(&column.definition),
                mask: None,
            }
        };
        let values = selected.values.iter().map(|place| ExactColumn {
            mask: Mask::of(settings, table, &table.columns[*place]),
            ..column(place)
        });
        let mut source = b"\"source\":{".to_vec();
        let names = [
            ("connector", &settings.topics.prefix),
            ("db", &settings.database.name),
            ("schema", &table.schema),
            ("table", &table.name),
        ];
        for (label, name) in names {
            write_text(label, &mut source);
            source.push(b':');
            write_text(name, &mut source);
            source.push(b',');
        }
        Self {
            topic: renamed(
                &settings.topics.renaming,
                &settings.original_topic(&table.schema, &table.name),
            ),
            columns: values.collect(),
            key: selected.key.iter().map(column).collect(),
            source,
        }
    }

    fn write_before(&self, old: Option<&OldRow>, out: &mut Vec<u8>) -> Result<(), ColumnError> {
        let Some(old) = old else {
            out.extend_from_slice(b"null");
            return Ok(());
        };
        let mut separator = Separator::default();
        out.push(b'{');
        for column in &self.columns {
            let value = value_at(column.place, old.row());
            // The columns of a replica identity are never NULL. Of the others the old value is not known.
            if *value != Value::Null || matches!(old, OldRow::Full(_)) {
                separator.write(out);
                column.write(value, out)?;
            }
        }
        out.push(b'}');
        Ok(())
    }

    /// Also writes which columns are missing because PostgreSQL did not send their values again, and returns their places.
    fn write_after(
        &self,
        old: Option<&OldRow>,
        new: Option<&Row>,
        out: &mut Vec<u8>,
    ) -> Result<Vec<usize>, ColumnError> {
        let Some(new) = new else {
            out.extend_from_slice(b"null");
            return Ok(Vec::new());
        };
        let mut separator = Separator::default();
        let mut unchanged = Vec::new();
        out.push(b'{');
        for column in &self.columns {
            let value = latest_value(column.place, new, old);
            if *value == Value::Unchanged {
                unchanged.push(column);
            } else {
                separator.write(out);
                column.write(value, out)?;
            }
        }
        out.push(b'}');
        if !unchanged.is_empty() {
            let mut separator = Separator::default();
            out.extend_from_slice(b",\"unchanged\":[");
            for column in &unchanged {
                separator.write(out);
                write_text(&column.name, out);
            }
            out.push(b']');
        }
        Ok(unchanged.iter().map(|column| column.place).collect())
    }

    fn write_source(&self, origin: &Origin, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.source);
        out.extend_from_slice(b"\"txId\":");
        match origin.transaction {
            Some(transaction) => write_unsigned(transaction.0.into(), out),
            None => out.extend_from_slice(b"null"),
        }
        out.extend_from_slice(b",\"lsn\":\"");
        out.extend_from_slice(origin.lsn.to_string().as_bytes());
        out.extend_from_slice(b"\",\"ts_ms\":");
        write_integer(origin.committed_at_micros.div_euclid(1000), out);
        out.extend_from_slice(b",\"order\":");
        match origin.order {
            // Copied rows are not part of a transaction.
            0 => out.extend_from_slice(b"null"),
            order => write_unsigned(order, out),
        }
        out.push(b'}');
    }

    /// Whether the row contains all columns of the key.
    fn has_key(&self, row: &Row) -> bool {
        let mut values = self.key.iter().map(|column| value_at(column.place, row));
        values.all(|value| matches!(value, Value::Text(_)))
    }

    fn key(
        &self,
        row: &Row,
        old: Option<&OldRow>,
        out: &mut Vec<u8>,
    ) -> Result<Option<Bytes>, ColumnError> {
        if self.key.is_empty() {
            return Ok(None);
        }
        let mut separator = Separator::default();
        out.clear();
        out.push(b'{');
        for column in &self.key {
            separator.write(out);
            column.write(latest_value(column.place, row, old), out)?;
        }
        out.push(b'}');
        Ok(Some(take(out)))
    }
}

impl ExactColumn {
    fn write(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), ColumnError> {
        out.extend_from_slice(&self.label);
        self.write_value(value, out)
            .map_err(|error| ColumnError::new(&self.name, error))
    }

    fn write_value(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), ValueError> {
        let mask = self.mask.as_ref();
        // Only strings can be truncated. The other masks replace values of all types with a string.
        let mask = mask.filter(|mask| !mask.only_truncates() || self.value_type == ExactType::Text);
        match (text_of(value)?, mask) {
            (Some(text), None) => return self.value_type.write(text, out),
            (Some(text), Some(mask)) => write_text(&mask.apply(text), out),
            (None, mask) => match mask.and_then(Mask::constant) {
                Some(text) => write_text(&text, out),
                None => out.extend_from_slice(b"null"),
            },
        }
        Ok(())
    }
}
