//! Parses a line of JSON to the parts of a record.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use chrono::DateTime;
use flotilla_client::{Header, PartitionIndex, ProducerRecord, Timestamp};
use flotilla_config::units::whole_number;
use flotilla_json::{with_cause, without_spaces};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::start::SECONDS;
use crate::error::InputError;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct JsonLine<'a> {
    #[serde(borrow, default, deserialize_with = "given")]
    key: Option<&'a RawValue>,
    key_base64: Option<String>,
    #[serde(borrow, default, deserialize_with = "given")]
    value: Option<&'a RawValue>,
    value_base64: Option<String>,
    /// An array of [`JsonHeader`] or an object of [`HeaderMap`].
    #[serde(borrow)]
    headers: Option<&'a RawValue>,
    /// Milliseconds since 1970, or an RFC 3339 time.
    #[serde(borrow)]
    timestamp: Option<&'a RawValue>,
    #[serde(borrow)]
    partition: Option<&'a RawValue>,
    /// `consume` prints the topic and the offset of a record. They do not determine where it is written.
    #[serde(rename = "topic")]
    _topic: Option<String>,
    offset: Option<u64>,
    /// `consume --decode` prints these. With an id, a string or `null` is a JSON value like any other.
    key_schema_id: Option<u32>,
    value_schema_id: Option<u32>,
    #[serde(rename = "value_message_type")]
    _value_message_type: Option<String>,
    #[serde(rename = "key_decode_error")]
    _key_decode_error: Option<String>,
    #[serde(rename = "value_decode_error")]
    _value_decode_error: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with key and value")]
struct JsonHeader<'a> {
    key: String,
    #[serde(borrow, default, deserialize_with = "given")]
    value: Option<&'a RawValue>,
    value_base64: Option<String>,
}

/// Headers in their original order, including repeated names.
struct HeaderMap<'a>(Vec<(String, &'a RawValue)>);

impl<'a> JsonLine<'a> {
    pub(super) fn parse(line: &'a [u8]) -> Result<Self, InputError> {
        match line.trim_ascii_start().first() {
            // An array or a single value.
            Some(first) if *first != b'{' => Err(InputError::NoObject),
            _ => serde_json::from_slice(line).map_err(|error| {
                InputError::Json(serde::de::Error::custom(with_cause(line, &error)))
            }),
        }
    }

    /// Sets the fields of `record` from the line.
    pub(super) fn fill(self, record: &mut ProducerRecord) -> Result<(), InputError> {
        record.key = read_bytes("key", self.key, self.key_base64)?.flatten();
        record.value = read_bytes("value", self.value, self.value_base64)?
            .ok_or(InputError::Missing { field: "value" })?;
        if let (Some(json), Some(_)) = (self.key, self.key_schema_id) {
            record.key = Some(without_spaces(json.get()).into());
        }
        if let (Some(json), Some(_)) = (self.value, self.value_schema_id) {
            record.value = Some(without_spaces(json.get()).into());
        }
        record.timestamp = self.timestamp.map(read_timestamp).transpose()?;
        let millis = record.timestamp.map_or(0, Timestamp::as_millis);
        // Retention would delete the record immediately. A record with an offset is a copy, and its timestamp is kept.
        if SECONDS.contains(&millis) && self.offset.is_none() {
            return Err(InputError::Seconds { found: millis });
        }
        if let Some(partition) = self.partition {
            let index = number(partition.get())
                .and_then(|index| u32::try_from(index).ok())
                .ok_or_else(|| InputError::Partition {
                    found: partition.to_string(),
                })?;
            record.partition = Some(PartitionIndex::new(index));
        }
        if let Some(headers) = self.headers {
            record.headers.extend(read_headers(headers.get())?);
        }
        Ok(())
    }
}

/// A whole number, optionally in quotes.
fn number(json: &str) -> Option<i64> {
    let text = json
        .strip_prefix('"')
        .and_then(|text| text.strip_suffix('"'));
    whole_number(text.unwrap_or(json))
}

fn read_timestamp(json: &RawValue) -> Result<Timestamp, InputError> {
    let json = json.get();
    match number(json) {
        Some(millis) => Ok(Timestamp::from_millis(millis)),
        None => {
            let time = DateTime::parse_from_rfc3339(json.trim_matches('"')).map_err(|_| {
                InputError::Timestamp {
                    found: json.to_owned(),
                }
            })?;
            Ok(Timestamp::from_millis(time.timestamp_millis()))
        }
    }
}

/// Distinguishes `null` from a missing field.
fn given<'de: 'a, 'a, D: Deserializer<'de>>(input: D) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(input).map(Some)
}

fn read_headers(json: &str) -> Result<Vec<Header>, InputError> {
    if json.starts_with('{') {
        let HeaderMap(headers) = serde_json::from_str(json)?;
        let headers = headers.into_iter().map(|(key, value)| {
            let value = read_json_bytes(value.get())?;
            Ok(Header { key, value })
        });
        return headers.collect();
    }
    let headers: Vec<JsonHeader<'_>> = serde_json::from_str(json)?;
    let headers = headers.into_iter().map(|header| {
        let value = read_bytes("header value", header.value, header.value_base64)?;
        Ok(Header {
            key: header.key,
            value: value.flatten(),
        })
    });
    headers.collect()
}

/// `None` if neither form is given, `Some(None)` for `null`.
fn read_bytes(
    field: &'static str,
    json: Option<&RawValue>,
    base64: Option<String>,
) -> Result<Option<Option<Bytes>>, InputError> {
    match (json, base64) {
        (None, None) => Ok(None),
        (Some(_), Some(_)) => Err(InputError::Both { field }),
        (None, Some(text)) => match STANDARD.decode(text) {
            Ok(bytes) => Ok(Some(Some(bytes.into()))),
            Err(source) => Err(InputError::Base64 { field, source }),
        },
        (Some(json), None) => read_json_bytes(json.get()).map(Some),
    }
}

fn read_json_bytes(json: &str) -> Result<Option<Bytes>, InputError> {
    if json == "null" {
        return Ok(None);
    }
    if json.starts_with('"') {
        let text: String = serde_json::from_str(json)?;
        return Ok(Some(text.into()));
    }
    Ok(Some(without_spaces(json).into()))
}

impl<'de: 'a, 'a> Deserialize<'de> for HeaderMap<'a> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        struct InOrder;

        impl<'de> Visitor<'de> for InOrder {
            type Value = HeaderMap<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object of headers")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut headers = Vec::new();
                while let Some(header) = map.next_entry()? {
                    headers.push(header);
                }
                Ok(HeaderMap(headers))
            }
        }

        input.deserialize_map(InOrder)
    }
}
