//! The official test suite of JSON Schema, without the tests that need other documents.

use serde_json::{Value, json};

use crate::{Schema, SchemaError};

/// Runs the tests of a draft, and returns how many there are of schemas that are taken.
fn run(suite: &str, draft: &str) -> usize {
    let mut count = 0;
    for line in suite.lines() {
        let group: Value = serde_json::from_str(line).unwrap();
        let mut schema = group["schema"].clone();
        if let Value::Object(keywords) = &mut schema {
            keywords.entry("$schema").or_insert_with(|| json!(draft));
        }
        let schema = match Schema::parse(&schema.to_string()) {
            Ok(schema) => schema,
            Err(
                SchemaError::RemoteReference { .. }
                | SchemaError::DynamicReference { .. }
                | SchemaError::UnknownDraft { .. },
            ) => continue,
            Err(error) => panic!("{error}: {line}"),
        };
        for test in group["tests"].as_array().unwrap() {
            let payload = test["data"].to_string();
            let is_valid = schema.validate(payload.as_bytes()).is_ok();
            assert_eq!(json!(is_valid), test["valid"], "{payload}: {line}");
            count += 1;
        }
    }
    count
}

#[test]
fn the_suite_of_each_draft_passes() {
    for (suite, draft, expected) in [
        (
            include_str!("../suite/draft4.jsonl"),
            "http://json-schema.org/draft-04/schema#",
            597,
        ),
        (
            include_str!("../suite/draft6.jsonl"),
            "http://json-schema.org/draft-06/schema#",
            812,
        ),
        (
            include_str!("../suite/draft7.jsonl"),
            "http://json-schema.org/draft-07/schema#",
            900,
        ),
        (
            include_str!("../suite/draft2019-09.jsonl"),
            "https://json-schema.org/draft/2019-09/schema",
            1_206,
        ),
        (
            include_str!("../suite/draft2020-12.jsonl"),
            "https://json-schema.org/draft/2020-12/schema",
            1_225,
        ),
    ] {
        assert_eq!(run(suite, draft), expected, "{draft}");
    }
}
