//! Reads the keys and values that the connector has written, and writes them again after their transformation.

mod avro;
mod json;
mod reader;
mod text;

use std::sync::Arc;

use bytes::Bytes;
use flotilla_cdc_config::Converter;

use self::avro::AvroWriter;
pub use self::avro::{AvroSchema, AvroSchemas};
pub(crate) use self::reader::Reader;
pub use self::reader::{Encoding, Encodings};
pub(crate) use self::text::{header, printed};
use crate::datum::{Datum, Value};
use crate::error::TransformError;
use crate::scalar::Scalar;
use crate::schema::Kind;

/// Writes either keys or values.
#[derive(Default)]
pub(crate) struct Writer {
    avro: AvroWriter,
}

impl Writer {
    /// Sets `avro_schema` if the result is Avro.
    pub(crate) fn write(
        &mut self,
        converter: Converter,
        topic: &str,
        datum: &Datum,
        avro_schema: &mut Option<Arc<AvroSchema>>,
    ) -> Result<Option<Bytes>, TransformError> {
        let bytes = match (converter, &datum.value) {
            (Converter::Avro(_), Value::Null) => return Ok(None),
            (Converter::Avro(options), _) => {
                let schema = self.avro.schema(topic, datum, options)?;
                let json = json::document(datum, false, false)?;
                return avro_schema.insert(schema).encode(json.as_bytes()).map(Some);
            }
            (Converter::Json { .. }, Value::Null) if datum.schema.is_none() => return Ok(None),
            (
                Converter::Json {
                    has_schema,
                    null_is_default,
                },
                _,
            ) => json::document(datum, has_schema, null_is_default)?.into_bytes(),
            (Converter::Bytes, Value::Null) if !may_be_bytes(datum) => return Err(not_bytes()),
            (_, Value::Null) => return Ok(None),
            (Converter::Bytes | Converter::Plain { .. }, Value::Scalar(Scalar::Bytes(bytes))) => {
                bytes.clone()
            }
            (Converter::Bytes, _) => return Err(not_bytes()),
            (Converter::Text, _) | (Converter::Plain { .. }, Value::Scalar(_)) => {
                printed(datum).into_bytes()
            }
            (Converter::Plain { null_is_default }, _) => {
                json::document(datum, false, null_is_default)?.into_bytes()
            }
        };
        Ok(Some(bytes.into()))
    }
}

fn may_be_bytes(datum: &Datum) -> bool {
    let schema = datum.schema.as_ref();
    schema.is_none_or(|schema| matches!(schema.kind, Kind::Bytes))
}

fn not_bytes() -> TransformError {
    TransformError::new(
        "ByteArrayConverter writes only bytes: extract a column of the type bytea with ExtractField",
    )
}
