//! Measures what an outage and poison messages cost with the default settings. `make bench-outage` runs it.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_client::admin::SubscriptionPhase;
use flotilla_client::{Client, ProducerRecord, TopicName};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Received, Reply};
use flotilla_harness::phase::phase;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::push::delivery::{TIMEOUT, describe, publish, read, start_cluster, subscription, text};
use crate::support::topics::{create, name};

const COUNT: usize = 10_000;
/// Messages are published in batches, 500 each second.
const BATCH: usize = 10;
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
/// One of this many messages is poison.
const POISON_EVERY: usize = 100;
/// A single p99 varies too much.
const ROUNDS: usize = 3;
/// Longer than all pauses of the default policy together.
const RETRIES_TIMEOUT: Duration = Duration::from_secs(600);

fn is_poison(number: usize) -> bool {
    number.is_multiple_of(POISON_EVERY)
}

fn number_of(request: &Received) -> usize {
    request.text().parse().unwrap()
}

async fn subscribe(client: &Client, hook: &str, endpoint: &Endpoint) -> TopicName {
    let topic = name(hook);
    create(client, &topic, 3, 1).await;
    let new = subscription(hook, &topic, endpoint, &[]);
    client.admin().create_subscription(new).await.unwrap();
    until("it delivers", TIMEOUT, async || {
        let state = describe(client, hook).await.state?;
        (state.phase == SubscriptionPhase::Delivering).then_some(())
    })
    .await;
    topic
}

/// Returns the time at which each message was published.
async fn publish_steadily(client: &Client, topic: &TopicName) -> Vec<Instant> {
    let mut ticks = interval(BATCH_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut times = Vec::new();
    while times.len() < COUNT {
        ticks.tick().await;
        let numbers = times.len()..times.len() + BATCH;
        times.resize(numbers.end, Instant::now());
        let record = |number: usize| ProducerRecord::new(topic.clone(), number.to_string());
        publish(client, numbers.map(record).collect()).await;
    }
    times
}

/// The p99 of the time from publication to arrival, of the messages that are never poison.
async fn latency(client: &Client, hook: &str, endpoint: &Endpoint) -> Duration {
    let topic = subscribe(client, hook, endpoint).await;
    let published = publish_steadily(client, &topic).await;
    let mut latencies = until("the good messages have arrived", TIMEOUT, async || {
        let received = endpoint.received().into_iter();
        let good = received.filter(|request| !is_poison(number_of(request)));
        let latencies = good.map(|request| request.at - published[number_of(&request)]);
        let latencies: Vec<_> = latencies.collect();
        (latencies.len() >= COUNT - COUNT / POISON_EVERY).then_some(latencies)
    })
    .await;
    latencies.sort_unstable();
    latencies[latencies.len() * 99 / 100]
}

/// Goal: an endpoint that responds with 500 to everything causes at most 10 dead letters, and gets all other messages afterwards.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes 22 minutes: make bench-outage"]
async fn outage_makes_few_dead_letters() {
    let seconds =
        std::env::var("FLOTILLA_OUTAGE_SECONDS").map_or(600, |text| text.parse().unwrap());
    let duration = Duration::from_secs(seconds);
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let endpoint = Endpoint::start(|_| Reply::Status(500)).await;
    let topic = subscribe(&client, "outage", &endpoint).await;
    let down_at = Instant::now();
    // This is the outage. It lasts longer if publishing does.
    tokio::join!(publish_steadily(&client, &topic), sleep(duration));
    let duration = down_at.elapsed();
    let state = describe(&client, "outage").await.state.unwrap();
    assert_eq!(state.phase, SubscriptionPhase::BreakerOpen, "{state:?}");
    let (requests, back_at) = (endpoint.received_count(), Instant::now());
    endpoint.decide(|_| Reply::Status(200));
    until("nothing waits", 3 * duration + TIMEOUT, async || {
        (describe(&client, "outage").await.state?.lag_messages == 0).then_some(())
    })
    .await;
    let letters = read(&client, &name("outage_errors")).await.len();
    let delivered = endpoint.accepted().len();
    phase(format_args!(
        "500 for {duration:.0?}: {requests} requests, {letters} dead letters, {delivered} of {COUNT} delivered within {:.0?} afterwards",
        back_at.elapsed()
    ));
    assert_eq!(delivered + letters, COUNT);
    assert!(letters <= 10);
}

/// Goal: of messages with 1 % poison, only these become dead letters, and the p99 of the others is at most 1.5 times the usual one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes 10 minutes: make bench-outage"]
async fn poison_messages_delay_no_others() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let refuse = |request: &Received| match is_poison(number_of(request)) {
        true => Reply::Status(500),
        false => Reply::Status(200),
    };

    latency(&client, "warm", &Endpoint::accepting().await).await;
    let (mut ratios, mut endpoints) = (Vec::new(), Vec::new());
    for round in 0..ROUNDS {
        let (clean, picky) = (Endpoint::accepting().await, Endpoint::start(refuse).await);
        let usual = latency(&client, &format!("clean{round}"), &clean).await;
        let poisoned = latency(&client, &format!("poison{round}"), &picky).await;
        phase(format_args!(
            "p99 of good messages: {usual:.1?} alone, {poisoned:.1?} with 1 % poison"
        ));
        ratios.push(poisoned.as_secs_f64() / usual.as_secs_f64());
        endpoints.push(picky);
    }
    ratios.sort_by(f64::total_cmp);
    let ratio = ratios[ROUNDS / 2];
    phase(format_args!("median of the ratios: {ratio:.2}"));

    for hook in (0..endpoints.len()).map(|round| format!("poison{round}")) {
        until("no poison message waits", RETRIES_TIMEOUT, async || {
            (describe(&client, &hook).await.state?.lag_messages == 0).then_some(())
        })
        .await;
        let letters = read(&client, &name(&format!("{hook}_errors"))).await;
        let numbers = letters.iter().map(|letter| text(letter).parse::<usize>());
        let numbers: BTreeSet<_> = numbers.map(Result::unwrap).collect();
        phase(format_args!("1 % poison: {} dead letters", numbers.len()));
        assert!(numbers.into_iter().eq((0..COUNT).step_by(POISON_EVERY)));
    }
    assert!(ratio <= 1.5);
}
