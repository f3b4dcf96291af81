//! Compacted topics keep the newest record of each key.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use flotilla_client::{
    Client, ConsumerConfig, ErrorCode, FetchOptions, NewTopic, NodeId, OffsetSpec, ProducerConfig,
    ProducerRecord, TopicName, Until,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_for_leader;
use flotilla_harness::volume::Volume;
use flotilla_types::limits::RECORD_BYTES_MAX;

use crate::support::environment::number_from;
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, name};

const KEYS: u64 = 10_000;
const TIMEOUT: Duration = Duration::from_secs(60);

type Values = BTreeMap<Bytes, Option<Bytes>>;

/// `make test-compaction` sets a million.
fn change_count() -> u64 {
    number_from("FLOTILLA_COMPACTION_CHANGES", 100_000)
}

async fn start(node_count: u64) -> Cluster {
    let check = ("broker.retention_check_ms", "200".to_owned());
    Cluster::start_with(ClusterOptions {
        node_count,
        settings: vec![check],
    })
    .await
}

/// Creates a topic that is compacted whenever it has new records.
async fn create(client: &Client, topic: &TopicName, partitions: u32) {
    let new = NewTopic::new(topic.clone())
        .partitions(partitions)
        .config("cleanup_policy", "compact")
        .config("min_cleanable_ratio", "0");
    client.admin().create_topic_retrying(new).await.unwrap();
}

async fn configure(client: &Client, topic: &TopicName, key: &str, value: impl ToString) {
    let set = [(key.to_owned(), value.to_string())].into();
    client
        .admin()
        .alter_topic(topic, set, Vec::new())
        .await
        .unwrap();
}

async fn write(client: &Client, records: impl IntoIterator<Item = ProducerRecord>) {
    let producer = client.producer(ProducerConfig::default()).unwrap();
    let mut deliveries = Vec::new();
    for record in records {
        deliveries.push(producer.send(record).await.unwrap());
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
}

async fn wait_for_count(client: &Client, topic: &TopicName, count: u64) -> Values {
    until("only the newest records are left", TIMEOUT, async || {
        let (record_count, values) = read(client, topic).await;
        (record_count == count).then_some(values)
    })
    .await
}

async fn wait_until_compacted(client: &Client, topic: &TopicName) {
    until("all partitions are compacted", TIMEOUT, async || {
        let described = client.admin().describe_compaction().await.ok()?;
        let mut of_topic = described.iter().filter(|one| one.topic == *topic);
        let is_done = of_topic.all(|one| one.ended_at.is_some() && one.new_bytes == 0);
        (is_done && !described.is_empty()).then_some(())
    })
    .await;
}

/// All records that a new consumer reads, and the newest value of each key.
async fn read(client: &Client, topic: &TopicName) -> (u64, Values) {
    let config = ConsumerConfig {
        until: Until::HighWatermark,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config).unwrap();
    let assigned = consumer.assign_topic(topic, OffsetSpec::Earliest).await;
    assigned.unwrap();
    let (mut record_count, mut values) = (0, Values::new());
    loop {
        let records = consumer.poll(10_000).await.unwrap();
        if records.is_empty() {
            return (record_count, values);
        }
        record_count += records.len() as u64;
        let records = records.into_iter();
        values.extend(records.map(|record| (record.key.unwrap(), record.value)));
    }
}

/// Goal: a new consumer reads exactly the newest value of each key, although a node is killed while it compacts.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_consumer_reads_the_newest_value_of_each_key() {
    let mut cluster = start(3).await;
    let client = cluster.client().await;
    let topic = name("prices");
    create(&client, &topic, 3).await;

    let changes = change_count();
    phase(format_args!("write {changes} changes of {KEYS} keys"));
    let producer = client.producer(ProducerConfig::default()).unwrap();
    let mut newest = Values::new();
    let mut deliveries = Vec::new();
    for change in 0..changes {
        // Every key gets its turn, but not in the same order.
        let key = Bytes::from(format!("key {}", change * 7_919 % KEYS));
        let value = Bytes::from(change.to_string());
        newest.insert(key.clone(), Some(value.clone()));
        let record = ProducerRecord::new(topic.clone(), value).key(key);
        deliveries.push(producer.send(record).await.unwrap());
        if change == changes / 2 {
            let leader = wait_for_leader(&client, &topic, FIRST).await;
            phase(format_args!(
                "kill node {leader}, which leads a compacted partition"
            ));
            cluster.node_mut(leader).kill();
        }
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
    cluster.start_all().await;

    phase("wait for the compaction, and read everything");
    wait_until_compacted(&client, &topic).await;
    let (record_count, values) = read(&client, &topic).await;
    assert!(values == newest, "a key does not have its newest value");
    assert_eq!(record_count, KEYS);
}

/// Goal: every interface refuses records without a key, and deletes a key with a record without a value.
#[tokio::test(flavor = "multi_thread")]
async fn compacted_topic_requires_keys_and_reports_removed_records() {
    let cluster = start(1).await;
    let client = cluster.client().await;
    let topic = name("addresses");
    create(&client, &topic, 1).await;
    let producer = client.producer(ProducerConfig::default()).unwrap();
    let send = async |key: Option<&str>, value: Option<&str>| {
        let mut record = ProducerRecord::new(topic.clone(), value.unwrap_or_default().to_owned());
        record.key = key.map(|key| key.to_owned().into());
        record.value = value.map(|value| value.to_owned().into());
        producer.send(record).await.unwrap().await
    };

    phase("records without a key are refused");
    let refused = send(None, Some("lost")).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::InvalidArgument);
    let body = r#"{"records": [{"value": "lost"}]}"#;
    let post = HttpRequest::post("/v1/topics/addresses/records", body)
        .header("content-type", "application/json");
    let response = ask(&cluster.nodes()[0].http_address(), &post)
        .await
        .unwrap();
    assert!(
        response.text().contains("give it a key"),
        "{}",
        response.text()
    );

    phase("a key is deleted");
    for (key, value) in [
        ("a", Some("1")),
        ("b", Some("1")),
        ("a", None),
        ("b", Some("2")),
    ] {
        send(Some(key), value).await.unwrap();
    }
    wait_until_compacted(&client, &topic).await;
    let (_, values) = read(&client, &topic).await;
    let expected = [("a", None), ("b", Some(Bytes::from("2")))];
    assert_eq!(
        values,
        expected.map(|(key, value)| (key.into(), value)).into()
    );

    phase("the topic says what compaction has removed, and can keep everything again");
    let bootstrap = cluster.bootstrap_argument();
    let described = flotilla(&["topic", "describe", "addresses", &bootstrap], "").await;
    assert!(
        described.stdout.contains("REMOVED BYTES"),
        "{}",
        described.stdout
    );
    let alter = [
        "topic",
        "alter",
        "addresses",
        "--config",
        "cleanup_policy=delete",
        &bootstrap,
    ];
    let altered = flotilla(&alter, "").await;
    assert_eq!(altered.code, Some(0), "{}", altered.stderr);
    send(None, Some("3")).await.unwrap();
    let everything = FetchOptions::new(topic, FIRST, OffsetSpec::Earliest);
    let fetched = client.fetch(everything).await.unwrap();
    assert_eq!(fetched.records.len(), 3);
}

/// Goal: the largest record, a million versions of one key, and a log of nothing but deletions are compacted like others.
#[tokio::test(flavor = "multi_thread")]
async fn extreme_logs_are_compacted() {
    let cluster = start(3).await;
    let client = cluster.client().await;
    let [large, versions, deletions] = ["large", "versions", "deletions"].map(name);
    for topic in [&large, &versions, &deletions] {
        create(&client, topic, 1).await;
    }
    let only = |value: Bytes| Values::from([("k".into(), Some(value))]);

    configure(&client, &large, "max_record_bytes", RECORD_BYTES_MAX).await;

    let changes = change_count();
    phase(format_args!("{changes} versions of one key"));
    write(
        &client,
        (1..=changes).map(|at| ProducerRecord::new(versions.clone(), at.to_string()).key("k")),
    )
    .await;
    assert_eq!(
        wait_for_count(&client, &versions, 1).await,
        only(changes.to_string().into())
    );

    phase("only deletions: they stay for their time, and the next run removes them");
    write(
        &client,
        (0..1_000).map(|at| ProducerRecord::tombstone(deletions.clone(), (at % 100).to_string())),
    )
    .await;
    wait_for_count(&client, &deletions, 100).await;
    configure(&client, &deletions, "delete_retention_ms", 0).await;
    write(
        &client,
        [ProducerRecord::new(deletions.clone(), "new").key("k")],
    )
    .await;
    assert_eq!(
        wait_for_count(&client, &deletions, 1).await,
        only("new".into())
    );

    phase("records of 8 MiB");
    let value = |byte: u8| Bytes::from(vec![byte; RECORD_BYTES_MAX - 1]);
    write(
        &client,
        (1..=3).map(|byte| ProducerRecord::new(large.clone(), value(byte)).key("k")),
    )
    .await;
    assert!(wait_for_count(&client, &large, 1).await == only(value(3)));
}

/// Goal: if the disk lacks the space for a run, the node says so and takes further records. It compacts when there is space.
#[tokio::test(flavor = "multi_thread")]
async fn compaction_waits_for_disk_space() {
    const NODE: NodeId = NodeId::new(1);
    let mut cluster = start(1).await;
    cluster.node_mut(NODE).stop().await;
    let data_dir = cluster.node(NODE).data_dir();
    let Some(volume) = Volume::mount(&data_dir, 400) else {
        return;
    };
    cluster.start_all().await;
    let client = cluster.client().await;
    let topic = name("images");
    crate::support::topics::create(&client, &topic, 1, 1).await;
    let record = |at: u32| {
        ProducerRecord::new(topic.clone(), vec![7_u8; 100_000]).key((at % 10).to_string())
    };

    phase("fill half of the volume, and switch the topic to compaction");
    write(&client, (0..2_000).map(record)).await;
    configure(&client, &topic, "cleanup_policy", "compact").await;
    until("the node warns", TIMEOUT, async || {
        cluster
            .node(NODE)
            .log()
            .contains("may need more disk space than there is")
            .then_some(())
    })
    .await;
    write(&client, [record(0)]).await;
    assert_eq!(read(&client, &topic).await.0, 2_001);

    phase("enlarge the volume");
    volume.resize(1_000);
    wait_for_count(&client, &topic, 10).await;
}
