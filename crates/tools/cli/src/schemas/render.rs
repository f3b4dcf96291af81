//! Schemas and their versions, as tables and as JSON.

use flotilla_client::{CheckedSchema, RegisteredSchema, SchemaVersion, Timestamp, TopicName};
use serde::Serialize;
use serde_json::json;
use serde_json::value::RawValue;

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table};

#[derive(Serialize)]
struct VersionsJson<'a> {
    topic: &'a str,
    versions: Vec<VersionJson>,
}

#[derive(Serialize)]
struct VersionJson {
    version: u32,
    created_at: String,
    /// The schema without changes. If it is not valid JSON, which no cluster sends, it is a JSON string.
    schema: Box<RawValue>,
}

pub(super) fn registered(
    topic: &TopicName,
    registered: RegisteredSchema,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let RegisteredSchema { version, created } = registered;
    match (format, created) {
        (OutputFormat::Table, true) => output.line(format_args!(
            "created version {version} of the schema of topic {topic}"
        )),
        (OutputFormat::Table, false) => output.line(format_args!(
            "the schema is identical to version {version} of topic {topic}"
        )),
        (OutputFormat::Json, _) => output.json(&json!({
            "topic": topic.as_str(),
            "version": version,
            "created": created,
        })),
    }
}

pub(super) fn checked(
    topic: &TopicName,
    checked: CheckedSchema,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let CheckedSchema { version, is_new } = checked;
    match (format, is_new) {
        (OutputFormat::Table, true) => output.line(format_args!(
            "the schema is valid for topic {topic} and would become version {version}"
        )),
        (OutputFormat::Table, false) => output.line(format_args!(
            "the schema is identical to version {version} of topic {topic}"
        )),
        (OutputFormat::Json, _) => output.json(&json!({
            "topic": topic.as_str(),
            "version": version,
            "is_new": is_new,
        })),
    }
}

pub(super) fn versions(
    topic: &TopicName,
    versions: &[SchemaVersion],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => {
            let mut table = Table::new(["VERSION", "CREATED AT", "BYTES"]);
            for version in versions {
                table.row([
                    version.version.to_string(),
                    written_time(version.created_at),
                    version.schema.len().to_string(),
                ]);
            }
            output.line(table)
        }
        OutputFormat::Json => output.json(&VersionsJson {
            topic: topic.as_str(),
            versions: versions.iter().map(version_json).collect(),
        }),
    }
}

/// Prints the schema itself. Other commands accept the output as a file.
pub(super) fn schema(
    topic: &TopicName,
    version: &SchemaVersion,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => output.line(flotilla_json::lay_out(&version.schema)),
        OutputFormat::Json => output.json(&VersionsJson {
            topic: topic.as_str(),
            versions: vec![version_json(version)],
        }),
    }
}

fn version_json(version: &SchemaVersion) -> VersionJson {
    let schema = RawValue::from_string(flotilla_json::compact(&version.schema));
    let schema = schema.or_else(|_| serde_json::value::to_raw_value(&version.schema));
    VersionJson {
        version: version.version,
        created_at: written_time(version.created_at),
        schema: schema.expect("invariant: text can be written as JSON"),
    }
}

/// The time as RFC 3339 in UTC, or in milliseconds if it is out of the range of the calendar.
fn written_time(time: Timestamp) -> String {
    time.to_rfc_3339().unwrap_or_else(|| time.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Captured;

    fn orders() -> TopicName {
        TopicName::parse("orders").unwrap()
    }

    fn two() -> Vec<SchemaVersion> {
        let version = |version, schema: &str| SchemaVersion {
            version,
            schema: schema.to_owned(),
            created_at: Timestamp::from_millis(1_000),
        };
        vec![version(1, "true"), version(2, "{\"b\":1.50,\n\"a\":{}}")]
    }

    #[test]
    fn versions_are_listed_with_their_age_and_size() {
        let (mut output, captured) = Captured::new();
        versions(&orders(), &two(), OutputFormat::Table, &mut output).unwrap();
        assert_eq!(
            captured.data(),
            "VERSION  CREATED AT                BYTES\n\
             \x20     1  1970-01-01T00:00:01.000Z      4\n\
             \x20     2  1970-01-01T00:00:01.000Z     18\n"
        );
    }

    #[test]
    fn json_keeps_digits_and_key_order_of_schemas() {
        let (mut output, captured) = Captured::new();
        versions(&orders(), &two(), OutputFormat::Json, &mut output).unwrap();
        let printed = captured.data();
        assert_eq!(printed.lines().count(), 1);
        assert!(
            printed.contains(r#""schema":{"b":1.50,"a":{}}"#),
            "{printed}"
        );
    }

    #[test]
    fn one_version_is_printed_as_a_file_that_can_be_edited() {
        let (mut output, captured) = Captured::new();
        schema(&orders(), &two()[1], OutputFormat::Table, &mut output).unwrap();
        assert_eq!(captured.data(), "{\n  \"b\": 1.50,\n  \"a\": {}\n}\n");
    }

    #[test]
    fn identical_schema_is_distinguished_from_new_version() {
        let (mut output, captured) = Captured::new();
        for created in [true, false] {
            let known = RegisteredSchema {
                version: 2,
                created,
            };
            registered(&orders(), known, OutputFormat::Table, &mut output).unwrap();
        }
        let printed = captured.data();
        let lines: Vec<_> = printed.lines().collect();
        assert_eq!(lines[0], "created version 2 of the schema of topic orders");
        assert!(lines[1].contains("is identical to version"), "{printed}");
    }
}
