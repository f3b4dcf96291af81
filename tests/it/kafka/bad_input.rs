//! Bad input at the port for Kafka's clients gets Kafka's error, the log names its cause, and other clients notice nothing.

use std::time::Duration;

use bytes::Buf;
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;

use crate::kafka::protocol::{
    Connection, batch, connect_to_leader, encode, fetch, framed, produce, start, text, topic_name,
};
use crate::log::bad_batches::{ATTRIBUTES, CHECKSUM, MAGIC, bomb, forged};

const TIMEOUT: Duration = Duration::from_secs(30);
const CORRUPT_MESSAGE: i16 = 2;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const MESSAGE_TOO_LARGE: i16 = 10;
const UNSUPPORTED_VERSION: i16 = 35;
const UNSUPPORTED_FOR_MESSAGE_FORMAT: i16 = 43;
const GROUP_ID_NOT_FOUND: i16 = 69;
const UNSUPPORTED_COMPRESSION_TYPE: i16 = 76;

async fn wait_for_log(cluster: &Cluster, cause: &str) {
    let is_logged = async || cluster.nodes()[0].log().contains(cause).then_some(());
    until(&format!("the log has {cause:?}"), TIMEOUT, is_logged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_close_only_their_connection() {
    let cluster = start(1).await;
    let address = cluster.nodes()[0].kafka_address();
    let mut other = Connection::open(&address).await;
    let produce_of_2016 = framed(&[0, 0, 0, 2, 0, 0, 0, 1, 0xff, 0xff]);
    let countless_topics = framed(&[0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff]);
    for (sent, cause) in [
        (&b"GET / HTTP/1.1\r\n\r\n"[..], "it sends HTTP"),
        (&[0x16, 3, 1, 2, 0, 1, 0, 1], "it sends TLS"),
        (&[0x7f, 0xff, 0xff, 0xff, 0], "2147483647 bytes"),
        (&produce_of_2016, "version 2 of Produce"),
        (&countless_topics, "does not follow Kafka's protocol"),
    ] {
        let mut connection = Connection::open(&address).await;
        connection.send(sent).await;
        assert_eq!(connection.frame().await, None);
        wait_for_log(&cluster, cause).await;
    }

    phase("a version that only later clients know");
    let mut connection = Connection::open(&address).await;
    connection
        .send(&framed(&[0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff]))
        .await;
    let mut response = connection.frame().await.unwrap();
    assert_eq!(
        (response.get_i32(), response.get_i16()),
        (7, UNSUPPORTED_VERSION)
    );
    assert!(response.get_i32() > 10, "the versions of this node");

    let versions = other.ask(4, &wire::ApiVersionsRequest::default()).await;
    assert_eq!(versions.error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_without_tls_is_named_in_the_log() {
    let options = ClusterOptions {
        node_count: 1,
        settings: vec![("listen.kafka", String::new())],
    };
    let cluster = Cluster::start_encrypted(options, &[]).await;
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    assert_eq!(
        connection
            .try_ask(3, &wire::ApiVersionsRequest::default())
            .await,
        None
    );
    wait_for_log(&cluster, "security.protocol=SSL").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_batches_and_unknown_names_get_kafkas_errors() {
    let cluster = start(1).await;
    let (mut leader, topic) = connect_to_leader(&cluster).await;
    let good = || batch("good").to_vec();
    for (records, error, cause) in [
        (
            forged(good(), MAGIC, &[1]),
            UNSUPPORTED_FOR_MESSAGE_FORMAT,
            "message format 2",
        ),
        (
            forged(good(), CHECKSUM, &[1, 2, 3, 4]),
            CORRUPT_MESSAGE,
            "checksum",
        ),
        (
            forged(good(), ATTRIBUTES, &[0, 7]),
            UNSUPPORTED_COMPRESSION_TYPE,
            "codec",
        ),
        (bomb(), MESSAGE_TOO_LARGE, "decompress"),
    ] {
        let mut response = leader.ask(9, &produce(&topic, 9, records.into())).await;
        let refused = response.responses[0].partition_responses.remove(0);
        assert_eq!(refused.error_code, error, "{refused:?}");
        assert!(refused.error_message.unwrap().contains(cause), "{cause}");
        wait_for_log(&cluster, cause).await;
    }
    let stored = leader.ask(9, &produce(&topic, 9, batch("good"))).await;
    assert_eq!(stored.responses[0].partition_responses[0].base_offset, 0);

    phase("a name that differs in case is another topic");
    let wanted = MetadataRequestTopic::default().with_name(Some(topic_name("Orders")));
    let request = wire::MetadataRequest::default()
        .with_topics(Some(vec![wanted]))
        .with_allow_auto_topic_creation(false);
    assert_eq!(
        leader.ask(12, &request).await.topics[0].error_code,
        UNKNOWN_TOPIC_OR_PARTITION
    );
    wait_for_log(&cluster, "differs only in case").await;

    phase("an unknown group");
    let request =
        wire::DeleteGroupsRequest::default().with_groups_names(vec![text("nobody").into()]);
    until("the coordinator answers", TIMEOUT, async || {
        (leader.ask(2, &request).await.results[0].error_code == GROUP_ID_NOT_FOUND).then_some(())
    })
    .await;
    wait_for_log(&cluster, "an unknown group").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_client_does_not_delay_others() {
    let cluster = start(1).await;
    let (mut leader, topic) = connect_to_leader(&cluster).await;
    let large = "x".repeat(500_000);
    leader.ask(9, &produce(&topic, 9, batch(&large))).await;
    // The responses would have 250 MB.
    let mut deaf = connect_to_leader(&cluster).await.0;
    deaf.send(&framed(&encode(12, &fetch(&topic, 12, 0))).repeat(500))
        .await;
    for offset in 1..=20 {
        leader.ask(9, &produce(&topic, 9, batch("small"))).await;
        let read = leader.ask(12, &fetch(&topic, 12, offset)).await;
        assert_eq!(read.responses[0].partitions[0].high_watermark, offset + 1);
    }
    let metrics = flotilla_harness::http::HttpRequest::get("/metrics");
    let metrics = flotilla_harness::http::ask(&cluster.nodes()[0].http_address(), &metrics).await;
    let metrics = metrics.unwrap().text();
    let mut lines = metrics.lines();
    let count = lines
        .find_map(|line| line.strip_prefix("flotilla_kafka_requests_total{request=\"Fetch\"} "));
    let count: u32 = count.unwrap().parse().unwrap();
    assert!(count < 150, "{count} requests were read");
}
