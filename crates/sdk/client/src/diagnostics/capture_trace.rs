//! The change in a database from which a message comes.
//!
//! No list connects records with connectors, so this reads what change capture has written into the record.

use std::fmt;

use flotilla_types::Timestamp;
use serde_json::Value;

use crate::ConsumerRecord;
use crate::administration::{Admin, ConnectorDescription};
use crate::dead_letter::text_header;

/// The header with the id of an outbox row.
pub(super) const OUTBOX_ID_HEADER: &str = "id";

/// The fields are `None` if the record does not contain them. An outbox event has only its id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CaptureTrace {
    /// The connectors that can have written the message.
    pub connectors: Vec<String>,
    /// As `database.schema.table`.
    pub table: Option<String>,
    /// `insert`, `update`, `delete`, `truncate` or `copy`.
    pub operation: Option<&'static str>,
    pub transaction: Option<u64>,
    /// The position in the log of the database, as in `16/B374D848`.
    pub lsn: Option<String>,
    pub committed_at: Option<Timestamp>,
    pub outbox_id: Option<String>,
}

impl Admin {
    /// `None` if the record does not come from change capture.
    pub(super) async fn trace_capture(&self, record: &ConsumerRecord) -> Option<CaptureTrace> {
        if let Some(change) = record.value.as_deref().and_then(CaptureTrace::of_change) {
            return Some(change);
        }
        let id = text_header(record, OUTBOX_ID_HEADER)?;
        let listed = self.list_connectors().await.ok()?.into_iter();
        let with_outbox = listed.filter(has_outbox).map(|one| one.name.to_string());
        let connectors: Vec<_> = with_outbox.collect();
        (!connectors.is_empty()).then(|| CaptureTrace {
            connectors,
            outbox_id: Some(id.to_owned()),
            ..CaptureTrace::default()
        })
    }
}

impl CaptureTrace {
    /// Reads both forms of change events, with or without a schema.
    fn of_change(value: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(value).ok()?;
        let event = value.get("payload").unwrap_or(&value);
        let source = event.get("source")?;
        let text = |field: &str| source.get(field)?.as_str();
        let operation = match event.get("op")?.as_str()? {
            "c" => "insert",
            "u" => "update",
            "d" => "delete",
            "t" => "truncate",
            "r" => "copy",
            _ => return None,
        };
        let lsn = source["lsn"].as_u64();
        let lsn = lsn.map(|lsn| format!("{:X}/{:X}", lsn >> 32, lsn as u32));
        Some(Self {
            connectors: vec![text("name").or_else(|| text("connector"))?.to_owned()],
            table: Some([text("db")?, text("schema")?, text("table")?].join(".")),
            operation: Some(operation),
            transaction: source["txId"].as_u64(),
            lsn: lsn.or_else(|| text("lsn").map(str::to_owned)),
            committed_at: source["ts_ms"].as_i64().map(Timestamp::from_millis),
            outbox_id: None,
        })
    }
}

fn has_outbox(connector: &ConnectorDescription) -> bool {
    connector.properties.iter().any(|(name, value)| {
        name == "outbox" && value.eq_ignore_ascii_case("true") || value.ends_with(".EventRouter")
    })
}

impl fmt::Display for CaptureTrace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connector {}", self.connectors.join(" or "))?;
        if let Some(id) = &self.outbox_id {
            write!(f, ": outbox row {id}")?;
        }
        if let Some((operation, table)) = self.operation.zip(self.table.as_ref()) {
            write!(f, ": {operation} in {table}")?;
        }
        if let Some(transaction) = self.transaction {
            write!(f, ", transaction {transaction}")?;
        }
        self.lsn.iter().try_for_each(|lsn| write!(f, ", LSN {lsn}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_a_change_have_the_same_description() {
        let common = r#""db":"app","schema":"public","table":"orders","txId":7"#;
        for event in [
            format!(r#"{{"op":"u","source":{{"connector":"shop",{common},"lsn":"1/A"}}}}"#),
            format!(
                r#"{{"schema":{{}},"payload":{{"op":"u","source":{{"connector":"postgresql","name":"shop",{common},"lsn":4294967306}}}}}}"#
            ),
        ] {
            assert_eq!(
                CaptureTrace::of_change(event.as_bytes())
                    .unwrap()
                    .to_string(),
                "connector shop: update in app.public.orders, transaction 7, LSN 1/A"
            );
        }
        for other in ["", "[]", r#"{"op":"u","source":"web"}"#] {
            assert_eq!(CaptureTrace::of_change(other.as_bytes()), None);
        }
    }
}
