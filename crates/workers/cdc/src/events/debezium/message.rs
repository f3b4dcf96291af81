//! Events that do not belong to a table: messages of `pg_logical_emit_message`, and heartbeats.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, valid_topic_name};
use serde_json::json;

use super::metadata::write_transaction;
use super::source::SourceWriter;
use super::transaction::{encode, encode_key};
use super::{Frame, Schemas, schema};
use crate::change::Origin;
use crate::event::Event;
use crate::events::event;
use crate::events::json::write_integer;
use crate::events::topic::renamed;

/// An event for `PREFIX.message`.
pub(in crate::events) fn message_event(
    settings: &ConnectorSettings,
    schemas: Schemas,
    prefix: &str,
    content: &Bytes,
    origin: &Origin,
) -> Event {
    let mut out = b"{\"op\":\"m\",\"ts_ms\":".to_vec();
    write_integer(origin.captured_at_ms, &mut out);
    SourceWriter::new(settings, "", "").write_json(origin, None, &mut out);
    write_transaction(origin, settings.has_transaction_events, &mut out);
    let message = json!({"prefix": prefix, "content": STANDARD.encode(content)});
    out.extend_from_slice(format!(",\"message\":{message}}}").as_bytes());
    let frame = Frame::new(schemas.value.then(schema::message_value).as_ref());
    let key = encode_key(
        &json!({"prefix": prefix}),
        schemas.key.then(schema::message_key),
        settings,
    );
    let topic = valid_topic_name(&format!("{}.message", settings.topics.prefix));
    let topic = renamed(&settings.topics.renaming, &topic);
    event(&topic, Some(key), Some(frame.around(&out)))
}

/// An event for `topic`, which is the configured one for heartbeats.
pub(in crate::events) fn heartbeat_event(
    settings: &ConnectorSettings,
    schemas: Schemas,
    topic: &str,
    now_ms: i64,
) -> Event {
    let key = json!({"serverName": settings.topics.prefix});
    let key = encode_key(&key, schemas.key.then(schema::heartbeat_key), settings);
    let value = encode(
        &json!({"ts_ms": now_ms}),
        schemas.value.then(schema::heartbeat_value),
    );
    let topic = renamed(&settings.topics.renaming, topic);
    event(&topic, Some(key), Some(value))
}
