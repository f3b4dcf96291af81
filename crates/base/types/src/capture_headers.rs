//! The headers with which change capture lists the columns whose values an event does not have.

/// Large values that have not changed, and which PostgreSQL has therefore not sent.
pub const UNCHANGED_HEADER: &str = "__flotilla.unchanged";
/// Columns that are NULL, and for which the event has their defaults.
pub const NULL_HEADER: &str = "__flotilla.null";

/// The name of a column as it is listed.
pub fn list_entry(column: &str) -> String {
    column.replace('%', "%25").replace(',', "%2C")
}

/// The entries of the value of such a header.
pub fn list_entries(list: &[u8]) -> impl Iterator<Item = &[u8]> {
    list.split(|byte| *byte == b',')
}
