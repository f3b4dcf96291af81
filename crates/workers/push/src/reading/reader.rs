//! Reads the partitions of the topic and, for a redrive, those of the dead-letter topic.

use std::collections::BTreeSet;
use std::future::pending;

use flotilla_client::{
    ClientError, Consumer, ConsumerConfig, ConsumerRecord, Offset, OffsetSpec, OutOfRange,
    TopicName,
};

use crate::context::Context;
use crate::progress::{Origin, Source};

const READ_AT_A_TIME: usize = 250;

pub(crate) struct Reader {
    topic: (TopicName, Consumer),
    dead_letters: (TopicName, Consumer),
    sources: BTreeSet<Source>,
}

impl Reader {
    /// Each topic has its own client.
    pub(crate) fn new(context: &Context) -> Result<Self, ClientError> {
        let config = ConsumerConfig {
            out_of_range: OutOfRange::Earliest,
            prefetch_bytes: 4 << 20,
            ..ConsumerConfig::default()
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
            sources: BTreeSet::new(),
        })
    }

    pub(crate) fn reads(&self, source: Source) -> bool {
        self.sources.contains(&source)
    }

    pub(crate) fn start(&mut self, source: Source, next: Offset) {
        self.sources.insert(source);
        let (topic, consumer) = self.of(source.origin);
        consumer.assign(topic, source.partition, OffsetSpec::Offset(next));
    }

    pub(crate) fn stop(&mut self, source: Source) {
        if self.sources.remove(&source) {
            let (topic, consumer) = self.of(source.origin);
            consumer.unassign(topic, source.partition);
        }
    }

    pub(crate) fn stop_all(&mut self, origin: Origin) {
        let sources = self.sources.iter().copied();
        let sources: Vec<_> = sources.filter(|source| source.origin == origin).collect();
        sources.into_iter().for_each(|source| self.stop(source));
    }

    /// Returns the next messages. An empty result means that the partitions of the origin cannot be read any
    /// further. Cancel safe.
    pub(crate) async fn next(&mut self) -> (Origin, Result<Vec<ConsumerRecord>, ClientError>) {
        let reads = |origin| self.sources.iter().any(|source| source.origin == origin);
        let (reads_topic, reads_letters) = (reads(Origin::Topic), reads(Origin::DeadLetters));
        tokio::select! {
            records = self.topic.1.poll(READ_AT_A_TIME), if reads_topic => (Origin::Topic, records),
            records = self.dead_letters.1.poll(READ_AT_A_TIME), if reads_letters => {
                (Origin::DeadLetters, records)
            }
            else => pending().await,
        }
    }

    fn of(&mut self, origin: Origin) -> (&TopicName, &mut Consumer) {
        let (topic, consumer) = match origin {
            Origin::Topic => &mut self.topic,
            Origin::DeadLetters => &mut self.dead_letters,
        };
        (topic, consumer)
    }
}
