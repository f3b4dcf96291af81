//! The field `source` of events: where a change comes from.

use flotilla_avro::write;
use flotilla_cdc_config::ConnectorSettings;
use serde_json::json;

use crate::change::{CopyPlace, Origin};
use crate::events::json::{write_integer, write_unsigned};

/// Consumers can distinguish versions of the format by it.
const VERSION: &str = "3.7.1.Final";

/// The parts of `source` that do not depend on the change.
pub(super) struct SourceWriter {
    json: [Vec<u8>; 3],
    avro: [Vec<u8>; 3],
}

impl SourceWriter {
    /// Messages belong to no table. Its names are then empty.
    pub(super) fn new(settings: &ConnectorSettings, schema: &str, table: &str) -> Self {
        let database = json!(settings.database.name);
        let parts = [
            format!(
                r#","source":{{"version":"{VERSION}","connector":"postgresql","name":{},"ts_ms":"#,
                json!(settings.topics.prefix)
            ),
            format!(r#"","db":{database},"sequence":""#),
            format!(
                r#","schema":{},"table":{},"txId":"#,
                json!(schema),
                json!(table)
            ),
        ];
        Self {
            json: parts.map(String::into_bytes),
            avro: [
                avro_strings(&[VERSION, "postgresql", &settings.topics.prefix]),
                avro_strings(&[&settings.database.name]),
                avro_strings(&[schema, table]),
            ],
        }
    }

    /// Writes the field, after a comma.
    pub(super) fn write_json(&self, origin: &Origin, copied: Option<CopyPlace>, out: &mut Vec<u8>) {
        let [start, database, table] = &self.json;
        let micros = origin.committed_at_micros;
        out.extend_from_slice(start);
        write_integer(micros.div_euclid(1000), out);
        out.extend_from_slice(b",\"snapshot\":\"");
        out.extend_from_slice(copied.map_or("false", snapshot_marker).as_bytes());
        out.extend_from_slice(database);
        write_sequence(origin, b"\\\"", out);
        out.extend_from_slice(b"\",\"ts_us\":");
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

    /// Writes the fields of `source_schema.json`.
    pub(super) fn write_avro(&self, origin: &Origin, copied: Option<CopyPlace>, out: &mut Vec<u8>) {
        let [start, database, table] = &self.avro;
        let micros = origin.committed_at_micros;
        out.extend_from_slice(start);
        write::long(out, micros.div_euclid(1000));
        // `snapshot` has a default, so null is the second branch of its union.
        write::index(out, 0);
        write::string(out, copied.map_or("false", snapshot_marker));
        out.extend_from_slice(database);
        write::optional(out, Some(origin), |out, origin| {
            let start = out.len();
            write_sequence(origin, b"\"", out);
            write::insert_index(out, start, out.len() - start);
        });
        write::optional(out, Some(micros), write::long);
        write::optional(out, Some(micros.saturating_mul(1000)), write::long);
        out.extend_from_slice(table);
        write::optional(out, origin.transaction.map(|id| id.0.into()), write::long);
        write::optional(out, Some(origin.lsn.get().cast_signed()), write::long);
        // `xmin`, `origin` and `origin_lsn`.
        write::optional(out, None, write::long);
        write::optional(out, None, write::string);
        write::optional(out, None, write::long);
    }
}

fn avro_strings(strings: &[&str]) -> Vec<u8> {
    let mut out = Vec::new();
    for string in strings {
        write::string(&mut out, string);
    }
    out
}

/// The content of the string `sequence`, which is a JSON array of two positions.
fn write_sequence(origin: &Origin, quote: &[u8], out: &mut Vec<u8>) {
    for (separator, position) in [(b'[', origin.previous_end), (b',', Some(origin.lsn))] {
        out.push(separator);
        match position {
            Some(position) => {
                out.extend_from_slice(quote);
                write_unsigned(position.get(), out);
                out.extend_from_slice(quote);
            }
            None => out.extend_from_slice(b"null"),
        }
    }
    out.push(b']');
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
