//! A node stays within its memory, and no client takes all memory or all connections from the others.

use std::time::Duration;

use flotilla_client::{
    Client, ErrorCode, FetchOptions, Offset, OffsetSpec, ProducerConfig, ProducerRecord, TopicName,
    endpoint,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{EventStream, HttpConnection, HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use flotilla_harness::text::TextConnection;
use flotilla_protocol::v1::fetch_client::FetchClient;
use flotilla_protocol::{ApiError, v1};
use tokio::net::TcpStream;

use crate::kafka::protocol::{Connection, connect_to_leader, encode, fetch, framed};
use crate::security::access::Guarded;
use crate::support::interfaces::assert_problem;
use crate::support::raw_api::RawNode;
use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const RECORD_BYTES: usize = 900_000;
const USED: &str = r#"flotilla_memory_pool_used_bytes{pool="responses"}"#;
pub(super) const CLOSED: &str = r#"flotilla_memory_closed_connections_total{pool="responses"}"#;

/// One node with this much memory, whose topic `orders` has large records.
pub(super) async fn start_filled(memory_mib: u64, record_count: u64) -> Cluster {
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![
            ("node.memory_bytes_max", (memory_mib << 20).to_string()),
            ("listen.kafka", String::new()),
        ],
    })
    .await;
    let (client, topic) = (cluster.client().await, name("orders"));
    create(&client, &topic, 1, 1).await;
    let producer = client.producer(ProducerConfig::default()).unwrap();
    for _ in 0..record_count {
        let record = ProducerRecord::new(topic.clone(), vec![b'x'; RECORD_BYTES]);
        producer.send(record).await.unwrap().await.unwrap();
    }
    cluster
}

pub(crate) async fn metric(node: &Node, name: &str) -> f64 {
    let metrics = get(&node.http_address(), "/metrics").await.unwrap().text();
    let value = metrics.lines().find_map(|line| line.strip_prefix(name));
    value.map_or(0.0, |value| value.trim().parse().unwrap())
}

async fn read_one(client: &Client, topic: &TopicName, offset: u64) -> usize {
    let options = FetchOptions::new(
        topic.clone(),
        FIRST,
        OffsetSpec::Offset(Offset::new(offset)),
    );
    let mut fetched = client.fetch(options).await.unwrap();
    fetched.records.remove(0).value.unwrap().len()
}

/// Goal: responses that clients do not read count against the budget, on each interface. When others need the memory, these
/// clients lose their connections, and the node reports it.
#[tokio::test(flavor = "multi_thread")]
async fn stalled_readers_give_their_memory_to_others() {
    let cluster = start_filled(128, 2).await;
    let (node, client) = (&cluster.nodes()[0], cluster.client().await);
    let (mut kafka, described) = connect_to_leader(&cluster).await;
    let kafka_fetch = framed(&encode(12, &fetch(&described, 12, 0)));
    let wait_until_held = async |count: usize| {
        until("the responses are counted", TIMEOUT, async || {
            (metric(node, USED).await >= (count * RECORD_BYTES) as f64).then_some(())
        })
        .await;
    };

    phase("a client of each interface stops reading");
    kafka.send(&kafka_fetch).await;
    let mut text = TextConnection::open(&node.text_address()).await.unwrap();
    text.writer.write("FETCH orders 0\n").await.unwrap();
    let mut http = HttpConnection::open(&node.http_address()).await.unwrap();
    let request = b"GET /v1/topics/orders/records HTTP/1.1\r\nhost: localhost\r\n\r\n";
    http.write(request).await.unwrap();
    let narrow = endpoint(&node.client_address(), TIMEOUT).unwrap();
    let narrow = narrow.initial_stream_window_size(65_535).connect_lazy();
    let request = v1::FetchRequest {
        topic: "orders".to_owned(),
        start: Some(OffsetSpec::Earliest.into()),
        max_records: Some(1),
        ..v1::FetchRequest::default()
    };
    let mut grpc = FetchClient::new(narrow);
    let unread = grpc.fetch(request).await.unwrap();
    wait_until_held(4).await;

    phase("more of them than there is memory for");
    let mut stalled = Vec::new();
    for _ in 0..24 {
        let mut connection = Connection::open(&node.kafka_address()).await;
        connection.send(&kafka_fetch).await;
        stalled.push(connection);
    }
    until("connections are closed", TIMEOUT, async || {
        (metric(node, CLOSED).await > 0.0).then_some(())
    })
    .await;
    assert_eq!(read_one(&client, &name("orders"), 1).await, RECORD_BYTES);
    let doctor = flotilla(&["doctor", &cluster.bootstrap_argument()], "").await;
    assert!(
        doctor.stdout.contains("memory pool responses"),
        "{doctor:?}"
    );

    phase("all memory comes back");
    drop((stalled, kafka, text, http, grpc, unread));
    until("no memory is held", TIMEOUT, async || {
        (metric(node, USED).await == 0.0).then_some(())
    })
    .await;
}

/// Goal: HTTP readers take turns if their records do not fit into memory together, and each gets every record once.
#[tokio::test(flavor = "multi_thread")]
async fn http_readers_wait_for_memory() {
    const WAITING: &str = r#"flotilla_memory_pool_waiting_requests{pool="http_records"}"#;
    let cluster = start_filled(128, 2).await;
    let node = &cluster.nodes()[0];
    let address = node.http_address();
    let tail = HttpRequest::get("/v1/topics/orders/tail?from=earliest");
    let mut stalled = Vec::new();
    for _ in 0..8 {
        let mut connection = HttpConnection::open(&address).await.unwrap();
        let request = b"GET /v1/topics/orders/records HTTP/1.1\r\nhost: localhost\r\n\r\n";
        connection.write(request).await.unwrap();
        stalled.push(connection);
    }
    until("readers wait", TIMEOUT, async || {
        (metric(node, WAITING).await > 0.0).then_some(())
    })
    .await;
    let follow = async {
        let mut events = EventStream::open(&address, &tail).await.unwrap();
        drop(stalled);
        let mut ids: Vec<String> = Vec::new();
        while ids.last().is_none_or(|id| id != "0-2") {
            let event = events.next().await.unwrap();
            ids.extend((event.kind == "record").then_some(event.id));
        }
        ids
    };
    let read = get(&address, "/v1/topics/orders/records?offset=0-1");
    let (ids, read) = tokio::join!(follow, read);
    assert_eq!(ids, ["0-1", "0-2"]);
    let read = read.unwrap().json();
    assert_eq!(
        (&read["records"][0]["offset"], &read["next"]),
        (&1.into(), &"0-2".into())
    );
}

#[tokio::test]
async fn a_node_with_too_little_memory_does_not_start() {
    let arguments = [
        "server",
        "--check-config",
        "--set",
        "node.memory_bytes_max=8MiB",
    ];
    let refused = flotilla(&arguments, "").await;
    assert_eq!(refused.code, Some(2), "{refused:?}");
    assert!(refused.stderr.contains("128 MiB"), "{refused:?}");
}

/// Goal: while one client holds all connections of the ports and of their reserves, administrators and health checks from the
/// same address get in. Other callers are told that the port is full.
#[tokio::test(flavor = "multi_thread")]
async fn administrators_connect_to_full_ports() {
    let limits = [
        ("broker.connections_max", "32"),
        ("http.connections_max", "32"),
        ("text.connections_max", "32"),
    ];
    let guarded = Guarded::start_with(1, &limits).await;
    let (node, administrator) = (&guarded.cluster.nodes()[0], &guarded.administrator);
    let first = guarded.client(administrator).await.unwrap();
    let team = first.admin().create_key("team").await.unwrap();
    let mut held = Vec::new();
    for address in [
        node.client_address(),
        node.http_address(),
        node.text_address(),
    ] {
        for _ in 0..50 {
            held.push(TcpStream::connect(&address).await.unwrap());
        }
    }

    phase("gRPC");
    let late = guarded.client(administrator).await.unwrap();
    late.admin().list_topics().await.unwrap();
    let mut request = tonic::Request::new(v1::ListTopicsRequest::default());
    let bearer = format!("Bearer {team}").parse().unwrap();
    request.metadata_mut().insert("authorization", bearer);
    let refused = RawNode::of(node).topics().list_topics(request).await;
    let refused = ApiError::from_status(&refused.unwrap_err());
    assert_eq!(refused.code, ErrorCode::Overloaded, "{refused}");

    phase("HTTP");
    let address = node.http_address();
    assert_eq!(get(&address, "/readyz").await.unwrap().status, 200);
    let list =
        |key: &str| HttpRequest::get("/v1/topics").header("authorization", format!("Bearer {key}"));
    assert_eq!(
        ask(&address, &list(administrator)).await.unwrap().status,
        200
    );
    assert_problem(
        &ask(&address, &list(&team)).await.unwrap(),
        503,
        "OVERLOADED",
    );

    phase("text");
    for (key, expected) in [(administrator, "OK"), (&team, "which is the limit")] {
        let mut text = TextConnection::open(&node.text_address()).await.unwrap();
        let response = text.ask(format!("AUTH {key}\n")).await.unwrap();
        assert!(response.contains(expected), "{response}");
    }
}
