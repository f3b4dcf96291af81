//! The last node of three serves what it has through every interface, says so, and refuses writes promptly.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::{
    Client, ClientError, ErrorCode, FetchOptions, GroupId, NodeId, Offset, OffsetSpec,
    PartitionName, ProducerRecord, StaleReads,
};
use flotilla_harness::cluster::{CommandOutcome, Node, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use flotilla_harness::text::TextConnection;
use kafka_protocol::messages::MetadataRequest;

use crate::kafka::protocol::{Connection, fetch, start};
use crate::push::delivery::publish;
use crate::support::interfaces::assert_problem;
use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(20);
const MISSING: &str = "nodes 2 and 3 are missing";
const RECORDS: usize = 30;

#[tokio::test(flavor = "multi_thread")]
async fn last_node_serves_its_copy_and_names_the_missing_nodes() {
    let mut cluster = start(3).await;
    let (client, topic) = (cluster.client().await, name("orders"));
    create(&client, &topic, 3, 3).await;
    let record = |number: usize| ProducerRecord::new(topic.clone(), "x").key(number.to_string());
    publish(&client, (0..RECORDS).map(record).collect()).await;
    let offsets = BTreeMap::from([(PartitionName::new(topic.clone(), FIRST), Offset::new(1))]);
    let committed = client.admin().commit_offsets(&billing(), &offsets).await;
    assert!(committed.unwrap()[0].1.is_ok());

    phase("with a majority, no read is marked");
    let last = NodeId::new(1);
    let http = cluster.node(last).http_address();
    let read = get(&http, "/v1/topics/orders/records").await.unwrap();
    assert_eq!(read.json()["records"].as_array().unwrap().len(), RECORDS);
    assert_eq!(read.header("flotilla-may-be-behind"), None);
    let groups = get(&http, "/v1/groups").await.unwrap();
    assert!(groups.text().contains("billing"));
    let mut kafka = Connection::open(&cluster.node(last).kafka_address()).await;
    let all_topics = MetadataRequest::default().with_topics(None);
    kafka.ask(12, &all_topics).await;

    phase("two nodes are lost, and requests that wait for them continue with the copy");
    for gone in [2, 3] {
        cluster.node_mut(NodeId::new(gone)).kill();
    }
    let (admin, stale) = (client.admin(), StaleReads::default());
    let topics = stale.observe(admin.list_topics()).await.unwrap();
    assert_eq!(topics[0].name, topic);
    until("both are reported as missing", TIMEOUT, async || {
        let response = get(&http, "/livez").await.ok()?;
        let missing = response.header("flotilla-no-majority")?;
        missing.contains(MISSING).then_some(())
    })
    .await;
    assert_eq!(stale.get().unwrap().nodes, [2, 3].map(NodeId::new));

    let node = cluster.node(last);
    tokio::join!(
        Box::pin(rust_client_reads(&client)),
        Box::pin(command_line_reads(node)),
        Box::pin(http_and_text_read(node)),
        Box::pin(writes_fail(node)),
    );
    let mut kafka = Connection::open(&node.kafka_address()).await;
    let metadata = kafka.ask(12, &all_topics).await;
    assert_eq!(metadata.brokers.len(), 3, "the others may be a majority");
    for partition in &metadata.topics[0].partitions {
        assert_eq!((partition.error_code, partition.leader_id.0), (0, 1));
    }
    // Clients find the end of a partition by an empty response.
    let topic = &metadata.topics[0];
    let request = fetch(topic, 13, 0).with_max_wait_ms(0);
    let fetched = kafka.ask(13, &request).await;
    let end = fetched.responses[0].partitions[0].high_watermark;
    assert!(end > 0);
    let request = fetch(topic, 13, end).with_max_wait_ms(0);
    let fetched = kafka.ask(13, &request).await;
    assert_eq!(fetched.responses[0].partitions[0].error_code, 0);
}

fn billing() -> GroupId {
    GroupId::parse("billing").unwrap()
}

fn assert_unconfirmed(error: &ClientError) {
    assert_eq!(error.code(), ErrorCode::LeaderNotAvailable, "{error}");
    assert_eq!(error.missing_majority().unwrap().nodes.len(), 2);
}

async fn command(node: &Node, arguments: &[&str], input: &str) -> CommandOutcome {
    let address = node.client_address();
    flotilla(&[&["--bootstrap", &address], arguments].concat(), input).await
}

async fn rust_client_reads(client: &Client) {
    let client = client.with_no_majority_limit(Duration::ZERO);
    let from = |offset| FetchOptions::new(name("orders"), FIRST, OffsetSpec::Offset(offset));
    let fetched = client.fetch(from(Offset::ZERO)).await.unwrap();
    assert!(!fetched.records.is_empty());

    // A copy cannot show that something does not exist.
    let beyond = from(fetched.high_watermark.advance(1));
    assert_unconfirmed(&client.fetch(beyond).await.unwrap_err());
    let (admin, unknown) = (client.admin(), name("unknown"));
    assert_unconfirmed(&admin.describe_topic(&unknown).await.unwrap_err());
    assert_unconfirmed(&admin.list_schemas(&unknown).await.unwrap_err());
    let group = GroupId::parse("unknown").unwrap();
    assert_unconfirmed(&admin.describe_group(&group).await.unwrap_err());

    let confirmed = client.with_confirmed_reads();
    assert_unconfirmed(&confirmed.fetch(from(Offset::ZERO)).await.unwrap_err());
    assert_unconfirmed(&confirmed.admin().list_topics().await.unwrap_err());
}

async fn command_line_reads(node: &Node) {
    let directory = tempfile::tempdir().unwrap();
    let backup = directory.path().join("backup");
    let backup = backup.to_str().unwrap();
    for (arguments, expected) in [
        (&["consume", "orders"][..], "x\n".repeat(RECORDS)),
        (&["group", "list"], "billing".to_owned()),
        (&["export"], "orders".to_owned()),
        (&["backup", backup], format!("records: {RECORDS}")),
        (&["restore", "--check", backup], "may be behind".to_owned()),
    ] {
        let ran = command(node, arguments, "").await;
        assert_eq!(ran.code, Some(0), "{ran:?}");
        assert!(ran.stdout.contains(&expected), "{ran:?}");
        assert!(ran.stderr.contains(MISSING), "{ran:?}");
    }
}

async fn http_and_text_read(node: &Node) {
    let http = node.http_address();
    for path in ["/v1/topics/orders/records", "/v1/topics/orders/search"] {
        let read = get(&http, path).await.unwrap();
        assert_eq!(read.json()["records"].as_array().unwrap().len(), RECORDS);
        let warning = read.header("flotilla-may-be-behind").unwrap();
        assert!(warning.contains(MISSING), "{warning}");
    }
    for path in ["/v1/subscriptions", "/v1/connectors", "/broker/services"] {
        let listed = get(&http, path).await.unwrap();
        assert_eq!(listed.status, 200, "{}", listed.text());
        assert!(listed.header("flotilla-may-be-behind").is_some(), "{path}");
    }
    let cluster = get(&http, "/v1/cluster").await.unwrap().json();
    let headline = cluster["findings"][0]["problem"].as_str().unwrap();
    assert!(
        headline.starts_with("outage, unless only this node is cut off"),
        "{headline}"
    );

    let mut text = TextConnection::open(&node.text_address()).await.unwrap();
    text.writer.write("FETCH orders/0 0\r\n").await.unwrap();
    assert_eq!(text.reader.record().await.unwrap(), (0, b"x".to_vec()));
    let at_end = text.ask("FETCH orders/0 latest\r\n").await.unwrap();
    assert!(at_end.contains(MISSING), "{at_end}");
}

async fn writes_fail(node: &Node) {
    let (http, request) = (
        node.http_address(),
        HttpRequest::post("/publish/orders", "y"),
    );
    let (published, produced, created) = tokio::join!(
        ask(&http, &request),
        command(node, &["produce", "orders"], "y\n"),
        command(node, &["topic", "create", "news"], ""),
    );
    let published = published.unwrap();
    assert_problem(&published, 503, "LEADER_NOT_AVAILABLE");
    assert!(published.text().contains(MISSING), "{}", published.text());
    for ran in [produced, created] {
        assert_ne!(ran.code, Some(0));
        assert!(ran.stderr.contains(MISSING), "{ran:?}");
        assert!(!ran.stderr.contains("--bootstrap"), "{ran:?}");
    }
}
