//! Records that are older than the retention time of their topic are not served.

use std::time::{Duration, Instant};

use flotilla_client::{
    ErrorCode, NewTopic, Offset, OffsetSpec, Producer, ProducerConfig, ProducerRecord, Timestamp,
    TopicName,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;

use crate::support::raw_api::RawNode;
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, name};

const KEPT: Duration = Duration::from_millis(1_500);
/// Tolerance for the clocks of nodes, which count whole milliseconds.
const CLOCK_STEP: Duration = Duration::from_millis(2);
const TIMEOUT: Duration = Duration::from_secs(20);

/// The offset of a record, and the times between which it was appended.
struct Sent {
    offset: Offset,
    begun: Instant,
    acknowledged: Instant,
}

/// Sends a record with a wrong timestamp, which must not affect retention.
async fn send(producer: &Producer, topic: &TopicName) -> Sent {
    let begun = Instant::now();
    let record = ProducerRecord::new(topic.clone(), "x").timestamp(Timestamp::from_millis(7));
    let delivered = producer.send(record).await.unwrap().await.unwrap();
    Sent {
        offset: delivered.offset,
        begun,
        acknowledged: Instant::now(),
    }
}

/// Goal: each node returns exactly the records within the retention time, during writes and without them, even if
/// older records are not deleted yet.
#[tokio::test(flavor = "multi_thread")]
async fn expired_records_are_not_served_by_any_node() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    let kept_ms = KEPT.as_millis().to_string();
    let new = NewTopic::new(topic.clone())
        .replication_factor(3)
        .config("retention_ms", &kept_ms);
    client.admin().create_topic_retrying(new).await.unwrap();
    let producer = client.producer(ProducerConfig::default()).unwrap();

    phase("write for a while, and read from every node");
    let mut sent = Vec::new();
    let start = Instant::now();
    while start.elapsed() < KEPT * 3 {
        for _ in 0..5 {
            sent.push(send(&producer, &topic).await);
        }
        for node in cluster.nodes() {
            let before = Instant::now();
            let read = RawNode::of(node)
                .read(&topic, FIRST, OffsetSpec::Earliest)
                .await
                .unwrap();
            let after = Instant::now();
            let served = |offset: Offset| read.iter().any(|record| record.offset == offset);
            for sent in &sent {
                let is_old =
                    before.saturating_duration_since(sent.acknowledged) > KEPT + CLOCK_STEP;
                assert!(
                    !(is_old && served(sent.offset)),
                    "{} is too old",
                    sent.offset
                );
                let is_young = after.saturating_duration_since(sent.begun) + CLOCK_STEP < KEPT;
                assert!(!is_young || served(sent.offset), "{} is young", sent.offset);
            }
        }
    }
    let first = OffsetSpec::Offset(Offset::ZERO);
    let refused = RawNode::of(&cluster.nodes()[0])
        .read(&topic, FIRST, first)
        .await;
    let refused = refused.unwrap_err();
    assert_eq!(refused.code, ErrorCode::OffsetOutOfRange);
    assert!(refused.offsets().unwrap().log_start > Offset::ZERO);

    phase("write nothing more, and wait until nothing is served");
    let end = sent.last().unwrap().offset.get() + 1;
    let admin = client.admin();
    until("the partition is empty", TIMEOUT, async || {
        let earliest = admin
            .list_offsets(&topic, &[FIRST], OffsetSpec::Earliest)
            .await;
        let earliest = *earliest.ok()?[0].offset.as_ref().ok()?;
        (earliest.get() == end).then_some(())
    })
    .await;
    assert!(sent.last().unwrap().begun.elapsed() > KEPT);
    for node in cluster.nodes() {
        let read = RawNode::of(node)
            .read(&topic, FIRST, OffsetSpec::Earliest)
            .await;
        assert_eq!(read.unwrap().len(), 0);
    }
    let described = admin.describe_cluster().await.unwrap();
    let log_start = described.partitions[0].log_start.unwrap();
    assert_eq!(log_start.get(), end);

    phase("a new record begins the log again");
    let next = send(&producer, &topic).await;
    let read = RawNode::of(&cluster.nodes()[1])
        .read(&topic, FIRST, OffsetSpec::Earliest)
        .await;
    assert_eq!(read.unwrap()[0].offset, next.offset);
}

/// Goal: a record that has expired stays unreadable under a longer retention, although its interval has later records.
#[tokio::test(flavor = "multi_thread")]
async fn longer_retention_does_not_bring_expired_records_back() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let admin = client.admin();
    let topic = name("orders");
    let new = NewTopic::new(topic.clone()).config("retention_ms", "1000");
    admin.create_topic_retrying(new).await.unwrap();
    let producer = client.producer(ProducerConfig::default()).unwrap();
    let earliest = async || {
        let listed = admin
            .list_offsets(&topic, &[FIRST], OffsetSpec::Earliest)
            .await;
        listed.unwrap().remove(0).offset.unwrap()
    };
    let start = until("a record has expired", TIMEOUT, async || {
        send(&producer, &topic).await;
        Some(earliest().await).filter(|start| *start > Offset::ZERO)
    })
    .await;

    let set = [("retention_ms".to_owned(), "-1".to_owned())].into();
    admin.alter_topic(&topic, set, Vec::new()).await.unwrap();
    assert!(earliest().await >= start);
}
