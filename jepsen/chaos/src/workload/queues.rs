//! A queue that keeps the order of each key, with workers that accept, release, reject, defer, renew and abandon its
//! messages.

use std::time::Duration;

use flotilla_checker::history::{
    ClientKind, Delivery, Lease, Nanos, Offset, Receive, RecordValue, Settle, SettleAction,
    SettleOutcome, TopicPartition,
};
use flotilla_client::admin::{NewSubscription, SubscriptionStart};
use flotilla_client::{
    LeasedMessage, Queue, ReceiveOptions, Settlement, SettlementOutcome, WorkName,
};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Workload;
use super::appender::Appender;
use super::context::{RequestTimeouts, WorkloadContext};
use super::pace::Pace;
use super::subscriptions::observe_owner;
use crate::payload::decode;
use crate::recorder::ProcessLog;

const PRODUCERS: u32 = 2;
const BATCH: u32 = 5;
const KEYS_PER_PARTITION: u64 = 32;
/// Records per second. The workers cannot catch up after the faults at a higher rate.
const RATE_MAX: u32 = 200;
const WORKERS: u32 = 8;
pub(super) const LEASE: Duration = Duration::from_secs(2);
pub(super) const ATTEMPTS_MAX: u32 = 4;
const RENEWAL_INTERVAL: Duration = Duration::from_millis(1_200);
const RECEIVE_INTERVAL: Duration = Duration::from_millis(20);
/// One in this many values is always rejected.
const POISON_ONE_IN: u64 = 50;
const SETTLE_ATTEMPTS: usize = 3;

pub(super) async fn start(
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let queue = start_queue(Workload::Queues, context, processes).await?;
    start_workers(&queue, context, context.stop(), processes)
}

/// The name of a workload's queue, and of its share group.
pub(crate) fn name(workload: Workload) -> anyhow::Result<WorkName> {
    Ok(WorkName::parse(&format!("{workload}-tasks"))?)
}

/// Creates the queue, and starts its producers.
pub(super) async fn start_queue(
    workload: Workload,
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<WorkName> {
    let topic = context.topic(workload.name())?;
    let name = name(workload)?;
    let mut queue = NewSubscription::queue(name.clone(), topic.name.clone());
    queue.start = SubscriptionStart::Earliest;
    let config = [
        ("ordering", "key"),
        ("attempt_timeout_ms", &LEASE.as_millis().to_string()),
        ("max_attempts", &ATTEMPTS_MAX.to_string()),
        ("share_group", name.as_str()),
        ("backoff_min_ms", "50"),
        ("backoff_max_ms", "500"),
    ];
    queue
        .config
        .extend(config.map(|(key, value)| (key.to_owned(), value.to_owned())));
    context
        .setup_client()?
        .admin()
        .create_subscription(queue)
        .await?;
    processes.spawn(observe_owner(context.clone(), name.clone()));
    let rate = context.rate().min(RATE_MAX);
    for _ in 0..PRODUCERS {
        let appender = Appender::new(context, topic.clone(), RequestTimeouts::Usual)?;
        let appender = appender.with_keys(KEYS_PER_PARTITION);
        let pace = Pace::of_rate(rate, PRODUCERS, BATCH, context.stop());
        processes.spawn(appender.run(context.clone(), pace, BATCH));
    }
    Ok(name)
}

pub(crate) fn start_workers(
    name: &WorkName,
    context: &WorkloadContext,
    stop: &CancellationToken,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    for _ in 0..WORKERS {
        let log = context.process(ClientKind::Native);
        let worker = Worker {
            queue: context.client()?.queue(name.clone()),
            name: name.clone(),
            rng: context.rng(&log),
            log,
        };
        processes.spawn(worker.run(Pace::every(RECEIVE_INTERVAL, stop)));
    }
    Ok(())
}

struct Worker {
    queue: Queue,
    name: WorkName,
    log: ProcessLog,
    rng: StdRng,
}

impl Worker {
    async fn run(mut self, mut pace: Pace) {
        while pace.next().await {
            let messages = self.receive().await;
            if messages.is_empty() {
                continue;
            }
            match self.rng.random_range(0..200) {
                // The worker is killed.
                0..2 => continue,
                // The settlements race with the expiry, and with the next lease.
                2 => sleep(LEASE.mul_f64(self.rng.random_range(0.9..1.2))).await,
                // The work takes up to three leases.
                3..5 => {
                    for _ in 0..self.rng.random_range(1..5) {
                        sleep(RENEWAL_INTERVAL).await;
                        let renewals = messages
                            .iter()
                            .map(|message| (SettleAction::Renew, message.renew()));
                        self.settle(renewals.collect()).await;
                    }
                    sleep(RENEWAL_INTERVAL).await;
                }
                _ => {}
            }
            let settlements = messages
                .iter()
                .map(|message| self.decide(message))
                .collect();
            self.settle(settlements).await;
        }
    }

    async fn receive(&self) -> Vec<LeasedMessage> {
        let mut options = ReceiveOptions::default();
        options.messages_max = 10;
        options.wait = LEASE / 4;
        options.worker = format!("worker-{}", self.log.number());
        let pending = self.log.begin(Receive {});
        match self.queue.receive(&options).await {
            Ok(received) => {
                let leases = received
                    .messages
                    .iter()
                    .map(|message| lease(&self.name, message, received.lease));
                pending.ok(leases.collect());
                received.messages
            }
            Err(error) => {
                pending.error(&error);
                Vec::new()
            }
        }
    }

    fn decide(&mut self, message: &LeasedMessage) -> (SettleAction, Settlement) {
        let value = message.record.value.as_deref().and_then(decode);
        if is_poison(value) {
            return (SettleAction::Reject, message.reject().because("poison"));
        }
        let delay = Duration::from_millis(self.rng.random_range(0..500));
        match self.rng.random_range(0..20) {
            0 => (SettleAction::Release, message.release()),
            1 => (SettleAction::Release, message.release().after(delay)),
            2 => (
                SettleAction::Defer,
                Settlement::defer(&message.receipt).after(delay),
            ),
            _ => (SettleAction::Accept, message.accept()),
        }
    }

    async fn settle(&self, settlements: Vec<(SettleAction, Settlement)>) {
        let (actions, settlements): (Vec<_>, Vec<_>) = settlements.into_iter().unzip();
        for _ in 0..SETTLE_ATTEMPTS {
            let mut calls = Vec::new();
            for (&action, settlement) in actions.iter().zip(&settlements) {
                let receipt = settlement.receipt().to_owned();
                calls.push(self.log.begin(Settle { receipt, action }));
            }
            match self.queue.settle(&settlements).await {
                Ok(outcomes) => {
                    for (call, outcome) in calls.into_iter().zip(outcomes) {
                        call.ok(match outcome {
                            SettlementOutcome::Settled => SettleOutcome::Settled,
                            SettlementOutcome::AlreadyFinished => SettleOutcome::AlreadyFinished,
                            _ => SettleOutcome::Refused,
                        });
                    }
                    return;
                }
                // No error proves that the settlements had no effect, because nodes repeat the call at the next owner.
                Err(error) => calls
                    .into_iter()
                    .for_each(|call| call.unknown(&error.to_string())),
            }
        }
    }
}

pub(super) fn is_poison(value: Option<RecordValue>) -> bool {
    value.is_none_or(|value| value.counter().is_multiple_of(POISON_ONE_IN))
}

pub(super) fn nanos(duration: Duration) -> Nanos {
    Nanos::new(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
}

fn lease(queue: &WorkName, message: &LeasedMessage, duration: Duration) -> Lease {
    let record = &message.record;
    Lease {
        message: Delivery {
            subscription: queue.to_string(),
            partition: TopicPartition::new(record.topic.as_str(), record.partition.get()),
            offset: Offset::new(record.offset.get()),
            value: record.value.as_deref().and_then(decode),
            attempt: message.attempt,
        },
        key: record
            .key
            .as_deref()
            .map(|key| String::from_utf8_lossy(key).into_owned()),
        receipt: message.receipt.clone(),
        duration: nanos(duration),
        is_last_attempt: message.attempt >= ATTEMPTS_MAX,
    }
}
