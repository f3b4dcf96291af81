//! Writes records to partitions, each partition by a task of its own.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{
    Client, ClientError, ErrorCode, PartitionIndex, ProducerOwner, SourceWriter, TopicName,
};
use flotilla_types::ErrorChain;
use flotilla_worker::Tasks;
use tokio::sync::mpsc;

use crate::dead_letter::DeadLetters;
use crate::error::is_takeover;
use crate::position::Position;
use crate::queue::{Group, Queue, Stored};

/// Number of groups that a lane takes from its channel at a time.
const QUEUED_MAX: usize = 10_000;
const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);

/// A message from a lane to the capture.
#[derive(Debug)]
pub(crate) enum LaneReport {
    Stored(Stored),
    /// Something prevents writing. The lane keeps trying.
    Failing(String),
    DeadLettered,
    /// The topic was deleted. The capture marks its tables when it starts again.
    NoTopic(ClientError),
    /// Another node has taken over.
    Lost(ClientError),
}

/// Shared by all lanes.
#[derive(Clone)]
pub(crate) struct LaneContext {
    pub(crate) client: Client,
    pub(crate) owner: ProducerOwner,
    pub(crate) slot: u64,
    pub(crate) reports: mpsc::UnboundedSender<LaneReport>,
    pub(crate) dead_letters: Arc<DeadLetters>,
}

/// The tasks, which end when this is dropped.
pub(crate) struct Lanes {
    context: LaneContext,
    lanes: BTreeMap<(TopicName, PartitionIndex), mpsc::UnboundedSender<Group>>,
    tasks: Tasks<()>,
}

impl Lanes {
    pub(crate) fn new(context: LaneContext) -> Self {
        Self {
            context,
            lanes: BTreeMap::new(),
            tasks: Tasks::new(),
        }
    }

    /// The caller limits how much is queued.
    pub(crate) fn send(&mut self, place: (TopicName, PartitionIndex), group: Group) {
        let lane = self
            .lanes
            .entry(place)
            .or_insert_with_key(|(topic, partition)| {
                #[expect(
                    clippy::disallowed_methods,
                    reason = "the capture limits the bytes in all lanes together"
                )]
                let (sender, receiver) = mpsc::unbounded_channel();
                let lane = Lane {
                    context: self.context.clone(),
                    topic: topic.clone(),
                    partition: *partition,
                    receiver,
                    queue: Queue::default(),
                };
                self.tasks.spawn(lane.run());
                sender
            });
        // A lane ends early only if another node has taken over, which it has reported.
        let _ = lane.send(group);
    }
}

struct Lane {
    context: LaneContext,
    topic: TopicName,
    partition: PartitionIndex,
    receiver: mpsc::UnboundedReceiver<Group>,
    queue: Queue,
}

impl Lane {
    async fn run(mut self) {
        let mut writer = None;
        let mut retry_delay = RETRY_DELAY_MIN;
        while self.fill().await {
            let written = self.write(&mut writer).await;
            self.report_stored();
            let Err(error) = written else {
                retry_delay = RETRY_DELAY_MIN;
                continue;
            };
            // It is unknown what the partition has.
            writer = None;
            if is_takeover(error.code()) {
                self.report(LaneReport::Lost(error));
                return;
            }
            if matches!(
                error.code(),
                ErrorCode::UnknownTopic | ErrorCode::UnknownPartition
            ) {
                self.report(LaneReport::NoTopic(error));
                return;
            }
            if error.code().concerns_a_record() || error.code() == ErrorCode::BatchTooLarge {
                self.on_refused(&error).await;
                continue;
            }
            self.report(LaneReport::Failing(format!(
                "cannot write to {}/{}: {}",
                self.topic,
                self.partition,
                ErrorChain(&error)
            )));
            tokio::time::sleep(retry_delay).await;
            retry_delay = (2 * retry_delay).min(RETRY_DELAY_MAX);
        }
    }

    /// Waits until there is something to write. False if nothing more follows.
    async fn fill(&mut self) -> bool {
        if self.queue.len() == 0 {
            match self.receiver.recv().await {
                Some(group) => self.queue.push(group),
                None => return false,
            }
        }
        while self.queue.len() < QUEUED_MAX
            && let Ok(group) = self.receiver.try_recv()
        {
            self.queue.push(group);
        }
        true
    }

    /// Writes the next batch. Opens the partition if there is no writer, which fences earlier owners.
    async fn write(&mut self, writer: &mut Option<SourceWriter>) -> Result<(), ClientError> {
        let writer = match writer {
            Some(writer) => writer,
            None => {
                let (owner, topic) = (&self.context.owner, self.topic.clone());
                // The lane retries by itself, and reports a full disk or quota meanwhile.
                let client = self.context.client.with_full_disk_limit(Duration::ZERO);
                let opening = client.source_writer(owner, topic, self.partition);
                let opened = opening.await?;
                let position = Position::read(opened.position(), self.context.slot);
                self.queue.open(position);
                writer.insert(opened)
            }
        };
        if let Some(batch) = self.queue.next() {
            if !batch.records.is_empty() {
                let position = batch.position.write();
                writer.append(&batch.records, position).await?;
            }
            self.queue.on_stored(&batch);
        }
        Ok(())
    }

    /// Writes the refused record to the dead-letter topic as soon as it is known which one it is.
    async fn on_refused(&mut self, error: &ClientError) {
        let Some(refused) = self.queue.on_refused() else {
            return;
        };
        let reason = error.to_string();
        let dead_letters = &self.context.dead_letters;
        match dead_letters.store_refused(refused, &reason).await {
            Ok(()) => {
                self.queue.skip_refused();
                self.report(LaneReport::DeadLettered);
                self.report_stored();
            }
            Err(error) => {
                self.report(LaneReport::Failing(error));
                tokio::time::sleep(RETRY_DELAY_MAX).await;
            }
        }
    }

    fn report_stored(&mut self) {
        let stored = self.queue.take_stored();
        if !stored.steps.is_empty() {
            self.report(LaneReport::Stored(stored));
        }
    }

    fn report(&self, report: LaneReport) {
        // Without a receiver, the capture has ended.
        let _ = self.context.reports.send(report);
    }
}
