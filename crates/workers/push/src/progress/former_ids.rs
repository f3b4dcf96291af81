//! The messages that keep the ids of the first release, `TOPIC/PARTITION/OFFSET`.
//!
//! A receiver recognises a repeated message by its id, so the id of a message must not change with an upgrade. Until all nodes
//! are upgraded, any of them can take over, and all messages have the former ids. The first delivery after that stores where
//! the topic ends. Only later messages get a suffix.

use std::collections::BTreeMap;

use flotilla_client::{Client, ClientError, ErrorCode, OffsetSpec, TopicName};
use flotilla_types::{Offset, PartitionIndex, TopicId};
use minicbor::{Decode, Encode};

/// The numbers of the fields are permanent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FormerIds {
    /// `None` if no message has a former id.
    #[n(0)]
    topic: Option<u64>,
    /// The first offset with a suffix, by partition.
    #[n(1)]
    ends: BTreeMap<u32, u64>,
}

impl FormerIds {
    /// All messages that the topic has now. `read` says how far each partition was read, for those without a leader.
    pub(super) async fn until_now(
        client: &Client,
        name: &TopicName,
        followed: TopicId,
        read: BTreeMap<PartitionIndex, Offset>,
    ) -> Result<Self, ClientError> {
        let admin = client.admin();
        match admin.describe_topic(name).await {
            Ok(described) if described.id == followed => {}
            Err(error) if error.code() != ErrorCode::UnknownTopic => return Err(error),
            _ => return Ok(Self::default()),
        }
        let mut ends = read;
        for found in admin
            .list_available_offsets(name, OffsetSpec::Latest)
            .await?
        {
            if let Ok(end) = found.offset {
                ends.insert(found.partition, end);
            }
        }
        let ends = ends
            .into_iter()
            .map(|(partition, end)| (partition.get(), end.get()));
        Ok(Self {
            topic: Some(followed.get()),
            ends: ends.collect(),
        })
    }

    pub(crate) fn contains(
        &self,
        topic: TopicId,
        partition: PartitionIndex,
        offset: Offset,
    ) -> bool {
        let end = self.ends.get(&partition.get());
        self.topic == Some(topic.get()) && end.is_some_and(|end| offset.get() < *end)
    }
}
