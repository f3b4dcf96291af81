//! `export`: writes the topics, subscriptions and connectors of a cluster as a topics file. Applying this file changes nothing.

use std::fmt::Write as _;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::Path;

use flotilla_cdc_config::HIDDEN;
use flotilla_client::admin::{ConnectorSpec, Quota, SubscriptionSpec};
use flotilla_client::{ExportedManifest, Manifest, TopicSpec};
use flotilla_schema::limits::SCHEMA_BYTES_MAX;
use serde_json::{Map, Value, json};

use crate::error::CommandError;
use crate::output::OutputFormat;

/// For files with secrets of connectors.
pub(super) const SECRETS_NOTE: &str = "******** stands for a secret, which is not exported. This cluster keeps the secret if the file is applied. For \
     another cluster, replace ******** with the secret, with ${file:NAME} or with ${env:FLOTILLA_SECRET_NAME}";

/// Indentation makes schemas larger, and a cluster limits their total size. Beyond this total, it is not added.
const INDENTED_SCHEMA_BYTES_MAX: usize = 1 << 20;

pub(super) fn has_secrets(manifest: &Manifest) -> bool {
    let connectors = manifest.connectors.iter().flatten();
    let mut values = connectors.flat_map(|connector| connector.properties.values());
    values.any(|value| value == HIDDEN)
}

/// The whole text of the file.
pub(super) fn write(
    exported: &ExportedManifest,
    quotas: Option<&[Quota]>,
    rules: Option<&[String]>,
    format: OutputFormat,
) -> String {
    match format {
        OutputFormat::Table => {
            let mut text = write_yaml(exported, quotas);
            if let Some(rules) = rules {
                super::rules::write_yaml(rules, &mut text)
                    .expect("invariant: a string takes all text");
            }
            text
        }
        OutputFormat::Json => {
            let mut file = to_json(exported);
            if let Some(quotas) = quotas {
                file["quotas"] = quotas.iter().map(super::quotas::to_json).collect();
            }
            if let Some(rules) = rules {
                file["rules"] = super::rules::to_json(rules);
            }
            format!("{file}\n")
        }
    }
}

/// Writes a file. An existing file is an error unless `overwrite` is set.
pub(super) fn save(path: &Path, text: &str, overwrite: bool) -> Result<(), CommandError> {
    let mut options = OpenOptions::new();
    options.write(true);
    if overwrite {
        options.create(true).truncate(true)
    } else {
        options.create_new(true)
    };
    let saved = options
        .open(path)
        .and_then(|mut file| file.write_all(text.as_bytes()));
    saved.map_err(CommandError::cannot_create(path))
}

pub(crate) fn write_yaml(exported: &ExportedManifest, quotas: Option<&[Quota]>) -> String {
    let mut text = String::new();
    let written = write_file(exported, &mut text).and_then(|()| {
        quotas.map_or(Ok(()), |quotas| {
            super::quotas::write_yaml(quotas, &mut text)
        })
    });
    written.expect("invariant: a string takes all text");
    text
}

fn write_file(exported: &ExportedManifest, text: &mut String) -> std::fmt::Result {
    let ExportedManifest {
        manifest,
        etag,
        cluster_id,
    } = exported;
    writeln!(text, "# etag: {etag}")?;
    writeln!(
        text,
        "# This file is for this cluster only. Remove the next line to apply it to other clusters."
    )?;
    writeln!(text, "cluster: {cluster_id:?}")?;
    if manifest.topics.is_empty() {
        writeln!(text, "topics: []")?;
    } else {
        writeln!(text, "topics:")?;
    }
    let mut topics = manifest.topics.iter();
    let schemas = topics.clone().flat_map(|topic| &topic.schema);
    let may_indent = schemas.map(String::len).sum::<usize>() <= INDENTED_SCHEMA_BYTES_MAX;
    topics.try_for_each(|topic| {
        write_topic(topic, text)?;
        topic.schema.iter().try_for_each(|schema| {
            let indented = may_indent.then(|| flotilla_json::lay_out(schema));
            // A block ends with a line break.
            match indented.filter(|indented| indented.len() < SCHEMA_BYTES_MAX) {
                Some(indented) => write_block("schema", &indented, text),
                None => writeln!(text, "    schema: {}", quoted(schema)),
            }
        })
    })?;
    match manifest.subscriptions.as_deref() {
        None => {}
        Some([]) => writeln!(text, "subscriptions: []")?,
        Some(subscriptions) => {
            writeln!(text, "subscriptions:")?;
            let mut subscriptions = subscriptions.iter();
            subscriptions.try_for_each(|subscription| write_subscription(subscription, text))?;
        }
    }
    if has_secrets(manifest) {
        writeln!(text, "# {}.", SECRETS_NOTE.replace(". ", ".\n# "))?;
    }
    match manifest.connectors.as_deref() {
        None => Ok(()),
        Some([]) => writeln!(text, "connectors: []"),
        Some(connectors) => {
            writeln!(text, "connectors:")?;
            let mut connectors = connectors.iter();
            connectors.try_for_each(|connector| write_connector(connector, text))
        }
    }
}

/// In contrast to other values, properties are not expanded when the file is read.
fn write_connector(connector: &ConnectorSpec, text: &mut String) -> std::fmt::Result {
    writeln!(text, "  - name: {:?}", connector.name.as_str())?;
    if let Some(is_paused) = connector.paused {
        writeln!(text, "    paused: {is_paused}")?;
    }
    writeln!(text, "    config:")?;
    let mut properties = connector.properties.iter();
    properties.try_for_each(|(property, value)| {
        writeln!(text, "      {}: {}", quoted(property), quoted(value))
    })
}

fn write_subscription(subscription: &SubscriptionSpec, text: &mut String) -> std::fmt::Result {
    writeln!(text, "  - name: {:?}", subscription.name.as_str())?;
    writeln!(text, "    topic: {:?}", subscription.topic.as_str())?;
    let mut config = subscription.config.iter();
    config.try_for_each(|(key, value)| writeln!(text, "    {key}: {}", scalar(value)))
}

/// Names are quoted, because a topic can have a name such as `1.0` or `true`.
fn write_topic(topic: &TopicSpec, text: &mut String) -> std::fmt::Result {
    writeln!(text, "  - name: {:?}", topic.name.as_str())?;
    if let Some(partitions) = topic.partitions {
        writeln!(text, "    partitions: {partitions}")?;
    }
    if let Some(replicas) = topic.replication_factor {
        writeln!(text, "    replication_factor: {replicas}")?;
    }
    for (key, value) in &topic.config {
        writeln!(text, "    {key}: {}", scalar(value))?;
    }
    Ok(())
}

fn write_block(key: &str, value: &str, text: &mut String) -> std::fmt::Result {
    writeln!(text, "    {key}: |")?;
    value
        .lines()
        .try_for_each(|line| writeln!(text, "      {line}"))
}

/// A JSON string, with escapes for the characters that YAML does not allow.
pub(super) fn quoted(value: &str) -> String {
    flotilla_json::lay_out(&json!(value).to_string())
}

/// Writes numbers, booleans and plain words without quotes, and anything else with quotes.
fn scalar(value: &str) -> String {
    // `007` and `inf` would be read as other values.
    let is_number = value
        .parse::<i64>()
        .is_ok_and(|number| number.to_string() == value);
    let is_word = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_lowercase());
    if is_number || (is_word && value != "null" && value.parse::<f64>().is_err()) {
        value.to_owned()
    } else {
        quoted(&unexpanded(value))
    }
}

/// Text that looks like a variable stays text when the file is read.
pub(super) fn unexpanded(text: &str) -> String {
    text.replace("${", "$${")
}

fn to_json(exported: &ExportedManifest) -> Value {
    let topics = exported.manifest.topics.iter().map(|topic| {
        let mut entry = Map::new();
        entry.insert("name".to_owned(), topic.name.as_str().into());
        entry.extend(
            topic
                .partitions
                .map(|count| ("partitions".to_owned(), count.into())),
        );
        let replicas = topic.replication_factor;
        entry.extend(replicas.map(|count| ("replication_factor".to_owned(), count.into())));
        let config = topic.config.iter();
        entry.extend(config.map(|(key, value)| (key.clone(), unexpanded(value).into())));
        let schema = topic.schema.as_ref();
        // The schema is written as a string, so that its numbers do not change.
        entry.extend(schema.map(|schema| ("schema".to_owned(), schema.as_str().into())));
        Value::Object(entry)
    });
    let topics: Vec<_> = topics.collect();
    let mut file = json!({ "cluster": exported.cluster_id, "topics": topics });
    if let Some(subscriptions) = &exported.manifest.subscriptions {
        file["subscriptions"] = subscriptions.iter().map(subscription_json).collect();
    }
    if let Some(connectors) = &exported.manifest.connectors {
        file["connectors"] = connectors.iter().map(connector_json).collect();
    }
    file
}

fn subscription_json(subscription: &SubscriptionSpec) -> Value {
    let mut entry = Map::new();
    entry.insert("name".to_owned(), subscription.name.as_str().into());
    entry.insert("topic".to_owned(), subscription.topic.as_str().into());
    let config = subscription.config.iter();
    entry.extend(config.map(|(key, value)| (key.clone(), unexpanded(value).into())));
    Value::Object(entry)
}

fn connector_json(connector: &ConnectorSpec) -> Value {
    let mut entry = json!({ "name": connector.name.as_str(), "config": connector.properties });
    if let Some(is_paused) = connector.paused {
        entry["paused"] = is_paused.into();
    }
    entry
}

#[cfg(test)]
mod tests {
    use flotilla_client::{TopicName, WorkName};

    use super::*;
    use crate::manifests::topics_file::{FileContext, TopicsFile};

    const SCHEMA: &str = "{\"type\":\"object\",\"maximum\":1.50,\"title\":\"a: \u{2028}#${X}\"}";

    fn exported() -> ExportedManifest {
        let topic = |name: &str| TopicSpec::new(TopicName::parse(name).unwrap());
        let config = [
            ("local_retention_ms", "-1"),
            ("retention_ms", "-1"),
            ("visibility", "public"),
            ("protected", "true"),
        ];
        let full = TopicSpec {
            partitions: Some(3),
            replication_factor: Some(1),
            config: config
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            schema: Some(SCHEMA.to_owned()),
            ..topic("integrations.lifecycle")
        };
        ExportedManifest {
            manifest: Manifest {
                topics: vec![full, topic("true"), topic("1.0")],
                subscriptions: Some(vec![subscription()]),
                connectors: Some(vec![connector()]),
            },
            etag: "7".to_owned(),
            cluster_id: "0123456789abcdef0123456789abcdef".to_owned(),
        }
    }

    fn subscription() -> SubscriptionSpec {
        let config = [
            ("endpoint", "https://example.com/hook?x=${Y}&z=#1"),
            ("ordering", "key"),
            ("retry_delays_ms", "0,5000"),
        ];
        SubscriptionSpec {
            name: WorkName::parse("7").unwrap(),
            topic: TopicName::parse("1.0").unwrap(),
            config: config
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
        }
    }

    fn connector() -> ConnectorSpec {
        let properties = [
            ("database.url", HIDDEN),
            ("table.include.list", "public.orders"),
            ("topic.name.template", "${table}: #1"),
            ("topic.prefix", "007"),
        ];
        ConnectorSpec {
            name: WorkName::parse("8").unwrap(),
            properties: properties
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            paused: Some(true),
        }
    }

    fn read(text: &str) -> TopicsFile {
        let context = FileContext {
            name: "f",
            directory: Path::new(""),
            variables: &|_| None,
        };
        TopicsFile::parse(text, &context).unwrap()
    }

    #[test]
    fn exported_file_round_trips() {
        for format in [OutputFormat::Table, OutputFormat::Json] {
            let text = write(&exported(), None, None, format);
            let file = read(&text);
            assert_eq!(file.cluster.unwrap().to_string(), exported().cluster_id);
            assert_eq!(file.manifest.subscriptions, Some(vec![subscription()]));
            assert_eq!(file.manifest.connectors, Some(vec![connector()]));
            let topics = file.manifest.topics.into_iter().map(|topic| TopicSpec {
                schema: topic.schema.map(|schema| flotilla_json::compact(&schema)),
                ..topic
            });
            let mut expected = exported().manifest.topics;
            expected[0].schema = Some(flotilla_json::compact(SCHEMA));
            assert_eq!(topics.collect::<Vec<_>>(), expected, "{text}");
        }
    }

    #[test]
    fn schema_that_indentation_would_make_too_large_round_trips() {
        let title = "x".repeat(SCHEMA_BYTES_MAX - r#"{"title":""}"#.len());
        let mut large = exported();
        large.manifest.topics[0].schema = Some(format!(r#"{{"title":"{title}"}}"#));
        assert!(read(&write_yaml(&large, None)).manifest == large.manifest);
    }

    #[test]
    fn an_empty_cluster_has_an_empty_list() {
        let mut nothing = exported();
        nothing.manifest = Manifest {
            topics: Vec::new(),
            subscriptions: Some(Vec::new()),
            connectors: Some(Vec::new()),
        };
        let text = write(&nothing, None, None, OutputFormat::Table);
        assert_eq!(read(&text).manifest, nothing.manifest);
        nothing.manifest.subscriptions = None;
        nothing.manifest.connectors = None;
        let text = write(&nothing, None, None, OutputFormat::Table);
        assert_eq!(read(&text).manifest, nothing.manifest);
    }

    #[test]
    fn ambiguous_values_are_quoted() {
        assert_eq!(scalar("-1"), "-1");
        assert_eq!(scalar("backward"), "backward");
        assert_eq!(scalar("007"), "\"007\"");
        assert_eq!(scalar("inf"), "\"inf\"");
        assert_eq!(scalar("a\u{7f}\u{2028}"), r#""a\u007f\u2028""#);
        assert_eq!(scalar("null"), "\"null\"");
        assert_eq!(scalar("${A}: x"), "\"$${A}: x\"");
    }
}
