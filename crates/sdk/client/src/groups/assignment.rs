//! Partition assignments of group members.

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{Generation, PartitionIndex, TopicId, TopicName};

use crate::ClientError;
use crate::PartitionName;

/// A partition that is assigned to a member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HeldPartition {
    pub name: PartitionName,
    /// Id of the topic. A topic that is deleted and created again has the same name but a different id.
    pub topic_id: TopicId,
    /// The group's generation in which the partition was assigned to the member.
    pub generation: Generation,
}

/// The partitions of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Assignment {
    /// Increases with every change.
    pub(crate) version: u64,
    /// Partitions to read.
    pub(crate) partitions: Vec<HeldPartition>,
    /// Partitions to give up. They are not reassigned until they are released.
    pub(crate) revoked: Vec<HeldPartition>,
}

impl Assignment {
    pub(crate) fn read(response: Option<v1::Assignment>) -> Result<Self, ClientError> {
        let response = response.ok_or_else(|| ClientError::missing("an assignment"))?;
        let read = |partitions: Vec<v1::HeldPartition>| {
            let partitions = partitions.into_iter().map(HeldPartition::read);
            partitions.collect::<Result<Vec<_>, _>>()
        };
        Ok(Self {
            version: response.version,
            partitions: read(response.partitions)?,
            revoked: read(response.revoked)?,
        })
    }
}

impl HeldPartition {
    fn read(held: v1::HeldPartition) -> Result<Self, ClientError> {
        let topic = TopicName::parse(&held.topic).map_err(ApiError::from)?;
        Ok(Self {
            name: PartitionName::new(topic, PartitionIndex::new(held.partition)),
            topic_id: TopicId::new(held.topic_id),
            generation: Generation::new(held.generation),
        })
    }

    pub(super) fn write(&self) -> v1::HeldPartition {
        v1::HeldPartition {
            topic: self.name.topic.to_string(),
            topic_id: self.topic_id.get(),
            partition: self.name.partition.get(),
            generation: self.generation.get(),
        }
    }
}
