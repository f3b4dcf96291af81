//! A request costs no more than its size warrants, and a connection without credentials gets kilobytes.

use flotilla_client::{Client, ErrorCode, NewTopic, ProducerRecord, Publication};
use flotilla_harness::cluster::Node;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use flotilla_harness::text::{TextConnection, publication};
use flotilla_protocol::v1;
use flotilla_protocol::v1::access_client::AccessClient;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use tonic::{Code, Request};

use crate::kafka::protocol::{Connection, text, topic_name};
use crate::kafka::security::scram;
use crate::security::access::Guarded;
use crate::support::raw_api::RawNode;
use crate::support::topics::name;

const LARGE_BYTES: usize = 300 << 10;
const INVALID_REQUEST: i16 = 42;

#[tokio::test(flavor = "multi_thread")]
async fn requests_have_a_bounded_cost() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let (node, key) = (&guarded.cluster.nodes()[0], &guarded.administrator);
    let client = guarded.client(key).await.unwrap();
    let topic = NewTopic::new(name("orders")).partitions(5);
    client.admin().create_topic(topic).await.unwrap();

    large_requests_need_credentials(node, key).await;
    let kafka = scram(&guarded.cluster, 256, "bootstrap", key).await;
    kafka_describes_a_repeated_name_once(kafka.unwrap(), node).await;
    grpc_refuses_what_multiplies(node, key).await;
    connectors_have_limits(&client).await;

    phase("a large record is the first request of its connections");
    let record = ProducerRecord::new(name("orders"), vec![b'x'; LARGE_BYTES]);
    let fresh = guarded.client(key).await.unwrap();
    fresh.publish_one(Publication::new(record)).await.unwrap();

    phase("the refusal of a long endpoint names the limit");
    let endpoint = format!("{:x<2049}", "http://127.0.0.1/");
    let body = serde_json::json!({"name": "hook", "topic": "orders", "endpoint": endpoint});
    let request = HttpRequest::post("/v1/subscriptions", body.to_string());
    let request = request.header("authorization", format!("Bearer {key}"));
    let refusal = ask(&node.http_address(), &request).await.unwrap().text();
    assert!(refusal.contains("2048 bytes"), "{refusal}");
}

async fn large_requests_need_credentials(node: &Node, key: &str) {
    phase("Kafka closes the connection at the length of the request");
    let mut kafka = Connection::open(&node.kafka_address()).await;
    kafka.send(&(LARGE_BYTES as u32).to_be_bytes()).await;
    assert_eq!(kafka.frame().await, None);
    node.wait_for_log("65536 are allowed before it has authenticated")
        .await;

    phase("the text protocol discards the payload");
    let large = publication("orders", &[b'x'; LARGE_BYTES]);
    let mut lines = TextConnection::open(&node.text_address()).await.unwrap();
    let refusal = lines.ask(&large).await.unwrap();
    assert!(refusal.contains("send AUTH"), "{refusal}");
    lines.ask(format!("AUTH {key}\n")).await.unwrap();
    let stored = lines.ask(&large).await.unwrap();
    assert!(stored.starts_with("OK"), "{stored}");

    phase("gRPC reads a call that needs no credentials only after another one has had some");
    let explain = async |raw: &RawNode| {
        let token = "x".repeat(LARGE_BYTES);
        let mut access = AccessClient::new(raw.channel());
        access
            .explain_token(v1::ExplainTokenRequest { token })
            .await
    };
    let describe = v1::DescribeTopicsRequest::default;
    let raw = RawNode::of(node);
    let refused = raw.topics().describe_topics(describe()).await;
    assert_eq!(refused.unwrap_err().code(), Code::Unauthenticated);
    assert!(explain(&raw).await.is_err());
    let raw = RawNode::of(node);
    let described = raw
        .topics()
        .describe_topics(with_key(describe(), key))
        .await;
    described.unwrap();
    explain(&raw).await.unwrap();
}

async fn kafka_describes_a_repeated_name_once(mut kafka: Connection, node: &Node) {
    phase("Kafka answers a repeated name once");
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name("orders")));
    let request = wire::MetadataRequest::default().with_topics(Some(vec![topic; 10_000]));
    assert_eq!(kafka.ask(4, &request).await.topics.len(), 1);

    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("orders"));
    let request = wire::DescribeConfigsRequest::default().with_resources(vec![resource; 100]);
    assert_eq!(kafka.ask(4, &request).await.results.len(), 1);

    let topic = OffsetFetchRequestTopic::default()
        .with_name(topic_name("orders"))
        .with_partition_indexes(vec![0, 1, 0]);
    let request = wire::OffsetFetchRequest::default()
        .with_group_id(text("billing").into())
        .with_topics(Some(vec![topic; 100]));
    let topics = kafka.ask(5, &request).await.topics;
    assert_eq!((topics.len(), topics[0].partitions.len()), (1, 2));

    let partitions = [-1, -1, 5].map(|time| ListOffsetsPartition::default().with_timestamp(time));
    let topic = ListOffsetsTopic::default()
        .with_name(topic_name("orders"))
        .with_partitions(partitions.into());
    let request = wire::ListOffsetsRequest::default().with_topics(vec![topic; 100]);
    let listed = kafka.ask(4, &request).await.topics.remove(0).partitions;
    assert_eq!((listed.len(), listed[1].error_code), (2, INVALID_REQUEST));

    phase("the log names the limit of items");
    let request =
        wire::DeleteGroupsRequest::default().with_groups_names(vec![text("").into(); 250_001]);
    assert!(kafka.try_ask(2, &request).await.is_none());
    node.wait_for_log("more than 250000 items").await;
}

async fn grpc_refuses_what_multiplies(node: &Node, key: &str) {
    phase("gRPC refuses many repeats, and too many items");
    let describe = async |count| {
        let request = v1::DescribeTopicsRequest {
            names: vec!["orders".to_owned(); count],
        };
        let mut topics = RawNode::of(node).topics();
        topics.describe_topics(with_key(request, key)).await
    };
    assert_eq!(describe(2).await.unwrap().into_inner().topics.len(), 2);
    for (count, limit) in [(1_000, "4096 partitions"), (250_001, "250000 items")] {
        let refusal = describe(count).await.unwrap_err();
        assert!(refusal.message().contains(limit), "{refusal}");
    }
}

async fn connectors_have_limits(client: &Client) {
    phase("a connector is refused before its expressions are compiled");
    let connector = flotilla_client::WorkName::parse("shop").unwrap();
    for (property, value, limit) in [
        (
            "table.include.list",
            vec![r"\w{90}"; 500].join(","),
            "32 MiB",
        ),
        ("transforms", vec!["a"; 65].join(","), "the limit is 64"),
        (
            "column.mask.with.4000000000.chars",
            "a.b.c".to_owned(),
            "65536",
        ),
    ] {
        let (admin, properties) = (client.admin(), [(property.to_owned(), value)].into());
        let refusal = admin.create_connector(&connector, properties, true).await;
        let refusal = refusal.unwrap_err();
        assert_eq!(refusal.code(), ErrorCode::ConfigInvalid);
        assert!(refusal.to_string().contains(limit), "{refusal}");
    }
}

fn with_key<T>(message: T, key: &str) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("Bearer {key}").parse().unwrap();
    request.metadata_mut().insert("authorization", value);
    request
}
