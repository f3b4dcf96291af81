//! `key.converter` and `value.converter`, which say how Kafka Connect writes keys and values.

use crate::reader::Reader;
use crate::{
    Action, AvroOptions, Chain, Converter, Converters, Edit, EventFormat, OutboxForm, Side,
};

pub(crate) const NAMES: [&str; 2] = ["key.converter", "value.converter"];
/// Other vendors have classes with the same short name, which write other bytes.
const AVRO: &str = "io.confluent.connect.avro.AvroConverter";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Json,
    Avro,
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
        Some(Class::Avro) => {
            if reader.choice("event.format") != "debezium" {
                let message = "`AvroConverter` needs the schemas of Debezium's form: set `event.format=debezium`";
                reader.error(name, message);
            }
            return true;
        }
        Some(Class::Text | Class::Bytes) => return false,
        Some(Class::Payload) if has_outbox => return false,
        Some(Class::Payload) => "is supported only for an outbox",
        Some(Class::Other) => "is not supported",
    };
    let class = reader.given(name).unwrap_or_default();
    let message = format!(
        "`{class}` {reason}; use `org.apache.kafka.connect.json.JsonConverter` or `{AVRO}`"
    );
    reader.error(name, message);
    false
}

/// The form of outbox events. Without a converter they are text.
pub(crate) fn read_outbox_form(reader: &mut Reader, name: &str) -> OutboxForm {
    match Class::of(reader, name) {
        Some(Class::Json) => OutboxForm::Json {
            has_schema: reader.flag(&format!("{name}.schemas.enable")),
        },
        Some(Class::Avro) => OutboxForm::Json { has_schema: true },
        _ => OutboxForm::Plain,
    }
}

/// Whether keys or values are written as text or as bytes.
pub(crate) fn has_plain(reader: &Reader) -> bool {
    let is_plain =
        |name: &&str| matches!(Class::of(reader, name), Some(Class::Text | Class::Bytes));
    NAMES.iter().any(is_plain)
}

pub(crate) fn is_avro(reader: &Reader, name: &str) -> bool {
    Class::of(reader, name) == Some(Class::Avro)
}

/// Whether keys or values are written as Avro.
pub(crate) fn has_avro(reader: &Reader) -> bool {
    NAMES.iter().any(|name| is_avro(reader, name))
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
            Some(Class::Avro) => {
                let avro = Converter::Avro(AvroOptions::read(reader, name));
                (avro, avro)
            }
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
        let class = reader.known(name)?;
        Some(match class.rsplit('.').next()? {
            "AvroConverter" if matches!(class, AVRO | "AvroConverter") => Self::Avro,
            "JsonConverter" => Self::Json,
            "StringConverter" => Self::Text,
            "ByteArrayConverter" => Self::Bytes,
            "BinaryDataConverter" | "ByteBufferConverter" => Self::Payload,
            _ => Self::Other,
        })
    }
}
