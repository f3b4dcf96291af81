//! `flotilla import kafka`, with the Kafka port of another cluster as its source. `make test-kafka-import` uses a real Kafka.

use std::collections::BTreeMap;

use flotilla_client::{Client, GroupId, NewTopic, Offset, PartitionName, ProducerRecord};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::phase::phase;
use tempfile::TempDir;

use super::backup::{run, write};
use crate::support::interfaces::records;
use crate::support::topics::{FIRST, name};

/// Two clusters, and a directory for state files.
struct Move {
    source: Cluster,
    target: Cluster,
    directory: TempDir,
}

impl Move {
    async fn start(target_nodes: u64) -> Self {
        let listeners = ["listen.kafka", "listen.registry"];
        let options = ClusterOptions {
            node_count: 1,
            settings: listeners.map(|key| (key, String::new())).to_vec(),
        };
        let (source, target) =
            tokio::join!(Cluster::start_with(options), Cluster::start(target_nodes));
        Self {
            source,
            target,
            directory: TempDir::new().unwrap(),
        }
    }

    /// Runs a step with the state file of a topic, and returns what it has printed.
    async fn step(&self, step: &str, topic: &str, code: i32) -> String {
        let from = format!("--from={}", self.source.nodes()[0].kafka_address());
        let state = format!("--state={}", self.directory.path().join(topic).display());
        let registry = format!(
            "--registry=http://{}",
            self.source.nodes()[0].registry_address()
        );
        let bootstrap = self.target.bootstrap_argument();
        let mut words = vec!["import", "kafka", step, &bootstrap];
        if matches!(step, "check" | "copy") {
            words.extend([&from, "--topic", topic]);
        }
        if step == "finish" {
            words.push(&registry);
        }
        if step != "check" {
            words.push(&state);
        }
        let outcome = flotilla(&words, "").await;
        let printed = outcome.stdout + &outcome.stderr;
        assert_eq!(outcome.code, Some(code), "{printed}");
        printed
    }
}

async fn append(client: &Client, topic: &str, count: usize) {
    let records =
        (0..count).map(|number| ProducerRecord::new(name(topic), format!("{number:>1000}")));
    write(client, records.collect()).await;
}

async fn create(client: &Client, topic: &str, record_count: usize) {
    let new = NewTopic::new(name(topic))
        .partitions(2)
        .config("retention_ms", "-1");
    client.admin().create_topic(new).await.unwrap();
    append(client, topic, record_count).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_keeps_its_offsets_settings_and_groups() {
    let clusters = Move::start(3).await;
    let source = clusters.source.client().await;
    let target = clusters.target.client().await;
    let orders = name("orders");
    let group = GroupId::parse("billing").unwrap();
    create(&source, "orders", 3_000).await;
    source
        .admin()
        .delete_records(&orders, FIRST, Some(Offset::new(500)))
        .await
        .unwrap();

    phase("the copy is hidden, and its name is reserved");
    clusters.step("check", "orders", 0).await;
    clusters.step("copy", "orders", 0).await;
    assert!(target.admin().list_topics().await.unwrap().is_empty());
    assert!(
        target
            .admin()
            .create_topic(NewTopic::new(orders.clone()))
            .await
            .is_err()
    );
    clusters.step("verify", "orders", 1).await;

    phase("finish brings what has changed since");
    append(&source, "orders", 10).await;
    let schema = clusters.directory.path().join("order.avsc");
    std::fs::write(&schema, r#""string""#).unwrap();
    run(
        &clusters.source,
        "subject register orders-value --file",
        &schema,
        0,
    )
    .await;
    let partition = PartitionName {
        topic: orders.clone(),
        partition: FIRST,
    };
    let offsets = BTreeMap::from([(partition, Offset::new(3_005))]);
    source
        .admin()
        .commit_offsets(&group, &offsets)
        .await
        .unwrap();
    let printed = clusters.step("finish", "orders", 0).await;
    assert!(printed.contains("imported 1 version"), "{printed}");
    let described = target.admin().describe_topic(&orders).await.unwrap();
    assert_eq!(
        (
            described.replication_factor,
            &*described.config["retention_ms"]
        ),
        (3, "-1")
    );
    let committed = target.admin().committed_offsets(&group, &[]).await.unwrap();
    assert_eq!(committed[0].offset, Offset::new(3_005));
    let printed = clusters.step("verify", "orders", 0).await;
    assert!(printed.contains("equal records: 2510,"), "{printed}");

    phase("a finished import can be finished again, but not canceled or continued");
    clusters.step("finish", "orders", 0).await;
    clusters.step("cancel", "orders", 5).await;
    clusters.step("copy", "orders", 5).await;
    let printed = clusters.step("check", "orders", 1).await;
    assert!(
        printed.contains("these topics exist here: orders"),
        "{printed}"
    );

    phase("verify finds a later write in the source");
    append(&source, "orders", 2).await;
    let printed = clusters.step("verify", "orders", 9).await;
    assert!(
        printed.contains("orders/0: the offsets 3010 to 3011"),
        "{printed}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn conflicts_stop_an_import_and_show_nothing() {
    let clusters = Move::start(1).await;
    let source = clusters.source.client().await;
    let target = clusters.target.client().await;
    create(&source, "orders", 5).await;
    create(&source, "prices", 5).await;
    let backup = clusters.directory.path().join("backup");
    run(&clusters.source, "backup", &backup, 0).await;
    clusters.step("copy", "orders", 0).await;

    phase("neither another import nor a restore cancels it");
    let printed = clusters.step("copy", "prices", 1).await;
    assert!(
        printed.contains("another restore or import is unfinished"),
        "{printed}"
    );
    let printed = run(&clusters.target, "restore --topic prices", &backup, 5).await;
    assert!(
        printed.contains("an import from Kafka is unfinished"),
        "{printed}"
    );

    phase("records are deleted before they are copied");
    append(&source, "orders", 5).await;
    source
        .admin()
        .delete_records(&name("orders"), FIRST, Some(Offset::new(8)))
        .await
        .unwrap();
    let printed = clusters.step("finish", "orders", 1).await;
    assert!(
        printed.contains("offsets 5 to 7 of partition orders/0"),
        "{printed}"
    );

    phase("the topic is created again");
    source.admin().delete_topic(&name("orders")).await.unwrap();
    create(&source, "orders", 20).await;
    let printed = clusters.step("finish", "orders", 1).await;
    assert!(
        printed.contains("orders was deleted or created again"),
        "{printed}"
    );
    assert!(target.admin().list_topics().await.unwrap().is_empty());

    phase("after a cancellation, both topics move in two rounds");
    clusters.step("cancel", "orders", 0).await;
    for topic in ["orders", "prices"] {
        clusters.step("copy", topic, 0).await;
        clusters.step("finish", topic, 0).await;
        let topic = name(topic);
        assert_eq!(
            records(&target, &topic, FIRST).await,
            records(&source, &topic, FIRST).await
        );
    }
}
