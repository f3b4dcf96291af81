//! A small node under more load than it has memory for: `make test-memory`.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flotilla_client::{
    Client, ConsumerConfig, NewTopic, OffsetSpec, ProducerConfig, ProducerRecord, Until,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::http::{HttpConnection, HttpRequest};
use flotilla_harness::phase::phase;
use flotilla_harness::text::TextConnection;
use futures::future::BoxFuture;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval};

use super::memory::{CLOSED, RECORD_BYTES, metric, start_filled};
use crate::kafka::protocol::{
    Connection, batch, connect_to_leader, encode, fetch, framed, produce, topic_name,
};
use crate::support::environment::number_from;
use crate::support::topics::{FIRST, name};

/// More than the tail cache holds.
const RECORD_COUNT: u64 = 64;
const FLOOD_PARTITIONS: u32 = 8;
const SILENT_COUNT: usize = 1_000;
/// A slow reader takes this much at each tick: 1.3 MB a second.
const SLOW_READ_BYTES: usize = 64 << 10;
const SLOW_READ_INTERVAL: Duration = Duration::from_millis(50);
/// Each client must make progress in each period of this length.
const PROGRESS_PERIOD: Duration = Duration::from_secs(60);

/// Runs one client until its connection or a request fails.
type Work = fn(Arc<Scene>, Progress) -> BoxFuture<'static, Option<()>>;

struct Scene {
    cluster: Cluster,
    orders: MetadataResponseTopic,
    value: Bytes,
    batch: Bytes,
}

/// The requests that one client has completed.
#[derive(Clone, Default)]
struct Progress(Arc<AtomicU64>);

impl Progress {
    fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn advance(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn offset(&self) -> u64 {
        self.count() % RECORD_COUNT
    }
}

async fn read_kafka(scene: Arc<Scene>, progress: Progress) -> Option<()> {
    let mut connection = Connection::open(&scene.cluster.nodes()[0].kafka_address()).await;
    loop {
        let request = fetch(&scene.orders, 12, progress.offset() as i64).with_max_bytes(50 << 20);
        let response = connection.try_ask(12, &request).await?;
        let records = response.responses[0].partitions[0].records.as_ref();
        records.filter(|records| records.len() > RECORD_BYTES)?;
        progress.advance();
    }
}

async fn read_kafka_slowly(scene: Arc<Scene>, progress: Progress) -> Option<()> {
    let mut stream = TcpStream::connect(scene.cluster.nodes()[0].kafka_address())
        .await
        .ok()?;
    let mut piece = vec![0; SLOW_READ_BYTES];
    loop {
        let request = fetch(&scene.orders, 12, progress.offset() as i64);
        stream
            .write_all(&framed(&encode(12, &request)))
            .await
            .ok()?;
        let mut missing = stream.read_u32().await.ok()? as usize;
        let mut ticks = interval(SLOW_READ_INTERVAL);
        while missing > 0 {
            ticks.tick().await;
            missing -= stream
                .read_exact(&mut piece[..missing.min(SLOW_READ_BYTES)])
                .await
                .ok()?;
        }
        progress.advance();
    }
}

async fn read_grpc(scene: Arc<Scene>, progress: Progress) -> Option<()> {
    let client = Client::connect(scene.cluster.client_config()).await.ok()?;
    let config = ConsumerConfig {
        until: Until::HighWatermark,
        prefetch_bytes: 1 << 20,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config).ok()?;
    consumer.assign(&name("orders"), FIRST, OffsetSpec::Earliest);
    loop {
        consumer.poll(1).await.ok()?.pop()?;
        progress.advance();
    }
}

async fn read_text(scene: Arc<Scene>, progress: Progress) -> Option<()> {
    let mut connection = TextConnection::open(&scene.cluster.nodes()[0].text_address())
        .await
        .ok()?;
    loop {
        connection
            .writer
            .write(format!("FETCH orders {}\n", progress.offset()))
            .await
            .ok()?;
        connection.reader.record().await.ok()?;
        progress.advance();
    }
}

async fn repeat_get(scene: &Scene, progress: &Progress, path: &str) -> Option<()> {
    let mut connection = HttpConnection::open(&scene.cluster.nodes()[0].http_address())
        .await
        .ok()?;
    loop {
        let request = HttpRequest::get(format!("{path}&partition=0&offset={}", progress.offset()));
        connection
            .ask(&request)
            .await
            .ok()
            .filter(|response| response.status == 200)?;
        progress.advance();
    }
}

async fn read_http(scene: Arc<Scene>, progress: Progress) -> Option<()> {
    repeat_get(&scene, &progress, "/v1/topics/orders/records?limit=10").await
}

async fn search(scene: Arc<Scene>, progress: Progress) -> Option<()> {
    repeat_get(&scene, &progress, "/v1/topics/orders/search?text=absent").await
}

async fn write_grpc(scene: Arc<Scene>, progress: Progress) -> Option<()> {
    let client = Client::connect(scene.cluster.client_config()).await.ok()?;
    let producer = client.producer(ProducerConfig::default()).ok()?;
    loop {
        let mut deliveries = Vec::new();
        for _ in 0..4 {
            let record = ProducerRecord::new(name("flood"), scene.value.clone());
            deliveries.push(producer.send(record).await.ok()?);
        }
        for delivery in deliveries {
            delivery.await.ok()?;
            progress.advance();
        }
    }
}

async fn write_kafka(scene: Arc<Scene>, progress: Progress) -> Option<()> {
    let mut connection = Connection::open(&scene.cluster.nodes()[0].kafka_address()).await;
    loop {
        let mut request = produce(&scene.orders, 9, scene.batch.clone());
        request.topic_data[0].name = topic_name("flood");
        request.topic_data[0].partition_data[0].index =
            (progress.count() % u64::from(FLOOD_PARTITIONS)) as i32;
        let response = connection.try_ask(9, &request).await?;
        (response.responses[0].partition_responses[0].error_code == 0)
            .then(|| progress.advance())?;
    }
}

fn peak_mib(process: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kibibytes = line.expect("the node runs").trim().trim_end_matches(" kB");
    kibibytes.parse::<u64>().unwrap() >> 10
}

/// Goal: with 300 readers that are behind, 32 producers of large records, 1,000 silent connections and 10 searches, the
/// resident size of a node stays below its limit, and every client makes progress.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: make test-memory"]
async fn small_node_serves_all_clients_within_its_memory() {
    let memory_mib = number_from("FLOTILLA_TEST_MEMORY_MIB", 512);
    let duration = Duration::from_secs(number_from("FLOTILLA_TEST_MEMORY_SECONDS", 600));
    let cluster = start_filled(memory_mib, RECORD_COUNT).await;
    let flood = NewTopic::new(name("flood")).partitions(FLOOD_PARTITIONS);
    let flood = flood.config("retention_bytes", (32 << 20).to_string());
    cluster
        .client()
        .await
        .admin()
        .create_topic(flood)
        .await
        .unwrap();
    let value = "x".repeat(RECORD_BYTES);
    let scene = Arc::new(Scene {
        orders: connect_to_leader(&cluster).await.1,
        batch: batch(&value),
        value: value.into(),
        cluster,
    });
    let node = &scene.cluster.nodes()[0];
    let mut silent = Vec::new();
    for _ in 0..SILENT_COUNT {
        silent.push(TcpStream::connect(node.kafka_address()).await.unwrap());
    }
    let kinds: [(&str, usize, Work); 8] = [
        ("Kafka readers", 120, |scene, progress| {
            Box::pin(read_kafka(scene, progress))
        }),
        ("slow Kafka readers", 100, |scene, progress| {
            Box::pin(read_kafka_slowly(scene, progress))
        }),
        ("gRPC readers", 60, |scene, progress| {
            Box::pin(read_grpc(scene, progress))
        }),
        ("text readers", 15, |scene, progress| {
            Box::pin(read_text(scene, progress))
        }),
        ("HTTP readers", 5, |scene, progress| {
            Box::pin(read_http(scene, progress))
        }),
        ("searches", 10, |scene, progress| {
            Box::pin(search(scene, progress))
        }),
        ("gRPC producers", 16, |scene, progress| {
            Box::pin(write_grpc(scene, progress))
        }),
        ("Kafka producers", 16, |scene, progress| {
            Box::pin(write_kafka(scene, progress))
        }),
    ];
    let (mut tasks, mut clients) = (JoinSet::<()>::new(), Vec::new());
    for (kind, count, work) in kinds {
        for _ in 0..count {
            let (scene, progress) = (Arc::clone(&scene), Progress::default());
            clients.push((kind, progress.clone(), 0));
            tasks.spawn(async move {
                let mut attempts = interval(Duration::from_millis(200));
                loop {
                    attempts.tick().await;
                    work(Arc::clone(&scene), progress.clone()).await;
                }
            });
        }
    }

    let (mut periods, end) = (
        interval(PROGRESS_PERIOD.min(duration)),
        Instant::now() + duration,
    );
    periods.tick().await;
    while Instant::now() < end - Duration::from_secs(1) {
        periods.tick().await;
        let mut counts: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (kind, progress, before) in &mut clients {
            let now = progress.count();
            counts
                .entry(*kind)
                .or_default()
                .push(now - std::mem::replace(before, now));
        }
        let peak = peak_mib(node.process_id().unwrap());
        phase(format_args!(
            "peak {peak} of {memory_mib} MiB; {} connections closed",
            metric(node, CLOSED).await
        ));
        for (kind, counts) in &counts {
            let (least, sum) = (counts.iter().min().unwrap(), counts.iter().sum::<u64>());
            phase(format_args!(
                "{} {kind}: {sum} requests, at least {least} each",
                counts.len()
            ));
        }
        assert!(peak < memory_mib);
        assert!(
            counts.values().flatten().all(|count| *count > 0),
            "a client made no progress"
        );
    }
    tasks.shutdown().await;
}
