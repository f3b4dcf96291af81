//! Two of three nodes are down: the state that the last node reports.

use std::time::Duration;

use flotilla_client::{
    ClusterDescription, ConsumerConfig, ErrorCode, NodeId, OffsetSpec, ProducerConfig,
    ProducerRecord,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_for_leader;
use tokio::time::timeout;

use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Goal: a node without a majority reports no leaders, neither itself nor a stopped node, regardless of whether it was
/// the leader. Its health endpoints report that it is not ready. After the other nodes return, it works normally.
async fn the_last_one_of_three_claims_no_leaders(was_leader: bool) {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 6, 3).await;
    let described = cluster.wait_for_leaders(&client).await;
    let leader = described.metadata_leader.unwrap().node;
    let ids = || (1..=3).map(NodeId::new);
    let last = ids().find(|id| (*id == leader) == was_leader).unwrap();
    let http = cluster.node(last).http_address();

    phase(format_args!(
        "node {leader} led the metadata group; only node {last} is left"
    ));
    for gone in ids().filter(|id| *id != last) {
        cluster.node_mut(gone).kill();
    }
    until("it is not ready", TIMEOUT, async || {
        let response = get(&http, "/readyz").await.ok()?;
        (response.status == 503 && response.text().contains("no leader")).then_some(())
    })
    .await;
    let health = get(&http, "/health").await.unwrap();
    assert_eq!(health.status, 503, "{}", health.text());
    until("it claims no leaders", TIMEOUT, async || {
        let described = client.admin().describe_cluster().await.ok()?;
        assert_eq!(described.answered_by, last);
        claims_none(&described).then_some(())
    })
    .await;
    assert_eq!(get(&http, "/livez").await.unwrap().status, 200);

    phase("the others return");
    cluster.start_all().await;
    let described = cluster.wait_for_leaders(&client).await;
    assert!(described.metadata_leader.is_some());
}

fn claims_none(described: &ClusterDescription) -> bool {
    let partitions = &described.partitions;
    assert_eq!(partitions.len(), 6);
    described.metadata_leader.is_none() && partitions.iter().all(|one| one.leader.is_none())
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_leader_reports_no_leaders() {
    the_last_one_of_three_claims_no_leaders(true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_follower_reports_no_leaders() {
    the_last_one_of_three_claims_no_leaders(false).await;
}

/// Goal: a consumer that waits for records gets an error if its node has lost contact with the other nodes, and
/// continues when there is a leader again.
#[tokio::test(flavor = "multi_thread")]
async fn consumer_reports_a_missing_leader() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let leader = wait_for_leader(&client, &topic, FIRST).await;
    let config = ConsumerConfig {
        retry_timeout: Duration::from_secs(2),
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config).unwrap();
    consumer.assign(&topic, FIRST, OffsetSpec::Earliest);
    let producer = client.producer(ProducerConfig::default()).unwrap();
    let send = async |value| {
        let record = ProducerRecord::new(topic.clone(), value);
        producer.send(record).await.unwrap().await.unwrap();
    };
    send("before").await;
    assert_eq!(consumer.poll(10).await.unwrap().len(), 1);

    phase(format_args!("only node {leader}, which led, is left"));
    for gone in (1..=3).map(NodeId::new).filter(|id| *id != leader) {
        cluster.node_mut(gone).kill();
    }
    let told = timeout(TIMEOUT, consumer.poll(10))
        .await
        .unwrap()
        .unwrap_err();
    let last = told.api_error().unwrap();
    assert_eq!(last.code, ErrorCode::LeaderNotAvailable, "{last}");

    phase("the others return");
    cluster.start_all().await;
    send("after").await;
    let next = async {
        loop {
            match consumer.poll(10).await {
                Ok(records) if !records.is_empty() => return records,
                // The previous error may be returned once more.
                _ => {}
            }
        }
    };
    assert_eq!(timeout(TIMEOUT, next).await.unwrap().len(), 1);
}
