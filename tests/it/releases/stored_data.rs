//! Data directories of earlier releases can be opened without loss.

use std::fs;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use flotilla_client::{
    ConsumerConfig, ConsumerRecord, GroupId, NodeId, OffsetSpec, TopicName, Until,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::text::TextConnection;
use serde_json::Value;

use super::samples::{Sample, put_format_4, run};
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

fn expected_of(sample: &Sample) -> Value {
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

/// Compares the records and the offsets of groups with `expected.json`.
async fn assert_records_and_offsets(cluster: &Cluster, expected: &Value) {
    for (topic, checksum) in members(&expected["sha256"]) {
        let records = sorted_records(cluster, topic, r"%p %o %k %v\n").await;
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
}

/// Waits until a command prints the word that `expected.json` has for it.
async fn wait_until_listed(cluster: &Cluster, expected: &Value, command: &str) {
    let word = expected["lists"][command].as_str().unwrap();
    until(command, TIMEOUT, async || {
        let listed = run(cluster, command, "").await.stdout;
        listed.contains(word).then_some(())
    })
    .await;
}

async fn assert_whole(cluster: &Cluster, expected: &Value) {
    assert_records_and_offsets(cluster, expected).await;
    for (command, _) in members(&expected["lists"]) {
        wait_until_listed(cluster, expected, command).await;
    }
}

/// `expected.json` names only the principal of this rule.
async fn assert_rule_denies(cluster: &Cluster) {
    let rules = run(cluster, "acl list", "").await.stdout;
    assert!(rules.contains("deny-consume"), "{rules}");
}

/// The schema with the highest id, 9, was deleted permanently. `expected.json` has the others.
async fn assert_deleted_id_stays_unused(cluster: &Cluster) {
    let register = "subject register fresh --type AVRO --file -";
    let registered = run(cluster, register, r#""string""#).await;
    assert_eq!(registered.code, Some(0), "{}", registered.stderr);
    let shown = run(cluster, "subject show --id 9", "").await;
    assert_eq!(shown.code, Some(4), "{}", shown.stdout);
}

/// Uploads 0, 1, 4 and 5 were accepted, 3 was rejected, 2 was released for 12 hours, and 6 for a second.
async fn assert_queue_continues(cluster: &Cluster) {
    // A restore pauses the queue.
    let resumed = run(cluster, "subscription resume thumbnails", "").await;
    assert_eq!(resumed.code, Some(0), "{}", resumed.stderr);
    let receive = "subscription receive thumbnails --accept -o json";
    let mut attempts = Vec::new();
    for _ in 0..4 {
        let received = run(cluster, receive, "").await;
        let message: Value = serde_json::from_str(&received.stdout).expect(&received.stderr);
        attempts.push(format!("{}:{}", message["offset"], message["attempt"]));
    }
    attempts.sort_unstable();
    assert_eq!(attempts, ["6:2", "7:1", "8:1", "9:1"]);
}

/// Checks what `expected.json` of level 3 cannot express.
async fn assert_level_3_continues(cluster: &Cluster) {
    assert_rule_denies(cluster).await;
    assert_deleted_id_stays_unused(cluster).await;
    assert_queue_continues(cluster).await;
}

/// Goal: three nodes of this release find everything that three nodes of a release stored, even after a restart.
async fn open_whole(sample: &Sample) -> Cluster {
    let expected = expected_of(sample);
    let mut cluster = sample.start().await;
    assert_whole(&cluster, &expected).await;
    cluster.kill_all();
    cluster.start_all().await;
    assert_whole(&cluster, &expected).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn format_level_1_opens_whole() {
    open_whole(&Sample::level_1()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn format_level_2_opens_whole() {
    let sample = Sample::level_2();
    let cluster = open_whole(&sample).await;
    assert_rule_denies(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn format_level_3_opens_whole() {
    let sample = Sample::level_3();
    let cluster = open_whole(&sample).await;
    assert_level_3_continues(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_of_the_text_protocol_still_expire_in_an_upgraded_cluster() {
    let sample = Sample::level_2();
    let cluster = sample.start().await;
    let connection = TextConnection::open(&cluster.nodes()[0].text_address()).await;
    let response = connection.unwrap().ask("PUB fresh 1\r\na").await;
    assert_eq!(response.unwrap(), "OK 0");
    let topic = cluster
        .client()
        .await
        .admin()
        .describe_topic(&name("fresh"))
        .await;
    assert_eq!(topic.unwrap().config["retention_ms"], "604800000");
}

/// Goal: a backup of 0.1.0 restores the keys and values that its cluster has.
#[tokio::test(flavor = "multi_thread")]
async fn backup_of_format_1_is_restored_whole() {
    let sample = Sample::level_1();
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

/// Goal: a backup of 0.2.0 restores records with their offsets, groups, keys, rules, schemas and quotas.
#[tokio::test(flavor = "multi_thread")]
async fn backup_of_format_2_is_restored_whole() {
    let sample = Sample::level_2();
    let expected = expected_of(&sample);
    let cluster = sample.start_empty().await;
    let restore = format!("restore {}", sample.path("backup").display());
    let restored = run(&cluster, &restore, "").await;
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);
    assert_records_and_offsets(&cluster, &expected).await;
    // Only `restore --from` restores subscriptions, connectors, scheduled messages and services.
    for command in ["key list", "acl list", "schema list payments", "quota list"] {
        wait_until_listed(&cluster, &expected, command).await;
    }
    assert_rule_denies(&cluster).await;
}

/// Restores a directory of the sample into a new cluster, and compares that with `expected.json`.
async fn restore_whole(sample: &Sample, command: &str, directory: &str) -> Cluster {
    let cluster = sample.start_empty().await;
    let restore = format!("{command} {}", sample.path(directory).display());
    let restored = run(&cluster, &restore, "").await;
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);
    assert_whole(&cluster, &expected_of(sample)).await;
    cluster
}

/// Goal: the archive of 0.2.0 restores everything that its cluster had.
#[tokio::test(flavor = "multi_thread")]
async fn archive_of_format_level_2_is_restored_whole() {
    let sample = Sample::level_2();
    let cluster = restore_whole(&sample, "restore --from", "archive").await;
    assert_rule_denies(&cluster).await;
}

/// Goal: a backup of 0.3.0 restores everything that its cluster had.
#[tokio::test(flavor = "multi_thread")]
async fn backup_of_format_level_3_is_restored_whole() {
    let sample = Sample::level_3();
    let cluster = restore_whole(&sample, "restore", "backup").await;
    assert_level_3_continues(&cluster).await;
}

/// Goal: the archive of 0.3.0 restores everything that its cluster had, from a point that is a patch.
#[tokio::test(flavor = "multi_thread")]
async fn archive_of_format_level_3_is_restored_whole() {
    let sample = Sample::level_3();
    let cluster = restore_whole(&sample, "restore --from", "archive").await;
    assert_level_3_continues(&cluster).await;
}
