//! Slow or paused consumers do not delay other clients.

use std::time::Duration;

use flotilla_client::{
    Client, ClientConfig, Consumer, ConsumerConfig, OffsetSpec, PartitionIndex, ProducerConfig,
    ProducerRecord, Routing, TopicName, endpoint,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_protocol::v1;
use flotilla_protocol::v1::produce_client::ProduceClient;
use futures::future::join_all;
use futures::stream;
use tokio::time::timeout;

use crate::support::raw_api::record_request;
use crate::support::topics::{FIRST, create, name};

const VALUE_BYTES: usize = 64 << 10;
/// Timeout for one record. It is much longer than a record takes without congestion.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Fills every partition with more data than can be in transit to a consumer.
async fn fill(client: &Client, topic: &TopicName, partitions: u32, records: usize) {
    let producer = client.producer(ProducerConfig::default()).unwrap();
    for _ in 0..records {
        let record = |index| {
            let record = ProducerRecord::new(topic.clone(), vec![7; VALUE_BYTES]);
            record.partition(PartitionIndex::new(index))
        };
        let sent = join_all((0..partitions).map(|index| producer.send(record(index)))).await;
        for delivery in sent {
            delivery.unwrap().await.unwrap();
        }
    }
}

/// A consumer that has received one record and does not poll again.
async fn busy_reader(client: &Client, topic: &TopicName) -> Consumer {
    let config = ConsumerConfig {
        prefetch_bytes: 1 << 20,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config).unwrap();
    let start = OffsetSpec::Earliest;
    consumer.assign_topic(topic, start).await.unwrap();
    assert_eq!(consumer.poll(1).await.unwrap().len(), 1);
    consumer
}

/// Sends records one by one, and waits for each acknowledgement, while unread responses accumulate elsewhere.
async fn send_in_time(client: &Client, topic: &TopicName, partitions: u32) {
    let producer = client.producer(ProducerConfig::default()).unwrap();
    for number in 0..400 {
        let record = ProducerRecord::new(topic.clone(), format!("{number}"));
        let record = record.partition(PartitionIndex::new(number % partitions));
        let delivery = producer.send(record).await.unwrap();
        let delivered = timeout(TIMEOUT, delivery).await;
        delivered.expect("the answer comes").unwrap();
    }
}

/// Goal: an application can produce records between two polls of a consumer on the same client.
#[tokio::test(flavor = "multi_thread")]
async fn paused_fetch_does_not_delay_acknowledgements() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let (orders, invoices) = (name("orders"), name("invoices"));
    create(&client, &orders, 6, 1).await;
    create(&client, &invoices, 1, 1).await;
    fill(&client, &orders, 6, 100).await;
    let mut reader = busy_reader(&client, &orders).await;
    send_in_time(&client, &invoices, 1).await;
    assert!(!reader.poll(1).await.unwrap().is_empty());
}

/// Goal: a consumer reads through a node that fetches the records from other nodes. If the consumer stops polling, the
/// connections between these nodes are not blocked.
#[tokio::test(flavor = "multi_thread")]
async fn paused_reader_does_not_block_its_peer_connection() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let (orders, invoices) = (name("orders"), name("invoices"));
    create(&client, &orders, 12, 1).await;
    create(&client, &invoices, 6, 1).await;
    fill(&client, &orders, 12, 150).await;
    let through_one_node = || ClientConfig {
        routing: Routing::ThroughBootstrap,
        ..ClientConfig::new([cluster.nodes()[0].client_address()])
    };
    let resting = Client::connect(through_one_node()).await.unwrap();
    let mut reader = busy_reader(&resting, &orders).await;

    phase("others go through the same node");
    let other = Client::connect(through_one_node()).await.unwrap();
    send_in_time(&other, &invoices, 6).await;
    let described = timeout(TIMEOUT, other.admin().describe_topic(&orders)).await;
    described.expect("the answer comes").unwrap();
    assert!(!reader.poll(1).await.unwrap().is_empty());
}

/// Goal: a client that never reads the acknowledgements of its records does not block other clients.
#[tokio::test(flavor = "multi_thread")]
async fn stalled_producer_does_not_exhaust_the_produce_budget() {
    let room = ("broker.produce_bytes_in_flight_max", (16 << 20).to_string());
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![room],
    })
    .await;
    let client = cluster.client().await;
    let orders = name("orders");
    create(&client, &orders, 1, 1).await;

    phase("send small records until nobody takes the answers, and large ones behind them");
    let window = 65_535;
    let endpoint = endpoint(&cluster.nodes()[0].client_address(), TIMEOUT).unwrap();
    let endpoint = endpoint
        .initial_stream_window_size(window)
        .initial_connection_window_size(window);
    let topic = orders.clone();
    let requests = stream::iter((0..60_000_u64).map(move |number| {
        let value_bytes = if number < 10_000 { 1 } else { VALUE_BYTES };
        v1::ProduceRequest {
            // Large numbers make the responses larger.
            correlation_id: u64::MAX - number,
            ..record_request(&topic, FIRST, vec![7; value_bytes])
        }
    }));
    let mut silent = ProduceClient::new(endpoint.connect_lazy());
    let unread = silent.produce_stream(requests).await.unwrap();
    let admin = client.admin();
    let (mut end, mut looks) = (None, 0);
    until("no more records come", 3 * TIMEOUT, async || {
        let ends = admin.list_offsets(&orders, &[FIRST], OffsetSpec::Latest);
        let now = ends.await.unwrap()[0].offset.clone().ok();
        looks = if now == end { looks + 1 } else { 0 };
        end = now;
        (looks == 20).then_some(())
    })
    .await;

    phase("others go on");
    send_in_time(&client, &orders, 1).await;
    drop(unread);
}
