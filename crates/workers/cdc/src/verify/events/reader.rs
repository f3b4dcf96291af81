//! Finds out what a record of a topic says about a row.

use flotilla_client::ConsumerRecord;
use flotilla_postgres::Lsn;
use flotilla_types::capture_headers::{NULL_HEADER, UNCHANGED_HEADER, list_entries};

use super::fields::Fields;
use super::json::{before, is_object, member, members, payload};
use crate::event::Event;

/// The fields of `source` that are the same in all events of a table, and differ between tables and between connectors.
const SOURCE_NAMES: [&[u8]; 5] = [b"connector", b"name", b"db", b"schema", b"table"];
/// The field that `ByLogicalTableRouter` adds to keys.
pub(super) const TABLE_IN_KEY: &[u8] = b"__dbz__physicalTableIdentifier";
const CONNECTOR_HEADER: &str = "__debezium.context.connectorLogicalName";

/// Reads the records of one table.
pub(crate) struct EventReader {
    pub(super) fields: Fields,
    /// Values are changes with `before` and `after`. Otherwise, they are rows.
    pub(super) has_envelope: bool,
    /// A change of the key is one update, and only its `before` says that the old key is gone.
    pub(super) has_moves: bool,
    /// The connector replaces NULL with defaults. Otherwise, an earlier event that has done so is a difference.
    pub(super) accepts_defaults: bool,
    /// A field and its value that only the rows of deletes have.
    pub(super) delete_marker: Option<(Vec<u8>, Vec<u8>)>,
    /// The schema before the payload of most values. It is skipped without being parsed.
    frame: Vec<u8>,
    /// The values of [`SOURCE_NAMES`].
    source: [Option<Vec<u8>>; 5],
    /// Of any row, without its schema.
    example_key: Vec<u8>,
    table_in_key: Option<Vec<u8>>,
    connector: Option<bytes::Bytes>,
}

/// What a record says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// The key has a row, whose checksums were written.
    Row {
        /// The key that the row had before this update.
        moved_from: Option<Vec<u8>>,
    },
    Deleted,
    Truncated,
    /// The value is not an event in the form of the connector.
    Unreadable,
    /// It is about another table, or has no key.
    Unrelated,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reading {
    pub(crate) meaning: Meaning,
    pub(crate) lsn: Option<u64>,
    pub(crate) is_copy: bool,
}

/// The members of an envelope.
#[derive(Default)]
struct Envelope<'a> {
    before: &'a [u8],
    after: &'a [u8],
    operation: &'a [u8],
    source: &'a [u8],
    unchanged: &'a [u8],
}

impl EventReader {
    /// `example` is the event of a copied row of the table.
    pub(super) fn new(example: &Event, has_envelope: bool) -> Self {
        let value = example.value.as_deref().unwrap_or_default();
        let content = payload(value);
        let source = member(content, b"source").filter(|_| has_envelope);
        let key = payload(example.key.as_deref().unwrap_or_default());
        let mut headers = example.headers.iter();
        Self {
            fields: Fields::default(),
            has_envelope,
            has_moves: false,
            accepts_defaults: false,
            delete_marker: None,
            frame: before(value, content).to_vec(),
            source: SOURCE_NAMES.map(|name| Some(member(source?, name)?.to_vec())),
            example_key: key.to_vec(),
            table_in_key: member(key, TABLE_IN_KEY).map(<[u8]>::to_vec),
            connector: headers
                .find_map(|(name, value)| (name == CONNECTOR_HEADER).then(|| value.clone())?),
        }
    }

    pub(crate) fn fields(&self) -> &Fields {
        &self.fields
    }

    /// Whether the records of other tables in the same topic are recognised.
    pub(crate) fn knows_tables(&self) -> bool {
        self.table_in_key.is_some() || self.source.last().is_some_and(Option::is_some)
    }

    /// Whether a key has the same fields as those of the table's rows.
    pub(crate) fn is_present_key(&self, key: &[u8]) -> bool {
        let own = members(&self.example_key).map(|(name, _)| name);
        own.eq(members(key).map(|(name, _)| name))
    }

    /// Writes the checksums of the event of a row of the table. Returns false if it has no fields to compare.
    pub(crate) fn read_own(&mut self, value: &[u8], checksums: &mut Vec<u8>) -> bool {
        let row = self.row(value);
        self.fields.learn(row) && self.fields.write(row, checksums) > 0
    }

    /// `key` is that of the record, without its schema.
    pub(crate) fn read(
        &self,
        record: &ConsumerRecord,
        key: Option<&[u8]>,
        checksums: &mut Vec<u8>,
    ) -> Reading {
        let mut headers = record.headers.iter();
        let is_of_other_connector = self.connector.is_some()
            && headers
                .any(|header| header.key == CONNECTOR_HEADER && header.value != self.connector);
        let is_of_other_table = self.table_in_key.as_deref().is_some_and(|own| {
            let table = key.and_then(|key| member(key, TABLE_IN_KEY));
            table.is_some_and(|table| table != own)
        });
        if is_of_other_connector || is_of_other_table {
            return Meaning::Unrelated.into();
        }
        let reading = self.read_value(key, record.value.as_deref(), checksums);
        if matches!(reading.meaning, Meaning::Row { .. }) {
            for header in &record.headers {
                let list = header.value.as_deref().unwrap_or_default();
                for column in list_entries(list) {
                    match header.key.as_str() {
                        UNCHANGED_HEADER => self.fields.mark_not_sent(column, checksums),
                        NULL_HEADER if self.accepts_defaults => {
                            self.fields.mark_null(column, checksums)
                        }
                        _ => break,
                    }
                }
            }
        }
        reading
    }

    pub(super) fn read_value(
        &self,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        checksums: &mut Vec<u8>,
    ) -> Reading {
        let value = value.map(|value| self.payload(value));
        match (key, value.filter(|value| *value != b"null")) {
            (_, Some(value)) if self.has_envelope => self.read_envelope(key, value, checksums),
            (None, Some(value)) if member(value, b"op") == Some(b"\"t\"") => {
                Meaning::Truncated.into()
            }
            (None, _) => Meaning::Unrelated.into(),
            (Some(_), None) => Meaning::Deleted.into(),
            (Some(_), Some(row)) if self.is_marked(row) => Meaning::Deleted.into(),
            (Some(_), Some(row)) if self.fields.write(row, checksums) > 0 => {
                // Any row can be that of an update.
                self.fields.mark_ambiguous_nulls(checksums);
                Meaning::Row { moved_from: None }.into()
            }
            (Some(_), Some(_)) => Meaning::Unreadable.into(),
        }
    }

    /// The object with the columns, in the event of a row that exists.
    pub(super) fn row<'a>(&self, value: &'a [u8]) -> &'a [u8] {
        let value = self.payload(value);
        if self.has_envelope {
            member(value, b"after").unwrap_or_default()
        } else {
            value
        }
    }

    fn payload<'a>(&self, value: &'a [u8]) -> &'a [u8] {
        let framed = value.strip_prefix(self.frame.as_slice());
        let framed = framed.filter(|_| !self.frame.is_empty());
        let content = framed.and_then(|rest| rest.strip_suffix(b"}"));
        content.unwrap_or_else(|| payload(value))
    }

    fn is_marked(&self, row: &[u8]) -> bool {
        let marker = self.delete_marker.as_ref();
        marker.is_some_and(|(name, value)| member(row, name) == Some(value.as_slice()))
    }

    fn read_envelope(&self, key: Option<&[u8]>, value: &[u8], checksums: &mut Vec<u8>) -> Reading {
        let envelope = Envelope::new(value);
        let mut lsn = None;
        for (name, value) in members(envelope.source) {
            if name == b"lsn" {
                lsn = read_lsn(value);
            } else if let Some(place) = SOURCE_NAMES.iter().position(|known| *known == name)
                && self.source[place]
                    .as_deref()
                    .is_some_and(|own| own != value)
            {
                return Meaning::Unrelated.into();
            }
        }
        let meaning = match (key, envelope.operation) {
            (_, b"\"t\"") => Meaning::Truncated,
            (None, _) => Meaning::Unrelated,
            (Some(_), b"\"d\"") => Meaning::Deleted,
            (Some(_), _) if envelope.after == b"null" => Meaning::Deleted,
            (Some(key), _) if is_object(envelope.after) => {
                let known = self.fields.write(envelope.after, checksums);
                if envelope.operation == b"\"u\"" {
                    self.fields.mark_ambiguous_nulls(checksums);
                }
                if !envelope.unchanged.is_empty() {
                    self.fields.mark_unchanged(envelope.unchanged, checksums);
                }
                if known == 0 && envelope.unchanged.is_empty() {
                    Meaning::Unreadable
                } else {
                    let moved_from = self.has_moves.then(|| envelope.old_key(key)).flatten();
                    Meaning::Row { moved_from }
                }
            }
            (Some(_), _) => Meaning::Unreadable,
        };
        Reading {
            meaning,
            lsn,
            is_copy: envelope.operation == b"\"r\"",
        }
    }
}

impl From<Meaning> for Reading {
    fn from(meaning: Meaning) -> Self {
        Self {
            meaning,
            lsn: None,
            is_copy: false,
        }
    }
}

impl<'a> Envelope<'a> {
    fn new(value: &'a [u8]) -> Self {
        let mut envelope = Self::default();
        for (name, value) in members(value) {
            match name {
                b"before" => envelope.before = value,
                b"after" => envelope.after = value,
                b"op" => envelope.operation = value,
                b"source" => envelope.source = value,
                b"unchanged" => envelope.unchanged = value,
                _ => {}
            }
        }
        envelope
    }

    /// `None` unless the update has changed the key.
    fn old_key(&self, key: &[u8]) -> Option<Vec<u8>> {
        if !is_object(self.before) {
            return None;
        }
        let (mut old, mut is_moved) = (Vec::new(), false);
        for (name, value) in members(key) {
            let earlier = member(self.before, name);
            let earlier = earlier.filter(|earlier| Some(*earlier) != member(self.after, name));
            is_moved |= earlier.is_some();
            let start: &[u8] = if old.is_empty() { b"{\"" } else { b",\"" };
            old.extend([start, name, b"\":", earlier.unwrap_or(value)].concat());
        }
        old.push(b'}');
        (is_moved && old != key).then_some(old)
    }
}

/// A number in Debezium's form, and as in `"16/B374D848"` in the other one.
fn read_lsn(value: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(value).ok()?;
    let number = text.parse().ok();
    number.or_else(|| Some(text.trim_matches('"').parse::<Lsn>().ok()?.get()))
}
