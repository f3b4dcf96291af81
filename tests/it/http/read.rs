//! Reading records over HTTP: from any position, in pages, and as a stream.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_client::PartitionIndex;
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node};
use flotilla_harness::condition::until;
use flotilla_harness::http::{EventStream, HttpRequest, HttpResponse, ServerEvent, ask, get};
use flotilla_harness::phase::phase;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::support::interfaces::assert_problem;
use crate::support::topics::{create, name};

const TIMEOUT: Duration = Duration::from_secs(20);
/// 2023-11-14T22:13:20Z, the timestamp of the first record.
const FIRST_MS: u64 = 1_700_000_000_000;

async fn look(node: &Node, query: &str) -> HttpResponse {
    let path = format!("/v1/topics/orders/records{query}");
    get(&node.http_address(), &path).await.unwrap()
}

async fn publish(node: &Node, partition: usize, value: usize) {
    let request = HttpRequest::post("/publish/orders", value.to_string());
    let request = request.header("Flotilla-Partition", partition.to_string());
    let response = ask(&node.http_address(), &request).await.unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
}

/// Stores 25 records in partition 0, with timestamps one second apart.
async fn publish_a_second_apart(node: &Node) {
    let records = (0..25).map(|number| {
        json!({"value": number, "partition": 0, "timestamp_ms": FIRST_MS + number * 1_000})
    });
    let body = json!(records.collect::<Vec<_>>()).to_string();
    let request = HttpRequest::post("/v1/topics/orders/records", body);
    let response = ask(&node.http_address(), &request).await.unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
}

fn offsets(response: &HttpResponse) -> Vec<u64> {
    let body = response.json();
    let records = body["records"].as_array().unwrap().iter();
    records
        .map(|record| record["offset"].as_u64().unwrap())
        .collect()
}

/// Goal: any node returns records from any requested offset or time, and each response contains the offset for the
/// next request.
#[tokio::test(flavor = "multi_thread")]
async fn records_are_read_from_any_position_through_any_node() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 2, 1).await;
    publish_a_second_apart(&cluster.nodes()[0]).await;
    for node in cluster.nodes() {
        let mut next = 0;
        let mut read = Vec::new();
        loop {
            let response = look(node, &format!("?offset={next}&limit=10")).await;
            assert_eq!(response.status, 200, "{}", response.text());
            assert_eq!(response.json()["start_offset"], next);
            read.extend(offsets(&response));
            next = response.json()["next_offset"].as_u64().unwrap();
            assert_eq!(next, read.len() as u64);
            if response.json()["high_watermark"] == next {
                break;
            }
            assert_eq!(read.len() % 10, 0, "a page is full unless it is the last");
        }
        assert!(read.iter().copied().eq(0..25));

        for (query, expected) in [
            ("", 0..25),
            ("?offset=earliest&limit=3", 0..3),
            ("?offset=latest", 25..25),
            ("?offset=25", 25..25),
            ("?offset=24&partition=0", 24..25),
            ("?partition=1", 0..0),
            ("?max_bytes=1&offset=7", 7..8),
            ("?time=2023-11-14T22:13:20Z&limit=2", 0..2),
            ("?time=2023-11-14T22:13:23.5Z&limit=1", 4..5),
            ("?time=2023-11-14T23:13:24%2B01:00&limit=1", 4..5),
            ("?time=1700000010000", 10..25),
            ("?time=1700000024001", 25..25),
            ("?time=0&limit=1", 0..1),
        ] {
            let response = look(node, query).await;
            assert_eq!(response.status, 200, "{query}: {}", response.text());
            let body = response.json();
            assert_eq!(body["start_offset"], expected.start, "{query}");
            assert_eq!(body["next_offset"], expected.end, "{query}");
            assert!(offsets(&response).into_iter().eq(expected), "{query}");
        }
    }
    let response = look(&cluster.nodes()[1], "?offset=4&limit=1").await;
    let mut record = response.json()["records"][0].clone();
    let id = record["headers"][0]["value"].take();
    assert_eq!(id.as_str().map(str::len), Some(36));
    let expected = json!({
        "partition": 0, "offset": 4, "timestamp_ms": FIRST_MS + 4_000, "time": "2023-11-14T22:13:24.000Z",
        "value": "4", "headers": [{"key": "message-id", "value": null}],
    });
    assert_eq!(record, expected);
}

/// Goal: the deletion of records fails only those reads that ask for them by offset.
#[tokio::test(flavor = "multi_thread")]
async fn read_without_an_offset_outlasts_a_deletion() {
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes()[0];
    let client = cluster.client().await;
    let admin = client.admin();
    let topic = name("orders");
    create(&client, &topic, 2, 1).await;
    for (value, query) in (0..40).zip(["", "?time=0"].iter().cycle()) {
        publish(node, 1, value).await;
        let deletion = admin.delete_records(&topic, PartitionIndex::new(1), None);
        let reads = tokio::time::timeout(TIMEOUT, async {
            loop {
                let response = look(node, query).await;
                assert_eq!(response.status, 200, "{query}: {}", response.text());
                if offsets(&response).is_empty() {
                    break;
                }
            }
        });
        let (deleted, read) = tokio::join!(deletion, reads);
        deleted.unwrap();
        read.unwrap();
    }
    for query in ["?offset=0-0.1-0", "?partition=1&offset=0"] {
        assert_eq!(look(node, query).await.status, 416, "{query}");
    }
}

/// Goal: invalid reads are refused with an error code.
#[tokio::test(flavor = "multi_thread")]
async fn invalid_reads_are_refused() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    let node = &cluster.nodes()[0];
    publish_a_second_apart(node).await;
    for (query, status, code) in [
        ("?offset=26", 416, "OFFSET_OUT_OF_RANGE"),
        ("?offset=18446744073709551615", 416, "OFFSET_OUT_OF_RANGE"),
        ("?offset=18446744073709551616", 400, "INVALID_ARGUMENT"),
        ("?offset=-1", 400, "INVALID_ARGUMENT"),
        ("?offset=first", 400, "INVALID_ARGUMENT"),
        ("?offset=1&time=1", 400, "INVALID_ARGUMENT"),
        ("?time=yesterday", 400, "INVALID_ARGUMENT"),
        ("?limit=0", 400, "INVALID_ARGUMENT"),
        ("?limit=10001", 400, "INVALID_ARGUMENT"),
        ("?max_bytes=0", 400, "INVALID_ARGUMENT"),
        ("?max_bytes=8388609", 400, "INVALID_ARGUMENT"),
        ("?wait_ms=30001", 400, "INVALID_ARGUMENT"),
        ("?lmit=1", 400, "INVALID_ARGUMENT"),
        ("?partition=1", 404, "UNKNOWN_PARTITION"),
        ("?partition=x", 400, "INVALID_ARGUMENT"),
    ] {
        phase(query);
        assert_problem(&look(node, query).await, status, code);
    }
    let address = node.http_address();
    let missing = get(&address, "/v1/topics/missing/records").await.unwrap();
    assert_problem(&missing, 404, "UNKNOWN_TOPIC");
    let missing = get(&address, "/v1/topics/missing/tail").await.unwrap();
    assert_problem(&missing, 404, "UNKNOWN_TOPIC");
    for (query, status, code) in [
        ("?from=3", 400, "INVALID_ARGUMENT"),
        ("?from=x", 400, "INVALID_ARGUMENT"),
        ("?form=latest", 400, "INVALID_ARGUMENT"),
        ("?partition=1", 404, "UNKNOWN_PARTITION"),
        ("?partition=1&from=0", 404, "UNKNOWN_PARTITION"),
        ("?partition=0&from=26", 416, "OFFSET_OUT_OF_RANGE"),
    ] {
        let path = format!("/v1/topics/orders/tail{query}");
        assert_problem(&get(&address, &path).await.unwrap(), status, code);
    }
}

/// Goal: a read that waits at the end of the log returns as soon as the next record is stored.
#[tokio::test(flavor = "multi_thread")]
async fn a_long_poll_ends_with_the_record_that_it_waits_for() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 3).await;
    let [first, second, third] = cluster.nodes() else {
        panic!("there are three")
    };
    let begun = Instant::now();
    let response = look(second, "?wait_ms=300").await;
    assert!(begun.elapsed() >= Duration::from_millis(300));
    assert_eq!((response.status, offsets(&response)), (200, vec![]));

    let begun = Instant::now();
    let publishing = async {
        // The other reads start to wait during this one.
        look(first, "?wait_ms=500").await;
        publish(first, 0, 1).await;
        begun.elapsed()
    };
    let (one, other, published_after) = tokio::join!(
        look(second, "?offset=0&wait_ms=30000"),
        look(third, "?offset=latest&wait_ms=30000"),
        publishing,
    );
    assert!(begun.elapsed() < published_after + Duration::from_secs(10));
    assert_eq!(offsets(&one), [0]);
    assert_eq!(offsets(&other), [0]);
}

/// Partition and payload of the record in an event.
fn number(event: &ServerEvent) -> (u64, usize) {
    assert_eq!(event.kind, "record", "{event:?}");
    let record: Value = serde_json::from_str(&event.data).unwrap();
    let value = record["value"].as_str().unwrap();
    (
        record["partition"].as_u64().unwrap(),
        value.parse().unwrap(),
    )
}

fn tail_from(last_event_id: &str) -> HttpRequest {
    // `Last-Event-ID` takes precedence over `from`.
    HttpRequest::get("/v1/topics/orders/tail?from=latest").header("Last-Event-ID", last_event_id)
}

/// Goal: a tail returns new records. After its node is killed, it can be continued on another node without missing or
/// repeated records.
#[tokio::test(flavor = "multi_thread")]
async fn interrupted_tail_resumes_on_another_node() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 2, 3).await;
    publish(&cluster.nodes()[0], 0, 1_000).await;
    let mut seen = Vec::new();

    phase("who begins at the end sees only what comes");
    let latest = HttpRequest::get("/v1/topics/orders/tail");
    let address = cluster.nodes()[0].http_address();
    let mut events = EventStream::open(&address, &latest).await.unwrap();
    for value in 0..20 {
        publish(&cluster.nodes()[1], value % 2, value).await;
        let event = events.next().await.unwrap();
        assert_eq!(number(&event), (value as u64 % 2, value));
        seen.push(event);
    }

    phase("the reader goes, and comes back to another node");
    drop(events);
    for value in 20..40 {
        publish(&cluster.nodes()[1], value % 2, value).await;
    }
    let request = tail_from(&seen.last().unwrap().id);
    let address = cluster.nodes()[2].http_address();
    let mut events = EventStream::open(&address, &request).await.unwrap();
    for _ in 0..7 {
        seen.push(events.next().await.unwrap());
    }

    phase("its node is killed");
    let victim = cluster.nodes()[2].id();
    cluster.node_mut(victim).kill();
    while let Ok(event) = events.next().await {
        seen.push(event);
    }
    for value in 40..60 {
        publish(&cluster.nodes()[0], value % 2, value).await;
    }
    let request = tail_from(&seen.last().unwrap().id);
    let address = cluster.nodes()[1].http_address();
    let mut events = EventStream::open(&address, &request).await.unwrap();
    while seen.len() < 60 {
        seen.push(events.next().await.unwrap());
    }
    let numbers: Vec<_> = seen.iter().map(number).collect();
    let all: BTreeSet<_> = numbers.iter().copied().collect();
    let expected: BTreeSet<_> = (0..60).map(|value| (value as u64 % 2, value)).collect();
    assert_eq!(all, expected);
    for partition in 0..2 {
        let of_it = numbers.iter().filter(|(found, _)| *found == partition);
        assert!(of_it.is_sorted(), "{numbers:?}");
    }

    phase("from the beginning, of one partition");
    let earliest = HttpRequest::get("/v1/topics/orders/tail?partition=0&from=earliest");
    let mut events = EventStream::open(&address, &earliest).await.unwrap();
    assert_eq!(number(&events.next().await.unwrap()), (0, 1_000));
    let third = HttpRequest::get("/v1/topics/orders/tail?partition=0&from=3");
    let mut events = EventStream::open(&address, &third).await.unwrap();
    assert_eq!(number(&events.next().await.unwrap()), (0, 4));
}

/// Goal: a tail above the limit is refused with an error. When another tail ends, a new one can start.
#[tokio::test(flavor = "multi_thread")]
async fn closed_tail_frees_its_slot() {
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![("http.tails_max", "1".to_owned())],
    })
    .await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    let address = cluster.nodes()[0].http_address();
    let request = HttpRequest::get("/v1/topics/orders/tail");
    let first = EventStream::open(&address, &request).await.unwrap();
    let refused = ask(&address, &request).await.unwrap();
    assert_problem(&refused, 503, "OVERLOADED");
    assert_eq!(refused.header("retry-after"), Some("1"));
    drop(first);
    until("there is room for another tail", TIMEOUT, async || {
        EventStream::open(&address, &request).await.ok()
    })
    .await;
}
