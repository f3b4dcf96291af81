//! Events that are rows instead of changes.

/// The options of `ExtractNewRecordState`, which leaves only the new row of an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowEvents {
    /// `delete.tombstone.handling.mode`, or `delete.handling.mode` and `drop.tombstones` of older versions.
    pub deleted: DeletedRows,
    /// `add.fields`.
    pub fields: Vec<EventField>,
    /// `add.headers`.
    pub headers: Vec<EventField>,
}

/// How the deletion of a row is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletedRows {
    Nothing,
    /// A record without a value.
    Tombstone,
    /// The old row, with `__deleted`. All other rows have that field, too.
    Marked,
    /// Both of them. The tombstone depends on `tombstones.on.delete`.
    MarkedWithTombstone,
}

/// A field of Debezium's envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventField {
    /// `source` or `transaction`. `None` is the envelope itself.
    pub part: Option<String>,
    pub field: String,
    /// The name that it gets.
    pub name: String,
}
