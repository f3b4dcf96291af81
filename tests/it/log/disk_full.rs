//! A full disk: producers receive a clear error, and other requests succeed.

use std::time::{Duration, Instant};

use flotilla_client::{ErrorCode, NodeId, ProducerConfig};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use flotilla_harness::text::{TextConnection, publication};
use flotilla_harness::workload::{Writing, read_whole, write};

use crate::support::interfaces::assert_problem;
use crate::support::raw_api::{RawNode, record_request};
use crate::support::topics::{FIRST, create, name};

/// Larger than the disk of any test machine.
const ENORMOUS: u64 = 1 << 50;
const RESERVE: &str = "storage.disk_reserve_bytes";

/// Asserts that HTTP and the text protocol refuse records quickly and with the reason.
async fn refuses_soon(cluster: &Cluster) {
    let node = &cluster.nodes()[0];
    let began = Instant::now();
    for id in [None, Some("m1")] {
        let mut request = HttpRequest::post("/publish/orders", "no room");
        if let Some(id) = id {
            request = request.header("X-KB-MessageID", id);
        }
        let response = ask(&node.http_address(), &request).await.unwrap();
        assert_problem(&response, 503, "DISK_FULL");
        assert_eq!(response.json()["definite"], true);
    }
    let mut connection = TextConnection::open(&node.text_address()).await.unwrap();
    let response = connection.ask(publication("orders/0", b"no room")).await;
    let response = response.unwrap();
    assert!(response.contains("DISK_FULL"), "{response}");
    let took = began.elapsed();
    assert!(took < 3 * Duration::from_secs(5), "{took:?}");
}

/// Goal: nodes with less free space than their reserve still elect leaders and return records. They refuse new records
/// with a definite `DISK_FULL` error, and accept them again when there is enough space.
#[tokio::test(flavor = "multi_thread")]
async fn full_disk_refuses_only_producers() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 3).await;
    let writing = |producer| Writing {
        topic: topic.clone(),
        producer,
        record_count: 1_000,
        value_bytes: 100,
        key_count: 10,
    };
    let mut history = write(&client, &writing(1), ProducerConfig::default(), |_| ())
        .await
        .unwrap();

    phase("start again with a reserve that no disk has");
    for node in 1..=3 {
        cluster.node_mut(NodeId::new(node)).stop().await;
    }
    cluster.configure(&[(RESERVE, ENORMOUS.to_string())]);
    cluster.start_all().await;
    cluster.wait_for_leaders(&client).await;
    for node in cluster.nodes() {
        let refused = RawNode::of(node)
            .produce(record_request(&topic, FIRST, "no room"))
            .await;
        let error = refused.unwrap_err();
        assert_eq!(error.code, ErrorCode::DiskFull);
        assert!(error.code.is_definite());
    }
    let impatient = ProducerConfig {
        delivery_timeout: Duration::from_millis(500),
        ..ProducerConfig::default()
    };
    let refused = write(&client, &writing(2), impatient, |_| ())
        .await
        .unwrap();
    assert_eq!(refused.acknowledged_count(), 0);
    history.merge(refused);
    refuses_soon(&cluster).await;
    let readable = read_whole(&client, &topic).await.unwrap();
    let readable: usize = readable.iter().map(|reading| reading.records.len()).sum();
    assert_eq!(readable, 1_000);

    phase("start again with room");
    cluster.kill_all();
    cluster.configure(&[]);
    cluster.start_all().await;
    let written = write(&client, &writing(3), ProducerConfig::default(), |_| ())
        .await
        .unwrap();
    assert_eq!(written.acknowledged_count(), 1_000);
    history.merge(written);
    for reading in read_whole(&client, &topic).await.unwrap() {
        history.note_reading(reading);
    }
    history.assert_promise_kept();
}
