//! Third-party gRPC clients with the default settings of their libraries.

use std::time::Duration;

use flotilla_client::{
    Client, ClientConfig, ErrorCode, OffsetSpec, ProducerConfig, ProducerRecord, Routing, TopicName,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use flotilla_harness::text::{TextConnection, publication};
use flotilla_protocol::v1;
use flotilla_protocol::v1::fetch_client::FetchClient;
use serde_json::json;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use crate::support::interfaces::assert_problem;
use crate::support::raw_api::{RawNode, record_request};
use crate::support::topics::{FIRST, create, name};

const RECORDS: usize = 1_000;
const VALUE_BYTES: usize = 6_000;

async fn connect(address: &str, user_agent: Option<&'static str>) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let endpoint = match user_agent {
        Some(user_agent) => endpoint.user_agent(user_agent).unwrap(),
        None => endpoint,
    };
    endpoint.connect().await.unwrap()
}

fn fetch_request(topic: &TopicName, plain_records: bool) -> v1::FetchRequest {
    v1::FetchRequest {
        topic: topic.to_string(),
        start: Some(OffsetSpec::Earliest.into()),
        max_bytes: 8 << 20,
        plain_records,
        ..v1::FetchRequest::default()
    }
}

async fn responses(
    node: &Channel,
    request: v1::FetchRequest,
) -> Result<Vec<v1::FetchResponse>, Status> {
    let mut stream = FetchClient::new(node.clone())
        .fetch(request)
        .await?
        .into_inner();
    let mut responses = Vec::new();
    while let Some(response) = stream.message().await? {
        responses.push(response);
    }
    Ok(responses)
}

/// Goal: a gRPC client with a message limit of 4 MiB can read the records of one large HTTP request from every node.
/// It can do so with and without a decoder for record batches.
#[tokio::test(flavor = "multi_thread")]
async fn client_with_default_limits_can_fetch_a_large_publish() {
    let cluster = Cluster::start(2).await;
    let topic = name("big");
    create(&cluster.client().await, &topic, 1, 1).await;
    let records: Vec<_> = (0..RECORDS)
        .map(|n| json!({ "key": "k", "value": "x".repeat(VALUE_BYTES), "message_id": format!("m{n}") }))
        .collect();
    let request = HttpRequest::post("/v1/topics/big/records", json!(records).to_string());
    let request = request.header("Content-Type", "application/json");
    let response = ask(&cluster.nodes()[0].http_address(), &request)
        .await
        .unwrap();
    assert_eq!(response.status, 200, "{}", response.text());

    for node in cluster.nodes() {
        phase(format_args!("through node {}", node.id()));
        let node = connect(&node.client_address(), None).await;
        let batches = responses(&node, fetch_request(&topic, false))
            .await
            .unwrap();
        assert_eq!(batches.last().unwrap().next_offset, RECORDS as u64);
        assert!(batches.iter().all(|response| response.records.is_empty()));

        let plain = responses(&node, fetch_request(&topic, true)).await.unwrap();
        assert!(plain.iter().all(|response| response.batches.is_empty()));
        let records = plain.into_iter().flat_map(|response| response.records);
        let records: Vec<_> = records.collect();
        assert!(
            records
                .iter()
                .map(|record| record.offset)
                .eq(0..RECORDS as u64)
        );
        assert!(
            records
                .iter()
                .all(|record| record.key.as_deref() == Some(b"k"))
        );
        let bytes = records.iter().flat_map(|record| &record.value);
        assert_eq!(
            bytes.map(bytes::Bytes::len).sum::<usize>(),
            RECORDS * VALUE_BYTES
        );
    }
}

async fn errors_counted(cluster: &Cluster, code: ErrorCode) -> Vec<u64> {
    let counter = format!("flotilla_broker_errors_total{{code=\"{code}\"}} ");
    let mut counted = Vec::new();
    for node in cluster.nodes() {
        let metrics = get(&node.http_address(), "/metrics").await.unwrap().text();
        let count = metrics.lines().find_map(|line| line.strip_prefix(&counter));
        counted.push(count.map_or(0, |count| count.parse().unwrap()));
    }
    counted
}

/// Creates a topic whose schema accepts only numbers.
async fn create_with_schema(cluster: &Cluster) {
    let (client, topic) = (cluster.client().await, name("numbers"));
    create(&client, &topic, 1, 1).await;
    let registered = client
        .admin()
        .register_schema(&topic, r#"{"type":"number"}"#, None)
        .await;
    registered.unwrap();
}

/// Goal: an error of a forwarded call is counted once, by the node that returns it to the client. The format of its
/// details depends on the client.
#[tokio::test(flavor = "multi_thread")]
async fn errors_are_counted_by_the_node_that_responds() {
    let cluster = Cluster::start(2).await;
    let topic = name("orders");
    create(&cluster.client().await, &topic, 1, 1).await;
    let raw = RawNode::of(&cluster.nodes()[0]);
    let leader = raw.leaders(&topic).await[0].unwrap();
    let is_other = |node: &&flotilla_harness::cluster::Node| node.id() != leader;
    let position = cluster
        .nodes()
        .iter()
        .position(|node| is_other(&node))
        .unwrap();
    let asked = &cluster.nodes()[position];

    phase("refused by the leader, told by the other node");
    let mut expected = vec![0; 2];
    let too_large = || record_request(&topic, FIRST, "x".repeat((1 << 20) + 1));
    let refused = RawNode::of(asked).produce(too_large()).await.unwrap_err();
    assert_eq!(refused.code, ErrorCode::BatchTooLarge);
    expected[position] = 1;
    assert_eq!(
        errors_counted(&cluster, ErrorCode::BatchTooLarge).await,
        expected
    );

    phase("on a stream");
    let config = ClientConfig {
        routing: Routing::ThroughBootstrap,
        ..ClientConfig::new([asked.client_address()])
    };
    let client = Client::connect(config).await.unwrap();
    let producer = client.producer(ProducerConfig::default()).unwrap();
    let record = ProducerRecord::new(topic.clone(), "x".repeat((1 << 20) + 1));
    let refused = producer.send(record).await.unwrap().await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::BatchTooLarge);
    expected[position] = 2;
    assert_eq!(
        errors_counted(&cluster, ErrorCode::BatchTooLarge).await,
        expected
    );

    phase("over HTTP and the text protocol, which retry on behalf of their clients");
    create_with_schema(&cluster).await;
    // The leader applies the new schema slightly later than the call that registered it.
    let response = until("refused", Duration::from_secs(10), async || {
        let request = HttpRequest::post("/publish/numbers", "x");
        let response = ask(&asked.http_address(), &request).await.unwrap();
        (response.status != 200).then_some(response)
    });
    let response = response.await;
    assert_problem(&response, 422, "RECORD_INVALID");
    let mut text = TextConnection::open(&asked.text_address()).await.unwrap();
    let response = text.ask(publication("numbers", b"x")).await.unwrap();
    assert!(response.contains("RECORD_INVALID"), "{response}");
    let request = HttpRequest::post(
        "/v1/topics/numbers/records",
        r#"[{"value":"x"},{"value":1},{"value":"y"}]"#,
    );
    let request = request.header("Content-Type", "application/json");
    ask(&asked.http_address(), &request).await.unwrap();
    expected[position] = 4;
    assert_eq!(
        errors_counted(&cluster, ErrorCode::RecordInvalid).await,
        expected
    );

    phase("the details are a google.rpc.Status, except for the first version of our client");
    let unknown = fetch_request(&name("nope"), false);
    let address = asked.client_address();
    let named = connect(&address, Some("example/1")).await;
    let status = responses(&named, unknown.clone()).await.unwrap_err();
    assert_eq!(status.code(), Code::NotFound);
    // The first field is the status code of the call.
    assert!(status.details().starts_with(&[8, Code::NotFound as u8]));
    let nameless = connect(&address, None).await;
    let status = responses(&nameless, unknown).await.unwrap_err();
    assert!(
        status
            .details()
            .starts_with(&[8, v1::ErrorCode::UnknownTopic as u8])
    );
    expected[position] = 2;
    assert_eq!(
        errors_counted(&cluster, ErrorCode::UnknownTopic).await,
        expected
    );
}
