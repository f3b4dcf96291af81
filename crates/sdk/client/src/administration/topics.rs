//! Topics: create, describe, list, alter, delete.

use std::collections::BTreeMap;

use flotilla_protocol::v1::validate_topic_change_request::Change;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{Offset, PartitionIndex, TopicId, TopicName};

use super::Admin;
use super::cluster::{PartitionLeader, read_leader, read_nodes};
use super::replicas::explain_unsupported;
use crate::ClientError;
use crate::core::{Call, Repeat};

/// A topic to be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    pub name: TopicName,
    /// 1 to 4,096. Default 1.
    pub partitions: Option<u32>,
    /// 1 to 7. Default 3, or the number of nodes if there are fewer than 3.
    pub replication_factor: Option<u32>,
    /// Configuration keys that differ from the default.
    pub config: BTreeMap<String, String>,
}

impl NewTopic {
    /// A topic with the default settings of the cluster.
    pub fn new(name: TopicName) -> Self {
        Self {
            name,
            partitions: None,
            replication_factor: None,
            config: BTreeMap::new(),
        }
    }

    #[must_use]
    pub fn partitions(mut self, count: u32) -> Self {
        self.partitions = Some(count);
        self
    }

    #[must_use]
    pub fn replication_factor(mut self, count: u32) -> Self {
        self.replication_factor = Some(count);
        self
    }

    #[must_use]
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.config.insert(key.into(), value.into());
        self
    }
}

/// The current state of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDescription {
    pub id: TopicId,
    pub name: TopicName,
    pub replication_factor: u32,
    /// All configuration keys with their values.
    pub config: BTreeMap<String, String>,
    /// Sorted by index.
    pub partitions: Vec<TopicPartition>,
}

/// The configuration of a topic.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSettings {
    /// All keys with their values.
    pub values: BTreeMap<String, String>,
    /// The keys that were set and not reset since, even if their value is the default.
    pub explicit_keys: Vec<String>,
}

/// The leader and the replicas of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicPartition {
    pub index: PartitionIndex,
    /// `None` if no leader is known.
    pub leader: Option<PartitionLeader>,
    pub replicas: Vec<flotilla_types::NodeId>,
}

/// An entry in the list of topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSummary {
    pub id: TopicId,
    pub name: TopicName,
    pub partitions: u32,
    pub replication_factor: u32,
}

impl Admin {
    /// Creates a topic. Returns when the partitions have leaders.
    pub async fn create_topic(&self, topic: NewTopic) -> Result<TopicDescription, ClientError> {
        let request = write_new_topic(topic);
        let response = self.core.call(Repeat::IfDefinite, request).await?;
        read_topic(response.topic)
    }

    /// Deletes the records of a partition before the offset `before`, or all records if it is `None`. Returns
    /// the first offset that can still be read.
    pub async fn delete_records(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        before: Option<Offset>,
    ) -> Result<Offset, ClientError> {
        let request = v1::DeleteRecordsRequest {
            topic: topic.to_string(),
            partition: partition.get(),
            before_offset: before.map(Offset::get),
        };
        let response = self.core.call(Repeat::Always, request).await?;
        Ok(Offset::new(response.log_start))
    }

    /// Describes the given topics, or all topics if none is given. Each topic has its own outcome.
    pub async fn describe_topics(
        &self,
        names: &[TopicName],
    ) -> Result<Vec<(TopicName, Result<TopicDescription, ClientError>)>, ClientError> {
        let described = self.descriptions(names).await?;
        described.into_iter().map(read_description).collect()
    }

    /// The configuration of a topic, with the source of each value. Only for interfaces of a node.
    #[doc(hidden)]
    pub async fn topic_settings(&self, name: &TopicName) -> Result<TopicSettings, ClientError> {
        let described = self.descriptions(std::slice::from_ref(name)).await?.pop();
        let topic = read_result(described.and_then(|described| described.result))?;
        Ok(TopicSettings {
            values: topic.config,
            explicit_keys: topic.explicit_keys,
        })
    }

    /// Fails as [`Self::create_topic`] would, and creates nothing.
    pub async fn validate_create_topic(&self, topic: NewTopic) -> Result<(), ClientError> {
        self.validate_topic_change(Change::Create(write_new_topic(topic)))
            .await
    }

    /// Fails as [`Self::alter_topic`] would, and changes nothing.
    pub async fn validate_alter_topic(
        &self,
        name: &TopicName,
        set: BTreeMap<String, String>,
        reset: Vec<String>,
    ) -> Result<(), ClientError> {
        let name = name.to_string();
        let request = v1::AlterTopicRequest { name, set, reset };
        self.validate_topic_change(Change::Alter(request)).await
    }

    /// Fails as [`Self::add_partitions`] would, and adds nothing.
    pub async fn validate_add_partitions(
        &self,
        name: &TopicName,
        partitions: u32,
    ) -> Result<(), ClientError> {
        self.preview_add_partitions(name, partitions)
            .await
            .map(drop)
    }

    /// Like [`Self::validate_add_partitions`], and returns warnings about the subscriptions that keep an order.
    pub async fn preview_add_partitions(
        &self,
        name: &TopicName,
        partitions: u32,
    ) -> Result<Vec<String>, ClientError> {
        let name = name.to_string();
        let request = v1::AddPartitionsRequest { name, partitions };
        self.preview_topic_change(Change::AddPartitions(request))
            .await
    }

    async fn validate_topic_change(&self, change: Change) -> Result<(), ClientError> {
        self.preview_topic_change(change).await.map(drop)
    }

    async fn preview_topic_change(&self, change: Change) -> Result<Vec<String>, ClientError> {
        let request = v1::ValidateTopicChangeRequest {
            change: Some(change),
        };
        let call = Call::new(&request).map_error(explain_unsupported);
        Ok(self.core.call(Repeat::ReadOnly, call).await?.warnings)
    }

    pub(crate) async fn descriptions(
        &self,
        names: &[TopicName],
    ) -> Result<Vec<v1::TopicDescription>, ClientError> {
        let request = v1::DescribeTopicsRequest {
            names: names.iter().map(TopicName::to_string).collect(),
        };
        Ok(self.core.call(Repeat::ReadOnly, request).await?.topics)
    }

    /// Describes one topic.
    pub async fn describe_topic(&self, name: &TopicName) -> Result<TopicDescription, ClientError> {
        let mut described = self.describe_topics(std::slice::from_ref(name)).await?;
        match described.pop() {
            Some((_, topic)) => topic,
            None => Err(ClientError::missing("a topic")),
        }
    }

    /// Lists all topics, sorted by name.
    pub async fn list_topics(&self) -> Result<Vec<TopicSummary>, ClientError> {
        self.ask_for_topics(v1::ListTopicsRequest::default()).await
    }

    pub(crate) async fn ask_for_topics(
        &self,
        request: v1::ListTopicsRequest,
    ) -> Result<Vec<TopicSummary>, ClientError> {
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        response.topics.into_iter().map(read_summary).collect()
    }

    /// Sets configuration keys of a topic and resets others to their default, atomically.
    pub async fn alter_topic(
        &self,
        name: &TopicName,
        set: BTreeMap<String, String>,
        reset: Vec<String>,
    ) -> Result<TopicDescription, ClientError> {
        let request = v1::AlterTopicRequest {
            name: name.to_string(),
            set,
            reset,
        };
        let response = self.core.call(Repeat::Always, request).await?;
        read_topic(response.topic)
    }

    /// Raises the number of partitions of a topic to `partitions`.
    pub async fn add_partitions(
        &self,
        name: &TopicName,
        partitions: u32,
    ) -> Result<TopicDescription, ClientError> {
        let request = v1::AddPartitionsRequest {
            name: name.to_string(),
            partitions,
        };
        let response = self.core.call(Repeat::IfDefinite, request).await?;
        self.core.metadata.expire();
        read_topic(response.topic)
    }

    /// Deletes a topic and its records. This cannot be undone.
    pub async fn delete_topic(&self, name: &TopicName) -> Result<(), ClientError> {
        let request = v1::DeleteTopicRequest {
            name: name.to_string(),
        };
        self.core.call(Repeat::IfDefinite, request).await?;
        Ok(())
    }
}

fn write_new_topic(topic: NewTopic) -> v1::CreateTopicRequest {
    v1::CreateTopicRequest {
        name: topic.name.to_string(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        config: topic.config,
    }
}

fn read_description(
    described: v1::TopicDescription,
) -> Result<(TopicName, Result<TopicDescription, ClientError>), ClientError> {
    let name = TopicName::parse(&described.name).map_err(ApiError::from)?;
    let topic = read_result(described.result).and_then(|topic| read_topic(Some(topic)));
    Ok((name, topic))
}

pub(crate) fn read_result(
    result: Option<v1::topic_description::Result>,
) -> Result<v1::Topic, ClientError> {
    match result {
        Some(v1::topic_description::Result::Topic(topic)) => Ok(topic),
        Some(v1::topic_description::Result::Error(error)) => Err(ApiError::from(error).into()),
        None => Err(ClientError::missing("a topic")),
    }
}

pub(crate) fn read_topic(topic: Option<v1::Topic>) -> Result<TopicDescription, ClientError> {
    let topic = topic.ok_or_else(|| ClientError::missing("the topic"))?;
    let partitions = topic
        .partitions
        .into_iter()
        .map(|partition| TopicPartition {
            index: PartitionIndex::new(partition.index),
            leader: partition.leader.map(read_leader),
            replicas: read_nodes(&partition.replicas),
        });
    Ok(TopicDescription {
        id: TopicId::new(topic.id),
        name: TopicName::parse(&topic.name).map_err(ApiError::from)?,
        replication_factor: topic.replication_factor,
        config: topic.config,
        partitions: partitions.collect(),
    })
}

fn read_summary(topic: v1::TopicSummary) -> Result<TopicSummary, ClientError> {
    Ok(TopicSummary {
        id: TopicId::new(topic.id),
        name: TopicName::parse(&topic.name).map_err(ApiError::from)?,
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
    })
}
