//! Records, names and special values that Kafka accepts.

use std::time::Duration;

use bytes::Bytes;
use flotilla_batch::{BatchBuilder, Compression, Header};
use flotilla_client::Timestamp;
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use crate::kafka::administration::{SET, alter};
use crate::kafka::protocol::{
    Connection, connect_to_leader, framed, produce, start, text, topic_name,
};
use crate::push::delivery::read;
use crate::support::topics::name;

const TIMEOUT: Duration = Duration::from_secs(30);
const MESSAGE_TOO_LARGE: i16 = 10;
const INVALID_TIMESTAMP: i16 = 32;
const POLICY_VIOLATION: i16 = 44;
const INVALID_RECORD: i16 = 87;
const INVALID_REGULAR_EXPRESSION: i16 = 128;

/// A batch of records with these timestamps. Those with timestamp 0 have no key.
fn batch(compression: Compression, timestamps: &[i64], value: &[u8], headers: &[Header]) -> Bytes {
    let mut builder = BatchBuilder::new(compression);
    for &timestamp in timestamps {
        let key = (timestamp != 0).then_some(&b"key"[..]);
        builder
            .push(Timestamp::from_millis(timestamp), key, Some(value), headers)
            .unwrap();
    }
    builder.build(None).unwrap().into_bytes()
}

/// The error, and the records that it names.
async fn write(
    to: &mut Connection,
    topic: &MetadataResponseTopic,
    batch: Bytes,
) -> (i16, Vec<i32>) {
    let request = produce(topic, 9, batch).with_acks(1).with_timeout_ms(0);
    let response = to.ask(9, &request).await;
    let partition = &response.responses[0].partition_responses[0];
    let named = partition.record_errors.iter().map(|one| one.batch_index);
    (partition.error_code, named.collect())
}

/// Goal: a client that works with Kafka meets no limit of ours, and gets Kafka's error at a limit of its own.
#[tokio::test(flavor = "multi_thread")]
async fn limits_count_as_in_kafka() {
    let cluster = start(1).await;
    let (mut leader, topic) = connect_to_leader(&cluster).await;
    // This also waits for the format level.
    assert_eq!(
        alter(
            &mut leader,
            "orders",
            "message.timestamp.after.max.ms",
            SET,
            "60000"
        )
        .await,
        0
    );
    batches_are_checked(&mut leader, &topic).await;
    let records = read(&cluster.client().await, &name("orders")).await;
    assert_eq!(records[1].headers.len(), 300);
    special_offsets_are_found(&mut leader).await;
    records_of_a_compacted_topic_need_keys(&mut leader, &topic).await;
    groups_have_any_name(&cluster, &mut leader).await;
    subscriptions_are_long(&mut leader).await;

    phase("a client id need not be UTF-8");
    leader
        .send(&framed(&[0, 18, 0, 0, 0, 0, 0, 7, 0, 1, 0xff]))
        .await;
    assert_eq!(leader.frame().await.unwrap()[..6], [0, 0, 0, 7, 0, 0]);
}

async fn batches_are_checked(to: &mut Connection, topic: &MetadataResponseTopic) {
    phase("the size after compression counts");
    assert_eq!(
        alter(to, "orders", "max.message.bytes", SET, "5000").await,
        0
    );
    let large = |compression| batch(compression, &[5], &[7; 10_000], &[]);
    assert_eq!(
        write(to, topic, large(Compression::None)).await.0,
        MESSAGE_TOO_LARGE
    );
    assert_eq!(write(to, topic, large(Compression::Zstd)).await.0, 0);

    phase("many headers, and timestamps");
    let header = Header {
        key: "h".to_owned(),
        value: None,
    };
    let headers = vec![header; 300];
    assert_eq!(
        write(to, topic, batch(Compression::None, &[9], b"", &headers))
            .await
            .0,
        0
    );
    let plain = |timestamps: &[i64]| batch(Compression::None, timestamps, b"", &[]);
    assert_eq!(
        write(to, topic, plain(&[7, 1 << 50])).await,
        (INVALID_TIMESTAMP, vec![1])
    );
    assert_eq!(write(to, topic, plain(&[7, 8_000, 8_000, 6])).await.0, 0);
}

async fn special_offsets_are_found(to: &mut Connection) {
    phase("the greatest timestamp, and the latest tiered offset");
    for (timestamp, expected) in [(-3, (3, 8_000)), (-5, (-1, -1))] {
        let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
        let wanted = ListOffsetsTopic::default()
            .with_name(topic_name("orders"))
            .with_partitions(vec![partition]);
        let listed = to
            .ask(
                9,
                &wire::ListOffsetsRequest::default().with_topics(vec![wanted]),
            )
            .await;
        let found = &listed.topics[0].partitions[0];
        assert_eq!(
            (found.error_code, (found.offset, found.timestamp)),
            (0, expected)
        );
    }
}

async fn records_of_a_compacted_topic_need_keys(
    to: &mut Connection,
    topic: &MetadataResponseTopic,
) {
    phase("a compacted topic");
    assert_eq!(
        alter(to, "orders", "cleanup.policy", SET, "compact").await,
        0
    );
    let mixed = batch(Compression::None, &[1, 0, 1, 0], b"", &[]);
    assert_eq!(write(to, topic, mixed).await, (INVALID_RECORD, vec![1, 3]));
    let partition = DeleteRecordsPartition::default().with_offset(1);
    let wanted = DeleteRecordsTopic::default()
        .with_name(topic_name("orders"))
        .with_partitions(vec![partition]);
    let deleted = to
        .ask(
            2,
            &wire::DeleteRecordsRequest::default().with_topics(vec![wanted]),
        )
        .await;
    assert_eq!(deleted.topics[0].partitions[0].error_code, POLICY_VIOLATION);
}

async fn groups_have_any_name(cluster: &Cluster, to: &mut Connection) {
    phase("long and empty group ids have offsets with leader epochs");
    let long = "заказы".repeat(30);
    for group in [long.as_str(), "", "shop:billing"] {
        let partition = OffsetCommitRequestPartition::default()
            .with_committed_offset(2)
            .with_committed_leader_epoch(7);
        let topic = OffsetCommitRequestTopic::default()
            .with_name(topic_name("orders"))
            .with_partitions(vec![partition]);
        let request = wire::OffsetCommitRequest::default()
            .with_group_id(text(group).into())
            .with_topics(vec![topic]);
        until("the offset is committed", TIMEOUT, async || {
            (to.ask(8, &request).await.topics[0].partitions[0].error_code == 0).then_some(())
        })
        .await;
        let request = wire::OffsetFetchRequest::default()
            .with_group_id(text(group).into())
            .with_topics(None);
        let fetched = to.ask(6, &request).await;
        let found = &fetched.topics[0].partitions[0];
        assert_eq!(
            (found.committed_offset, found.committed_leader_epoch),
            (2, 7)
        );
    }
    let listed = until("the groups are listed", TIMEOUT, async || {
        let listed = to.ask(4, &wire::ListGroupsRequest::default()).await;
        (listed.error_code == 0).then_some(listed.groups)
    })
    .await;
    let mut names: Vec<_> = listed.iter().map(|group| group.group_id.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["", "shop:billing", long.as_str()]);

    phase("commands show and accept the real names");
    let bootstrap = cluster.bootstrap_argument();
    let listed = flotilla(&["group", "list", &bootstrap], "").await;
    assert!(listed.stdout.contains(&long), "{listed:?}");
    for group in [long.as_str(), "shop:billing", "shop_3Abilling.escaped"] {
        let described = flotilla(&["group", "describe", group, &bootstrap], "").await;
        assert_eq!(described.code, Some(0), "{described:?}");
    }
}

async fn subscriptions_are_long(to: &mut Connection) {
    phase("many topics, an invalid name, and patterns");
    let mut topics: Vec<_> = (0..1_500)
        .map(|number| topic_name(&format!("t{number}")))
        .collect();
    topics.push(topic_name("no such topic!"));
    let patterns: Vec<_> = (0..60)
        .map(|number| format!("(tenant-{number}[.]orders[.].*)"))
        .collect();
    for (member, topics, pattern, expected) in [
        ("a", topics, String::new(), 0),
        ("b", Vec::new(), patterns.join("|"), 0),
        ("c", Vec::new(), "(".to_owned(), INVALID_REGULAR_EXPRESSION),
    ] {
        let request = wire::ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text("shop:billing").into())
            .with_member_id(text(member))
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(topics))
            .with_subscribed_topic_regex(Some(text(&pattern)))
            .with_topic_partitions(Some(Vec::new()));
        let response = to.ask(1, &request).await;
        assert_eq!(response.error_code, expected, "{response:?}");
    }
}
