//! The replicas and leaders of the partitions that a request names, and the outcomes for these partitions.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::admin::{TopicDescription, TopicPartition};
use flotilla_client::{Client, PartitionName, TopicName};

use crate::codec::errors::KafkaError;
use crate::codec::writer::Writer;
use crate::handlers::response_error::{ResponseError, parse_name, write_error};

/// The most topics that one call describes.
const CHUNK_TOPICS: usize = 1_000;

/// Topics with the outcome for each of their partitions.
pub(super) type Outcomes = Vec<(String, Vec<(u32, Result<(), ResponseError>)>)>;

pub(in crate::handlers) struct Placements {
    topics: BTreeMap<TopicName, Result<TopicDescription, ResponseError>>,
}

impl Placements {
    pub(in crate::handlers) async fn of_topics<T>(
        client: &Client,
        topics: &[(String, T)],
    ) -> Result<Self, ResponseError> {
        let names: BTreeSet<_> = topics
            .iter()
            .filter_map(|(name, _)| TopicName::parse(name).ok())
            .collect();
        let names = Vec::from_iter(names);
        let mut placements = Self {
            topics: BTreeMap::new(),
        };
        for chunk in names.chunks(CHUNK_TOPICS) {
            placements.read(client, chunk).await?;
        }
        Ok(placements)
    }

    /// All topics that the caller may describe.
    pub(super) async fn of_all(client: &Client) -> Result<Self, ResponseError> {
        let mut placements = Self {
            topics: BTreeMap::new(),
        };
        placements.read(client, &[]).await?;
        Ok(placements)
    }

    async fn read(&mut self, client: &Client, names: &[TopicName]) -> Result<(), ResponseError> {
        let described = client.admin().describe_topics(names).await?;
        for (name, topic) in described {
            self.topics.insert(name, topic.map_err(ResponseError::from));
        }
        Ok(())
    }

    /// Each topic with the indexes of its partitions.
    pub(super) fn all_indexes(&self) -> Vec<(String, Vec<u32>)> {
        let topics = self.topics.values().flatten().map(|topic| {
            let indexes = topic.partitions.iter().map(|one| one.index.get());
            (topic.name.to_string(), indexes.collect())
        });
        topics.collect()
    }

    pub(in crate::handlers) fn find(
        &self,
        topic: &str,
        index: u32,
    ) -> Result<(PartitionName, &TopicPartition), ResponseError> {
        let unknown = || {
            ResponseError::new(
                KafkaError::UNKNOWN_TOPIC_OR_PARTITION,
                "there is no such partition",
            )
        };
        let name = parse_name(topic).map_err(|_| unknown())?;
        let topic = self.topics.get(&name).ok_or_else(unknown)?;
        let topic = topic.as_ref().map_err(ResponseError::clone)?;
        let partition = topic.partitions.get(index as usize).ok_or_else(unknown)?;
        Ok((PartitionName::new(name, partition.index), partition))
    }
}

pub(super) fn write_outcomes(response: &mut Writer, outcomes: Outcomes) {
    response.array(outcomes, |response, (topic, partitions)| {
        response.string(&topic);
        response.array(partitions, |response, (index, outcome)| {
            response.i32(index as i32);
            write_error(response, outcome.as_ref().err());
            response.end();
        });
        response.end();
    });
}
