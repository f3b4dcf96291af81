//! Topics check keys and values against their subjects.

use std::collections::BTreeMap;

use flotilla_client::internal::subjects::{self, GetRegisteredSchemaRequest, SchemaGuid};
use flotilla_client::{Client, Compression, ErrorCode, NewTopic, ProducerConfig, ProducerRecord};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::phase::phase;
use tempfile::TempDir;

use super::registry::{delete, order, register};
use crate::support::retries::AdminRetries;
use crate::support::topics::name;

fn framed(id: u32, body: &[u8]) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..], body].concat()
}

fn record(value: Vec<u8>) -> ProducerRecord {
    ProducerRecord::new(name("orders"), value)
}

/// The reason, if the record is refused.
async fn refusal(
    client: &Client,
    compression: Compression,
    record: ProducerRecord,
) -> Option<String> {
    let config = ProducerConfig {
        compression,
        ..ProducerConfig::default()
    };
    let producer = client.producer(config).unwrap();
    let error = producer.send(record).await.unwrap().await.err()?;
    assert_eq!(error.code(), ErrorCode::RecordInvalid, "{error}");
    Some(error.to_string())
}

/// Goal: only records with a version of the topic's subjects are stored, and with `full` only those that can be decoded.
#[tokio::test(flavor = "multi_thread")]
async fn topic_accepts_only_records_of_its_subjects() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = NewTopic::new(name("orders"))
        .config("key_validation", "id")
        .config("value_validation", "full");
    client.admin().create_topic_retrying(topic).await.unwrap();
    let key = register(&client, "orders-key", order("string"))
        .await
        .unwrap()
        .id;
    let value = register(&client, "orders-value", order("int"))
        .await
        .unwrap()
        .id;
    let schema = subjects::call(
        &client,
        GetRegisteredSchemaRequest {
            id: value,
            ..Default::default()
        },
    );
    let guid = SchemaGuid::parse(&schema.await.unwrap().schema.unwrap().guid).unwrap();
    let header = [&[1], &guid.to_bytes()[..]].concat();

    for compression in [Compression::None, Compression::Zstd] {
        for (record, expected) in [
            (record(framed(value, &[2])), None),
            (
                record(vec![2]).header("__value_schema_id", header.clone()),
                None,
            ),
            (
                ProducerRecord::tombstone(name("orders"), framed(key, b"not checked")),
                None,
            ),
            (
                record(b"{}".to_vec()),
                Some("invalid value: it does not begin with the id"),
            ),
            (
                record(framed(value, &[2])).key("plain"),
                Some("invalid key"),
            ),
            (
                record(framed(key, &[0])),
                Some("not a version of subject orders-value"),
            ),
            (
                record(framed(4_000, &[2])),
                Some("schema 4000 is not a version"),
            ),
            (
                record(framed(value, &[2, 2])),
                Some("does not match its schema"),
            ),
            (
                record(framed(value, &[])),
                Some("does not match its schema"),
            ),
        ] {
            match (refusal(&client, compression, record).await, expected) {
                (Some(found), Some(expected)) => assert!(found.contains(expected), "{found}"),
                (found, expected) => assert_eq!(found.as_deref(), expected),
            }
        }
    }

    phase("the subject stays readable, and excludes a schema of the topic");
    delete(&client, "orders-value", false).await.unwrap();
    let refused = delete(&client, "orders-value", true).await.unwrap_err();
    assert!(
        refused.to_string().contains("topic orders validates"),
        "{refused}"
    );
    let own = client
        .admin()
        .register_schema(&name("orders"), "{}", None)
        .await;
    assert_eq!(own.unwrap_err().code(), ErrorCode::ConfigInvalid);

    phase("the setting is reset");
    let reset = vec!["value_validation".to_owned()];
    client
        .admin()
        .alter_topic(&name("orders"), BTreeMap::new(), reset)
        .await
        .unwrap();
    assert_eq!(
        refusal(&client, Compression::None, record(b"{}".to_vec())).await,
        None
    );
}

/// Goal: a topics file turns validation on and off, and applying it again changes nothing.
#[tokio::test(flavor = "multi_thread")]
async fn topics_file_sets_validation() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let directory = TempDir::with_prefix("flotilla-topics-").unwrap();
    let file = directory.path().join("topics.yaml");
    for (level, expected) in [("full", Some("full")), ("id", Some("id")), ("none", None)] {
        std::fs::write(
            &file,
            format!("topics:\n  - name: orders\n    value_validation: {level}\n"),
        )
        .unwrap();
        let bootstrap = cluster.bootstrap_argument();
        for command in [&["apply"][..], &["diff", "--exit-code"]] {
            let outcome = flotilla(
                &[command, &["-f", file.to_str().unwrap(), &bootstrap]].concat(),
                "",
            )
            .await;
            assert_eq!(
                outcome.code,
                Some(0),
                "{}{}",
                outcome.stdout,
                outcome.stderr
            );
        }
        let config = client
            .admin()
            .describe_topic(&name("orders"))
            .await
            .unwrap()
            .config;
        assert_eq!(config.get("value_validation").map(String::as_str), expected);
    }
}
