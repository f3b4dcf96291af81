//! Validation, and the conversions to and from JSON.

use std::sync::LazyLock;

use proptest::prelude::*;

use crate::limits::PROTOBUF_PAYLOAD_DEPTH_MAX;
use crate::payload::indexes::encode;
use crate::wire::{Raw, WireType, write_field};
use crate::{DecodeError, Schema, split_indexes};

static SCHEMA: LazyLock<Schema> = LazyLock::new(|| {
    let text = "syntax = 'proto3'; package shop;
        import 'google/protobuf/timestamp.proto'; import 'google/protobuf/duration.proto';
        import 'google/protobuf/struct.proto'; import 'google/protobuf/wrappers.proto';
        import 'confluent/type/decimal.proto';
        message Order {
            uint64 order_id = 1; string note = 2; repeated sint32 codes = 3; Order parent = 4;
            oneof payment { bytes token = 5; State state = 6; }
            message Line { double price = 1; }
            map<int32, Line> lines = 7;
            message Last { bool done = 1; }
        }
        message Special {
            google.protobuf.Timestamp at = 1; google.protobuf.Duration took = 2; google.protobuf.Struct extra = 3;
            google.protobuf.Int64Value count = 4; confluent.type.Decimal total = 5;
        }
        enum State { NEW = 0; PAID = 1; }";
    Schema::parse(text, &[]).unwrap()
});

fn json(body: &[u8]) -> String {
    SCHEMA.to_json(body, usize::MAX).unwrap()
}

#[test]
fn body_and_json_correspond() {
    let body = b"\0\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x12\x02a\n\x1a\x02\x01\x04\x30\x00\x3a\x04\x08\x07\x12\x00";
    let text = r#"{"order_id":18446744073709551615,"note":"a\n","codes":[-1,2],"state":"NEW","lines":{"7":{"price":0.0}}}"#;
    assert_eq!(json(body), text);
    assert_eq!(SCHEMA.from_json(text.as_bytes()).unwrap(), body);
    assert_eq!(
        json(b"\0"),
        r#"{"order_id":0,"note":"","codes":[],"lines":{}}"#
    );
    let lenient = br#"{"orderId":"1e2","parent":null,"state":1}"#;
    assert_eq!(SCHEMA.from_json(lenient).unwrap(), b"\0\x08\x64\x30\x01");
}

#[test]
fn repeated_occurrences_are_merged_and_unknown_fields_are_skipped() {
    let body = b"\0\x22\x02\x08\x01\x18\x02\x2a\x00\x30\x09\x78\x01\x1a\x01\x04\x22\x03\x12\x01x";
    let parent = r#"{"order_id":1,"note":"x","codes":[],"lines":{}}"#;
    let expected = format!(
        r#"{{"order_id":0,"note":"","codes":[1,2],"parent":{parent},"state":9,"lines":{{}}}}"#
    );
    assert_eq!(json(body), expected);
}

#[test]
fn well_known_messages_have_their_own_form() {
    for text in [
        r#"{"at":"1969-12-31T23:59:59.250Z","took":"-0.000001s","extra":{"a":[null,1.5,"",{}]},"count":0,"total":"-0.050"}"#,
        r#"{"at":{"seconds":0,"nanos":-1},"total":"12E+3"}"#,
    ] {
        assert_eq!(
            json(&SCHEMA.from_json_as("Special", text.as_bytes()).unwrap()),
            text
        );
    }
}

#[test]
fn indexes_select_the_message() {
    // The entry of the map has the index 1.
    let body = SCHEMA
        .from_json_as("shop.Order.Last", br#"{"done":true}"#)
        .unwrap();
    assert_eq!(split_indexes(&body).unwrap(), (&[4, 0, 4][..], &[8, 1][..]));
    assert_eq!(json(&body), r#"{"done":true}"#);
    assert_eq!(json(b"\x04\x00\x02"), r#"{"done":false}"#);
    assert_eq!(json(b"\x04\x00\x00"), r#"{"price":0.0}"#);
}

const AFTER_MAP: &str = "syntax = 'proto3'; message M { map<string, bool> tags = 1;
    message A { int32 a = 1; int32 size = 2; } message B { string b = 1; message C { bool c = 1; } } }";

#[test]
fn indexes_with_two_meanings_never_select_the_wrong_message() {
    let schema = Schema::parse(AFTER_MAP, &[]).unwrap();
    let decode =
        |indexes: &[usize], payload: &[u8]| schema.message_to_json(&encode(indexes), payload, 99);
    // Java counts A and B as 0 and 1, the others as 1 and 2.
    for index in [0, 1] {
        assert_eq!(
            decode(&[0, index], b"\x08\x01").unwrap(),
            r#"{"a":1,"size":0}"#
        );
        assert_eq!(
            decode(&[0, index + 1], b"\x0a\x01x").unwrap(),
            r#"{"b":"x"}"#
        );
        assert_eq!(decode(&[0, index + 1, 0], b"").unwrap(), r#"{"c":false}"#);
    }
    let ambiguous = DecodeError::AmbiguousMessage {
        first: "M.A".to_owned(),
        second: "M.B".to_owned(),
    };
    let validate = |payload: &[u8]| schema.validate_message(&encode(&[0, 1]), payload);
    // Valid as both.
    assert_eq!(decode(&[0, 1], b"\x10\x01").unwrap_err(), ambiguous);
    assert_eq!(validate(b"\x10\x01"), Ok(()));
    // An invalid A, which would be a B with an unknown field.
    assert_eq!(decode(&[0, 1], b"\x12\x00").unwrap_err(), ambiguous);
    assert_eq!(validate(b"\x12\x00"), Err(ambiguous));
    // Valid as neither.
    assert!(matches!(
        validate(b"\x0d\0\0\0\0"),
        Err(DecodeError::WireType { .. })
    ));
    let error = schema.from_json_as("M.A", b"{}").unwrap_err().to_string();
    assert!(error.contains("take a M.A for a M.B"), "{error}");
    assert_eq!(schema.from_json_as("M.B", b"{}").unwrap(), encode(&[0, 2]));
}

#[test]
fn group_gives_later_indexes_two_meanings() {
    let text = "message M { optional group G = 1 {} message A {} message B {} }";
    let decoded = Schema::parse(text, &[])
        .unwrap()
        .to_json(&encode(&[0, 1]), 99);
    assert!(matches!(decoded, Err(DecodeError::AmbiguousMessage { .. })));
}

#[test]
fn explicit_entries_give_indexes_one_meaning() {
    let descriptor = Schema::parse(AFTER_MAP, &[]).unwrap().serialized_text();
    let stored = Schema::parse(&descriptor, &[]).unwrap().canonical_text();
    let schema = Schema::parse(&stored, &[]).unwrap();
    let body = schema.from_json_as("M.A", br#"{"size":1}"#).unwrap();
    assert_eq!(body, b"\x04\x00\x02\x10\x01");
    assert_eq!(schema.to_json(&body, 99).unwrap(), r#"{"a":0,"size":1}"#);
    assert!(schema.validate(b"\x04\x00\x02\x0a\x01x").is_err());
    assert_eq!(schema.to_json(b"\0", 99).unwrap(), r#"{"tags":{}}"#);
}

#[test]
fn proto2_has_defaults_groups_extensions_and_required_fields() {
    let text = "message M { required int32 a = 1; optional sint32 b = 2 [default = -3]; optional bool c = 3;
        optional group G = 4 { repeated int32 d = 1; } extensions 9; } extend M { optional bool e = 9; }";
    let schema = Schema::parse(text, &[]).unwrap();
    let body = schema
        .from_json(br#"{"a":0,"g":{"d":[1]},"[e]":true}"#)
        .unwrap();
    assert_eq!(body, b"\0\x08\x00\x23\x08\x01\x24\x48\x01");
    assert_eq!(
        schema.to_json(&body, 100).unwrap(),
        r#"{"a":0,"b":-3,"g":{"d":[1]},"[e]":true}"#
    );
    assert_eq!(
        schema.validate(b"\0").unwrap_err().to_string(),
        "the required field M.a is missing"
    );
    assert_eq!(
        schema.from_json(b"{}").unwrap_err().to_string(),
        "$: the required field a is missing"
    );
}

#[test]
fn invalid_bodies_are_refused() {
    for (body, reason) in [
        (&b""[..], "valid message indexes"),
        (b"\xfe\xff\xff\xff\x0f", "valid message indexes"),
        (b"\x02\x10", "no message with the indexes [8]"),
        (b"\0\x12\xff\xff\xff\xff\x0f", "ends in the middle"),
        (b"\0\x1a\x01\x80", "ends in the middle"),
        (b"\0\x00", "invalid field number"),
        (b"\0\x7c", "has not started"),
        (b"\0\x10\x01", "shop.Order.note has a wire type"),
        (b"\0\x12\x01\xff", "shop.Order.note is not UTF-8"),
    ] {
        let error = SCHEMA.validate(body).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn invalid_documents_are_refused_with_a_path() {
    for (text, start) in [
        (
            r#"{"lines":{"1":{"cost":1}}}"#,
            "$.lines.1.cost: the message shop.Order.Line has no such field",
        ),
        (
            r#"{"codes":[1,2147483648]}"#,
            "$.codes[1]: expected a signed 32-bit integer",
        ),
        (r#"{"order_id":1.5}"#, "$.order_id: expected an unsigned"),
        (r#"{"order_id":1,"orderId":1}"#, "$.orderId is given twice"),
        (
            r#"{"token":"","state":0}"#,
            "$.state: another field of the oneof payment",
        ),
        (
            r#"{"state":"LOST"}"#,
            "$.state: the enum shop.State has no such value",
        ),
        ("[]", "$: expected an object"),
    ] {
        let error = SCHEMA.from_json(text.as_bytes()).unwrap_err().to_string();
        assert!(error.starts_with(start), "{error}");
    }
}

#[test]
fn error_for_any_names_the_accepted_form() {
    let text = "syntax = 'proto3'; import 'google/protobuf/any.proto'; message Box { google.protobuf.Any item = 1; }";
    let schema = Schema::parse(text, &[]).unwrap();
    for json in [
        r#"{"item":{"@type":"t/Z","z":1}}"#,
        r#"{"item":{"z":1,"@type":"t/Z"}}"#,
    ] {
        let error = schema.from_json(json.as_bytes()).unwrap_err().to_string();
        assert!(error.starts_with("$.item: expected"), "{error}");
        assert!(
            error.contains("type_url") && error.contains("base64"),
            "{error}"
        );
    }
    let accepted = r#"{"item":{"type_url":"t/Z","value":"CAE="}}"#;
    let body = schema.from_json(accepted.as_bytes()).unwrap();
    assert_eq!(schema.to_json(&body, 99).unwrap(), accepted);
}

#[test]
fn depth_and_output_are_bounded() {
    let nested = |depth| {
        (0..depth).fold(Vec::new(), |inner, _| {
            let mut outer = Vec::new();
            write_field(&mut outer, 4, WireType::Delimited, Raw::Bytes(&inner));
            outer
        })
    };
    let deepest = nested(PROTOBUF_PAYLOAD_DEPTH_MAX);
    let text = SCHEMA.message_to_json(&[0], &deepest, usize::MAX).unwrap();
    assert_eq!(SCHEMA.from_json(text.as_bytes()).unwrap()[1..], deepest);
    let bytes_max = text.len() - 1;
    assert_eq!(
        SCHEMA.message_to_json(&[0], &deepest, bytes_max),
        Err(DecodeError::JsonTooLarge { bytes_max })
    );
    let too_deep = nested(PROTOBUF_PAYLOAD_DEPTH_MAX + 1);
    assert_eq!(
        SCHEMA.validate_message(&[0], &too_deep),
        Err(DecodeError::TooDeep)
    );
    assert!(SCHEMA.validate_message(&[0], &[0x7b; 100_000]).is_err());
}

proptest! {
    #[test]
    fn every_valid_body_survives_json(message in prop::collection::vec(prop_oneof![0..4_u8, (1..8_u8).prop_map(|number| number << 3 | 2), any::<u8>()], 0..8)) {
        let converted = SCHEMA.message_to_json(&[0], &message, usize::MAX);
        prop_assert_eq!(converted.as_ref().err().cloned(), SCHEMA.validate_message(&[0], &message).err());
        if let Ok(text) = converted {
            prop_assert_eq!(json(&SCHEMA.from_json(text.as_bytes()).unwrap()), text);
        }
    }

    #[test]
    fn decimals_keep_their_digits(number in "(0|-?[1-9][0-9]{0,40})(\\.[0-9]{1,20})?") {
        let text = format!(r#"{{"total":"{number}"}}"#);
        prop_assert_eq!(json(&SCHEMA.from_json_as("Special", text.as_bytes()).unwrap()), text);
    }
}
