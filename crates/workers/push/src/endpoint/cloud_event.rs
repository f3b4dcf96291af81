//! The attributes of CloudEvents as HTTP headers, in the binary mode of the HTTP binding.
//!
//! Publishers can set attributes with headers of the record: `ce_type`, as in the Kafka binding of CloudEvents, or
//! `ce-type`, as in the HTTP binding. Missing attributes are derived from the record.

use std::collections::BTreeMap;

use flotilla_client::ConsumerRecord;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, utf8_percent_encode};

use super::attributes::rfc_3339;
use super::content_type::{CONTENT_TYPE, content_type};

const HTTP_PREFIX: &str = "ce-";
const KAFKA_PREFIX: &str = "ce_";
/// The HTTP header `Content-Type` takes the place of this attribute.
const DATA_CONTENT_TYPE: &str = "datacontenttype";
/// The beginning of the media types of the structured and the batched mode.
const STRUCTURED: &[u8] = b"application/cloudevents";
/// Earlier versions of the specification require spaces and double quotes to be encoded, and the present one allows it.
const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');
const WITH_SPACES: &AsciiSet = &CONTROLS.add(b' ');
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

/// The attributes, and `Content-Type`. An event in the structured mode has its attributes in its body, and gets none that could
/// contradict them.
pub(crate) fn headers(record: &ConsumerRecord, id: &[u8]) -> Vec<(String, Vec<u8>)> {
    let of_record = content_type(record);
    let start = of_record.get(..STRUCTURED.len());
    if start.is_some_and(|start| start.eq_ignore_ascii_case(STRUCTURED)) {
        return vec![(CONTENT_TYPE.to_owned(), of_record.to_vec())];
    }
    let mut attributes = attributes(record, id);
    let of_event = attributes.remove(DATA_CONTENT_TYPE);
    let of_event = of_event.filter(|value| !value.is_empty());
    let media_type = of_event.map_or_else(|| of_record.to_vec(), |value| decode(&value));
    let attributes = attributes.into_iter();
    attributes
        .map(|(name, value)| (format!("{HTTP_PREFIX}{name}"), value))
        .chain([(CONTENT_TYPE.to_owned(), media_type)])
        .collect()
}

/// With encoded values.
fn attributes(record: &ConsumerRecord, id: &[u8]) -> BTreeMap<String, Vec<u8>> {
    let mut attributes = BTreeMap::from([
        ("id".to_owned(), encode(id)),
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
        // The attributes that have a default must not be empty.
        if value.is_empty() && attributes.contains_key(&name) {
            continue;
        }
        let is_encoded = header.key.as_bytes().get(2) == Some(&b'-');
        let value = if is_encoded {
            repair(value)
        } else {
            encode(value)
        };
        attributes.insert(name, value);
    }
    attributes
}

fn encode(value: &[u8]) -> Vec<u8> {
    encode_with(value, ENCODED)
}

/// A value from the HTTP binding stays as it is, with its quotes and escapes. Only what its sender should have encoded is
/// encoded.
fn repair(value: &[u8]) -> Vec<u8> {
    let is_trimmed = value.trim_ascii().len() == value.len();
    encode_with(value, if is_trimmed { CONTROLS } else { WITH_SPACES })
}

fn encode_with(value: &[u8], set: &'static AsciiSet) -> Vec<u8> {
    // Bytes that are not UTF-8 cannot be part of an attribute.
    let text = String::from_utf8_lossy(value);
    utf8_percent_encode(&text, set).to_string().into_bytes()
}

/// The HTTP binding allows a value to be a quoted string.
fn decode(value: &[u8]) -> Vec<u8> {
    let [b'"', quoted @ .., b'"'] = value else {
        return percent_decode(value).collect();
    };
    let (mut bytes, mut unquoted) = (quoted.iter(), Vec::<u8>::new());
    while let Some(byte) = bytes.next() {
        unquoted.extend(if *byte == b'\\' {
            bytes.next()
        } else {
            Some(byte)
        });
    }
    percent_decode(&unquoted).collect()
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
        let headers = headers(&record, b"order 7").into_iter();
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
            ("ce-id", "order%207"),
            ("ce-source", "/topics/orders"),
            ("ce-specversion", "1.0"),
            ("ce-time", "2023-11-14T22:13:20.123Z"),
            ("ce-type", "flotilla.message"),
            ("content-type", "application/octet-stream"),
        ]);
        assert_eq!(headers_of("", &[]), expected);
    }

    #[test]
    fn publishers_set_attributes_and_they_are_encoded_once() {
        let headers = headers_of(
            "Euro € 😀",
            &[
                ("ce_source", ""),
                ("ce_type", "com.example.order \"paid\" 100%"),
                ("ce_datacontenttype", "text/xml; charset=\"utf-8\""),
                ("Ce-Subject", "a%20b \"ë\""),
                ("ce_not-valid", "x"),
                ("region", "eu"),
            ],
        );
        let expected = texts([
            ("ce-id", "order%207"),
            ("ce-partitionkey", "Euro%20%E2%82%AC%20%F0%9F%98%80"),
            ("ce-source", "/topics/orders"),
            ("ce-specversion", "1.0"),
            ("ce-subject", "a%20b \"%C3%AB\""),
            ("ce-time", "2023-11-14T22:13:20.123Z"),
            ("ce-type", "com.example.order%20%22paid%22%20100%25"),
            ("content-type", "text/xml; charset=\"utf-8\""),
        ]);
        assert_eq!(headers, expected);
    }

    #[test]
    fn quoted_content_type_is_decoded() {
        let headers = headers_of("", &[("ce-datacontenttype", r#""text/xml; a=\"%41\"""#)]);
        assert_eq!(headers["content-type"], r#"text/xml; a="A""#);
    }

    #[test]
    fn structured_event_gets_no_attributes() {
        let given = [(
            "content-type",
            "Application/CloudEvents+json; charset=utf-8",
        )];
        assert_eq!(headers_of("key", &given), texts(given));
    }
}
