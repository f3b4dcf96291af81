//! Events at the beginning and the end of transactions.

use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, valid_topic_name};
use serde_json::{Value, json};

use super::{Frame, Schemas, schema};
use crate::change::Origin;
use crate::event::Event;
use crate::events::event;
use crate::events::topic::renamed;

/// The transaction and the position of the event, so events of the same transaction have different ids.
pub(super) fn id(origin: &Origin) -> Option<String> {
    let transaction = origin.transaction?;
    Some(format!("{}:{}", transaction.0, origin.lsn.get()))
}

/// An event for `PREFIX.transaction`. At the end of a transaction, `tables` has the number of events of each table.
pub(in crate::events) fn transaction_event(
    settings: &ConnectorSettings,
    schemas: Schemas,
    origin: &Origin,
    tables: Option<&[(String, u64)]>,
) -> Option<Event> {
    let id = id(origin)?;
    let count = tables.map(|tables| tables.iter().map(|(_, count)| count).sum::<u64>());
    let tables = tables.map(|tables| {
        let tables = tables.iter();
        let tables =
            tables.map(|(table, count)| json!({"data_collection": table, "event_count": count}));
        tables.collect::<Vec<_>>()
    });
    let value = json!({
        "status": if tables.is_some() { "END" } else { "BEGIN" },
        "id": id,
        "event_count": count,
        "data_collections": tables,
        "ts_ms": origin.committed_at_micros.div_euclid(1000),
    });
    let key = encode_key(
        &json!({"id": id}),
        schemas.key.then(schema::transaction_key),
        settings,
    );
    let value = encode(&value, schemas.value.then(schema::transaction_value));
    let topic = valid_topic_name(&format!(
        "{}.{}",
        settings.topics.prefix, settings.topics.transaction
    ));
    let topic = renamed(&settings.topics.renaming, &topic);
    Some(event(&topic, Some(key), Some(value)))
}

pub(super) fn encode(payload: &Value, schema: Option<Value>) -> Bytes {
    Frame::new(schema.as_ref()).around(payload.to_string().as_bytes())
}

pub(super) fn encode_key(
    key: &Value,
    schema: Option<Value>,
    settings: &ConnectorSettings,
) -> Bytes {
    Frame::of_key(schema.as_ref(), settings).around(key.to_string().as_bytes())
}
