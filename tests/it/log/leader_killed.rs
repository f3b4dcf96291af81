//! Leaders are killed one after the other while a producer writes. The only effect is a delay.

use flotilla_client::ProducerConfig;
use flotilla_harness::cluster::Cluster;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::{wait_for_leader, wait_until_caught_up};
use flotilla_harness::workload::{Writing, read_whole, write};
use tokio::join;
use tokio::sync::watch;

use crate::support::environment::number_from;
use crate::support::topics::{FIRST, create, name};

/// Environment variables that `make kills` sets for a longer test.
const RECORDS_VARIABLE: &str = "FLOTILLA_KILLS_RECORDS";
const KILLS_VARIABLE: &str = "FLOTILLA_KILLS";
const RECORD_COUNT: u64 = 40_000;
const KILLS: u64 = 3;

/// Goal: if leaders are killed, an idempotent producer loses and duplicates no record, and keeps the order of each
/// key.
#[tokio::test(flavor = "multi_thread")]
async fn leader_kills_lose_and_duplicate_no_records() {
    let record_count = number_from(RECORDS_VARIABLE, RECORD_COUNT);
    let kills = number_from(KILLS_VARIABLE, KILLS);
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 3).await;

    phase(format_args!(
        "write {record_count} records, and kill the leader of partition 0 {kills} times"
    ));
    let writing = Writing {
        topic: topic.clone(),
        producer: 1,
        record_count,
        value_bytes: 100,
        key_count: 50,
    };
    let (acknowledged, mut progress) = watch::channel(0);
    let write = write(&client, &writing, ProducerConfig::default(), |count| {
        acknowledged.send_replace(count);
    });
    let kill = async {
        for kill in 1..=kills {
            let due = record_count * kill / (kills + 1);
            progress.wait_for(|count| *count >= due).await.unwrap();
            let leader = wait_for_leader(&client, &topic, FIRST).await;
            phase(format_args!("kill node {leader} after {due} records"));
            cluster.node_mut(leader).kill();
            cluster.wait_for_leaders(&client).await;
            phase(format_args!("others lead; start node {leader} again"));
            cluster.start_all().await;
            wait_until_caught_up(&client, &topic, leader).await;
        }
    };
    let (history, ()) = join!(write, kill);
    let mut history = history.unwrap();

    phase("read everything back");
    for reading in read_whole(&client, &topic).await.unwrap() {
        history.note_reading(reading);
    }
    assert_eq!(history.acknowledged_count() as u64, record_count);
    history.assert_promise_kept();
    phase("nothing is lost, doubled or out of order");
}
