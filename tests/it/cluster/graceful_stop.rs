//! A leader that is stopped transfers its leaderships, and no request fails. Consumers that wait for records do not
//! delay the stop.

use std::time::Duration;

use flotilla_client::{ConsumerConfig, OffsetSpec, ProducerConfig};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::http::{HttpConnection, HttpRequest};
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_for_leader;
use flotilla_harness::text::TextConnection;
use flotilla_harness::workload::{Writing, read_whole, write};
use tokio::join;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::support::topics::{FIRST, create, name};

const RECORD_COUNT: u64 = 30_000;

/// Goal: after SIGTERM, a node transfers its leaderships and ends with exit code 0. No record of a producer fails.
#[tokio::test(flavor = "multi_thread")]
async fn stopping_node_transfers_its_leaderships() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 6, 3).await;

    phase("write, and stop the leader of partition 0");
    let writing = Writing {
        topic: topic.clone(),
        producer: 1,
        record_count: RECORD_COUNT,
        value_bytes: 100,
        key_count: 60,
    };
    let config = ProducerConfig::default();
    let (acknowledged, mut progress) = watch::channel(0);
    let write = write(&client, &writing, config, |count| {
        acknowledged.send_replace(count);
    });
    let stop = async {
        let due = RECORD_COUNT / 4;
        progress.wait_for(|count| *count >= due).await.unwrap();
        let leader = wait_for_leader(&client, &topic, FIRST).await;
        phase(format_args!("stop node {leader}"));
        let ended = cluster.node_mut(leader).stop().await;
        phase(format_args!("node {leader} has ended: {ended}"));
        assert_eq!(ended.code(), Some(0));
        let described = cluster.wait_for_leaders(&client).await;
        for partition in &described.partitions {
            assert_ne!(partition.leader.map(|leader| leader.node), Some(leader));
        }
        leader
    };
    let (history, stopped) = join!(write, stop);
    let mut history = history.unwrap();
    assert_eq!(history.acknowledged_count() as u64, RECORD_COUNT);

    phase("it comes back");
    cluster.node_mut(stopped).start();
    cluster.wait_ready().await;
    for reading in read_whole(&client, &topic).await.unwrap() {
        history.note_reading(reading);
    }
    history.assert_promise_kept();
}

/// Goal: when a node stops, requests that wait for records end normally on every port. The stop takes much less time
/// than the limit for running requests.
#[tokio::test(flavor = "multi_thread")]
async fn waiting_consumers_do_not_delay_a_stop() {
    const TIMEOUT: Duration = Duration::from_secs(30);
    let options = ClusterOptions {
        node_count: 1,
        settings: vec![("node.drain_limit_ms", TIMEOUT.as_millis().to_string())],
    };
    let mut cluster = Cluster::start_with(options).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let node = &cluster.nodes()[0];
    let (id, address) = (node.id(), node.http_address());

    let head = |path: &str| format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n");
    let mut tail = HttpConnection::open(&address).await.unwrap();
    let request = head("/v1/topics/orders/tail") + "\r\n";
    tail.write(request.as_bytes()).await.unwrap();
    let mut poll = HttpConnection::open(&address).await.unwrap();
    let request = head("/v1/topics/orders/records?wait_ms=30000") + "\r\n";
    poll.write(request.as_bytes()).await.unwrap();
    let mut half = HttpConnection::open(&address).await.unwrap();
    half.write(head("/livez").as_bytes()).await.unwrap();
    let mut idle = HttpConnection::open(&address).await.unwrap();
    let live = idle.ask(&HttpRequest::get("/livez")).await.unwrap();
    assert_eq!(live.status, 200);
    let mut text = TextConnection::open(&node.text_address()).await.unwrap();
    text.writer
        .write("PING\r\nFETCH orders 0 wait=30000\r\n")
        .await
        .unwrap();
    assert_eq!(text.reader.line().await.unwrap(), "PONG");
    let mut consumer = client.consumer(ConsumerConfig::default()).unwrap();
    consumer.assign(&topic, FIRST, OffsetSpec::Latest);
    let consuming = tokio::spawn(async move { consumer.poll(1).await });
    // The first event of a tail contains its start position.
    let begun = tail.read_until("id: 0-0").await.unwrap();
    assert!(begun.starts_with("HTTP/1.1 200 OK"), "{begun}");

    let begun = Instant::now();
    let ended = cluster.node_mut(id).stop().await;
    assert_eq!(ended.code(), Some(0));
    assert!(begun.elapsed() < TIMEOUT / 2, "{:?}", begun.elapsed());
    let rest = String::from_utf8(tail.rest().await.unwrap()).unwrap();
    assert!(
        rest.ends_with("0\r\n\r\n"),
        "the last chunk is there: {rest:?}"
    );
    assert_eq!(poll.answer().await.unwrap().status, 200);
    let said = text.reader.line().await.unwrap();
    assert!(said.starts_with("ERR SHUTTING_DOWN"), "{said}");
    consuming.abort();
}
