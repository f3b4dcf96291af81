//! Measures what the costliest input within the limits does to the writes of another principal. `make bench-cost` runs it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_client::{Client, NewTopic, ProducerRecord, Publication, WorkName};
use flotilla_harness::http::HttpRequest;
use futures::future::join_all;
use serde_json::json;
use tokio::time::Instant;

use super::quota_floods::probe_p99;
use super::quotas::{Site, Team};
use crate::support::topics::name;

/// The number of costly requests in progress.
const REQUESTS: usize = 8;
/// The unit of the times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

#[derive(Clone, Copy, Debug)]
enum Input {
    Filter,
    Validation,
    Expressions,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes 3 minutes: make bench-cost"]
async fn costly_input_does_not_delay_others() {
    let period = Duration::from_secs(25);
    let site = Site::start(1).await;
    let (shop, bank) = (site.team("shop").await, site.team("bank").await);
    prepare(&site, &shop).await;
    let node = site.guarded.cluster.nodes()[0].process_id().unwrap();
    let (_, idle_cores) = measure(node, &bank.client, period).await;
    let mut wrong = Vec::new();
    for input in [Input::Filter, Input::Validation, Input::Expressions] {
        let sending = (0..REQUESTS).map(async |_| {
            loop {
                send(input, &site, &shop).await;
            }
        });
        let (p99, cores) = tokio::select! {
            _ = join_all(sending) => unreachable!(),
            measured = measure(node, &bank.client, period) => measured,
        };
        let cores = cores - idle_cores;
        let quiet = beside_busy_threads(cores.round() as usize, &bank.client, period).await;
        let factor = p99.div_duration_f64(quiet);
        println!(
            "{input:?} takes {cores:.1} cores: p99 {p99:.2?}, beside busy threads {quiet:.2?} ({factor:.1}x)"
        );
        wrong.extend((factor > 3.0).then_some(input));
    }
    assert!(wrong.is_empty(), "beyond 3 times the p99: {wrong:?}");
}

async fn prepare(site: &Site, shop: &Team) {
    let admin = site.root.admin();
    for topic in ["shop.searched", "shop.validated", "bank.probe"] {
        admin
            .create_topic(NewTopic::new(name(topic)).partitions(1))
            .await
            .unwrap();
    }
    let rule = "key:shop all connector:shop.*".to_owned();
    admin
        .change_access_rules(vec![rule], Vec::new())
        .await
        .unwrap();
    for _ in 0..20 {
        publish_numbers(shop, "shop.searched").await;
    }
    // Only the last branch accepts a number of the payload.
    let branches: Vec<_> = (0..400)
        .rev()
        .map(|minimum| json!({ "minimum": minimum }))
        .collect();
    let schema = json!({ "items": { "anyOf": branches } }).to_string();
    admin
        .register_schema(&name("shop.validated"), &schema, None)
        .await
        .unwrap();
}

async fn publish_numbers(team: &Team, topic: &str) {
    let numbers = format!("[{}0]", "0,".repeat(100_000));
    let record = ProducerRecord::new(name(topic), numbers);
    team.client
        .publish_one(Publication::new(record))
        .await
        .unwrap();
}

async fn send(input: Input, site: &Site, team: &Team) {
    match input {
        Input::Filter => {
            let path = "/v1/topics/shop.searched/search?filter=message.all(a,message.all(b,a==b))";
            let response = site.http(&team.key, HttpRequest::get(path)).await;
            // A principal gets only two searches at a time, and the node asks further ones to retry.
            if response.header("retry-after").is_some() {
                std::future::pending::<()>().await;
            }
            assert!(
                ![401, 403, 404].contains(&response.status),
                "{}",
                response.text()
            );
        }
        Input::Validation => publish_numbers(team, "shop.validated").await,
        Input::Expressions => {
            let properties = [
                ("database.url", "postgres://shop@127.0.0.1/shop".to_owned()),
                ("topic.name.template", "shop.changes".to_owned()),
                ("table.include.list", r"\w{150}".to_owned()),
                ("column.exclude.list", r"\w{150}".to_owned()),
                ("schema.include.list", r"\w{150}".to_owned()),
            ];
            let properties = BTreeMap::from(properties.map(|(key, value)| (key.to_owned(), value)));
            let (admin, connector) = (team.client.admin(), WorkName::parse("shop.costly").unwrap());
            admin
                .create_connector(&connector, properties, true)
                .await
                .unwrap();
        }
    }
}

/// The p99 of the client's writes, and the number of cores that the node uses meanwhile.
async fn measure(node: u32, client: &Client, period: Duration) -> (Duration, f64) {
    let processor_seconds = || {
        let stat = std::fs::read_to_string(format!("/proc/{node}/stat")).unwrap();
        let times = stat
            .rsplit(')')
            .next()
            .unwrap()
            .split_whitespace()
            .skip(11)
            .take(2);
        times
            .map(|ticks| ticks.parse::<f64>().unwrap())
            .sum::<f64>()
            / TICKS_PER_SECOND
    };
    let (started, before) = (Instant::now(), processor_seconds());
    let p99 = probe_p99(client, period).await;
    (
        p99,
        (processor_seconds() - before) / started.elapsed().as_secs_f64(),
    )
}

/// The p99 of a quiet node that has as many cores left.
async fn beside_busy_threads(count: usize, client: &Client, period: Duration) -> Duration {
    static IS_BUSY: AtomicBool = AtomicBool::new(false);
    IS_BUSY.store(true, Ordering::Relaxed);
    let spin = || {
        while IS_BUSY.load(Ordering::Relaxed) {
            std::hint::spin_loop();
        }
    };
    let threads: Vec<_> = (0..count).map(|_| std::thread::spawn(spin)).collect();
    let p99 = probe_p99(client, period).await;
    IS_BUSY.store(false, Ordering::Relaxed);
    for thread in threads {
        thread.join().unwrap();
    }
    p99
}
