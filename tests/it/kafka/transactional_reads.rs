//! What Flotilla's own interfaces read of the transactions of Kafka's clients.

use std::collections::BTreeMap;

use flotilla_batch::RecordBatch;
use flotilla_client::{
    Client, ConsumerConfig, GroupId, Offset, OffsetSpec, PartitionName, TopicName, Until,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::phase::phase;
use flotilla_protocol::v1;
use flotilla_protocol::v1::fetch_client::FetchClient;

use super::protocol::start;
use super::transactional_producer::{NEWEST, Producer};
use crate::push::delivery::{subscription, wait_for_state};
use crate::support::raw_api::{RawNode, record_request};
use crate::support::topics::{FIRST, create, name};

/// The offsets that a consumer gets up to the end, and its position afterwards.
async fn consume(client: &Client, topic: &TopicName) -> (Vec<u64>, u64) {
    let config = ConsumerConfig {
        until: Until::HighWatermark,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config).unwrap();
    consumer.assign(topic, FIRST, OffsetSpec::Offset(Offset::ZERO));
    let mut offsets = Vec::new();
    loop {
        let records = consumer.poll(100).await.unwrap();
        if records.is_empty() {
            return (offsets, consumer.position(topic, FIRST).unwrap().get());
        }
        offsets.extend(records.iter().map(|record| record.offset.get()));
    }
}

/// The first response to a request with the fields of the first release.
async fn first_response(node: &RawNode, topic: &TopicName, start: u64) -> v1::FetchResponse {
    let request = v1::FetchRequest {
        topic: topic.to_string(),
        start: Some(OffsetSpec::Offset(Offset::new(start)).into()),
        ..v1::FetchRequest::default()
    };
    let responses = FetchClient::new(node.channel()).fetch(request).await;
    let first = responses.unwrap().into_inner().message().await;
    first.unwrap().unwrap()
}

/// Goal: readers stop at an open transaction, skip an aborted one, and reach the end even if the last records are aborted.
#[tokio::test(flavor = "multi_thread")]
async fn native_readers_get_committed_records_only() {
    let cluster = start(1).await;
    let (client, topic) = (cluster.client().await, name("ledger"));
    let (address, node) = (
        cluster.nodes()[0].kafka_address(),
        RawNode::of(&cluster.nodes()[0]),
    );
    create(&client, &topic, 2, 1).await;
    let mut producer = Producer::start(&address, "ledger", NEWEST).await;
    assert_eq!(producer.send(0, "committed").await, 0);
    assert_eq!(producer.commit().await, 0);

    phase("an open transaction holds back later records");
    assert_eq!(producer.send(0, "aborted").await, 0);
    let plain = record_request(&topic, FIRST, "plain");
    node.produce(plain).await.unwrap();
    assert_eq!(producer.send(0, "aborted too").await, 0);
    assert_eq!(consume(&client, &topic).await, (vec![0], 1));
    let uncommitted = client.with_uncommitted_reads();
    assert_eq!(consume(&uncommitted, &topic).await, (vec![0, 1, 2, 3], 4));
    let behind = first_response(&node, &topic, 2).await;
    assert!(behind.batches.is_empty());
    assert_eq!((behind.high_watermark, behind.next_offset), (1, 2));
    assert_eq!(
        (behind.last_stable_offset, behind.uncommitted_end),
        (Some(1), Some(4))
    );

    phase("an aborted transaction leaves gaps");
    assert_eq!(producer.abort().await, 0);
    assert_eq!(consume(&client, &topic).await, (vec![0, 2], 4));
    let response = first_response(&node, &topic, 0).await;
    assert_eq!(response.next_offset, 4);
    let first = RecordBatch::parse_first(&mut response.batches.into_bytes());
    assert!(
        !first.unwrap().unwrap().is_transactional(),
        "released clients refuse the attribute"
    );

    phase("aborted records at the end are no lag");
    let (admin, group) = (client.admin(), GroupId::parse("readers").unwrap());
    let offsets = BTreeMap::from([(PartitionName::new(topic, FIRST), Offset::new(3))]);
    let committed = admin.commit_offsets(&group, &offsets).await.unwrap();
    assert!(committed.iter().all(|(_, outcome)| outcome.is_ok()));
    assert_eq!(admin.group_lag(&group).await.unwrap()[0].records, Some(0));
}

/// Goal: a subscription skips aborted records, and counts them neither as expired nor as lag.
#[tokio::test(flavor = "multi_thread")]
async fn push_delivers_committed_records_only() {
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![
            ("listen.kafka", String::new()),
            ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
        ],
    })
    .await;
    let (client, topic) = (cluster.client().await, name("ledger"));
    create(&client, &topic, 1, 1).await;
    let node = &cluster.nodes()[0];
    let mut producer = Producer::start(&node.kafka_address(), "ledger", NEWEST).await;
    for value in ["first", "second"] {
        assert_eq!(producer.send(0, value).await, 0);
        assert_eq!(producer.commit().await, 0);
        assert_eq!(producer.send(0, "aborted").await, 0);
        assert_eq!(producer.abort().await, 0);
    }

    let endpoint = Endpoint::accepting().await;
    let new = subscription("hook", &topic, &endpoint, &[]);
    client.admin().create_subscription(new).await.unwrap();
    wait_for_state(&client, "hook", "without lag", |state| {
        state.delivered == 2 && state.lag_messages == 0
    })
    .await;
    let accepted: Vec<String> = endpoint.accepted().into_keys().collect();
    assert_eq!(accepted, ["first", "second"]);
    assert!(!node.log().contains("past their retention"));
}
