//! Offsets of connectors in the form of Kafka Connect, with the fields of Debezium.

use flotilla_client::admin::{ConnectorOffset, PartialTransaction};
use serde::Serialize;
use serde_json::{Map, Value, json};

const FORM: &str =
    r#"expected {"offsets": [{"partition": {"server": "PREFIX"}, "offset": {"lsn": NUMBER}}]}"#;

/// The response of `GET /connectors/{name}/offsets`.
#[derive(Debug, Serialize)]
pub struct OffsetsBody {
    offsets: Vec<Value>,
}

impl OffsetsBody {
    pub fn new(offset: Option<&ConnectorOffset>) -> Self {
        let entry = |offset: &ConnectorOffset| {
            let fields = match offset.transaction {
                Some(transaction) => json!({
                    "lsn": transaction.lsn,
                    "lsn_proc": transaction.lsn,
                    "lsn_commit": offset.lsn,
                    "lsn_events_processed": transaction.changes,
                    "txId": transaction.id,
                }),
                None => json!({"lsn": offset.lsn}),
            };
            json!({"partition": {"server": offset.server}, "offset": fields})
        };
        Self {
            offsets: offset.map(entry).into_iter().collect(),
        }
    }
}

/// Reads the response of Kafka Connect, the list in it, or only Debezium's offset. `None` is the offset `null`, which resets it.
pub fn read_offsets(json: &[u8]) -> Result<Option<ConnectorOffset>, String> {
    let document: Value = serde_json::from_slice(json)
        .map_err(|error| format!("the offsets are not valid JSON: {error}"))?;
    let entry = match document.get("offsets").unwrap_or(&document) {
        Value::Array(entries) => match &entries[..] {
            [entry] => entry,
            [] => return Err("the list of offsets is empty: Debezium stores its first offset with its first event".to_owned()),
            _ => return Err("a connector has one offset: keep the one whose `server` is its topic.prefix".to_owned()),
        },
        entry => entry,
    };
    let fields = match entry.get("offset").unwrap_or(entry) {
        Value::Null if entry.is_object() => return Ok(None),
        Value::Object(fields) => fields,
        _ => return Err(FORM.to_owned()),
    };
    let server = entry.get("partition").map(|partition| {
        let server = partition.get("server").and_then(Value::as_str);
        server.ok_or_else(|| format!("the partition has no `server`: {FORM}"))
    });
    refuse_unfinished_snapshot(fields)?;
    let mut offset = read_position(fields)?;
    offset.server = server.transpose()?.map(str::to_owned);
    Ok(Some(offset))
}

/// The rest of the rows would never be copied.
fn refuse_unfinished_snapshot(fields: &Map<String, Value>) -> Result<(), String> {
    let is_set = |name: &str| match fields.get(name) {
        None | Some(Value::Null | Value::Bool(false)) => false,
        Some(Value::String(text)) => !["", "[]", "false"].contains(&text.to_lowercase().as_str()),
        Some(_) => true,
    };
    if is_set("snapshot") && !is_set("snapshot_completed") && !is_set("last_snapshot_record") {
        return Err("the offset is from a snapshot that Debezium has not finished: let Debezium finish it, or set \
                    slot.adopt=true instead of an offset to copy all tables again"
            .to_owned());
    }
    if is_set("incremental_snapshot_collections") {
        return Err("the offset is from an incremental snapshot that Debezium has not finished: let Debezium finish it, or \
                    remove the fields incremental_snapshot_* and run `flotilla connector resnapshot` for its tables"
            .to_owned());
    }
    Ok(())
}

/// Debezium stores the position of its last event, and the end of the last commit before it. Changes are not sent in the order
/// of their positions, but commits are. So all commits before either position are stored.
fn read_position(fields: &Map<String, Value>) -> Result<ConnectorOffset, String> {
    let (event, commit) = (number(fields, "lsn_proc")?, number(fields, "lsn_commit")?);
    let lsn = event.or(number(fields, "lsn")?).max(commit);
    let lsn = lsn.ok_or_else(|| format!("the offset has no `lsn`: {FORM}"))?;
    let mut offset = ConnectorOffset::new(lsn);
    let changes = match fields.get("messageType").and_then(Value::as_str) {
        Some("BEGIN" | "COMMIT") => return Ok(offset),
        Some("MESSAGE") => 0,
        // Older versions do not count the rows at one position. To repeat some is better than to lose them.
        _ => number(fields, "lsn_events_processed")?.unwrap_or(1),
    };
    if let (Some(lsn), Some(id)) = (event, number(fields, "txId")?) {
        // The stream has only the lower half of the number of a transaction.
        offset.transaction = Some(PartialTransaction::new(id as u32, lsn, changes));
    }
    Ok(offset)
}

/// Also as a string, and in PostgreSQL's notation `16/B374D848`.
fn number(fields: &Map<String, Value>, name: &str) -> Result<Option<u64>, String> {
    let half = |text| u32::from_str_radix(text, 16).ok().map(u64::from);
    let number = match fields.get(name) {
        None | Some(Value::Null) => return Ok(None),
        Some(Value::String(text)) => match text.split_once('/') {
            Some((high, low)) => half(high)
                .zip(half(low))
                .map(|(high, low)| high << 32 | low),
            None => text.parse().ok(),
        },
        Some(value) => value.as_u64(),
    };
    let error = || format!("`{name}` of the offset is not a whole number from 0");
    number.map(Some).ok_or_else(error)
}
