//! Scheduled messages that are due a few seconds later. Some have a message ID, and are scheduled again after an unclear
//! response. Some have a key, which can make them wait in another partition than the one that remembers their ID. Some are canceled.

use std::ops::Range;
use std::time::{Duration, SystemTime};

use flotilla_checker::history::{
    CancelScheduled, ClientKind, RecordValue, Schedule, Scheduled, TopicPartition,
};
use flotilla_client::{
    Client, ClientError, NewTopic, PartitionIndex, ProducerRecord, Publication, Timestamp,
    TopicName, When,
};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Workload;
use super::context::WorkloadContext;
use super::pace::Pace;
use crate::payload::encode;
use crate::recorder::ProcessLog;

const PROCESSES: u32 = 4;
const PARTITIONS: u32 = 4;
const TRIES_MAX: u32 = 4;
/// Long enough to try again, and short enough that all messages are due at the end of the final reads.
const DELAYS_MS: Range<u64> = 3_000..10_000;
/// On average, one in this many messages is canceled.
const CANCEL_ONE_IN: u32 = 10;

pub(super) async fn start(
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    // The records in this topic are checked separately, because no client sends them to a partition.
    let topic = TopicName::parse(Workload::Scheduled.name())?;
    let new = NewTopic::new(topic.clone()).partitions(PARTITIONS);
    let new = new.config("scheduled_delay_min_ms", "0");
    context.setup_client()?.admin().create_topic(new).await?;
    for _ in 0..PROCESSES {
        let log = context.process(ClientKind::Native);
        let scheduler = Scheduler {
            client: context.client()?,
            topic: topic.clone(),
            rng: context.rng(&log),
            log,
            cancellations: Vec::new(),
        };
        let pace = Pace::of_rate(context.rate(), PROCESSES, 1, context.stop());
        processes.spawn(scheduler.run(context.clone(), pace));
    }
    Ok(())
}

struct Scheduler {
    client: Client,
    topic: TopicName,
    log: ProcessLog,
    rng: StdRng,
    /// Messages that will be canceled.
    cancellations: Vec<CancelLater>,
}

/// A message that is canceled at this time.
struct CancelLater {
    at: Instant,
    id: String,
    value: RecordValue,
}

impl Scheduler {
    async fn run(mut self, context: WorkloadContext, mut pace: Pace) {
        while pace.next().await {
            // The addresses of the nodes can change.
            if self.rng.random_ratio(1, 100)
                && let Ok(client) = context.client()
            {
                self.client = client;
            }
            self.cancel_next().await;
            let value = self.log.next_value();
            let partition = PartitionIndex::new(self.rng.random_range(0..PARTITIONS));
            let delay = Duration::from_millis(self.rng.random_range(DELAYS_MS));
            let mut message = ProducerRecord::new(self.topic.clone(), encode(value));
            message.key = (self.rng.random::<bool>()).then(|| format!("key-{value}").into());
            let publication = Publication::new(message.partition(partition));
            let name = TopicPartition::new(self.topic.as_str(), partition.get());
            let id = if self.rng.random() {
                self.schedule_with_id(name, value, publication, delay).await
            } else {
                self.schedule(name, value, publication, delay).await
            };
            if let Some(id) = id
                && self.rng.random_ratio(1, CANCEL_ONE_IN)
            {
                let at = Instant::now() + delay.mul_f64(self.rng.random_range(0.0..1.1));
                self.cancellations.push(CancelLater { at, id, value });
            }
        }
    }

    /// Schedules a message without an ID, after a delay. Returns the ID of the scheduled message if it is stored.
    async fn schedule(
        &self,
        partition: TopicPartition,
        value: RecordValue,
        publication: Publication,
        delay: Duration,
    ) -> Option<String> {
        let pending = self.log.begin(Schedule {
            partition,
            value,
            message_id: None,
            due_ms: None,
        });
        let scheduled = self.client.publish_after(publication, delay).await;
        pending.end_with(scheduled.as_ref().map(response));
        scheduled.ok().map(|scheduled| scheduled.message.id)
    }

    /// Schedules a message with an ID, for a fixed time. Tries again until the message is stored.
    async fn schedule_with_id(
        &self,
        partition: TopicPartition,
        value: RecordValue,
        publication: Publication,
        delay: Duration,
    ) -> Option<String> {
        let id = format!("id-{value}");
        let publication = publication.message_id(&id);
        let due_ms = now_ms() + delay.as_millis() as i64;
        for _ in 0..TRIES_MAX {
            let pending = self.log.begin(Schedule {
                partition: partition.clone(),
                value,
                message_id: Some(id.clone()),
                due_ms: Some(due_ms),
            });
            let due = When::At(Timestamp::from_millis(due_ms));
            // All tries are one call. Otherwise a delayed one could rightly schedule the message again after its cancellation.
            let call_id = Some(id.clone());
            let outcome = self
                .client
                .schedule(publication.clone(), due, call_id)
                .await;
            let scheduled = outcome.map(|outcome| outcome.scheduled);
            pending.end_with(scheduled.as_ref().map(response));
            match scheduled {
                Ok(scheduled) => return Some(scheduled.message.id),
                Err(error) if !error.is_retryable() => return None,
                Err(_) => {}
            }
        }
        None
    }

    /// Cancels the first message whose time has come.
    async fn cancel_next(&mut self) {
        let now = Instant::now();
        let due = self.cancellations.iter().position(|next| next.at <= now);
        if let Some(CancelLater { id, value, .. }) =
            due.map(|index| self.cancellations.swap_remove(index))
        {
            let pending = self.log.begin(CancelScheduled { value });
            let canceled: Result<(), ClientError> = self.client.admin().cancel_scheduled(&id).await;
            pending.end_with(canceled.as_ref().copied());
        }
    }
}

fn response(scheduled: &flotilla_client::Scheduled) -> Scheduled {
    let due_ms = scheduled.message.due.as_millis();
    Scheduled {
        due_ms: (!scheduled.duplicate).then_some(due_ms),
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "a client of the cluster has only the clock of its machine"
)]
fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    now.map_or(0, |since| since.as_millis() as i64)
}
