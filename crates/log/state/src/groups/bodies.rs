//! Encodings that commands and images share. Field numbers must never change.

use flotilla_types::{
    Generation, GroupId, JobName, MemberId, NameError, PartitionId, PartitionIndex, ServiceType,
    TopicId, TopicName,
};
use minicbor::{Decode, Encode};

use super::{Interest, Subscription};
use crate::DecodeError;

#[derive(Encode, Decode)]
pub(super) struct PartitionBody {
    #[n(0)]
    topic: u64,
    #[n(1)]
    index: u32,
}

#[derive(Encode, Decode)]
pub(super) struct HoldingBody {
    #[n(0)]
    topic: u64,
    #[n(1)]
    index: u32,
    #[n(2)]
    generation: u64,
}

#[derive(Encode, Decode)]
pub(super) enum SubscriptionBody {
    #[n(0)]
    Topics(#[n(0)] Vec<String>),
    #[n(1)]
    Pattern(#[n(0)] String),
}

/// A subscribed topic or pattern, and the ID of the next topic that was to be created at the time of the
/// subscription.
#[derive(Encode, Decode)]
pub(super) struct InterestBody {
    #[n(0)]
    topic: Option<String>,
    /// Set if it is not a topic name.
    #[n(1)]
    pattern: Option<String>,
    #[n(2)]
    next_topic: u64,
}

impl PartitionBody {
    pub(super) fn new(partition: PartitionId) -> Self {
        Self {
            topic: partition.topic.get(),
            index: partition.index.get(),
        }
    }

    pub(super) fn read(&self) -> PartitionId {
        partition_id(self.topic, self.index)
    }
}

impl HoldingBody {
    pub(super) fn new(partition: PartitionId, generation: Generation) -> Self {
        Self {
            topic: partition.topic.get(),
            index: partition.index.get(),
            generation: generation.get(),
        }
    }

    pub(super) fn read(&self) -> (PartitionId, Generation) {
        let partition = partition_id(self.topic, self.index);
        (partition, Generation::new(self.generation))
    }
}

impl SubscriptionBody {
    pub(super) fn new(subscription: &Subscription) -> Self {
        match subscription {
            Subscription::Topics(topics) => {
                Self::Topics(topics.iter().map(ToString::to_string).collect())
            }
            Subscription::Pattern(pattern) => Self::Pattern(pattern.clone()),
        }
    }

    pub(super) fn read(self, what: &'static str) -> Result<Subscription, DecodeError> {
        Ok(match self {
            Self::Topics(topics) => {
                let topics = topics.iter().map(|topic| topic_name(what, topic));
                Subscription::Topics(topics.collect::<Result<_, _>>()?)
            }
            Self::Pattern(pattern) => Subscription::Pattern(pattern),
        })
    }
}

impl InterestBody {
    pub(super) fn new(interest: &Interest, next_topic: TopicId) -> Self {
        let (topic, pattern) = match interest {
            Interest::Topic(name) => (Some(name.to_string()), None),
            Interest::Pattern(pattern) => (None, Some(pattern.clone())),
        };
        Self {
            topic,
            pattern,
            next_topic: next_topic.get(),
        }
    }

    pub(super) fn read(self, what: &'static str) -> Result<(Interest, TopicId), DecodeError> {
        let interest = match self.topic {
            Some(topic) => Interest::Topic(topic_name(what, &topic)?),
            None => Interest::Pattern(self.pattern.unwrap_or_default()),
        };
        Ok((interest, TopicId::new(self.next_topic)))
    }
}

pub(super) fn partition_id(topic: u64, index: u32) -> PartitionId {
    PartitionId {
        topic: TopicId::new(topic),
        index: PartitionIndex::new(index),
    }
}

pub(super) fn group_id(what: &'static str, text: &str) -> Result<GroupId, DecodeError> {
    named(what, GroupId::parse(text), "invalid group ID")
}

pub(super) fn member_id(what: &'static str, text: &str) -> Result<MemberId, DecodeError> {
    named(what, MemberId::parse(text), "invalid member ID")
}

pub(super) fn job_name(what: &'static str, text: &str) -> Result<JobName, DecodeError> {
    named(what, JobName::parse(text), "invalid job name")
}

pub(super) fn service_type(what: &'static str, text: &str) -> Result<ServiceType, DecodeError> {
    named(what, ServiceType::parse(text), "invalid type of a service")
}

fn topic_name(what: &'static str, text: &str) -> Result<TopicName, DecodeError> {
    named(what, TopicName::parse(text), "invalid topic name")
}

/// Names were validated before they were proposed, so an invalid name means damage.
fn named<T>(
    what: &'static str,
    parsed: Result<T, NameError>,
    contradiction: &'static str,
) -> Result<T, DecodeError> {
    parsed.map_err(|_| DecodeError::Contradiction {
        what,
        contradiction,
    })
}
