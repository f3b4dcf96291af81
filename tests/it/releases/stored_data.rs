//! Data directories of earlier releases can be opened without loss.

use std::fs;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use flotilla_client::{
    ConsumerConfig, ConsumerRecord, GroupId, NodeId, OffsetSpec, TopicName, Until,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use serde_json::Value;

use super::samples::{Level1, put_format_4, run};
use crate::kafka::security::scram;
use crate::security::access::Guarded;
use crate::support::topics::name;

const TIMEOUT: Duration = Duration::from_secs(30);

async fn read_all(cluster: &Cluster, topic: &TopicName) -> Vec<ConsumerRecord> {
    let config = ConsumerConfig {
        until: Until::HighWatermark,
        ..ConsumerConfig::default()
    };
    let mut consumer = cluster.client().await.consumer(config).unwrap();
    let assigned = consumer.assign_topic(topic, OffsetSpec::Earliest).await;
    assigned.unwrap();
    let mut all = Vec::new();
    loop {
        let records = consumer.poll(1_000).await.unwrap();
        if records.is_empty() {
            return all;
        }
        all.extend(records);
    }
}

fn text(bytes: Option<&bytes::Bytes>) -> String {
    String::from_utf8(bytes.unwrap().to_vec()).unwrap()
}

/// Goal: a node of this release can use the data directory of an earlier release, even after a restart.
#[tokio::test(flavor = "multi_thread")]
async fn data_format_4_opens_whole() {
    let options = ClusterOptions {
        node_count: 1,
        settings: Vec::new(),
    };
    let mut cluster = Cluster::start_prepared(options, put_format_4).await;
    for _ in 0..2 {
        let mut orders = read_all(&cluster, &name("orders")).await;
        assert_eq!(orders.len(), 1_200);
        let number = |record: &ConsumerRecord| -> u64 {
            let value = text(record.value.as_ref());
            value.strip_prefix("order ").unwrap().parse().unwrap()
        };
        orders.sort_by_key(number);
        for (expected, record) in (0..).zip(&orders) {
            assert_eq!(number(record), expected);
            let customer = format!("customer-{}", expected % 7);
            assert_eq!(text(record.key.as_ref()), customer);
        }
        let payments = read_all(&cluster, &name("payments")).await;
        let values = payments.iter().map(|record| text(record.value.as_ref()));
        assert!(values.eq((0..3_000).map(|number| number.to_string())));
        assert!(payments.iter().all(|record| record.headers.len() == 1));

        let client = cluster.client().await;
        let admin = client.admin();
        let group = GroupId::parse("billing").unwrap();
        let committed = admin.committed_offsets(&group, &[]).await.unwrap();
        assert_eq!(committed[0].offset.get(), 100);
        assert_eq!(admin.list_keys().await.unwrap().len(), 1);
        cluster.node_mut(NodeId::new(1)).kill();
        cluster.start_all().await;
    }
}

/// Goal: a key of an earlier release cannot be used with SCRAM, and the refusal says what works.
#[tokio::test(flavor = "multi_thread")]
async fn scram_with_an_old_key_fails_and_recommends_plain() {
    let mut guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    guarded.cluster.kill_all();
    let node = guarded.cluster.node_mut(NodeId::new(1));
    fs::remove_dir_all(node.data_dir()).unwrap();
    put_format_4(node);
    guarded.cluster.start_all().await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    let old = operator.admin().list_keys().await.unwrap().remove(0).name;
    let refused = scram(&guarded.cluster, 256, &old, "its secret").await;
    let refused = refused.err().unwrap();
    assert!(refused.contains("use the mechanism PLAIN"), "{refused}");
}

fn expected_of(sample: &Level1) -> Value {
    serde_json::from_slice(&fs::read(sample.path("expected.json")).unwrap()).unwrap()
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().unwrap().iter()
}

/// The records of a topic, as sorted lines in a format of `consume`.
async fn sorted_records(cluster: &Cluster, topic: &str, format: &str) -> String {
    let bootstrap = cluster.bootstrap_argument();
    let arguments = [
        "consume", topic, "--from", "start", "--format", format, &bootstrap,
    ];
    let consumed = flotilla(&arguments, "").await;
    assert_eq!(consumed.code, Some(0), "{}", consumed.stderr);
    let mut lines: Vec<_> = consumed.stdout.lines().collect();
    lines.sort_unstable();
    lines.iter().map(|line| format!("{line}\n")).collect()
}

/// Goal: three nodes of this release find everything that three nodes of the last release stored, even after a restart.
#[tokio::test(flavor = "multi_thread")]
async fn format_level_1_opens_whole() {
    let sample = Level1::unpack();
    let expected = expected_of(&sample);
    let mut cluster = sample.start().await;
    for _ in 0..2 {
        for (topic, checksum) in members(&expected["sha256"]) {
            let records = sorted_records(&cluster, topic, r"%p %o %k %v\n").await;
            let found = digest(&SHA256, records.as_bytes());
            let found: String = found
                .as_ref()
                .iter()
                .map(|byte| format!("{byte:02x}"))
                .collect();
            assert_eq!(*checksum, found, "{topic}");
        }
        let client = cluster.client().await;
        for (group, offsets) in members(&expected["groups"]) {
            let group = GroupId::parse(group).unwrap();
            let committed = client.admin().committed_offsets(&group, &[]).await.unwrap();
            let found = committed
                .iter()
                .map(|entry| (entry.name.to_string(), entry.offset.get()));
            assert_eq!(*offsets, found.collect::<Value>(), "{group}");
        }
        for (command, word) in members(&expected["lists"]) {
            until(command, TIMEOUT, async || {
                let listed = run(&cluster, command, "").await.stdout;
                listed.contains(word.as_str().unwrap()).then_some(())
            })
            .await;
        }
        cluster.kill_all();
        cluster.start_all().await;
    }
}

/// Goal: a backup of the last release restores the keys and values that its cluster has.
#[tokio::test(flavor = "multi_thread")]
async fn backup_of_the_last_release_is_restored_whole() {
    let sample = Level1::unpack();
    let (original, copy) = tokio::join!(sample.start(), Cluster::start(3));
    let restore = format!("restore {}", sample.path("backup").display());
    let restored = run(&copy, &restore, "").await;
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);
    for (topic, _) in members(&expected_of(&sample)["sha256"]) {
        let records = sorted_records(&original, topic, r"%p %k %v\n").await;
        assert!(!records.is_empty(), "{topic}");
        assert_eq!(
            sorted_records(&copy, topic, r"%p %k %v\n").await,
            records,
            "{topic}"
        );
    }
}
