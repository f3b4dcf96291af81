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

/// Returns the number of dead letters.
async fn outage(client: &Client, duration: Duration) -> usize {
    let endpoint = Endpoint::start(|_| Reply::Status(500)).await;
    let topic = subscribe(client, "outage", &endpoint).await;
    // This is the outage.
    tokio::join!(publish_steadily(client, &topic), sleep(duration));
    let state = describe(client, "outage").await.state.unwrap();
    assert_eq!(state.phase, SubscriptionPhase::BreakerOpen, "{state:?}");
    let (requests, back_at) = (endpoint.received_count(), Instant::now());
    endpoint.decide(|_| Reply::Status(200));
    until("nothing waits", 3 * duration + TIMEOUT, async || {
        (describe(client, "outage").await.state?.lag_messages == 0).then_some(())
    })
    .await;
    let letters = read(client, &name("outage_errors")).await.len();
    let delivered = endpoint.accepted().len();
    phase(format_args!(
        "500 for {duration:?}: {requests} requests, {letters} dead letters, {delivered} of {COUNT} delivered within {:.0?} afterwards",
        back_at.elapsed()
    ));
    assert_eq!(delivered + letters, COUNT);
    letters
}

/// Goal: an endpoint that responds with 500 to everything causes at most 10 dead letters. Of messages with 1 % poison, only these
/// become dead letters, and the p99 of the others is at most 1.5 times the usual one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes 20 minutes: make bench-outage"]
async fn outage_and_poison_messages_cost_little() {
    let seconds =
        std::env::var("FLOTILLA_OUTAGE_SECONDS").map_or(600, |text| text.parse().unwrap());
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;

    latency(&client, "warm", &Endpoint::accepting().await).await;
    let usual = latency(&client, "clean", &Endpoint::accepting().await).await;
    let refuse = |request: &Received| match is_poison(number_of(request)) {
        true => Reply::Status(500),
        false => Reply::Status(200),
    };
    let picky = Endpoint::start(refuse).await;
    let poisoned = latency(&client, "poison", &picky).await;
    let ratio = poisoned.as_secs_f64() / usual.as_secs_f64();
    phase(format_args!(
        "p99 of good messages: {usual:.1?} alone, {poisoned:.1?} with 1 % poison, {ratio:.2} times"
    ));

    let outage_letters = outage(&client, Duration::from_secs(seconds)).await;

    until("no poison message waits", RETRIES_TIMEOUT, async || {
        (describe(&client, "poison").await.state?.lag_messages == 0).then_some(())
    })
    .await;
    let letters = read(&client, &name("poison_errors")).await;
    let letters = letters
        .iter()
        .map(|letter| text(letter).parse::<usize>().unwrap());
    let letters: BTreeSet<_> = letters.collect();
    phase(format_args!("1 % poison: {} dead letters", letters.len()));
    assert!(letters.into_iter().eq((0..COUNT).step_by(POISON_EVERY)));
    assert!(outage_letters <= 10 && ratio <= 1.5);
}
