//! Records as JSON.

use axum::body::Bytes;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use flotilla_client::{
    ConsumerRecord, Header, MESSAGE_ID_HEADER, PartitionIndex, ProducerRecord, Publication,
    Timestamp, TopicName,
};
use flotilla_types::limits::RECORD_HEADERS_MAX;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;
use uuid::Uuid;

use super::decoding::{DecodedBody, DecodedRecord};
use super::json_payload::payload_of;
use super::warnings::SECONDS;
use crate::extract::{AtMost, FromObject, read_time, topic_name};
use crate::problem::Problem;

/// A record to publish. `value` and `value_base64` cannot be combined, nor can `key` and `key_base64`. A record from a
/// read response or from `flotilla consume -o json` can be published again without changes: it keeps its partition, timestamp and headers, and gets a new
/// offset.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewRecord {
    /// The payload. A string is stored as UTF-8 bytes, any other value as JSON text without white space. If it is
    /// missing or null, and `value_base64` is missing, the record is a tombstone for its key.
    #[serde(default)]
    #[schema(value_type = Option<Value>)]
    value: Option<Box<RawValue>>,
    /// The payload as base64, for binary data.
    #[serde(default)]
    value_base64: Option<String>,
    /// The key as text.
    #[serde(default)]
    key: Option<String>,
    /// The key as base64, for binary data.
    #[serde(default)]
    key_base64: Option<String>,
    /// At most 256 headers, including the header with the message id.
    #[serde(default)]
    #[schema(value_type = Option<Vec<HeaderBody>>, max_items = 256)]
    headers: Option<AtMost<FromObject<HeaderBody>, RECORD_HEADERS_MAX>>,
    /// Message id. Only the first record with the same id is stored. A header `message-id` alone does not have this
    /// effect.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 256)]
    message_id: Option<String>,
    /// Number of the partition. By default it is selected by the key, or else by the message id, or else by the node.
    #[serde(default)]
    #[schema(minimum = 0)]
    partition: Option<u32>,
    /// Timestamp in milliseconds since 1970-01-01T00:00:00Z. By default the value of `time`, or else the current time.
    #[serde(default)]
    timestamp_ms: Option<i64>,
    /// Another name of `timestamp_ms`, which `flotilla consume -o json` prints.
    #[serde(default)]
    timestamp: Option<i64>,
    /// Timestamp in the format of RFC 3339.
    #[serde(default)]
    time: Option<String>,
    /// Offset of a record that was read. It has no effect.
    #[serde(default)]
    #[schema(minimum = 0)]
    offset: Option<u64>,
    /// Required in a transaction. Otherwise the topic of a record that was read. The path names the topic to publish to. Only a record with an `offset` can name another one.
    #[serde(default)]
    topic: Option<String>,
    /// Of a record that was read with `decode`. It has no effect.
    #[serde(default, rename = "key_decoded")]
    #[schema(value_type = Option<Object>)]
    _key_decoded: Option<IgnoredAny>,
    /// Of a record that was read with `decode`. It has no effect.
    #[serde(default, rename = "value_decoded")]
    #[schema(value_type = Option<Object>)]
    _value_decoded: Option<IgnoredAny>,
}

/// A header of a record. Several headers can have the same key.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct HeaderBody {
    key: String,
    /// The value, if it is valid UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// The value as base64, if it is not valid UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
}

/// A record that was read.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct RecordBody {
    #[schema(minimum = 0)]
    partition: u32,
    #[schema(minimum = 0)]
    offset: u64,
    /// Milliseconds since 1970-01-01T00:00:00Z.
    timestamp_ms: i64,
    /// The timestamp in the format of RFC 3339. Missing if the format cannot represent it.
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<String>,
    /// The key, if the record has one and it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// The key as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    /// The payload, if it is valid UTF-8. A record without `value` and `value_base64` is a tombstone.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// The payload as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    headers: Vec<HeaderBody>,
    /// Only with `decode`, if the key names a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_decoded: Option<DecodedBody>,
    /// Only with `decode`, if the value names a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_decoded: Option<DecodedBody>,
}

impl NewRecord {
    /// The topic of a record whose request has none in its path.
    pub(crate) fn named_topic(&self) -> Result<TopicName, Problem> {
        let topic = self.topic.as_deref();
        topic_name(topic.ok_or_else(|| Problem::invalid("each record must have a topic"))?)
    }

    /// Converts the record to a publication. Also returns its message id.
    pub(crate) fn into_publication(
        self,
        topic: TopicName,
    ) -> Result<(String, Publication), Problem> {
        self.refuse_other_topic(&topic)?;
        let timestamp = self.read_timestamp()?;
        let value = match (self.value, self.value_base64) {
            (Some(_), Some(_)) => {
                return Err(Problem::invalid(
                    "value and value_base64 cannot be combined",
                ));
            }
            (None, None) => None,
            (Some(json), None) => Some(
                payload_of(&json).map_err(|error| Problem::invalid(format!("value: {error}")))?,
            ),
            (None, Some(text)) => Some(read_base64("value_base64", &text)?),
        };
        let key = match (self.key, self.key_base64) {
            (Some(_), Some(_)) => {
                return Err(Problem::invalid("key and key_base64 cannot be combined"));
            }
            (Some(text), None) => Some(Bytes::from(text)),
            (None, Some(text)) => Some(read_base64("key_base64", &text)?),
            (None, None) => None,
        };
        // A record with an offset was read from a topic, and every such record can be published again.
        if value.is_none() && key.is_none() && self.offset.is_none() {
            return Err(Problem::invalid(
                "a record without a value is a tombstone and needs a key",
            ));
        }
        let headers = self
            .headers
            .unwrap_or_default()
            .0
            .into_iter()
            .map(|FromObject(header)| header.into_header())
            .collect::<Result<Vec<_>, _>>()?;
        let (id, headers) = with_message_id(self.message_id.as_deref(), headers)?;
        let record = ProducerRecord {
            topic,
            partition: self.partition.map(PartitionIndex::new),
            key,
            value,
            headers,
            timestamp,
        };
        let mut publication = Publication::new(record);
        publication.message_id = self.message_id;
        Ok((id, publication))
    }

    /// A record without an offset is not a copy, so its sender expects it in the topic that it names.
    fn refuse_other_topic(&self, topic: &TopicName) -> Result<(), Problem> {
        let is_other = self
            .topic
            .as_deref()
            .is_some_and(|named| named != topic.as_str());
        if is_other && self.offset.is_none() {
            return Err(Problem::invalid(format!(
                "the record names another topic than {topic}, which is in the path: remove the field topic"
            )));
        }
        Ok(())
    }

    fn read_timestamp(&self) -> Result<Option<Timestamp>, Problem> {
        match (self.timestamp_ms, self.timestamp) {
            (Some(_), Some(_)) => Err(Problem::invalid(
                "timestamp and timestamp_ms cannot be combined",
            )),
            (None, Some(found)) if SECONDS.contains(&found) && self.offset.is_none() => {
                Err(Problem::invalid(format!(
                    "timestamp must be milliseconds since 1970, but {found} looks like seconds"
                )))
            }
            (Some(millis), None) | (None, Some(millis)) => Ok(Some(Timestamp::from_millis(millis))),
            (None, None) => self.time.as_deref().map(read_time).transpose(),
        }
    }
}

pub(crate) fn new_message_id() -> String {
    Uuid::new_v4().to_string()
}

/// Ensures that the record has one header with its message id: the given id, or the id in its headers, or a generated
/// one.
fn with_message_id(
    given: Option<&str>,
    mut headers: Vec<Header>,
) -> Result<(String, Vec<Header>), Problem> {
    let is_id = |header: &&Header| header.key == MESSAGE_ID_HEADER;
    let written = headers.iter().find(is_id).and_then(|header| {
        let value = header.value.as_deref().unwrap_or_default();
        String::from_utf8(value.to_vec()).ok()
    });
    let id = match (given, written) {
        (None, Some(written)) => return Ok((written, headers)),
        (Some(given), _) => given.to_owned(),
        (None, None) => new_message_id(),
    };
    headers.retain(|header| header.key != MESSAGE_ID_HEADER);
    if headers.len() == RECORD_HEADERS_MAX {
        return Err(Problem::invalid(format!(
            "a record can have at most {RECORD_HEADERS_MAX} headers, including the one with the message id"
        )));
    }
    headers.push(Header {
        key: MESSAGE_ID_HEADER.to_owned(),
        value: Some(Bytes::from(id.clone())),
    });
    Ok((id, headers))
}

impl HeaderBody {
    fn into_header(self) -> Result<Header, Problem> {
        let value = match (self.value, self.value_base64) {
            (Some(_), Some(_)) => {
                return Err(Problem::invalid(
                    "value and value_base64 of a header cannot be combined",
                ));
            }
            (Some(text), None) => Some(Bytes::from(text)),
            (None, Some(text)) => Some(read_base64("value_base64 of a header", &text)?),
            (None, None) => None,
        };
        Ok(Header {
            key: self.key,
            value,
        })
    }
}

impl From<Header> for HeaderBody {
    fn from(header: Header) -> Self {
        let (value, value_base64) = text_or_base64(header.value);
        Self {
            key: header.key,
            value,
            value_base64,
        }
    }
}

impl From<ConsumerRecord> for RecordBody {
    fn from(record: ConsumerRecord) -> Self {
        let (key, key_base64) = text_or_base64(record.key);
        let (value, value_base64) = text_or_base64(record.value);
        Self {
            partition: record.partition.get(),
            offset: record.offset.get(),
            timestamp_ms: record.timestamp.as_millis(),
            time: record.timestamp.to_rfc_3339(),
            key,
            key_base64,
            value,
            value_base64,
            headers: record.headers.into_iter().map(HeaderBody::from).collect(),
            key_decoded: None,
            value_decoded: None,
        }
    }
}

impl RecordBody {
    pub(super) fn decoded(decoded: DecodedRecord) -> Self {
        Self {
            key_decoded: decoded.key,
            value_decoded: decoded.value,
            ..decoded.record.into()
        }
    }
}

fn read_base64(what: &str, text: &str) -> Result<Bytes, Problem> {
    let decoded = BASE64_STANDARD
        .decode(text)
        .map_err(|error| Problem::invalid(format!("{what}: {error}")))?;
    Ok(Bytes::from(decoded))
}

pub(crate) fn text_or_base64(bytes: Option<Bytes>) -> (Option<String>, Option<String>) {
    match bytes.map(|bytes| String::from_utf8(bytes.into())) {
        None => (None, None),
        Some(Ok(text)) => (Some(text), None),
        Some(Err(error)) => (None, Some(BASE64_STANDARD.encode(error.as_bytes()))),
    }
}

#[cfg(test)]
mod tests {
    use flotilla_client::Offset;

    use super::*;

    fn read(json: &str) -> Option<ProducerRecord> {
        let FromObject::<NewRecord>(record) = serde_json::from_str(json).ok()?;
        let publication = record.into_publication(TopicName::parse("orders").unwrap());
        publication.ok().map(|(_, publication)| publication.record)
    }

    #[test]
    fn a_payload_in_json_is_stored_as_it_was_written() {
        let value = |json: &str| read(json).unwrap().value.unwrap();
        assert_eq!(value(r#"{"value":"text"}"#), "text");
        assert_eq!(
            value(r#"{"value":{"b": 12345678901234567890123, "a": 1.0}}"#),
            r#"{"b":12345678901234567890123,"a":1.0}"#
        );
        assert_eq!(read(r#"{"value":null,"key":"k"}"#).unwrap().value, None);
        assert!(read(r#"{"value":null}"#).is_none());
        assert!(read(r#"{"value":1,"value_base64":""}"#).is_none());
    }

    #[test]
    fn header_count_is_limited() {
        let record = |headers| {
            format!(
                r#"{{"value":0,"headers":[{}]}}"#,
                vec![r#"{"key":""}"#; headers].join(",")
            )
        };
        assert!(read(&record(RECORD_HEADERS_MAX - 1)).is_some());
        assert!(read(&record(RECORD_HEADERS_MAX)).is_none());
        assert!(read(r#"{"value":0,"headers":null}"#).is_some());
    }

    #[test]
    fn fetched_record_can_be_published_again() {
        let header = |key: &str, value: Option<&'static [u8]>| Header {
            key: key.to_owned(),
            value: value.map(Bytes::from_static),
        };
        let full = ConsumerRecord {
            topic: TopicName::parse("orders").unwrap(),
            partition: PartitionIndex::new(3),
            offset: Offset::new(17),
            timestamp: Timestamp::from_millis(-1),
            key: Some(Bytes::from_static(b"\xff")),
            value: Some(Bytes::from_static(b"{\"a\": 1}")),
            headers: vec![
                header("message-id", Some(b"order-1")),
                header("empty", None),
                header("bytes", Some(b"\x00\xff")),
                header("bytes", Some(b"")),
            ],
        };
        let bare = ConsumerRecord {
            key: None,
            value: None,
            headers: vec![header("message-id", Some(b"order-1"))],
            ..full.clone()
        };
        for record in [full, bare] {
            let written = serde_json::to_string(&RecordBody::from(record.clone())).unwrap();
            let again = read(&written).unwrap_or_else(|| panic!("{written}"));
            assert_eq!(again.partition, Some(record.partition));
            assert_eq!(again.timestamp, Some(record.timestamp));
            assert_eq!((again.key, again.value), (record.key, record.value));
            assert_eq!(again.headers, record.headers);
        }
        let time = read(r#"{"value":0,"time":"1970-01-01T00:00:01Z"}"#).unwrap();
        assert_eq!(time.timestamp, Some(Timestamp::from_millis(1_000)));
    }

    #[test]
    fn a_record_and_its_headers_are_objects() {
        assert!(read(r#"{"value":0,"headers":[{"key":"a","value":"b"}]}"#).is_some());
        for wrong in [r#"["text"]"#, r#"{"value":0,"headers":[["a","b"]]}"#] {
            assert!(read(wrong).is_none(), "{wrong}");
        }
    }

    #[test]
    fn timestamps_round_trip() {
        let last = 253_402_300_799_999;
        for millis in [0, -1, last] {
            let time = Timestamp::from_millis(millis).to_rfc_3339().unwrap();
            assert_eq!(read_time(&time).unwrap().as_millis(), millis);
        }
        assert_eq!(Timestamp::from_millis(last + 1).to_rfc_3339(), None);
    }
}
