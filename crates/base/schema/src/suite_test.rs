//! The official test suite of JSON Schema, without the tests that need other documents.
//!
//! The suite is not in this repository. `JSON_SCHEMA_SUITE` names its directory: a checkout of
//! <https://github.com/json-schema-org/JSON-Schema-Test-Suite> at [`COMMIT`], or a directory that has a file such as
//! `draft7.jsonl` for each draft, with one group of tests in each line.

use std::io::{self, Write};
use std::path::Path;
use std::{env, fs};

use serde_json::{Value, json};

use crate::{Schema, SchemaError};

const VARIABLE: &str = "JSON_SCHEMA_SUITE";
/// The version of the suite that has the expected numbers of tests.
const COMMIT: &str = "44401e0c046704b476ec9d2e2fccdaee618f259d";

#[test]
fn the_suite_of_each_draft_passes() {
    let Some(suite) = env::var_os(VARIABLE) else {
        // The test harness would capture `eprintln!`.
        let message =
            format!("SKIPPED: the JSON Schema Test Suite, because {VARIABLE} is not set\n");
        return io::stderr().write_all(message.as_bytes()).unwrap();
    };
    for (name, draft, expected) in [
        ("draft4", "http://json-schema.org/draft-04/schema#", 597),
        ("draft6", "http://json-schema.org/draft-06/schema#", 812),
        ("draft7", "http://json-schema.org/draft-07/schema#", 900),
        (
            "draft2019-09",
            "https://json-schema.org/draft/2019-09/schema",
            1_206,
        ),
        (
            "draft2020-12",
            "https://json-schema.org/draft/2020-12/schema",
            1_225,
        ),
    ] {
        let groups = read_groups(Path::new(&suite), name).unwrap_or_else(|error| {
            let suite = suite.display();
            panic!("{VARIABLE}={suite} has no valid {name}.jsonl or tests/{name}: {error}")
        });
        let count = run(&groups, draft);
        assert_eq!(count, expected, "{name}: the suite must be at {COMMIT}");
    }
}

/// Reads the mandatory tests of a draft. In a checkout, the optional ones are in a subdirectory.
fn read_groups(suite: &Path, name: &str) -> io::Result<Vec<Value>> {
    let mut groups = Vec::new();
    let lines = suite.join(format!("{name}.jsonl"));
    if lines.exists() {
        for line in fs::read_to_string(lines)?.lines() {
            groups.push(serde_json::from_str(line)?);
        }
        return Ok(groups);
    }
    for entry in fs::read_dir(suite.join("tests").join(name))? {
        let path = entry?.path();
        if path.extension().is_some_and(|ending| ending == "json") {
            groups.extend(serde_json::from_slice::<Vec<Value>>(&fs::read(path)?)?);
        }
    }
    Ok(groups)
}

/// Runs the tests of a draft, and returns the number of those whose schema is supported.
fn run(groups: &[Value], draft: &str) -> usize {
    let mut count = 0;
    for group in groups {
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
            Err(error) => panic!("{error}: {group}"),
        };
        for test in group["tests"].as_array().unwrap() {
            let payload = test["data"].to_string();
            let is_valid = schema.validate(payload.as_bytes()).is_ok();
            assert_eq!(json!(is_valid), test["valid"], "{payload}: {group}");
            count += 1;
        }
    }
    count
}
