//! The clock of one node, or of all nodes, is days ahead.

use std::time::Duration;

use flotilla_client::{Client, NewTopic, NodeId, ProducerConfig};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use flotilla_harness::workload::{Writing, read_whole, write};

use crate::support::faketime::set_clock;
use crate::support::retries::AdminRetries;
use crate::support::topics::{create, name};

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
    client.admin().create_topic_retrying(new).await.unwrap();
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

/// Goal: all nodes start 30 days ahead. They keep the records of 7 days until an operator confirms the time on one of them.
#[tokio::test(flavor = "multi_thread")]
async fn jump_of_all_clocks_deletes_nothing_until_it_is_confirmed() {
    let settings = vec![("broker.retention_check_ms", "100".to_owned())];
    let mut cluster = Cluster::start_with(ClusterOptions {
        node_count: 3,
        settings,
    })
    .await;
    let client = cluster.client().await;
    let topic = name("week");
    create(&client, &topic, 3, 3).await;
    let writing = Writing {
        topic: topic.clone(),
        producer: 1,
        record_count: 30,
        value_bytes: 10,
        key_count: 30,
    };
    write(&client, &writing, ProducerConfig::default(), |_| ())
        .await
        .unwrap();
    let readable = async || {
        let partitions = client.admin().describe_cluster().await.ok()?.partitions;
        let of_topic = partitions.iter().filter(|one| one.topic == topic);
        let counts = of_topic.map(|one| Some(one.high_watermark?.get() - one.log_start?.get()));
        counts.sum::<Option<u64>>()
    };

    phase("all nodes restart 30 days ahead");
    for id in [1, 2, 3].map(NodeId::new) {
        let node = cluster.node_mut(id);
        assert!(node.stop().await.success());
        set_clock(node, "+30d");
    }
    cluster.start_all().await;
    let bootstrap = cluster.bootstrap_argument();
    let run =
        async |command: &[&str]| flotilla(&[&[bootstrap.as_str()], command].concat(), "").await;
    until("doctor offers the confirmation", TIMEOUT, async || {
        run(&["doctor"])
            .await
            .stdout
            .contains("cluster confirm-clock")
            .then_some(())
    })
    .await;
    assert_eq!(
        until("all partitions have leaders", TIMEOUT, &readable).await,
        30
    );

    phase("the operator confirms the time");
    let confirmed = run(&["cluster", "confirm-clock"]).await;
    assert!(confirmed.stdout.contains("720.0 hours"), "{confirmed:?}");
    until("all records have expired", TIMEOUT, async || {
        (readable().await == Some(0)).then_some(())
    })
    .await;
}
