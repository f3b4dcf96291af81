use std::sync::Arc;

use bytes::Bytes;
use flotilla_client::{
    ApiError, ConsumerRecord, Decoding, ErrorCode, Header, Offset, PartitionIndex, Timestamp,
    TopicName,
};
use flotilla_codec::{DecodeError, RegisteredSchema, Schema, SchemaKey, Schemas};
use flotilla_filter::Filter;
use flotilla_types::{SchemaId, SchemaType};

use crate::key_subject::KeySubject;
use crate::{Decision, Rules};

/// `{"n":5}` with schema 1, and values that fail for one reason each.
const FIVE: &[u8] = b"\0\0\0\0\x01\x0a";
const CUT: &[u8] = b"\0\0\0\0\x01";
const UNKNOWN: &[u8] = b"\0\0\0\0\x02\x0a";
const UNAVAILABLE: &[u8] = b"\0\0\0\0\x03\x0a";
const DENIED: &[u8] = b"\0\0\0\0\x04\x0a";
const LONG: &[u8] = &5_u64.to_be_bytes();

fn schemas() -> Schemas {
    let key = |id| SchemaKey::Id(SchemaId::new(id));
    let text = r#"{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}"#;
    let registered = RegisteredSchema {
        id: SchemaId::new(1),
        schema: Schema::parse(SchemaType::Avro, text, &[]).unwrap(),
    };
    let error = Box::new(ApiError::new(ErrorCode::Timeout, "no majority").into());
    let mut schemas = Schemas::default();
    schemas.insert(key(1), Ok(Arc::new(registered)));
    schemas.insert(key(2), Err(DecodeError::UnknownSchema { schema: key(2) }));
    schemas.insert(
        key(3),
        Err(DecodeError::Unavailable {
            schema: key(3),
            error,
        }),
    );
    let error = Box::new(ApiError::new(ErrorCode::PermissionDenied, "no rule").into());
    schemas.insert(
        key(4),
        Err(DecodeError::Denied {
            schema: key(4),
            error,
        }),
    );
    schemas
}

fn header(key: &str, value: &'static [u8]) -> Header {
    Header {
        key: key.to_owned(),
        value: Some(Bytes::from_static(value)),
    }
}

pub(crate) fn record(key: &'static [u8], value: &'static [u8]) -> ConsumerRecord {
    ConsumerRecord {
        topic: TopicName::parse("orders").unwrap(),
        partition: PartitionIndex::new(0),
        offset: Offset::new(0),
        timestamp: Timestamp::from_millis(0),
        key: Some(Bytes::from_static(key)),
        value: Some(Bytes::from_static(value)),
        headers: vec![header("region", b"eu")],
    }
}

pub(crate) fn rules(decoding: Decoding, filter: Option<&str>) -> Rules {
    let filter = filter.map(|text| Arc::new(Filter::parse(text).unwrap()));
    Rules {
        filter,
        decoding,
        ..Rules::default()
    }
}

fn fate(decoding: Decoding, filter: &str, record: &ConsumerRecord) -> &'static str {
    fate_with(&KeySubject::Present, decoding, filter, record)
}

fn fate_with(
    key_subject: &KeySubject,
    decoding: Decoding,
    filter: &str,
    record: &ConsumerRecord,
) -> &'static str {
    match Decision::of(
        record,
        &rules(decoding, Some(filter)),
        &schemas(),
        key_subject,
    ) {
        Decision::Selected {
            has_undecoded_key: true,
            ..
        } => "undecoded key",
        Decision::Selected { decoded: None, .. } => "original",
        Decision::Selected {
            decoded: Some(_), ..
        } => "json",
        Decision::Unselected => "filtered",
        Decision::Undecided(_) => "undecided",
        Decision::OverBudget(_) | Decision::Undecodable(_) => "dead letter",
        Decision::Held(_) => "held",
    }
}

#[test]
fn undecodable_value_is_never_filtered_out() {
    for (value, with_filter, with_body) in [
        (FIVE, "original", "json"),
        (br#"{"n":5}"#, "original", "original"),
        (b"\0\0\0\0\x01\x02", "filtered", "filtered"),
        (CUT, "dead letter", "dead letter"),
        (UNKNOWN, "dead letter", "dead letter"),
        (LONG, "dead letter", "dead letter"),
        (b"text", "dead letter", "dead letter"),
        (UNAVAILABLE, "held", "held"),
        (DENIED, "held", "held"),
    ] {
        let record = record(b"k", value);
        assert_eq!(
            fate(Decoding::Filter, "message.n == 5", &record),
            with_filter,
            "{value:?}"
        );
        assert_eq!(
            fate(Decoding::Body, "message.n == 5", &record),
            with_body,
            "{value:?}"
        );
    }
    assert_eq!(
        fate(Decoding::Body, "false", &record(b"k", CUT)),
        "dead letter"
    );
}

#[test]
fn filter_without_decode_drops_a_framed_value_only_for_a_known_reason() {
    for (filter, value, expected) in [
        ("message.n == 5", FIVE, "original"),
        ("message.n == 6", FIVE, "filtered"),
        ("message.n == 5", UNKNOWN, "dead letter"),
        ("message.n == 5", DENIED, "dead letter"),
        ("message != null && message.n == 5", CUT, "dead letter"),
        ("message.n == 5", UNAVAILABLE, "held"),
        ("message == null", UNAVAILABLE, "held"),
        ("message == null", UNKNOWN, "original"),
        (
            "headers.region == 'us' && message.n == 5",
            UNKNOWN,
            "filtered",
        ),
        (
            "headers.region == 'eu' || message.n == 5",
            UNAVAILABLE,
            "original",
        ),
        ("message.n == 5", LONG, "undecided"),
        ("message.n == 5", b"text", "undecided"),
        ("message_type == 'R'", FIVE, "original"),
        ("message_type == 'R'", UNKNOWN, "dead letter"),
    ] {
        assert_eq!(
            fate(Decoding::None, filter, &record(b"k", value)),
            expected,
            "{filter} {value:?}"
        );
    }
}

#[test]
fn key_is_decoded_only_if_it_names_a_schema() {
    for (decoding, filter, key, expected) in [
        (Decoding::Filter, "key.n == 5", FIVE, "original"),
        (Decoding::Filter, "key == 'text'", b"text", "original"),
        (Decoding::Filter, "key.n == 5", UNKNOWN, "dead letter"),
        (Decoding::Body, "true", UNKNOWN, "undecoded key"),
        (Decoding::Body, "true", LONG, "json"),
        (Decoding::Body, "true", CUT, "dead letter"),
        (
            Decoding::None,
            "size(key) == 6 && message.n == 5",
            FIVE,
            "original",
        ),
    ] {
        assert_eq!(
            fate(decoding, filter, &record(key, FIVE)),
            expected,
            "{filter} {key:?}"
        );
    }
}

#[test]
fn key_that_cannot_be_decoded_passes_unless_the_keys_have_a_subject() {
    let timeout = ApiError::new(ErrorCode::Timeout, "no majority");
    let unknown = KeySubject::Unknown(Box::new(timeout.into()));
    for (key_subject, filter, key, expected) in [
        (&KeySubject::Absent, "key.n == 5", FIVE, "json"),
        (&KeySubject::Absent, "true", CUT, "undecoded key"),
        (&KeySubject::Absent, "true", DENIED, "undecoded key"),
        (&KeySubject::Absent, "key != 'x'", CUT, "undecoded key"),
        (&KeySubject::Absent, "key.n == 5", CUT, "dead letter"),
        (&KeySubject::Absent, "key == 'x'", CUT, "dead letter"),
        (
            &KeySubject::Absent,
            "key == 'x' && message.n == 6",
            CUT,
            "filtered",
        ),
        (&KeySubject::Absent, "true", UNAVAILABLE, "held"),
        (&unknown, "true", FIVE, "json"),
        (&unknown, "true", CUT, "held"),
    ] {
        let fate = fate_with(key_subject, Decoding::Body, filter, &record(key, FIVE));
        assert_eq!(fate, expected, "{key_subject:?} {filter} {key:?}");
    }
}

#[test]
fn records_are_not_decoded_without_need() {
    let framed = record(FIVE, FIVE);
    let tombstone = ConsumerRecord {
        value: None,
        ..record(b"k", b"")
    };
    assert!(!rules(Decoding::Filter, None).decodes(&framed));
    assert!(!rules(Decoding::Filter, Some("headers.region == 'eu'")).decodes(&framed));
    assert!(!rules(Decoding::None, Some("key == 'k'")).decodes(&framed));
    assert!(!rules(Decoding::None, Some("message.n == 5")).decodes(&record(b"k", b"{}")));
    assert!(!rules(Decoding::Body, None).decodes(&tombstone));
}

#[test]
fn json_replaces_the_headers_of_the_encoded_value() {
    let mut record = record(FIVE, b"\x0a");
    record.headers.push(header("__value_schema_id", CUT));
    record
        .headers
        .push(header("Content-Type", b"application/avro"));
    record
        .headers
        .push(header("Flotilla-Message-Type", b"forged"));
    let rules = rules(Decoding::Body, None);
    let decision = Decision::of(&record, &rules, &schemas(), &KeySubject::Absent);
    let Decision::Selected {
        decoded: Some(decoded),
        ..
    } = decision
    else {
        panic!("{decision:?}");
    };
    assert_eq!(decoded.key.unwrap(), r#"{"n":5}"#);
    assert_eq!(decoded.value.unwrap(), r#"{"n":5}"#);
    assert_eq!(
        decoded.headers,
        [
            header("region", b"eu"),
            header("content-type", b"application/json"),
            header("flotilla-message-type", b"R"),
        ]
    );
}
