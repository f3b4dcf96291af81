//! Valid topics files, and the errors of invalid ones.

use std::path::Path;

use super::topics_file::{FileContext, TopicsFile};
use crate::Exit;

const CLUSTER: &str = "0123456789abcdef0123456789abcdef";

fn variables(name: &str) -> Option<String> {
    match name {
        "REPLICAS" => Some("1".to_owned()),
        "PROTECTED" => Some("true".to_owned()),
        "NAME" => Some("1000".to_owned()),
        "EVIL" => Some("a\n  - name: b".to_owned()),
        _ => None,
    }
}

fn read_in(directory: &Path, text: &str) -> Result<TopicsFile, Vec<String>> {
    let context = FileContext {
        name: "f",
        directory,
        variables: &variables,
    };
    TopicsFile::parse(text, &context).map_err(|errors| {
        assert!(errors.iter().all(|error| error.exit() == Exit::Usage));
        errors.iter().map(|error| error.message()).collect()
    })
}

fn read(text: &str) -> Result<TopicsFile, Vec<String>> {
    read_in(Path::new(""), text)
}

/// A file with one topic that has these lines.
fn topic(lines: &str) -> String {
    format!("topics:\n  - name: a\n    {lines}\n")
}

#[test]
fn leading_zeros_in_a_schema_get_a_warning() {
    let file = read(&topic("schema: {enum: [01234, '05678', 0, 0.5]}")).unwrap();
    assert_eq!(file.warnings.len(), 1);
    assert!(file.warnings[0].contains("leading zeros"));
}

#[test]
fn file_sets_all_topic_fields() {
    let text = format!(
        "cluster: {CLUSTER}
defaults:
  profile: kbroker
  partitions: 3
  config: {{retention: 2d}}
topics:
  - name: integrations.lifecycle
    replication_factor: ${{REPLICAS:-3}}
    visibility: public
    protected: ${{PROTECTED}}
    description: \"for people: {{anything}}\"
    schema:
      type: object
      properties:
        kind: {{const: \"${{kept}}\"}}
  - name: ${{NAME}}
    partitions: 1
    profile: kbroker
    retention_ms: -1
"
    );
    let file = read(&text).unwrap();
    assert_eq!(file.cluster.unwrap().to_string(), CLUSTER);
    let [first, second] = &file.manifest.topics[..] else {
        panic!("there are two topics");
    };
    assert_eq!(
        (first.partitions, first.replication_factor),
        (Some(3), Some(1))
    );
    let config = |topic: &flotilla_client::TopicSpec, key| topic.config.get(key).cloned();
    assert_eq!(config(first, "retention_ms").as_deref(), Some("172800000"));
    assert_eq!(config(first, "max_record_bytes").as_deref(), Some("65536"));
    assert_eq!(config(first, "protected").as_deref(), Some("true"));
    assert_eq!(
        first.schema.as_deref(),
        Some(r#"{"type":"object","properties":{"kind":{"const":"${kept}"}}}"#)
    );
    assert_eq!(second.name.as_str(), "1000");
    assert_eq!(
        (second.partitions, second.replication_factor),
        (Some(1), None)
    );
    assert_eq!(config(second, "retention_ms").as_deref(), Some("-1"));
    assert_eq!(second.schema, None);
}

#[test]
fn json_files_are_accepted() {
    let text = r#"{"topics": [{"name": "a", "partitions": 2, "schema": "{\"maximum\": 1.50}"}]}"#;
    let file = read(text).unwrap();
    assert_eq!(file.manifest.topics[0].partitions, Some(2));
    let schema = file.manifest.topics[0].schema.as_deref();
    assert_eq!(
        schema,
        Some("{\"maximum\": 1.50}"),
        "the text of a schema stays as it is"
    );
}

#[test]
fn schema_file_is_relative_to_the_topics_file() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("a.json"), "{\"type\": \"object\"}\n").unwrap();
    std::fs::write(directory.path().join("b.json"), "{\"type\": ").unwrap();
    let file = read_in(directory.path(), &topic("schema_file: a.json")).unwrap();
    let schema = file.manifest.topics[0].schema.as_deref();
    assert_eq!(schema, Some("{\"type\": \"object\"}"));
    for (lines, expected) in [
        ("schema_file: b.json", "not JSON"),
        ("schema_file: c.json", "c.json"),
        ("schema_file: .", "directory"),
        ("schema: {}\n    schema_file: a.json", "use one of them"),
    ] {
        let diagnostics = read_in(directory.path(), &topic(lines)).unwrap_err();
        assert!(
            diagnostics[0].contains(expected),
            "{lines}: {diagnostics:?}"
        );
    }
}

#[test]
fn a_variable_cannot_add_topics() {
    let diagnostics = read("topics:\n  - name: ${EVIL}\n").unwrap_err();
    assert_eq!(diagnostics.len(), 1, "{diagnostics:?}");
    assert!(
        diagnostics[0].starts_with("f:2:11: a topic name must not contain '\\n'"),
        "{diagnostics:?}"
    );
}

#[test]
fn all_errors_are_reported_with_positions() {
    let text = "cluster: here
topic: []
topics:
  - name: a
    partitions: 0
    retentoin: 7d
  - name: a
    replication_factor: ${NONE}
  - partitions: many
  - just a name
";
    let diagnostics = read(text).unwrap_err();
    let expected = [
        "f:1:10: cluster must be a cluster id of 32 hexadecimal digits",
        "f:2:1: unknown key topic; did you mean topics?",
        "f:5:17: partitions must be a number from 1 to 4096, not 0",
        "f:6:5: unknown key retentoin; did you mean retention?",
        "f:7:11: duplicate topic a: the first one is in line 4",
        "f:8:25: the environment variable NONE is not set",
        "f:9:5: the topic has no name",
        "f:9:17: partitions must be a number from 1 to 4096, not \"many\"",
        "f:10:5: a topic must be a mapping, not text",
    ];
    assert_eq!(diagnostics.len(), expected.len(), "{diagnostics:#?}");
    for (error, expected) in diagnostics.iter().zip(expected) {
        assert!(error.starts_with(expected), "{error} is not {expected}");
    }
}

#[test]
fn unsupported_sections_are_unknown_keys() {
    let diagnostics = read("topics: []\naccess: []\n").unwrap_err();
    assert!(
        diagnostics[0].contains("unknown key access"),
        "{diagnostics:?}"
    );
}

#[test]
fn missing_sections_differ_from_empty_lists() {
    let topics_only = read("topics: []").unwrap().manifest;
    assert_eq!(
        (topics_only.subscriptions, topics_only.connectors),
        (None, None)
    );
    let none = read("topics: []\nsubscriptions: []\nconnectors: []\n").unwrap();
    assert_eq!(none.manifest.subscriptions, Some(Vec::new()));
    assert_eq!(none.manifest.connectors, Some(Vec::new()));
    assert!(read("topics: []\nsubscriptions:\n").is_err());
    assert!(read("topics: []\nconnectors:\n").is_err());
}

#[test]
fn topics_list_is_required() {
    assert_eq!(read("topics: []").unwrap().manifest.topics, []);
    for text in ["", "{}", "topics:\n", "- name: a\n", "topics: a\n"] {
        assert!(read(text).is_err(), "{text:?}");
    }
}

#[test]
fn key_without_value_is_rejected() {
    let diagnostics = read(&topic("schema:")).unwrap_err();
    assert_eq!(diagnostics, ["f:3:5: schema has no value"]);
}

#[test]
fn numeric_name_requires_quotes() {
    let diagnostics = read("topics:\n  - name: 1e3\n").unwrap_err();
    assert_eq!(
        diagnostics,
        ["f:2:11: name must be text, not a number: put it in quotes"]
    );
    assert!(read("topics:\n  - name: '1e3'\n").is_ok());
}

#[test]
fn schemas_are_checked_without_a_cluster() {
    for schema in ["{$ref: other}", "[1]", "{type: 5}", "'{'"] {
        let diagnostics = read(&topic(&format!("schema: {schema}"))).unwrap_err();
        assert!(
            diagnostics[0].starts_with("f:3:"),
            "{schema}: {diagnostics:?}"
        );
    }
}

#[test]
fn unquoted_null_type_is_reported_with_position() {
    let text = "topics:
  - name: a
    schema:
      type: object
      properties:
        note: {type: [string, null]}
";
    let diagnostics = read(text).unwrap_err();
    assert!(
        diagnostics[0].starts_with("f:6:31: write \"null\" in quotes"),
        "{diagnostics:?}"
    );
    assert!(read(&text.replace("null", "'null'")).is_ok());
    assert!(read(&topic("schema: {enum: [{type: null}]}")).is_ok());
}

#[test]
fn extension_keys_are_ignored() {
    let text = "x-common: &common {partitions: 6}
topics:
  - {name: a, <<: *common, x-team: billing}
";
    assert_eq!(read(text).unwrap().manifest.topics[0].partitions, Some(6));
}

#[test]
fn numbers_may_have_an_exponent_and_are_whole() {
    let file = read(&topic("partitions: 1e1")).unwrap();
    assert_eq!(file.manifest.topics[0].partitions, Some(10));
    assert!(read(&topic("partitions: 1.5")).is_err());
}

#[test]
fn file_may_have_thousands_of_topics() {
    let lines = |count: usize| {
        let topics = (0..count).map(|index| format!("  - name: t{index}\n"));
        format!("topics:\n{}", topics.collect::<String>())
    };
    assert_eq!(read(&lines(4_000)).unwrap().manifest.topics.len(), 4_000);
}

#[test]
fn the_topics_file_that_is_shipped_is_valid() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../cluster/topics/topics.yaml");
    let text = std::fs::read_to_string(&path).unwrap();
    let file = read_in(path.parent().unwrap(), &text).unwrap();
    let topics = &file.manifest.topics;
    let names: Vec<_> = topics.iter().map(|topic| topic.name.as_str()).collect();
    assert_eq!(names, ["integrations.lifecycle", "integrations.acme.data"]);
    let subscriptions = file.manifest.subscriptions.unwrap();
    assert_eq!(subscriptions[0].topic, topics[0].name);
    let schema = flotilla_schema::Schema::parse(topics[0].schema.as_deref().unwrap()).unwrap();
    for (event, is_valid) in [
        (
            r#"{"id":"1","event":"install","integration":"acme","workspace":"w","occurred_at":"2026-01-01T00:00:00Z"}"#,
            true,
        ),
        (
            r#"{"id":"1","event":"explode","integration":"acme","workspace":"w"}"#,
            false,
        ),
    ] {
        assert_eq!(
            schema.validate(event.as_bytes()).is_ok(),
            is_valid,
            "{event}"
        );
    }
}

#[test]
fn each_invalid_rule_is_reported_with_its_line() {
    let text = "topics: []\nrules:\n  - key:a publish topic:a\n  - key:a fly topic:a\n  - key: a\n";
    let errors = read(text).unwrap_err();
    assert_eq!(errors.len(), 2);
    assert!(errors[0].starts_with("f:4:"), "{errors:?}");
    assert!(errors[1].starts_with("f:5:"), "{errors:?}");
}

#[test]
fn rules_without_topics_or_with_several_actions_get_a_remedy() {
    let errors = read("rules: []").unwrap_err();
    assert!(errors[0].contains("deletes all topics"), "{errors:?}");
    let errors = read("topics: []\nrules:\n  - key:a publish,consume topic:a\n").unwrap_err();
    assert!(errors[0].contains("one rule for each action"), "{errors:?}");
}
