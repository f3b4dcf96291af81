//! A cluster with a single node keeps its guarantees as far as one disk allows.

use flotilla_client::{NewTopic, ProducerConfig};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::history::History;
use flotilla_harness::phase::phase;
use flotilla_harness::workload::{Writing, read_whole, write};
use tokio::join;
use tokio::sync::watch;

use crate::support::topics::name;

const RECORD_COUNT: u64 = 20_000;

/// Goal: a single node, started in an empty directory, accepts records and still has them after repeated SIGKILL.
#[tokio::test(flavor = "multi_thread")]
async fn single_node_survives_sigkill() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    let created = client
        .admin()
        .create_topic(NewTopic::new(topic.clone()))
        .await;
    assert_eq!(created.unwrap().replication_factor, 1);

    let mut history = History::default();
    for producer in 1..=2 {
        phase(format_args!(
            "write, and kill the node half way: life {producer}"
        ));
        let writing = Writing {
            topic: topic.clone(),
            producer,
            record_count: RECORD_COUNT,
            value_bytes: 100,
            key_count: 10,
        };
        let (acknowledged, mut progress) = watch::channel(0);
        let write = write(&client, &writing, ProducerConfig::default(), |count| {
            acknowledged.send_replace(count);
        });
        let kill = async {
            let half = RECORD_COUNT / 2;
            progress.wait_for(|count| *count >= half).await.unwrap();
            cluster.kill_all();
            cluster.start_all().await;
        };
        let (written, ()) = join!(write, kill);
        history.merge(written.unwrap());
    }
    assert_eq!(history.acknowledged_count() as u64, 2 * RECORD_COUNT);
    for reading in read_whole(&client, &topic).await.unwrap() {
        history.note_reading(reading);
    }
    history.assert_promise_kept();
}
