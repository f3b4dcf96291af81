//! Measures the rate of a throttled principal, and what its flood does to the writes of another. `make bench-quotas` runs it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flotilla_client::{
    Client, ConsumerConfig, NewTopic, OffsetSpec, PartitionIndex, ProducerConfig, ProducerRecord,
    Publication, QuotaKind,
};
use flotilla_harness::http::{HttpConnection, HttpRequest};
use flotilla_harness::text::{TextConnection, publication};
use futures::future::{LocalBoxFuture, join_all};
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, interval};

use super::quotas::{Site, Team};
use crate::kafka::protocol::{batch, describe, fetch, produce};
use crate::kafka::security::plain;
use crate::support::topics::name;

const QUOTA: u64 = 1 << 20;
const RECORD_BYTES: usize = 16 << 10;
const PARTITIONS: u32 = 4;
/// The number of connections of a flood, except over gRPC.
const CONNECTIONS: usize = 4;
const PROBE_INTERVAL: Duration = Duration::from_millis(10);

/// It runs for ever, and counts the bytes that have passed.
type Flood<'a> = LocalBoxFuture<'a, ()>;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes 7 minutes: make bench-quotas"]
async fn floods_stay_within_their_quota() {
    let seconds = std::env::var("FLOTILLA_QUOTA_SECONDS").map_or(60, |text| text.parse().unwrap());
    let period = Duration::from_secs(seconds);
    let site = Site::start(1).await;
    let (shop, bank) = (site.team("shop").await, site.team("bank").await);
    for (topic, partitions) in [("orders", 1), ("shop.flood", PARTITIONS), ("bank.probe", 1)] {
        let topic = NewTopic::new(name(topic)).partitions(partitions);
        site.root.admin().create_topic(topic).await.unwrap();
    }
    let quiet = probe_p99(&bank.client, period).await;
    println!("{:<14} {:>10} {:>12}", "flood", "of quota", "p99 of others");
    println!("{:<14} {:>10} {quiet:>12.2?}", "none", "-");

    let (passed, mut wrong) = (AtomicU64::new(0), Vec::new());
    let floods = [
        (
            "gRPC writes",
            QuotaKind::WriteRate,
            grpc_writes(&shop, &passed),
        ),
        (
            "Kafka writes",
            QuotaKind::WriteRate,
            kafka_writes(&site, &shop, &passed),
        ),
        (
            "HTTP writes",
            QuotaKind::WriteRate,
            http_writes(&site, &shop, &passed),
        ),
        (
            "text writes",
            QuotaKind::WriteRate,
            text_writes(&site, &shop, &passed),
        ),
        (
            "gRPC reads",
            QuotaKind::ReadRate,
            grpc_reads(&shop, &passed),
        ),
        (
            "Kafka reads",
            QuotaKind::ReadRate,
            kafka_reads(&site, &shop, &passed),
        ),
    ];
    for (what, kind, flood) in floods {
        // Removing the quota of the flood before also removes its debt.
        site.limit("key:shop", QuotaKind::Partitions, 100).await;
        site.limit("key:shop", kind, QUOTA).await;
        passed.store(0, Ordering::Relaxed);
        let p99 = tokio::select! {
            () = flood => panic!("{what} have ended"),
            p99 = probe_p99(&bank.client, period) => p99,
        };
        let share = passed.load(Ordering::Relaxed) as f64 / (QUOTA * seconds) as f64;
        let factor = p99.div_duration_f64(quiet);
        println!(
            "{what:<14} {:>8.1} % {p99:>12.2?} ({factor:.1}x)",
            100.0 * share
        );
        wrong.extend((!(0.95..=1.05).contains(&share) || factor > 3.0).then_some(what));
    }
    assert!(
        wrong.is_empty(),
        "beyond 5 % of the quota, or 3 times the p99: {wrong:?}"
    );
}

/// The 99th percentile of the latency of small writes.
pub(super) async fn probe_p99(client: &Client, period: Duration) -> Duration {
    let (end, mut ticks, mut latencies) = (
        Instant::now() + period,
        interval(PROBE_INTERVAL),
        Vec::new(),
    );
    while Instant::now() < end {
        ticks.tick().await;
        let started = Instant::now();
        let record = ProducerRecord::new(name("bank.probe"), "probe");
        client.publish_one(Publication::new(record)).await.unwrap();
        latencies.push(started.elapsed());
    }
    latencies.sort();
    latencies[latencies.len() * 99 / 100]
}

fn count(passed: &AtomicU64, bytes: usize) {
    passed.fetch_add(bytes as u64, Ordering::Relaxed);
}

fn on_each_connection<'a>(flood: impl AsyncFn() + 'a) -> Flood<'a> {
    async move { drop(join_all((0..CONNECTIONS).map(|_| flood())).await) }.boxed_local()
}

fn grpc_writes<'a>(team: &'a Team, passed: &'a AtomicU64) -> Flood<'a> {
    Box::pin(async move {
        let producer = team.client.producer(ProducerConfig::default()).unwrap();
        let record = ProducerRecord::new(name("shop.flood"), vec![b'x'; RECORD_BYTES]);
        let sent = futures::stream::repeat(record).then(|record| producer.send(record));
        let stored = sent.map(Result::unwrap).buffer_unordered(1_000);
        let counting =
            stored.for_each(async |stored| count(passed, stored.map(|_| RECORD_BYTES).unwrap()));
        counting.await;
    })
}

fn kafka_writes<'a>(site: &'a Site, team: &'a Team, passed: &'a AtomicU64) -> Flood<'a> {
    on_each_connection(async move || {
        let mut kafka = plain(&site.guarded.cluster, &team.key).await.unwrap();
        let topic = describe(&mut kafka, 12).await;
        let request = produce(&topic, 9, batch(&"x".repeat(RECORD_BYTES)));
        loop {
            let response = kafka.ask(9, &request).await;
            assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
            count(passed, RECORD_BYTES);
        }
    })
}

fn http_writes<'a>(site: &'a Site, team: &'a Team, passed: &'a AtomicU64) -> Flood<'a> {
    on_each_connection(async move || {
        let address = site.guarded.cluster.nodes()[0].http_address();
        let mut connection = HttpConnection::open(&address).await.unwrap();
        let request = HttpRequest::post("/publish/orders", vec![b'x'; RECORD_BYTES]);
        let request = request.header("authorization", format!("Bearer {}", team.key));
        loop {
            assert_eq!(connection.ask(&request).await.unwrap().status, 200);
            count(passed, RECORD_BYTES);
        }
    })
}

fn text_writes<'a>(site: &'a Site, team: &'a Team, passed: &'a AtomicU64) -> Flood<'a> {
    on_each_connection(async move || {
        let address = site.guarded.cluster.nodes()[0].text_address();
        let mut connection = TextConnection::open(&address).await.unwrap();
        connection
            .ask(format!("AUTH {}\r\n", team.key))
            .await
            .unwrap();
        let command = publication("orders", &[b'x'; RECORD_BYTES]);
        loop {
            let line = connection.ask(&command).await.unwrap();
            assert!(!line.starts_with("ERR"), "{line}");
            count(passed, RECORD_BYTES);
        }
    })
}

fn grpc_reads<'a>(team: &'a Team, passed: &'a AtomicU64) -> Flood<'a> {
    Box::pin(async move {
        let mut consumer = team.client.consumer(ConsumerConfig::default()).unwrap();
        consumer.assign(
            &name("orders"),
            PartitionIndex::new(0),
            OffsetSpec::Earliest,
        );
        for partition in (0..PARTITIONS).map(PartitionIndex::new) {
            consumer.assign(&name("shop.flood"), partition, OffsetSpec::Earliest);
        }
        loop {
            let records = consumer.poll(1_000).await.unwrap();
            count(passed, records.len() * RECORD_BYTES);
        }
    })
}

fn kafka_reads<'a>(site: &'a Site, team: &'a Team, passed: &'a AtomicU64) -> Flood<'a> {
    on_each_connection(async move || {
        let mut kafka = plain(&site.guarded.cluster, &team.key).await.unwrap();
        let request = fetch(&describe(&mut kafka, 12).await, 12, 0);
        loop {
            let response = kafka.ask(12, &request).await;
            let records = response.responses[0].partitions[0].records.as_ref();
            count(passed, records.map_or(0, bytes::Bytes::len));
        }
    })
}
