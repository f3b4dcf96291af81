//! HTTP requests as common tools and libraries send them.

use std::io::Write;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use flotilla_client::NewTopic;
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node};
use flotilla_harness::http::{HttpConnection, HttpRequest, HttpResponse, ask, get};
use flotilla_harness::phase::phase;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use crate::support::interfaces::{assert_problem, place, values};
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, create, name};

async fn post(node: &Node, path: &str, headers: &[(&str, &str)], body: &[u8]) -> HttpResponse {
    let request = HttpRequest::post(path, body);
    let request = headers.iter().fold(request, |request, (name, value)| {
        request.header(name, *value)
    });
    ask(&node.http_address(), &request).await.unwrap()
}

async fn read(node: &Node, topic: &str, query: &str) -> Value {
    let path = format!("/v1/topics/{topic}/records{query}");
    let response = get(&node.http_address(), &path).await.unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
    response.json()
}

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::best());
    packed.write_all(text).unwrap();
    packed.finish().unwrap()
}

/// Goal: a compressed body is stored decompressed. A small body that exceeds the limit after decompression is refused.
#[tokio::test(flavor = "multi_thread")]
async fn compressed_bodies_are_unpacked_within_the_limits() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    let node = &cluster.nodes()[0];
    let path = "/publish/orders";
    let coding = [("Content-Encoding", "gzip")];
    let stored = post(node, path, &coding, &gzip(b"{\"order\":1}")).await;
    assert_eq!(stored.status, 200, "{}", stored.text());
    let large = vec![b'x'; 300_000];
    assert_eq!(post(node, path, &coding, &gzip(&large)).await.status, 200);
    let many = "/v1/topics/orders/records";
    let stored = post(node, many, &coding, &gzip(b"[{\"value\":2}]")).await;
    assert_eq!(stored.status, 200, "{}", stored.text());

    phase("what is refused");
    let bomb = gzip(&vec![0; 50 << 20]);
    assert!(bomb.len() < 64 << 10);
    for path in [path, many] {
        let refused = post(node, path, &coding, &bomb).await;
        assert_problem(&refused, 413, "BODY_TOO_LARGE");
        assert!(refused.text().contains("decompressed body has more than"));
        assert_problem(
            &post(node, path, &coding, b"plain").await,
            400,
            "INVALID_ARGUMENT",
        );
        let refused = post(node, path, &[("Content-Encoding", "br")], b"x").await;
        assert_problem(&refused, 415, "UNSUPPORTED_ENCODING");
        let accepted = refused.header("accept-encoding");
        assert_eq!(accepted, Some("gzip, deflate, zstd"));
    }
    let large = String::from_utf8(large).unwrap();
    let stored = values(&client, &name("orders"), FIRST).await;
    assert_eq!(stored, ["{\"order\":1}", &large, "2"]);
}

/// Goal: an idempotency key that was used with a different body is refused, on every node and after a restart. A
/// repeated message ID always refers to the first record, regardless of the body.
#[tokio::test(flavor = "multi_thread")]
async fn an_idempotency_key_belongs_to_one_body() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 2, 3).await;
    let path = "/publish/orders";
    let key = [("Idempotency-Key", "\"order-1\"")];
    let first = post(&cluster.nodes()[0], path, &key, b"one").await;
    assert_eq!(first.json()["duplicate"], false, "{}", first.text());
    for round in ["at once", "after a restart"] {
        phase(round);
        if round != "at once" {
            cluster.kill_all();
            cluster.start_all().await;
        }
        for node in cluster.nodes() {
            let again = post(node, path, &key, b"one").await;
            assert_eq!(again.json()["duplicate"], true, "{}", again.text());
            assert_eq!(place(&again), place(&first));
            let other = post(node, path, &key, b"two").await;
            assert_problem(&other, 422, "IDEMPOTENCY_KEY_REUSED");
            assert_eq!(other.json()["definite"], true);
            let by_id = post(node, path, &[("X-KB-MessageID", "order-1")], b"two").await;
            assert_eq!(by_id.json()["duplicate"], true, "{}", by_id.text());
        }
    }
}

/// Goal: no request is lost on a connection that the client keeps open, although the connection was idle for as long as
/// the headers of a request may take. `http.idle_limit_ms` is longer.
#[tokio::test(flavor = "multi_thread")]
async fn persistent_connections_outlast_the_header_timeout() {
    const HEADER_TIMEOUT: Duration = Duration::from_secs(1);
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![
            ("http.header_timeout_ms", "1000".to_owned()),
            ("http.idle_limit_ms", "75000".to_owned()),
        ],
    })
    .await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    let address = cluster.nodes()[0].http_address();
    let publish = HttpRequest::post("/publish/orders", "x");
    // Around the timeout, at a different moment on each connection.
    let clients = (0..30).map(async |number| {
        let mut connection = HttpConnection::open(&address).await.unwrap();
        let pause = HEADER_TIMEOUT + Duration::from_millis(number) - Duration::from_millis(10);
        for _ in 0..3 {
            // The pause is the subject of this test.
            sleep_until(Instant::now() + pause).await;
            let response = connection.ask(&publish).await.unwrap();
            assert_eq!(response.status, 200, "{}", response.text());
        }
    });
    join_all(clients).await;
    let stored = values(&client, &name("orders"), FIRST).await;
    assert_eq!(stored.len(), 90);
}

/// Goal: an error names the limit that applies, and a request for an unknown topic is refused immediately.
#[tokio::test(flavor = "multi_thread")]
async fn errors_are_immediate_and_name_their_cause() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    let node = &cluster.nodes()[0];
    let body = vec![b'x'; 900_000];
    assert_eq!(post(node, "/publish/orders", &[], &body).await.status, 200);
    let topic = NewTopic::new(name("small")).partitions(1);
    let topic = topic.config("max_record_bytes", "800000");
    client.admin().create_topic_retrying(topic).await.unwrap();
    let refused = post(node, "/publish/small", &[], &body).await;
    assert_problem(&refused, 413, "BODY_TOO_LARGE");
    let text = refused.text();
    assert!(text.contains("is 800000 bytes (max_record_bytes"), "{text}");

    let mut fastest = Duration::MAX;
    for _ in 0..5 {
        let begun = Instant::now();
        let refused = post(node, "/publish/missing", &[], b"x").await;
        assert_problem(&refused, 404, "UNKNOWN_TOPIC");
        fastest = fastest.min(begun.elapsed());
    }
    assert!(fastest < Duration::from_millis(500), "{fastest:?}");

    phase("each refusal is counted once, with its status");
    let counted = get(&node.http_address(), "/metrics").await.unwrap().text();
    let line =
        "flotilla_http_requests_total{method=\"POST\",status=\"404\",outcome=\"UNKNOWN_TOPIC\"} 5";
    assert!(counted.lines().any(|found| found == line), "{counted}");
}

/// Goal: a read without a partition returns the whole topic page by page, and each page can be published again
/// unchanged.
#[tokio::test(flavor = "multi_thread")]
async fn a_whole_topic_is_read_and_published_again() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 3, 1).await;
    create(&client, &name("copy"), 3, 1).await;
    let node = &cluster.nodes()[0];
    let records: Vec<_> = (0..30)
        .map(|number| {
            json!({
                "partition": number % 3, "key": format!("key {number}"), "value": number.to_string(),
                "timestamp_ms": 1_700_000_000_000_i64 + number,
                "headers": [{"key": "bytes", "value_base64": "/w=="}, {"key": "none"}],
            })
        })
        .chain([json!({"partition": 1, "key_base64": "/w==", "value": null})])
        .collect();
    let path = "/v1/topics/orders/records";
    let stored = post(node, path, &[], json!(records).to_string().as_bytes()).await;
    assert_eq!(stored.status, 200, "{}", stored.text());

    let mut count = 0;
    let mut query = "?limit=7".to_owned();
    loop {
        let page = read(node, "orders", &query).await;
        let records = page["records"].as_array().unwrap().len();
        if records == 0 {
            break;
        }
        count += records;
        let body = page.to_string();
        let copied = post(node, "/v1/topics/copy/records", &[], body.as_bytes()).await;
        assert_eq!(copied.status, 200, "{}", copied.text());
        query = format!("?limit=7&offset={}", page["next"].as_str().unwrap());
    }
    assert_eq!(count, 31);
    let [original, copy] = [read(node, "orders", "").await, read(node, "copy", "").await];
    assert_eq!(original["records"], copy["records"]);

    phase("a reader that waits at the end hears of a record in any partition");
    let waiting = format!("{query}&wait_ms=30000");
    let (page, stored) = tokio::join!(
        read(node, "orders", &waiting),
        post(
            node,
            "/publish/orders",
            &[("Flotilla-Partition", "2")],
            b"late"
        ),
    );
    assert_eq!(stored.status, 200);
    assert_eq!(page["records"][0]["value"], "late");
}
