//! One run: chooses the settings from the seed, starts all parts, and waits until the queue is empty.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::internal::watch_owned_subscriptions;
use flotilla_client::{Client, DeliveryOrder, Offset, PartitionIndex, progress_topic};
use flotilla_worker::{Incarnation, Journal, JournalPlace};
use rand::RngExt;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::cluster::{Cluster, TOPIC};
use super::history::History;
use super::owners::{Directory, Owners};
use super::services::connect;
use super::timeline::{FAULTS_END_MS, Timeline, wait_ms};
use super::worker::{LEASE_MS, Worker};
use crate::context::OwnedSubscription;
use crate::progress::{Ledger, MessagePlace, Origin, Source};

const RECORD_COUNT: u64 = 60;
/// The queue must be empty at this time.
const END_MS: u64 = FAULTS_END_MS + 60_000;

/// Odd seeds have order by key.
pub(super) fn simulate(seed: u64) -> History {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    // A panic names the thread, and so the seed.
    let thread = std::thread::Builder::new().name(format!("seed {seed}"));
    let thread = thread.spawn(move || runtime.block_on(Box::pin(run(seed))));
    thread.unwrap().join().unwrap()
}

async fn run(seed: u64) -> History {
    let timeline = Timeline::start(seed);
    let mut random = timeline.random("settings");
    let cluster = Cluster::new(timeline, random.random_range(1..=3));
    let client = connect(&cluster, watch::channel(true).1).await;
    let listed = watch_owned_subscriptions(&client.admin(), 0, Duration::ZERO).await;
    let mut subscription = listed.unwrap().1.remove(0);
    let is_ordered_by_key = seed % 2 == 1;
    let config = &mut subscription.work.config;
    if is_ordered_by_key {
        config.ordering = DeliveryOrder::Key;
    }
    config.attempt_timeout = Duration::from_millis(LEASE_MS);
    config.max_per_second = random.random_bool(0.2).then_some(20);
    // Fixed delays have no jitter. Their number limits the attempts.
    config.retry_delays = [0, 300, 50, 700].map(Duration::from_millis).into();
    config.retry_delays.truncate(random.random_range(1..=4));

    let directory = Directory::default();
    let mut workers = JoinSet::new();
    for number in 0..random.random_range(2..=6) {
        workers.spawn(Worker::new(number, Arc::clone(&cluster), Arc::clone(&directory)).run());
    }
    let (_configured, configuration) = watch::channel(subscription.clone());
    let owners = Owners {
        cluster: Arc::clone(&cluster),
        subscription: configuration,
        directory,
    };
    let (owner, ()) = tokio::join!(owners.run_with_faults(), publish(&cluster));

    let mut is_drained = false;
    while !is_drained && timeline.now_ms() < END_MS {
        wait_ms(LEASE_MS).await;
        is_drained = is_all_finished(&cluster, &client, &subscription).await;
    }
    owner.kill().await;
    assert!(workers.try_join_next().is_none(), "a worker has panicked");
    History {
        is_ordered_by_key,
        is_drained,
        ..std::mem::take(&mut cluster.state().history)
    }
}

/// All records of a key are in one partition. Some records have no key.
async fn publish(cluster: &Cluster) {
    let mut random = cluster.timeline.random("records");
    let partition_count = cluster.partition_count(TOPIC);
    let key_count = random.random_range(2..12_u8);
    for _ in 0..RECORD_COUNT {
        let key = random.random_range(0..key_count);
        let partition = u32::from(key) % partition_count;
        cluster.publish(partition, random.random_bool(0.85).then_some(key));
        if random.random_bool(0.3) {
            wait_ms(random.random_range(1..5 * FAULTS_END_MS / RECORD_COUNT)).await;
        }
    }
}

/// Whether a successor would have nothing to deliver.
async fn is_all_finished(cluster: &Cluster, client: &Client, queue: &OwnedSubscription) -> bool {
    let place = JournalPlace {
        topic: progress_topic(&queue.work.name),
        partition: PartitionIndex::new(0),
        incarnation: Incarnation(queue.work.created_at),
    };
    let ledger = Journal::<Ledger>::peek(client, &place).await.unwrap();
    let state = cluster.state();
    state.history.records.keys().all(|&(partition, offset)| {
        let source = Source {
            origin: Origin::Topic,
            partition: PartitionIndex::new(partition),
        };
        let offset = Offset::new(offset);
        ledger.is_finished(MessagePlace { source, offset })
    })
}
