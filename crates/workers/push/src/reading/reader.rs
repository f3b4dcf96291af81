//! Reads the partitions of the topic and, for a redrive, those of the dead-letter topic.

use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;

use flotilla_client::internal::assign_in;
use flotilla_client::{
    ClientError, Consumer, ConsumerConfig, ConsumerRecord, Offset, OffsetSpec, OutOfRange,
    PartitionIndex, TopicId, TopicName,
};
use flotilla_net::memory::budget;
use tokio::time::{Instant, sleep_until};

use crate::context::Context;
use crate::progress::{Origin, Source};

const READ_AT_A_TIME: usize = 250;
const PREFETCH_BYTES_MAX: usize = 4 << 20;
/// The largest share of the memory of the node for the prefetched messages of one topic.
const PREFETCH_DIVISOR: usize = 1_024;
/// After this time without a read, prefetched messages are discarded, so that a subscription that waits needs no memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The messages that are read next.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    Nothing,
    DeadLetters,
    All,
}

pub(crate) struct Reader {
    topic: (TopicName, Consumer),
    /// Ids of messages contain it, so a later topic with the same name is read only after [`follow`](Self::follow).
    topic_id: Option<TopicId>,
    dead_letters: (TopicName, Consumer),
    /// Each with the offset at which it is assigned to its consumer next.
    sources: BTreeMap<Source, Offset>,
    /// When messages were last asked for. `None` while no source is assigned to a consumer.
    wanted_at: Option<Instant>,
}

impl Reader {
    /// Each topic has its own client.
    pub(crate) fn new(context: &Context) -> Result<Self, ClientError> {
        let (usual, prefetch_bytes) = (
            ConsumerConfig::default(),
            budget().buffer_bytes(PREFETCH_DIVISOR, PREFETCH_BYTES_MAX),
        );
        let config = ConsumerConfig {
            out_of_range: OutOfRange::Earliest,
            prefetch_bytes,
            fetch_bytes: usual.fetch_bytes.min(prefetch_bytes),
            ..usual
        };
        Ok(Self {
            topic: (
                context.topic.clone(),
                context.client.consumer(config.clone())?,
            ),
            dead_letters: (
                context.dead_letters.clone(),
                context.node_client.consumer(config)?,
            ),
            topic_id: None,
            sources: BTreeMap::new(),
            wanted_at: None,
        })
    }

    pub(crate) fn follow(&mut self, topic: TopicId) {
        self.topic_id = Some(topic);
    }

    pub(crate) fn reads(&self, source: Source) -> bool {
        self.sources.contains_key(&source)
    }

    pub(crate) fn reads_any(&self, origin: Origin) -> bool {
        let outermost = [
            self.sources.first_key_value(),
            self.sources.last_key_value(),
        ];
        let mut outermost = outermost.into_iter().flatten();
        outermost.any(|(source, _)| source.origin == origin)
    }

    /// All messages of the partition before this offset were returned. It also passes the gaps at the end of the log.
    pub(crate) fn position(&self, partition: PartitionIndex) -> Option<Offset> {
        let (topic, consumer) = &self.topic;
        consumer.position(topic, partition)
    }

    /// The log start offset when the last messages of a source were read.
    pub(crate) fn log_start(&mut self, source: Source) -> Option<Offset> {
        let (topic, consumer) = self.of(source.origin);
        consumer.log_start(topic, source.partition)
    }

    pub(crate) fn start(&mut self, source: Source, next: Offset) {
        self.sources.insert(source, next);
        if self.wanted_at.is_some() {
            let id = self.topic_id.filter(|_| source.origin == Origin::Topic);
            let (topic, consumer) = self.of(source.origin);
            let (partition, start) = (source.partition, OffsetSpec::Offset(next));
            match id {
                Some(id) => assign_in(consumer, (topic, id), partition, start),
                None => consumer.assign(topic, partition, start),
            }
        }
    }

    pub(crate) fn stop(&mut self, source: Source) {
        if self.sources.remove(&source).is_some() {
            let (topic, consumer) = self.of(source.origin);
            consumer.unassign(topic, source.partition);
        }
    }

    pub(crate) fn stop_all(&mut self, origin: Origin) {
        let sources = self.sources.keys().copied();
        let sources: Vec<_> = sources.filter(|source| source.origin == origin).collect();
        sources.into_iter().for_each(|source| self.stop(source));
    }

    /// Returns the next messages if they are wanted. An empty result means that the partitions of the origin cannot be read any
    /// further. Cancel safe.
    pub(crate) async fn next(
        &mut self,
        demand: Demand,
    ) -> (Origin, Result<Vec<ConsumerRecord>, ClientError>) {
        if demand == Demand::Nothing || self.sources.is_empty() {
            self.suspend_when_idle().await;
            return pending().await;
        }
        if self.wanted_at.replace(Instant::now()).is_none() {
            for (source, next) in self.sources.clone() {
                self.start(source, next);
            }
        }
        let reads_topic = demand == Demand::All && self.reads_any(Origin::Topic);
        let reads_letters = self.reads_any(Origin::DeadLetters);
        tokio::select! {
            records = self.topic.1.poll(READ_AT_A_TIME), if reads_topic => (Origin::Topic, records),
            records = self.dead_letters.1.poll(READ_AT_A_TIME), if reads_letters => {
                (Origin::DeadLetters, records)
            }
            else => pending().await,
        }
    }

    async fn suspend_when_idle(&mut self) {
        let Some(wanted_at) = self.wanted_at else {
            return;
        };
        sleep_until(wanted_at + IDLE_TIMEOUT).await;
        self.wanted_at = None;
        for (source, start) in self.sources.clone() {
            let (topic, consumer) = self.of(source.origin);
            let next = consumer.position(topic, source.partition).unwrap_or(start);
            consumer.unassign(topic, source.partition);
            self.sources.insert(source, next);
        }
        // A consumer without partitions discards what it has prefetched, and returns at once.
        drop(tokio::join!(
            self.topic.1.poll(1),
            self.dead_letters.1.poll(1)
        ));
    }

    fn of(&mut self, origin: Origin) -> (&TopicName, &mut Consumer) {
        let (topic, consumer) = match origin {
            Origin::Topic => &mut self.topic,
            Origin::DeadLetters => &mut self.dead_letters,
        };
        (topic, consumer)
    }
}
