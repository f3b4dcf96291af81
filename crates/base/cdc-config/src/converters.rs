//! `key.converter` and `value.converter`, which say how Kafka Connect writes keys and values.

use crate::reader::Reader;
use crate::{Action, Chain, Converter, Converters, Edit, EventFormat, OutboxForm, Side};

const NAMES: [&str; 2] = ["key.converter", "value.converter"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Json,
    Text,
    Bytes,
    /// Debezium's converters for binary payloads of an outbox.
    Payload,
    Other,
}

/// Whether the events of tables contain schemas.
pub(crate) fn read(reader: &mut Reader, name: &str, has_outbox: bool) -> bool {
    let reason = match Class::of(reader, name) {
        None | Some(Class::Json) => return reader.flag(&format!("{name}.schemas.enable")),
        Some(Class::Text | Class::Bytes) => return false,
        Some(Class::Payload) if has_outbox => return false,
        Some(Class::Payload) => "is supported only for an outbox",
        Some(Class::Other) => "is not supported",
    };
    let class = reader.given(name).unwrap_or_default();
    let message = format!("`{class}` {reason}; use `org.apache.kafka.connect.json.JsonConverter`");
    reader.error(name, message);
    false
}

/// The form of outbox events. Without a converter they are text.
pub(crate) fn read_outbox_form(reader: &mut Reader, name: &str) -> OutboxForm {
    match Class::of(reader, name) {
        Some(Class::Json) => OutboxForm::Json {
            has_schema: reader.flag(&format!("{name}.schemas.enable")),
        },
        _ => OutboxForm::Plain,
    }
}

/// Whether keys or values are written as text or as bytes.
pub(crate) fn has_plain(reader: &Reader) -> bool {
    let is_plain =
        |name: &&str| matches!(Class::of(reader, name), Some(Class::Text | Class::Bytes));
    NAMES.iter().any(is_plain)
}

/// The converters of a chain: for tables, and for outboxes.
pub(crate) fn read_all(
    reader: &mut Reader,
    format: &EventFormat,
    has_outbox: bool,
) -> (Converters, Converters) {
    let is_debezium = *format != EventFormat::Kbroker;
    let [key, value] = NAMES.map(|name| {
        let null_is_default = reader.flag(&format!("{name}.replace.null.with.default"));
        let has_schema = reader.flag(&format!("{name}.schemas.enable"));
        let json = |has_schema| Converter::Json {
            has_schema,
            null_is_default,
        };
        let plain = Converter::Plain { null_is_default };
        match Class::of(reader, name) {
            None => (json(has_schema && is_debezium), plain),
            Some(Class::Json) => (json(has_schema && is_debezium), json(has_schema)),
            Some(Class::Text) if is_debezium && !has_outbox => (Converter::Text, plain),
            Some(Class::Bytes) if is_debezium && !has_outbox => (Converter::Bytes, plain),
            Some(_) => (plain, plain),
        }
    });
    let converters = |key, value| Converters { key, value };
    (converters(key.0, value.0), converters(key.1, value.1))
}

pub(crate) fn warn_without_bytes(reader: &mut Reader, chain: &Chain) {
    let Converters { key, value } = chain.converters;
    for (name, (side, converter)) in NAMES
        .into_iter()
        .zip([(Side::Key, key), (Side::Value, value)])
    {
        let mut actions = chain.steps.iter().map(|step| &step.action);
        let extracts = actions
            .any(|action| matches!(action, Action::Edit(own, Edit::Extract(_)) if *own == side));
        if converter == Converter::Bytes && !extracts {
            let message = "writes only bytes, so every event fails: extract a column of the type `bytea` with `ExtractField`";
            reader.warn(name, message);
        }
    }
}

impl Class {
    fn of(reader: &Reader, name: &str) -> Option<Self> {
        Some(match reader.known(name)?.rsplit('.').next()? {
            "JsonConverter" => Self::Json,
            "StringConverter" => Self::Text,
            "ByteArrayConverter" => Self::Bytes,
            "BinaryDataConverter" | "ByteBufferConverter" => Self::Payload,
            _ => Self::Other,
        })
    }
}
