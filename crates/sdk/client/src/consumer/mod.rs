//! The consumer: reads committed records by offset, in order.
//!
//! ```text
//!   partition leader -> fetcher task -> queue -> poll
//!                       one per partition, bounded by bytes
//! ```

mod config;
mod current;
mod fetched;
mod fetcher;
mod near;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use flotilla_protocol::OffsetSpec;
use flotilla_types::{Offset, PartitionIndex, TopicId, TopicName};
use futures::Stream;
use futures::future::BoxFuture;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::task::AbortOnDropHandle;

pub use config::{ConsumerConfig, OutOfRange, Until};

use self::current::Current;
use self::fetched::{Assignment, Event, Fetched};
use self::fetcher::Fetcher;
use self::near::NearReplica;
use crate::awake::AwakeClock;
use crate::backoff::Backoff;
use crate::channels::Channels;
use crate::core::Core;
use crate::{ClientError, ConsumerRecord, PartitionName, StaleReads};

/// Maximum number of responses that wait for `poll`. Their total size is limited by `prefetch_bytes`.
const QUEUE_MAX: usize = 256;

/// Reads the partitions that are assigned to it, and fetches records in advance.
///
/// After a failure, it continues at the new leader. The records of each partition are returned in order and
/// exactly once, from the start position. The consumer does not store its position. To continue later, store
/// the result of [`position`](Self::position) and assign the partition from there.
#[derive(Debug)]
pub struct Consumer {
    core: Arc<Core>,
    /// Separate from the client's connections, because the application may stop reading while it waits for
    /// other calls.
    channels: Arc<Channels>,
    config: ConsumerConfig,
    assigned: HashMap<PartitionName, Assigned>,
    assignments_made: u64,
    queue: mpsc::Receiver<Fetched>,
    /// Cloned for each fetcher.
    queue_input: mpsc::Sender<Fetched>,
    budget: Arc<Semaphore>,
    /// Created when the first partition is assigned.
    clock: OnceLock<Arc<AwakeClock>>,
    /// The response that `poll` is returning records from.
    current: Option<Current>,
    /// An error that occurred after records of the same `poll`. The next call returns it.
    postponed: Option<ClientError>,
}

#[derive(Debug)]
struct Assigned {
    assignment: Assignment,
    /// The start position, and the id of the topic if it was specified.
    start: OffsetSpec,
    topic_id: Option<TopicId>,
    /// Offset of the next record that `poll` returns. Unknown until the start position has been resolved.
    position: Option<Offset>,
    log_start: Option<Offset>,
    fetcher: Option<AbortOnDropHandle<()>>,
    /// Reading has ended with an error.
    has_failed: bool,
}

impl Consumer {
    pub(crate) fn start(core: Arc<Core>, config: ConsumerConfig) -> Result<Self, ClientError> {
        config.validate()?;
        let (queue_input, queue) = mpsc::channel(QUEUE_MAX);
        Ok(Self {
            channels: Arc::new(core.channels.with_own_connections()),
            core,
            budget: Arc::new(Semaphore::new(config.prefetch_bytes)),
            clock: OnceLock::new(),
            config,
            assigned: HashMap::new(),
            assignments_made: 0,
            queue,
            queue_input,
            current: None,
            postponed: None,
        })
    }

    /// Adds a partition, which is read from `start`. If it is already assigned, this is equivalent to
    /// [`seek`](Self::seek).
    pub fn assign(&mut self, topic: &TopicName, partition: PartitionIndex, start: OffsetSpec) {
        let source = PartitionName {
            topic: topic.clone(),
            partition,
        };
        self.assign_source(source, None, start);
    }

    /// Like [`assign`](Self::assign), but only for the topic with this id. Another topic with the same name is not read.
    pub(crate) fn assign_in(
        &mut self,
        topic: (&TopicName, TopicId),
        partition: PartitionIndex,
        start: OffsetSpec,
    ) {
        let (name, id) = topic;
        let source = PartitionName {
            topic: name.clone(),
            partition,
        };
        self.assign_source(source, Some(id), start);
    }

    /// Assigns all current partitions of the topic, and returns them.
    pub async fn assign_topic(
        &mut self,
        topic: &TopicName,
        start: OffsetSpec,
    ) -> Result<Vec<PartitionIndex>, ClientError> {
        let deadline = self.core.deadline();
        let view = self.core.metadata.topic_now(topic, deadline).await?;
        let partitions: Vec<_> = (0..view.partition_count())
            .map(PartitionIndex::new)
            .collect();
        for partition in &partitions {
            self.assign(topic, *partition, start);
        }
        Ok(partitions)
    }

    /// Continues to read the partition from `start`. Records that were fetched in advance are discarded.
    pub fn seek(&mut self, topic: &TopicName, partition: PartitionIndex, start: OffsetSpec) {
        self.assign(topic, partition, start);
    }

    /// Stops reading the partition.
    pub fn unassign(&mut self, topic: &TopicName, partition: PartitionIndex) {
        let source = PartitionName {
            topic: topic.clone(),
            partition,
        };
        self.drop_current_of(&source);
        self.assigned.remove(&source);
    }

    /// Returns the offset of the next record of this partition. `None` if it is not known yet: `earliest`,
    /// `latest` and timestamps must be resolved first.
    pub fn position(&self, topic: &TopicName, partition: PartitionIndex) -> Option<Offset> {
        let source = PartitionName {
            topic: topic.clone(),
            partition,
        };
        self.assigned.get(&source)?.position
    }

    /// Returns the log start offset of this partition at the time when its last returned records were read. Missing offsets
    /// below it were deleted. Those above it belong to aborted transactions, or were removed by compaction.
    pub fn log_start(&self, topic: &TopicName, partition: PartitionIndex) -> Option<Offset> {
        let source = PartitionName {
            topic: topic.clone(),
            partition,
        };
        self.assigned.get(&source)?.log_start
    }

    /// Returns up to `max_records` records. Waits for the first record, and adds further records only if they
    /// are already available. The result is empty if there will be no more records: all partitions have reached
    /// their end or failed permanently, or none is assigned. This method is cancel-safe.
    pub async fn poll(&mut self, max_records: usize) -> Result<Vec<ConsumerRecord>, ClientError> {
        let mut records = Vec::new();
        if max_records == 0 || !self.wait_for_records().await? {
            return Ok(records);
        }
        if let Err(error) = self.take_ready(max_records, &mut records) {
            if records.is_empty() {
                return Err(error);
            }
            self.postponed = Some(error);
        }
        Ok(records)
    }

    /// Like [`poll`](Self::poll), but returns the rest of one batch, so that the consumer keeps no decoded records.
    #[cfg(feature = "internal")]
    pub(crate) async fn poll_batch(&mut self) -> Result<Vec<ConsumerRecord>, ClientError> {
        let mut records = Vec::new();
        if self.wait_for_records().await? {
            self.take_from_current(usize::MAX, &mut records);
        }
        Ok(records)
    }

    /// Returns the records as a stream. No records are lost if the stream is dropped: the consumer continues at
    /// the same position.
    pub fn stream(&mut self) -> impl Stream<Item = Result<ConsumerRecord, ClientError>> + '_ {
        futures::stream::unfold(self, |consumer| async move {
            match consumer.poll(1).await {
                Ok(mut records) => Some((Ok(records.pop()?), consumer)),
                Err(error) => Some((Err(error), consumer)),
            }
        })
    }

    /// If a partition has failed because its position was below the log start offset, continues at the log
    /// start offset. Returns the partition and its former position.
    pub(crate) fn skip_deleted(&mut self, log_start: Offset) -> Option<(PartitionName, Offset)> {
        let (source, position, topic_id) =
            self.assigned.iter().find_map(|(source, assigned)| {
                let position = assigned.position.filter(|position| *position < log_start)?;
                let found = (source.clone(), position, assigned.topic_id);
                assigned.has_failed.then_some(found)
            })?;
        self.assign_source(source.clone(), topic_id, OffsetSpec::Offset(log_start));
        Some((source, position))
    }

    /// Whether any partition is no longer read because of an error.
    pub(crate) fn has_failed(&self) -> bool {
        self.assigned.values().any(|assigned| assigned.has_failed)
    }

    /// Restarts the failed partitions at their last position.
    pub(crate) fn try_failed_again(&mut self) {
        let failed = self
            .assigned
            .iter()
            .filter(|(_, assigned)| assigned.has_failed);
        let failed: Vec<_> = failed
            .map(|(source, assigned)| {
                let start = assigned.position.map_or(assigned.start, OffsetSpec::Offset);
                (source.clone(), assigned.topic_id, start)
            })
            .collect();
        for (source, topic_id, start) in failed {
            self.assign_source(source, topic_id, start);
        }
    }

    fn assign_source(
        &mut self,
        source: PartitionName,
        topic_id: Option<TopicId>,
        start: OffsetSpec,
    ) {
        self.drop_current_of(&source);
        self.assignments_made += 1;
        let assignment = Assignment(self.assignments_made);
        let clock = (self.clock).get_or_init(|| Arc::new(AwakeClock::start()));
        let fetcher = Fetcher {
            core: Arc::clone(&self.core),
            channels: Arc::clone(&self.channels),
            config: self.config.clone(),
            source: source.clone(),
            assignment,
            topic_id,
            position: start,
            last_recovery: None,
            located: None,
            node: None,
            near: NearReplica::default(),
            end: None,
            output: self.queue_input.clone(),
            budget: Arc::clone(&self.budget),
            is_local: false,
            room: None,
            backoff: Backoff::new(&self.core.config),
            failing_since: None,
            clock: Arc::clone(clock),
            quiet_since: clock.now(),
        };
        let assigned = Assigned {
            assignment,
            start,
            topic_id,
            position: match start {
                OffsetSpec::Offset(offset) => Some(offset),
                OffsetSpec::Earliest | OffsetSpec::Latest | OffsetSpec::Timestamp(_) => None,
            },
            fetcher: Some(AbortOnDropHandle::new(tokio::spawn(
                StaleReads::current().observe(fetcher.run()),
            ))),
            log_start: None,
            has_failed: false,
        };
        self.assigned.insert(source, assigned);
    }

    /// Waits until a record is available. Returns false if there will be none.
    async fn wait_for_records(&mut self) -> Result<bool, ClientError> {
        if let Some(error) = self.postponed.take() {
            return Err(error);
        }
        if self.has_record()? {
            return Ok(true);
        }
        self.receive_records().await
    }

    /// The part of [`wait_for_records`](Self::wait_for_records) that waits.
    fn receive_records(&mut self) -> BoxFuture<'_, Result<bool, ClientError>> {
        Box::pin(async move {
            loop {
                if self.has_record()? {
                    return Ok(true);
                }
                if let Some(current) = &mut self.current {
                    current.finish_deferred().await;
                    continue;
                }
                match self.queue.try_recv() {
                    Ok(fetched) => self.take_in(fetched)?,
                    Err(_) if self.has_ended() => return Ok(false),
                    Err(_) => {
                        let fetched = self.queue.recv().await;
                        self.take_in(fetched.expect("self holds a sending half"))?;
                    }
                }
            }
        })
    }

    /// Takes available records, up to `count`.
    fn take_ready(
        &mut self,
        count: usize,
        records: &mut Vec<ConsumerRecord>,
    ) -> Result<(), ClientError> {
        while records.len() < count {
            if self.has_record()? {
                self.take_from_current(count, records);
            } else if self.current.is_some() {
                // Its next batch is deferred.
                return Ok(());
            } else {
                match self.queue.try_recv() {
                    Ok(fetched) => self.take_in(fetched)?,
                    Err(_) => return Ok(()),
                }
            }
        }
        Ok(())
    }

    /// Takes decoded records of the current batch.
    fn take_from_current(&mut self, count: usize, records: &mut Vec<ConsumerRecord>) {
        let Some(current) = &mut self.current else {
            return;
        };
        while records.len() < count
            && let Some(record) = current.next_decoded()
        {
            let PartitionName { topic, partition } = &current.source;
            records.push(ConsumerRecord::new(topic.clone(), *partition, record));
        }
        if let (Some(assigned), Some(last)) =
            (self.assigned.get_mut(&current.source), records.last())
        {
            assigned.position = Some(last.offset.advance(1));
        }
    }

    /// Whether the current batch has a record to return. A batch that cannot be decoded stops its partition, so
    /// that no records are skipped.
    fn has_record(&mut self) -> Result<bool, ClientError> {
        let Some(current) = &mut self.current else {
            return Ok(false);
        };
        match current.decode() {
            Ok(true) => Ok(true),
            Ok(false) if current.is_deferred() => Ok(false),
            Ok(false) => {
                if let Some(assigned) = self.assigned.get_mut(&current.source) {
                    assigned.position = assigned.position.max(Some(current.end()));
                }
                self.current = None;
                Ok(false)
            }
            Err(error) => {
                self.assignments_made += 1;
                if let Some(assigned) = self.assigned.get_mut(&current.source) {
                    assigned.assignment = Assignment(self.assignments_made);
                    assigned.fetcher = None;
                    assigned.has_failed = true;
                }
                self.current = None;
                Err(error.into())
            }
        }
    }

    /// Processes an event of a fetcher. Must only be called if there is no current response.
    fn take_in(&mut self, fetched: Fetched) -> Result<(), ClientError> {
        let Some(assigned) = self.assigned.get_mut(&fetched.source) else {
            return Ok(());
        };
        if assigned.assignment != fetched.assignment {
            return Ok(());
        }
        match fetched.event {
            Event::Located(offset) => assigned.position = Some(offset),
            Event::Batches(batches) => {
                assigned.log_start = Some(batches.log_start);
                let share = self.core.channels.principal_share();
                self.current = Some(Current::new(fetched.source, batches, share));
            }
            Event::Trouble(error) => return Err(error),
            Event::End(end) => {
                assigned.fetcher = None;
                assigned.has_failed = end.is_some();
                if let Some(error) = end {
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    fn has_ended(&self) -> bool {
        let mut assigned = self.assigned.values();
        assigned.all(|assigned| assigned.fetcher.is_none())
    }

    fn drop_current_of(&mut self, source: &PartitionName) {
        self.current.take_if(|current| current.source == *source);
    }
}
