//! The attributes of CloudEvents as HTTP headers, in the binary mode of the HTTP binding.
//!
//! Publishers can set attributes with headers of the record: `ce_type`, as in the Kafka binding of CloudEvents, or
//! `ce-type`, as in the HTTP binding. Missing attributes are derived from the record.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use flotilla_client::ConsumerRecord;

use super::attributes::{message_id, rfc_3339};

const HTTP_PREFIX: &str = "ce-";
const KAFKA_PREFIX: &str = "ce_";
/// The HTTP header `Content-Type` takes the place of this attribute.
const CONTENT_TYPE: &str = "datacontenttype";
/// Type of events whose publisher has not set one.
const TYPE: &str = "flotilla.message";

/// The name of the attribute that a header of a record sets.
pub(crate) fn attribute_of(header: &str) -> Option<String> {
    let header = header.to_ascii_lowercase();
    let name = header
        .strip_prefix(HTTP_PREFIX)
        .or_else(|| header.strip_prefix(KAFKA_PREFIX))?;
    let is_valid = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_valid.then(|| name.to_owned())
}

pub(crate) fn headers(record: &ConsumerRecord) -> Vec<(String, Vec<u8>)> {
    let id = message_id(record);
    let mut attributes = BTreeMap::from([
        ("id".to_owned(), encode(&id)),
        (
            "source".to_owned(),
            encode(format!("/topics/{}", record.topic).as_bytes()),
        ),
        ("specversion".to_owned(), b"1.0".to_vec()),
        (
            "time".to_owned(),
            encode(rfc_3339(record.timestamp).as_bytes()),
        ),
        ("type".to_owned(), encode(TYPE.as_bytes())),
    ]);
    if let Some(key) = record.key.as_ref().filter(|key| !key.is_empty()) {
        attributes.insert("partitionkey".to_owned(), encode(key));
    }
    for header in &record.headers {
        let Some((name, value)) = attribute_of(&header.key).zip(header.value.as_ref()) else {
            continue;
        };
        // A value from the HTTP binding is already encoded.
        let is_encoded = header.key.as_bytes().get(2) == Some(&b'-');
        let value = if is_encoded {
            value.to_vec()
        } else {
            encode(value)
        };
        attributes.insert(name, value);
    }
    attributes.remove(CONTENT_TYPE);
    let attributes = attributes.into_iter();
    attributes
        .map(|(name, value)| (format!("{HTTP_PREFIX}{name}"), value))
        .collect()
}

/// Percent-encodes all characters that are not printable ASCII, and `%`. Earlier versions of the specification also
/// require it for spaces and double quotes, and the present one allows it.
fn encode(value: &[u8]) -> Vec<u8> {
    let mut encoded = String::with_capacity(value.len());
    // Bytes that are not UTF-8 cannot be part of an attribute.
    for byte in String::from_utf8_lossy(value).bytes() {
        match byte {
            b'%' | b'"' | ..=b' ' | 0x7f.. => {
                write!(encoded, "%{byte:02X}").expect("invariant: writing to a string cannot fail");
            }
            _ => encoded.push(char::from(byte)),
        }
    }
    encoded.into_bytes()
}

#[cfg(test)]
mod tests {
    use flotilla_client::{Header, Offset, PartitionIndex, Timestamp, TopicName};

    use super::*;

    fn headers_of(key: &'static str, given: &[(&str, &str)]) -> BTreeMap<String, String> {
        let given = given.iter().map(|(name, value)| Header {
            key: (*name).to_owned(),
            value: Some(value.as_bytes().to_vec().into()),
        });
        let record = ConsumerRecord {
            topic: TopicName::parse("orders").unwrap(),
            partition: PartitionIndex::new(2),
            offset: Offset::new(7),
            timestamp: Timestamp::from_millis(1_700_000_000_123),
            key: Some(key.as_bytes().into()),
            value: None,
            headers: given.collect(),
        };
        let headers = headers(&record).into_iter();
        headers
            .map(|(name, value)| (name, String::from_utf8(value).unwrap()))
            .collect()
    }

    fn texts<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
        pairs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into()
    }

    #[test]
    fn an_event_has_all_required_attributes() {
        let expected = texts([
            ("ce-id", "orders/2/7"),
            ("ce-source", "/topics/orders"),
            ("ce-specversion", "1.0"),
            ("ce-time", "2023-11-14T22:13:20.123Z"),
            ("ce-type", "flotilla.message"),
        ]);
        assert_eq!(headers_of("", &[]), expected);
    }

    #[test]
    fn publishers_set_attributes_and_they_are_encoded_once() {
        let headers = headers_of(
            "Euro € 😀",
            &[
                ("message-id", "order 7"),
                ("ce_type", "com.example.order \"paid\" 100%"),
                ("ce_datacontenttype", "text/plain"),
                ("Ce-Subject", "a%20b"),
                ("ce_not-valid", "x"),
                ("region", "eu"),
            ],
        );
        let expected = texts([
            ("ce-id", "order%207"),
            ("ce-partitionkey", "Euro%20%E2%82%AC%20%F0%9F%98%80"),
            ("ce-source", "/topics/orders"),
            ("ce-specversion", "1.0"),
            ("ce-subject", "a%20b"),
            ("ce-time", "2023-11-14T22:13:20.123Z"),
            ("ce-type", "com.example.order%20%22paid%22%20100%25"),
        ]);
        assert_eq!(headers, expected);
    }
}
