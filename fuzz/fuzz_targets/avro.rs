//! Arbitrary Avro schemas and values: nothing panics, the canonical text parses to itself, and validation agrees with decoding.
//! The first line is a schema. The rest is a value, in binary or as JSON, or a second schema.

#![no_main]

use flotilla_avro::{DecodeErrorKind, Schema};
use libfuzzer_sys::fuzz_target;

const JSON_BYTES_MAX: usize = 1 << 20;

fuzz_target!(|input: &[u8]| {
    let mut parts = input.splitn(2, |byte| *byte == b'\n');
    let Some(schema) = parts.next().and_then(parse) else {
        return;
    };
    let rest = parts.next().unwrap_or_default();
    print(&schema);
    decode(&schema, rest);
    if let Ok(body) = schema.from_json(rest) {
        assert_eq!(schema.validate(&body), Ok(()));
        decode(&schema, &body);
    }
    if let Some(writer) = parse(rest) {
        schema.incompatibilities(&writer);
        schema.warnings(&writer);
        assert_eq!(schema.same_encoding(&writer), writer.same_encoding(&schema));
    }
});

fn parse(text: &[u8]) -> Option<Schema> {
    Schema::parse(str::from_utf8(text).ok()?, &[]).ok()
}

fn print(schema: &Schema) {
    let _ = schema.check_defaults();
    for text in [schema.canonical_text(), schema.normalized_text()] {
        let printed = Schema::parse(&text, &[]).expect("a printed schema is valid");
        assert_eq!(printed.canonical_text(), text);
        assert!(printed.same_encoding(schema));
    }
}

fn decode(schema: &Schema, body: &[u8]) {
    match schema.to_json(body, JSON_BYTES_MAX) {
        Ok(json) => {
            assert_eq!(schema.validate(body), Ok(()));
            assert!(json.len() <= JSON_BYTES_MAX);
            serde_json::from_str::<serde_json::Value>(&json).expect("the JSON is valid");
            let _ = schema.from_json(json.as_bytes());
        }
        Err(error) if matches!(error.kind, DecodeErrorKind::JsonTooLarge(_)) => {}
        Err(error) => assert_eq!(schema.validate(body), Err(error)),
    }
}
