//! The field `source` of events: where a change comes from.

use flotilla_cdc_config::ConnectorSettings;
use serde_json::json;

use crate::change::{CopyPlace, Origin};
use crate::events::json::{write_integer, write_unsigned};

/// Consumers can distinguish versions of the format by it.
const VERSION: &str = "3.7.1.Final";

/// The parts of `source` that do not depend on the change.
pub(super) struct SourceWriter([Vec<u8>; 3]);

impl SourceWriter {
    /// Messages belong to no table. Its names are then empty.
    pub(super) fn new(settings: &ConnectorSettings, schema: &str, table: &str) -> Self {
        let database = json!(settings.database.name);
        let parts = [
            format!(
                r#","source":{{"version":"{VERSION}","connector":"postgresql","name":{},"ts_ms":"#,
                json!(settings.topics.prefix)
            ),
            format!(r#"","db":{database},"sequence":"["#),
            format!(
                r#","schema":{},"table":{},"txId":"#,
                json!(schema),
                json!(table)
            ),
        ];
        Self(parts.map(String::into_bytes))
    }

    /// Writes the field, after a comma.
    pub(super) fn write(&self, origin: &Origin, copied: Option<CopyPlace>, out: &mut Vec<u8>) {
        let [start, database, table] = &self.0;
        let micros = origin.committed_at_micros;
        out.extend_from_slice(start);
        write_integer(micros.div_euclid(1000), out);
        out.extend_from_slice(b",\"snapshot\":\"");
        out.extend_from_slice(copied.map_or("false", snapshot_marker).as_bytes());
        out.extend_from_slice(database);
        match origin.previous_end {
            Some(previous) => {
                out.extend_from_slice(b"\\\"");
                write_unsigned(previous.get(), out);
                out.extend_from_slice(b"\\\"");
            }
            None => out.extend_from_slice(b"null"),
        }
        out.extend_from_slice(b",\\\"");
        write_unsigned(origin.lsn.get(), out);
        out.extend_from_slice(b"\\\"]\",\"ts_us\":");
        write_integer(micros, out);
        out.extend_from_slice(b",\"ts_ns\":");
        write_integer(micros.saturating_mul(1000), out);
        out.extend_from_slice(table);
        match origin.transaction {
            Some(transaction) => write_unsigned(transaction.0.into(), out),
            None => out.extend_from_slice(b"null"),
        }
        out.extend_from_slice(b",\"lsn\":");
        write_unsigned(origin.lsn.get(), out);
        out.extend_from_slice(b",\"xmin\":null,\"origin\":null,\"origin_lsn\":null}");
    }
}

/// Where a copied row is in the copy.
fn snapshot_marker(place: CopyPlace) -> &'static str {
    match place {
        CopyPlace { is_last: true, .. } => "last",
        CopyPlace { is_first: true, .. } => "first",
        CopyPlace {
            is_last_of_table: true,
            ..
        } => "last_in_data_collection",
        CopyPlace {
            is_first_of_table: true,
            ..
        } => "first_in_data_collection",
        _ => "true",
    }
}
