//! The clock of one of three nodes is two days ahead.

use std::time::Duration;

use flotilla_client::{Client, NewTopic, NodeId, ProducerConfig};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use flotilla_harness::workload::{Writing, read_whole, write};

use crate::support::faketime::set_clock;
use crate::support::topics::name;

const WRONG: NodeId = NodeId::new(3);
const TIMEOUT: Duration = Duration::from_secs(30);
const DAY_MS: &str = "86400000";

/// Whether every partition has a leader other than the node with the wrong clock.
async fn others_lead(client: &Client) -> Option<()> {
    let cluster = client.admin().describe_cluster().await.ok()?;
    let mut partitions = cluster.partitions.iter();
    partitions
        .all(|partition| {
            partition
                .leader
                .as_ref()
                .is_some_and(|leader| leader.node != WRONG)
        })
        .then_some(())
}

/// Goal: with a retention time of one day, no node deletes records early, even if the node with the wrong clock could
/// become the leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_clock_deletes_nothing() {
    let settings = vec![("broker.retention_check_ms", "100".to_owned())];
    let mut cluster = Cluster::start_with(ClusterOptions {
        node_count: 3,
        settings,
    })
    .await;
    let client = cluster.client().await;
    let topic = name("day");
    let new = NewTopic {
        config: [("retention_ms".to_owned(), DAY_MS.to_owned())].into(),
        ..NewTopic::new(topic.clone()).partitions(3)
    };
    client.admin().create_topic(new).await.unwrap();
    let writing = Writing {
        topic: topic.clone(),
        producer: 1,
        record_count: 300,
        value_bytes: 100,
        key_count: 30,
    };
    let written = write(&client, &writing, ProducerConfig::default(), |_| ()).await;
    let mut history = written.unwrap();

    phase("node 3 comes back two days ahead, and the others let it lead if it wants to");
    let node = cluster.node_mut(WRONG);
    assert!(node.stop().await.success());
    set_clock(node, "+2d");
    cluster.start_all().await;
    until(
        "the node says that its clock is wrong",
        TIMEOUT,
        async || {
            let log = cluster.node(WRONG).log();
            log.contains("clock differs").then_some(())
        },
    )
    .await;
    until("others lead", TIMEOUT, async || others_lead(&client).await).await;

    phase("it reports ages by the time of the cluster, and names its clock");
    let address = cluster.node(WRONG).http_address();
    let examined = until("the node knows the age of the topic", TIMEOUT, async || {
        let examined = get(&address, "/v1/cluster").await.ok()?.json();
        let age_ms = examined["topics"][0]["age_ms"].as_u64()?;
        (age_ms < 3_600_000).then_some(examined)
    })
    .await;
    assert!(
        examined["findings"]
            .to_string()
            .contains("the clock of node")
    );

    phase("another node goes, so that it is needed");
    let stopped = cluster.node_mut(NodeId::new(1)).stop().await;
    assert!(stopped.success());
    let written = write(
        &client,
        &Writing {
            producer: 2,
            ..writing
        },
        ProducerConfig::default(),
        |_| (),
    )
    .await;
    history.merge(written.unwrap());
    for reading in read_whole(&client, &topic).await.unwrap() {
        history.note_reading(reading);
    }
    history.assert_promise_kept();
    assert_eq!(history.acknowledged_count(), 600);
}
