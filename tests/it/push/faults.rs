//! Push delivery through failures of endpoints and nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_client::admin::{SubscriptionPhase, SubscriptionState};
use flotilla_client::{Client, PartitionIndex, ProducerRecord, Publication, TopicName};
use flotilla_harness::condition::{until, until_none_remain};
use flotilla_harness::endpoint::{Endpoint, Reply};
use flotilla_harness::phase::phase;

use crate::push::delivery::{
    QUICK, TIMEOUT, delivering_node, publish, read, start_cluster, subscription, text,
    wait_for_state,
};
use crate::support::topics::{create, name};

/// Publishes numbers, and returns the acknowledged ones.
async fn publish_numbers(
    client: Client,
    topic: TopicName,
    numbers: std::ops::Range<u32>,
) -> BTreeSet<String> {
    let mut acknowledged = BTreeSet::new();
    let numbers: Vec<_> = numbers.collect();
    for part in numbers.chunks(50) {
        let publications = part.iter().map(|number| {
            let record = ProducerRecord::new(topic.clone(), number.to_string());
            Publication::new(record).message_id(number.to_string())
        });
        let outcomes = client.publish(publications.collect()).await;
        for (number, outcome) in part.iter().zip(outcomes) {
            if outcome.is_ok() {
                acknowledged.insert(number.to_string());
            }
        }
    }
    acknowledged
}

async fn wait_for_accepted(endpoint: &Endpoint, count: usize) {
    until_none_remain("the messages arrive", TIMEOUT, async || {
        count.saturating_sub(endpoint.accepted().len())
    })
    .await;
}

/// Goal: an endpoint responds alternately with 200, 500 and 429 while messages are published, and the delivering node
/// is killed. Every acknowledged message is at the endpoint or in the dead-letter topic, and the next node goes on
/// where the first one has stopped.
#[tokio::test(flavor = "multi_thread")]
async fn no_message_is_lost_when_the_delivering_node_is_killed() {
    const COUNT: u32 = 1_500;
    let mut cluster = start_cluster(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 6, 3).await;
    let is_poison = |text: &str| text.parse::<u32>().unwrap().is_multiple_of(300);
    let endpoint = Endpoint::start(move |request| match request.number % 3 {
        _ if is_poison(&request.text()) => Reply::Status(500),
        0 => Reply::Status(200),
        1 => Reply::Status(500),
        _ => Reply::With(429, "retry-after", "1".to_owned()),
    })
    .await;
    let config = [
        ("backoff_min_ms", "20"),
        ("backoff_max_ms", "200"),
        ("max_attempts", "5"),
    ];
    let new = subscription("billing", &topic, &endpoint, &config);
    client.admin().create_subscription(new).await.unwrap();

    phase("publish, and kill the node that delivers");
    let publishing = tokio::spawn(publish_numbers(client.clone(), topic.clone(), 0..COUNT));
    let half = COUNT as usize / 3;
    wait_for_accepted(&endpoint, half).await;
    let killed = delivering_node(&client, "billing").await;
    cluster.node_mut(killed).kill();
    let before = endpoint.accepted().len();
    phase(format_args!(
        "node {killed} was killed after {before} messages"
    ));
    let acknowledged = publishing.await.unwrap();
    assert!(acknowledged.len() > half);

    phase("every message is somewhere");
    let dead_letters = name("billing_errors");
    let mut letters = BTreeSet::new();
    until_none_remain("all are accounted for", TIMEOUT, async || {
        letters = read(&client, &dead_letters)
            .await
            .iter()
            .map(text)
            .collect();
        let accepted = endpoint.accepted();
        let is_known = |number: &String| accepted.contains_key(number) || letters.contains(number);
        acknowledged
            .iter()
            .filter(|number| !is_known(number))
            .count()
    })
    .await;
    let accepted = endpoint.accepted();
    let repeated = accepted.values().sum::<usize>() - accepted.len();
    let dead = letters.len();
    phase(format_args!(
        "{} acknowledged, {} delivered, {dead} dead letters, {repeated} delivered twice",
        acknowledged.len(),
        accepted.len(),
    ));
    let mut poison = acknowledged.iter().filter(|number| is_poison(number));
    assert!(poison.all(|number| letters.contains(number)));
    // A busy machine can cause further takeovers. Each repeats only the attempts whose outcome was not saved.
    assert!(
        repeated < before,
        "the next node has started from the beginning"
    );
}

/// The accepted messages in the order of their first acceptance, grouped by the value of this header.
fn accepted_by(endpoint: &Endpoint, header: &str) -> BTreeMap<String, Vec<u32>> {
    let (mut accepted, mut known) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
    for request in endpoint.received() {
        if request.is_accepted() && known.insert(request.text()) {
            let number = request.text().parse().unwrap();
            let group = request.header(header).to_owned();
            accepted.entry(group).or_default().push(number);
        }
    }
    accepted
}

/// Goal: the messages of a key or a partition arrive in order, even if some are refused and the delivering node is
/// killed. A message that is always refused does not block other keys or partitions.
#[tokio::test(flavor = "multi_thread")]
async fn order_is_kept_through_retries_and_a_takeover() {
    /// Messages of the blocked partition. There are more of them than a node reads ahead.
    const STUCK_COUNT: u32 = 1_100;
    const OTHER_COUNT: u32 = 300;
    let mut cluster = start_cluster(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 3).await;
    let refuse_stuck = |request: &flotilla_harness::endpoint::Received| {
        let is_stuck = request.header("x-kb-partition") == "0";
        Reply::Status(if is_stuck || request.number.is_multiple_of(7) {
            500
        } else {
            200
        })
    };
    let by_partition = Endpoint::start(refuse_stuck).await;
    let by_key = Endpoint::start(refuse_stuck).await;
    for (name, endpoint, ordering) in [
        ("by-partition", &by_partition, "partition"),
        ("by-key", &by_key, "key"),
    ] {
        let order = [("ordering", ordering), ("max_attempts", "1000")];
        let new = subscription(name, &topic, endpoint, &[&QUICK[..], &order].concat());
        client.admin().create_subscription(new).await.unwrap();
    }

    phase("one partition and its keys are held up");
    let record = |partition: u32, number: u32| {
        ProducerRecord::new(topic.clone(), number.to_string())
            .partition(PartitionIndex::new(partition))
            .key(format!("{partition}-{}", number % 5))
    };
    let stuck = (0..STUCK_COUNT).map(|number| record(0, number));
    publish(&client, stuck.collect()).await;
    let others = STUCK_COUNT..STUCK_COUNT + OTHER_COUNT;
    let others = others.map(|number| record(1 + number % 2, number));
    publish(&client, others.collect()).await;
    for endpoint in [&by_partition, &by_key] {
        wait_for_accepted(endpoint, OTHER_COUNT as usize).await;
    }

    phase("it goes on, and the node that delivers is killed");
    for endpoint in [&by_partition, &by_key] {
        endpoint.decide(|request| Reply::Status(if request.number % 20 == 0 { 500 } else { 200 }));
    }
    until("a part arrives", TIMEOUT, async || {
        let count = (OTHER_COUNT + STUCK_COUNT / 10) as usize;
        (by_partition.accepted().len() >= count).then_some(())
    })
    .await;
    let killed = delivering_node(&client, "by-partition").await;
    cluster.node_mut(killed).kill();
    for (endpoint, header) in [(&by_partition, "x-kb-partition"), (&by_key, "x-kb-key")] {
        wait_for_accepted(endpoint, (STUCK_COUNT + OTHER_COUNT) as usize).await;
        for (group, numbers) in accepted_by(endpoint, header) {
            assert!(numbers.is_sorted(), "{header} {group}: {numbers:?}");
        }
    }
}

/// Goal: an endpoint that does not respond does not delay others, and an endpoint that was down receives all messages
/// when it is available again.
#[tokio::test(flavor = "multi_thread")]
async fn failing_endpoints_are_isolated_and_catch_up() {
    const COUNT: u32 = 500;
    const LARGE_COUNT: usize = 600;
    const LARGE_BYTES: usize = 80 << 10;
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 1).await;
    let hanging = Endpoint::start(|_| Reply::Hang).await;
    let good = Endpoint::accepting().await;
    let down = Endpoint::start(|request| match request.number % 2 {
        0 => Reply::Status(503),
        _ => Reply::CloseHalfWay,
    })
    .await;
    let config = [&QUICK[..], &[("max_attempts", "50")]].concat();
    for (name, endpoint) in [("hanging", &hanging), ("good", &good), ("down", &down)] {
        let new = subscription(name, &topic, endpoint, &config);
        client.admin().create_subscription(new).await.unwrap();
    }
    let acknowledged = publish_numbers(client.clone(), topic, 0..COUNT).await;
    assert_eq!(acknowledged.len(), COUNT as usize);
    until(
        "the good one has everything",
        Duration::from_secs(15),
        async || (good.accepted().len() == COUNT as usize).then_some(()),
    )
    .await;
    let open = hanging.received_count();
    assert!((1..=64).contains(&open), "{open} requests hang");

    phase("the one that is down is left alone until it answers");
    let is_down = |state: &SubscriptionState| {
        state.phase == SubscriptionPhase::BreakerOpen && state.lag_messages == u64::from(COUNT)
    };
    let state = wait_for_state(&client, "down", "down", is_down).await;
    assert_eq!(state.dead_lettered, 0);
    let tried = down.received_count();
    down.decide(|_| Reply::Status(200));
    until("it has everything", TIMEOUT, async || {
        (down.accepted().len() == COUNT as usize).then_some(())
    })
    .await;
    phase(format_args!("caught up after {tried} attempts"));
    assert_eq!(read(&client, &name("down_errors")).await.len(), 0);

    phase("more messages wait for a retry than are kept in memory");
    let large = name("large");
    create(&client, &large, 2, 1).await;
    let second_time = Endpoint::start(|request| {
        Reply::Status(if request.header("x-kb-attempt") == "1" {
            500
        } else {
            200
        })
    })
    .await;
    let pause = [("retry_delays_ms", "1500")];
    let new = subscription("large", &large, &second_time, &pause);
    client.admin().create_subscription(new).await.unwrap();
    let padding = "x".repeat(LARGE_BYTES);
    for part in 0..LARGE_COUNT / 20 {
        let numbers = part * 20..(part + 1) * 20;
        let records = numbers.map(|number| format!("{number} {padding}"));
        let records = records.map(|text| ProducerRecord::new(large.clone(), text));
        publish(&client, records.collect()).await;
    }
    until("all are accepted the second time", TIMEOUT, async || {
        (second_time.received_count() >= 2 * LARGE_COUNT).then_some(())
    })
    .await;
    let accepted = second_time.accepted();
    assert_eq!(accepted.len(), LARGE_COUNT);
    assert!(accepted.values().all(|count| *count == 1));
}
