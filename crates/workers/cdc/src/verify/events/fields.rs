//! The fields of the rows in events, and the checksums of their values.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher, RandomState};

use flotilla_json::unquoted;
use flotilla_types::capture_headers::list_entry;

use super::json::members;

/// In place of a checksum: the event does not have the field.
pub(crate) const ABSENT: u32 = 0;
/// In place of a checksum: PostgreSQL has not sent this large value again.
pub(crate) const UNCHANGED: u32 = 1;
/// The checksum of `null`.
pub(crate) const NULL: u32 = 2;
/// A bit beside a checksum: the event looks the same if the column is NULL.
pub(crate) const OR_NULL: u32 = 1 << 31;
/// A bit beside a checksum: the event has `null`, or no field, in place of an unchanged large value.
pub(crate) const NOT_SENT: u32 = 1 << 30;
/// A bit beside a checksum: the event has the default of the column.
pub(crate) const DEFAULT: u32 = 1 << 29;
pub(crate) const FLAGS: u32 = OR_NULL | NOT_SENT | DEFAULT;
/// PostgreSQL hardly ever stores a value outside of its row if its JSON is shorter.
const LARGE_VALUE_BYTES_MIN: usize = 64;
const CHECKSUM_BYTES: usize = size_of::<u32>();
/// More than a table can have columns. Flattened documents can have any number of fields.
const FIELDS_MAX: usize = 2_000;

/// The fields that the rows of a table have had so far. Each has a place in the list of checksums of a row.
#[derive(Default)]
pub(crate) struct Fields {
    fields: Vec<Field>,
    places: HashMap<Vec<u8>, usize>,
    /// The places by the names of the columns, as headers list them.
    columns: HashMap<Vec<u8>, usize>,
    /// Differs between verifications, so that two values do not collide twice.
    hasher: RandomState,
}

struct Field {
    /// As it is written in JSON.
    name: Vec<u8>,
    /// It describes the change and not the row.
    is_ignored: bool,
    /// What events contain for an unchanged large value. For some types, such as `float8[]`, it is `null`.
    placeholder: Option<Vec<u8>>,
    /// What events contain for NULL, if the column has a default that replaces it.
    default: Option<Vec<u8>>,
    /// The checksum for NULL if no default replaces it. A mask can have another value than `null`.
    null: u32,
    /// In a row of the table.
    has_large_value: bool,
}

impl Fields {
    /// Adds the fields of a row of the table. Returns false if there are too many.
    pub(super) fn learn(&mut self, row: &[u8]) -> bool {
        for (expected, (name, value)) in members(row).enumerate() {
            let Some(place) = self.place(name, expected).or_else(|| self.add(name)) else {
                return false;
            };
            self.fields[place].has_large_value |= value.len() >= LARGE_VALUE_BYTES_MIN;
        }
        true
    }

    pub(super) fn ignore(&mut self, name: &[u8]) {
        if let Some(place) = self.places.get(name).copied().or_else(|| self.add(name)) {
            self.fields[place].is_ignored = true;
        }
    }

    pub(super) fn set_placeholder(&mut self, name: &[u8], placeholder: &[u8]) {
        if let Some(place) = self.places.get(name) {
            self.fields[*place].placeholder = Some(placeholder.to_vec());
        }
    }

    /// For NULL, events have `written`. They would have `exact` if no default replaced it.
    pub(super) fn set_null(&mut self, name: &[u8], written: &[u8], exact: &[u8]) {
        let null = self.checksum(exact);
        if let Some(place) = self.places.get(name) {
            let field = &mut self.fields[*place];
            field.default = (written != exact).then(|| written.to_vec());
            field.null = null;
        }
    }

    pub(super) fn set_column(&mut self, column: &str, field: &str) {
        if let Some(place) = self.places.get(&written(field)) {
            self.columns.insert(list_entry(column).into(), *place);
        }
    }

    /// Replaces `out` with the checksums of a row. Fields that the table does not have are left out: their columns were dropped
    /// or excluded. Returns the number of the other fields.
    pub(super) fn write(&self, row: &[u8], out: &mut Vec<u8>) -> usize {
        out.clear();
        out.resize(self.fields.len() * CHECKSUM_BYTES, 0);
        let mut known = 0;
        for (expected, (name, value)) in members(row).enumerate() {
            let Some(place) = self.place(name, expected) else {
                continue;
            };
            let field = &self.fields[place];
            if field.is_ignored {
                continue;
            }
            known += 1;
            let checksum = if value == b"null" {
                NULL
            } else if field.placeholder.as_deref() == Some(value) {
                UNCHANGED
            } else if field.default.as_deref() == Some(value) {
                self.checksum(value) | OR_NULL | DEFAULT
            } else {
                self.checksum(value)
            };
            set(out, place, checksum);
        }
        known
    }

    /// Marks the nulls of an update that can also be unchanged large values. Events of Debezium have no header that says so.
    pub(super) fn mark_ambiguous_nulls(&self, out: &mut [u8]) {
        let (checksums, _) = out.as_chunks_mut::<CHECKSUM_BYTES>();
        for (field, checksum) in self.fields.iter().zip(checksums) {
            if field.has_large_value
                && *checksum == NULL.to_le_bytes()
                && field.placeholder.as_deref() == Some(b"null".as_slice())
            {
                *checksum = (UNCHANGED | OR_NULL | NOT_SENT).to_le_bytes();
            }
        }
    }

    /// `names` is a JSON array.
    pub(super) fn mark_unchanged(&self, names: &[u8], out: &mut [u8]) {
        let names: Vec<String> = serde_json::from_slice(names).unwrap_or_default();
        for name in names {
            if let Some(place) = self.places.get(&written(&name)) {
                set(out, *place, UNCHANGED);
            }
        }
    }

    /// A header says that the column is unchanged. A placeholder or a mask needs no correction.
    pub(super) fn mark_not_sent(&self, column: &[u8], out: &mut [u8]) {
        if let Some(place) = self.columns.get(column)
            && let Some(found) = checksum_at(out, *place)
            && (found == ABSENT || found == NULL || found & OR_NULL != 0)
        {
            set(out, *place, UNCHANGED | NOT_SENT);
        }
    }

    /// A header says that the column is NULL. The event has the default of its time.
    pub(super) fn mark_null(&self, column: &[u8], out: &mut [u8]) {
        if let Some(place) = self.columns.get(column) {
            set(out, *place, self.fields[*place].null | DEFAULT);
        }
    }

    pub(crate) fn name(&self, place: usize) -> String {
        let name = String::from_utf8_lossy(&self.fields[place].name);
        unquoted(&format!("\"{name}\""))
    }

    fn checksum(&self, value: &[u8]) -> u32 {
        if value == b"null" {
            return NULL;
        }
        let mut hasher = self.hasher.build_hasher();
        hasher.write(value);
        (hasher.finish() as u32 & !FLAGS).max(NULL + 1)
    }

    /// Most events have the fields in the same order, which saves a lookup.
    fn place(&self, name: &[u8], expected: usize) -> Option<usize> {
        match self.fields.get(expected) {
            Some(field) if field.name == name => Some(expected),
            _ => self.places.get(name).copied(),
        }
    }

    /// Returns the place of the new field. `None` if there are too many.
    fn add(&mut self, name: &[u8]) -> Option<usize> {
        let place = self.fields.len();
        if place >= FIELDS_MAX {
            return None;
        }
        self.places.insert(name.to_vec(), place);
        self.fields.push(Field {
            name: name.to_vec(),
            is_ignored: false,
            placeholder: None,
            default: None,
            null: NULL,
            has_large_value: false,
        });
        Some(place)
    }
}

/// The checksums in what [`Fields::write`] has written.
pub(crate) fn checksums(row: &[u8]) -> impl Iterator<Item = u32> {
    let (checksums, _) = row.as_chunks::<CHECKSUM_BYTES>();
    checksums.iter().map(|bytes| u32::from_le_bytes(*bytes))
}

/// A name as it is written between the quotes in JSON.
pub(super) fn written(name: &str) -> Vec<u8> {
    let quoted = flotilla_json::quoted(name);
    quoted.as_bytes()[1..quoted.len() - 1].to_vec()
}

fn checksum_at(row: &[u8], place: usize) -> Option<u32> {
    checksums(row).nth(place)
}

fn set(out: &mut [u8], place: usize, checksum: u32) {
    out[place * CHECKSUM_BYTES..][..CHECKSUM_BYTES].copy_from_slice(&checksum.to_le_bytes());
}
