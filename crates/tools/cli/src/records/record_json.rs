//! The JSON format of a record that `consume -o json` prints and `produce --format jsonl` reads.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use flotilla_client::{ConsumerRecord, Header};
use flotilla_codec::{DecodeError, Decoded};
use serde::Serialize;
use serde_json::value::RawValue;

use super::decoding::DecodedParts;

static NOT_DECODED: DecodedParts = DecodedParts {
    key: None,
    value: None,
};

#[derive(Serialize)]
pub(crate) struct RecordJson<'a> {
    topic: &'a str,
    partition: u32,
    offset: u64,
    /// Milliseconds since 1970.
    timestamp: i64,
    #[serde(skip_serializing_if = "is_binary")]
    key: Content<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    /// Only with `--decode`. The key is then a JSON value instead of text.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_schema_id: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_decode_error: Option<String>,
    #[serde(skip_serializing_if = "is_binary")]
    value: Content<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_schema_id: Option<u32>,
    /// The Protobuf message, or the Avro record or branch.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_message_type: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_decode_error: Option<String>,
    headers: Vec<HeaderJson<'a>>,
}

#[derive(Serialize)]
struct HeaderJson<'a> {
    key: &'a str,
    #[serde(skip_serializing_if = "is_binary")]
    value: Content<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
}

/// Bytes that are valid UTF-8 are a string. Other bytes are encoded as base64 in a separate field.
#[derive(Clone, Copy, Serialize)]
#[serde(untagged)]
enum Content<'a> {
    Null,
    Text(&'a str),
    Json(&'a RawValue),
    #[serde(skip)]
    Binary(&'a [u8]),
}

impl<'a> From<&'a ConsumerRecord> for RecordJson<'a> {
    fn from(record: &'a ConsumerRecord) -> Self {
        Self::decoded(record, &NOT_DECODED)
    }
}

/// A key or a value, with the result of decoding it.
struct ShownPart<'a> {
    content: Content<'a>,
    schema_id: Option<u32>,
    message_type: Option<&'a str>,
    error: Option<String>,
}

impl<'a> ShownPart<'a> {
    fn new(bytes: Option<&'a Bytes>, decoded: Option<&'a Result<Decoded, DecodeError>>) -> Self {
        let error = match decoded {
            None => None,
            Some(Err(error)) => Some(error.to_string()),
            Some(Ok(decoded)) => match serde_json::from_str(&decoded.json) {
                Ok(json) => {
                    return Self {
                        content: Content::Json(json),
                        schema_id: Some(decoded.id.get()),
                        message_type: decoded.message_type.as_ref().map(|found| &*found.name),
                        error: None,
                    };
                }
                Err(error) => Some(error.to_string()),
            },
        };
        Self {
            content: Content::of(bytes),
            schema_id: None,
            message_type: None,
            error,
        }
    }
}

impl<'a> RecordJson<'a> {
    pub(super) fn decoded(record: &'a ConsumerRecord, parts: &'a DecodedParts) -> Self {
        let key = ShownPart::new(record.key.as_ref(), parts.key.as_ref());
        let value = ShownPart::new(record.value.as_ref(), parts.value.as_ref());
        Self {
            topic: record.topic.as_str(),
            partition: record.partition.get(),
            offset: record.offset.get(),
            timestamp: record.timestamp.as_millis(),
            key: key.content,
            key_base64: key.content.base64(),
            key_schema_id: key.schema_id,
            key_decode_error: key.error,
            value: value.content,
            value_base64: value.content.base64(),
            value_schema_id: value.schema_id,
            value_message_type: value.message_type,
            value_decode_error: value.error,
            headers: record.headers.iter().map(HeaderJson::from).collect(),
        }
    }
}

impl<'a> From<&'a Header> for HeaderJson<'a> {
    fn from(header: &'a Header) -> Self {
        let value = Content::of(header.value.as_ref());
        Self {
            key: &header.key,
            value,
            value_base64: value.base64(),
        }
    }
}

impl<'a> Content<'a> {
    fn of(bytes: Option<&'a Bytes>) -> Self {
        match bytes.map(|bytes| (bytes, std::str::from_utf8(bytes))) {
            None => Self::Null,
            Some((_, Ok(text))) => Self::Text(text),
            Some((bytes, Err(_))) => Self::Binary(bytes),
        }
    }

    fn base64(self) -> Option<String> {
        match self {
            Self::Null | Self::Text(_) | Self::Json(_) => None,
            Self::Binary(bytes) => Some(STANDARD.encode(bytes)),
        }
    }
}

fn is_binary(content: &Content<'_>) -> bool {
    matches!(content, Content::Binary(_))
}

#[cfg(test)]
pub(super) mod tests {
    use flotilla_client::{Offset, PartitionIndex, Timestamp, TopicName};

    use super::super::input::{InputFormat, RecordReader};
    use super::*;

    /// With a header that is not UTF-8 and one that has no value.
    pub(in crate::records) fn record() -> ConsumerRecord {
        let header = |key: &str, value| Header {
            key: key.to_owned(),
            value,
        };
        ConsumerRecord {
            topic: TopicName::parse("orders").unwrap(),
            partition: PartitionIndex::new(3),
            offset: Offset::new(17),
            timestamp: Timestamp::from_millis(1_700_000_000_000),
            key: Some("k".into()),
            value: Some("v".into()),
            headers: vec![
                header("trace", Some(Bytes::from_static(b"\xff"))),
                header("none", None),
            ],
        }
    }

    #[test]
    fn binary_data_gets_a_base64_field() {
        assert_eq!(
            serde_json::to_string(&RecordJson::from(&record())).unwrap(),
            "{\"topic\":\"orders\",\"partition\":3,\"offset\":17,\"timestamp\":1700000000000,\
             \"key\":\"k\",\"value\":\"v\",\"headers\":[{\"key\":\"trace\",\
             \"value_base64\":\"/w==\"},{\"key\":\"none\",\"value\":null}]}"
        );
    }

    #[test]
    fn printed_record_can_be_produced_again() {
        let reader = RecordReader {
            writes_tombstones: false,
            topic: TopicName::parse("copy").unwrap(),
            format: InputFormat::Jsonl,
            key_separator: None,
            partition: None,
            headers: Vec::new(),
        };
        let texts = [None, Some("1"), Some("{\"a\": 1}"), Some("null"), Some("")];
        let bytes = texts.map(|text| text.map(Bytes::from));
        for content in bytes.into_iter().chain([Some(Bytes::from_static(b"\x80"))]) {
            let original = ConsumerRecord {
                key: content.clone(),
                value: content,
                ..record()
            };
            let line = serde_json::to_vec(&RecordJson::from(&original)).unwrap();
            let copy = reader.read(line.into()).unwrap().unwrap();
            assert_eq!(copy.key, original.key);
            assert_eq!(copy.value, original.value);
            assert_eq!(copy.headers, original.headers);
            assert_eq!(copy.timestamp, Some(original.timestamp));
            assert_eq!(copy.partition, Some(original.partition));
        }
    }
}
