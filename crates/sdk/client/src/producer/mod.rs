//! The producer: writes records in order per partition, each stored exactly once, even after failures.
//!
//! ```text
//!   send -> partition -> partition_queue (open batch) -> sender task -> link -> partition leader
//!                         one per partition                  one per node
//! ```

mod accumulator;
mod batch_writer;
mod config;
mod delivery;
mod identities;
mod link;
mod packing;
mod partition_queue;
mod record;
mod sender;
mod source_writer;
mod topic_queues;
mod window;
#[cfg(test)]
mod window_test;

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use flotilla_types::{PartitionIndex, ProducerEpoch, ProducerId, TopicName};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;

pub use batch_writer::{BatchWriter, SentBatch};
pub use config::{ProducerConfig, ProducerOwner};
pub use delivery::{Delivered, Delivery};
pub use link::{BatchReceipt, StoredBatch};
pub use record::ProducerRecord;
pub use source_writer::SourceWriter;

use self::accumulator::BatchLimits;
use self::delivery::FirstError;
use self::identities::Identities;
use self::link::Links;
use self::partition_queue::PartitionQueue;
use self::sender::Sender;
use self::topic_queues::TopicQueues;
use self::window::Window;
use crate::ClientError;
use crate::backoff::Backoff;
use crate::core::Core;

/// Allocates an id and an epoch for an idempotent producer that encodes its batches itself.
pub(crate) async fn allocate_id(core: &Core) -> Result<(ProducerId, ProducerEpoch), ClientError> {
    let identity = identities::allocate(core, core.deadline()).await?;
    Ok((identity.id, identity.epoch))
}

/// Writes records. Cheap to clone. Clones share the buffer, and records are written in the order of the `send`
/// calls. If a node refuses a record because of its content, only that record fails; the others are written in
/// order.
///
/// When the last clone is dropped, records that are still in the buffer are discarded. Call
/// [`flush`](Self::flush) or [`close`](Self::close) first.
#[derive(Clone)]
pub struct Producer {
    shared: Arc<Shared>,
}

struct Shared {
    core: Arc<Core>,
    config: ProducerConfig,
    buffer: Arc<Semaphore>,
    links: Arc<Links>,
    identities: Arc<Identities>,
    failures: Arc<FirstError>,
    topics: RwLock<HashMap<TopicName, Arc<TopicQueues>>>,
    /// One per partition. They end when the producer is dropped, or after their topic was deleted.
    senders: Mutex<Senders>,
}

enum Senders {
    Running(JoinSet<()>),
    Closed,
}

impl Producer {
    pub(crate) fn start(core: Arc<Core>, config: ProducerConfig) -> Result<Self, ClientError> {
        config.validate()?;
        let shared = Shared {
            buffer: Arc::new(Semaphore::new(config.buffer_bytes)),
            links: Arc::new(Links::new(Arc::clone(&core))),
            identities: Arc::new(Identities::new(Arc::clone(&core), config.owner.clone())),
            failures: Arc::default(),
            topics: RwLock::default(),
            senders: Mutex::new(Senders::Running(JoinSet::new())),
            core,
            config,
        };
        Ok(Self {
            shared: Arc::new(shared),
        })
    }

    /// Adds a record to the buffer. Waits while the buffer is full. An error means that the record was not
    /// accepted. If the call is cancelled while it waits, the record is not sent.
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, ClientError> {
        let core = &self.shared.core;
        let deadline = core.deadline();
        let topic = core
            .metadata
            .topic_with(&record.topic, record.partition, deadline);
        let topic = topic.await?;
        let queues = self.shared.topic_queues(&record.topic);
        if record.partition.is_none() && record.key.is_some() {
            queues.move_keys(&topic).await;
        }
        let partition = queues.choose(&record, &topic)?;
        let partition_queue = self
            .shared
            .partition_queue(&queues, &record.topic, partition)?;

        let room = self.shared.reserve(record.bytes()).await;
        let timestamp = (record.timestamp).unwrap_or_else(core.config.clock);
        let pushed = partition_queue.push(&record, timestamp, room)?;
        if record.partition.is_none() && record.key.is_none() {
            queues.note_keyless(record.bytes(), self.shared.config.batch_bytes, &topic);
        }
        Ok(pushed.delivery)
    }

    /// Sends all buffered records without lingering, and waits until each is stored or has failed. Returns the
    /// first error of any record since the last flush.
    pub async fn flush(&self) -> Result<(), ClientError> {
        let queues = self.shared.queues();
        let marks: Vec<_> = queues
            .iter()
            .map(|partition_queue| partition_queue.flush())
            .collect();
        for (partition_queue, mark) in queues.iter().zip(marks) {
            partition_queue.settled(mark).await;
        }
        match self.shared.failures.take() {
            Some(error) => Err(error),
            None => Ok(()),
        }
    }

    /// Stops accepting records from any clone, and then waits like [`flush`](Self::flush).
    pub async fn close(&self) -> Result<(), ClientError> {
        let senders = std::mem::replace(&mut *self.shared.senders.lock(), Senders::Closed);
        for partition_queue in self.shared.queues() {
            partition_queue.end(closed());
        }
        let flushed = self.flush().await;
        if let Senders::Running(senders) = senders {
            senders.join_all().await;
        }
        flushed
    }
}

impl Shared {
    /// Waits for buffer space. A record that is larger than the buffer uses all of it.
    async fn reserve(&self, bytes: usize) -> OwnedSemaphorePermit {
        let bytes = bytes.min(self.config.buffer_bytes) as u32;
        Arc::clone(&self.buffer)
            .acquire_many_owned(bytes)
            .await
            .expect("the buffer's semaphore is never closed")
    }

    fn topic_queues(&self, topic: &TopicName) -> Arc<TopicQueues> {
        if let Some(queues) = self.topics.read().get(topic) {
            return Arc::clone(queues);
        }
        let mut topics = self.topics.write();
        self.remove_deleted(&mut topics);
        let queues = topics.entry(topic.clone());
        Arc::clone(queues.or_insert_with(|| Arc::new(TopicQueues::new())))
    }

    /// Ends the queues and senders of deleted topics.
    fn remove_deleted(&self, topics: &mut HashMap<TopicName, Arc<TopicQueues>>) {
        // The queues of a job's owner remember that it was fenced.
        if self.config.owner.is_some() {
            return;
        }
        let view = self.core.metadata.view();
        // Each `send` in progress has a reference.
        let deleted = topics.extract_if(|topic, queues| {
            view.is_unknown(topic)
                && Arc::get_mut(queues).is_some()
                && queues.all().iter().all(|queue| queue.is_settled())
        });
        for (_, queues) in deleted {
            // The topic may exist after all. With the same identity, it would take new batches for duplicates.
            self.identities.renew_first();
            for queue in queues.all() {
                queue.end(closed());
            }
        }
    }

    fn partition_queue(
        &self,
        queues: &TopicQueues,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> Result<Arc<PartitionQueue>, ClientError> {
        if let Some(partition_queue) = queues.get(partition) {
            return Ok(partition_queue);
        }
        // The lock ensures that `close` sees every partition queue.
        let mut senders = self.senders.lock();
        let Senders::Running(senders) = &mut *senders else {
            return Err(closed());
        };
        let (partition_queue, is_new) = queues.get_or_insert(partition, || {
            PartitionQueue::new(topic.clone(), partition, self.batch_limits())
        });
        if is_new {
            while let Some(ended) = senders.try_join_next() {
                if let Err(error) = ended {
                    tracing::error!(%error, "the sender of a partition has failed");
                }
            }
            senders.spawn(self.sender(Arc::clone(&partition_queue)).run());
        }
        Ok(partition_queue)
    }

    fn queues(&self) -> Vec<Arc<PartitionQueue>> {
        let topics = self.topics.read();
        topics.values().flat_map(|queues| queues.all()).collect()
    }

    fn sender(&self, partition_queue: Arc<PartitionQueue>) -> Sender {
        Sender {
            core: Arc::clone(&self.core),
            partition_queue,
            links: Arc::clone(&self.links),
            identities: Arc::clone(&self.identities),
            window: Window::new(
                self.config.window_size(),
                self.config.idempotent,
                Arc::clone(&self.failures),
            ),
            backoff: Backoff::new(&self.core.config),
            request_timeout: self.config.request_timeout,
            delivery_timeout: self.config.delivery_timeout,
            has_begun: false,
            node: None,
            failing_since: None,
        }
    }

    fn batch_limits(&self) -> BatchLimits {
        BatchLimits {
            batch_bytes: self.config.batch_bytes,
            linger: self.config.linger,
            compression: self.config.compression,
        }
    }
}

fn closed() -> ClientError {
    ClientError::Closed {
        what: "producer",
        definite: true,
    }
}

impl fmt::Debug for Producer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Producer")
            .field("config", &self.shared.config)
            .finish_non_exhaustive()
    }
}
