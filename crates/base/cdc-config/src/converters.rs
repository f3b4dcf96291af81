//! `key.converter` and `value.converter`, which say how Kafka Connect writes keys and values.

use crate::OutboxForm;
use crate::reader::Reader;

enum Converter {
    Json,
    /// Only text and bytes, which only outbox events are.
    Plain,
    Other,
}

/// Whether the events of tables contain schemas.
pub(crate) fn read(reader: &mut Reader, name: &str, has_outbox: bool) -> bool {
    let Some(class) = reader.known(name).map(str::to_owned) else {
        return reader.flag(&format!("{name}.schemas.enable"));
    };
    match Converter::of(&class) {
        Converter::Json => reader.flag(&format!("{name}.schemas.enable")),
        Converter::Plain if has_outbox => false,
        Converter::Plain => {
            let message = format!(
                "`{class}` is supported only for an outbox; use `org.apache.kafka.connect.json.JsonConverter`"
            );
            reader.error(name, message);
            false
        }
        Converter::Other => {
            let message = format!(
                "`{class}` is not supported; use `org.apache.kafka.connect.json.JsonConverter`"
            );
            reader.error(name, message);
            false
        }
    }
}

/// The form of outbox events. Without a converter they are text.
pub(crate) fn read_outbox_form(reader: &mut Reader, name: &str) -> OutboxForm {
    match reader.known(name).map(Converter::of) {
        Some(Converter::Json) => OutboxForm::Json {
            has_schema: reader.flag(&format!("{name}.schemas.enable")),
        },
        _ => OutboxForm::Plain,
    }
}

impl Converter {
    fn of(class: &str) -> Self {
        match class.rsplit('.').next().unwrap_or(class) {
            "JsonConverter" => Self::Json,
            "StringConverter"
            | "ByteArrayConverter"
            | "BinaryDataConverter"
            | "ByteBufferConverter" => Self::Plain,
            _ => Self::Other,
        }
    }
}
