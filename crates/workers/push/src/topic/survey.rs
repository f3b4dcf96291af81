//! Queries the properties of a subscription's topics that can change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::{SizeDeletion, TopicRecoveries};
use flotilla_client::{
    Client, ClientError, Offset, OffsetSpec, PartitionIndex, TopicId, TopicName,
};
use flotilla_config::CleanupPolicy;

#[derive(Clone, Debug)]
pub(crate) struct Survey {
    pub(crate) topic: TopicId,
    pub(crate) partitions: u32,
    pub(crate) recoveries: Arc<TopicRecoveries>,
    /// Compaction removes messages, also those that the subscription has not read yet.
    pub(crate) has_gaps: bool,
    /// `None` if messages are kept forever.
    pub(crate) retention: Option<Duration>,
    /// Present only during a redrive.
    pub(crate) dead_letters: Option<DeadLetterSurvey>,
    /// Messages before these offsets exceed `retention_bytes`, and are deleted as soon as they are finished.
    pub(crate) surplus: BTreeMap<PartitionIndex, Offset>,
    /// Messages before these offsets are soon deleted in any case.
    pub(crate) forced: BTreeMap<PartitionIndex, Offset>,
}

impl Survey {
    /// `None` if messages are kept forever.
    pub(crate) fn kept(&self) -> Option<Kept> {
        Some(Kept {
            retention: self.retention?,
            partitions: self.partitions,
        })
    }
}

/// How long messages are kept, and in how many partitions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kept {
    pub(crate) retention: Duration,
    pub(crate) partitions: u32,
}

/// Optional parts of a survey.
#[derive(Clone, Debug, Default)]
pub(crate) struct Questions {
    pub(crate) dead_letters: Option<TopicName>,
    /// From the previous survey. They are requested again only for another topic.
    pub(crate) recoveries: Option<(TopicId, Arc<TopicRecoveries>)>,
}

#[derive(Clone, Debug)]
pub(crate) struct DeadLetterSurvey {
    pub(crate) topic: TopicId,
    /// Log start offsets.
    pub(crate) starts: BTreeMap<PartitionIndex, Offset>,
}

pub(crate) async fn survey(
    client: Client,
    topic: TopicName,
    questions: Questions,
) -> Result<Survey, ClientError> {
    let described = client.admin().describe_topic(&topic).await?;
    let recoveries = match questions.recoveries {
        Some((id, recoveries)) if id == described.id => recoveries,
        _ => Arc::new(client.admin().topic_recoveries(&topic).await?),
    };
    // Compaction alone keeps the newest messages whatever their age and size.
    let policy = CleanupPolicy::of(&described.config);
    let is_deleted = policy != CleanupPolicy::Compact;
    let setting = |key| described.config.get(key).filter(|_| is_deleted);
    let retention_ms = setting("retention_ms");
    let dead_letters = match questions.dead_letters {
        Some(name) => Some(DeadLetterSurvey {
            topic: client.admin().describe_topic(&name).await?.id,
            starts: known_offsets(&client, &name, OffsetSpec::Earliest).await?,
        }),
        None => None,
    };
    let retention_bytes = setting("retention_bytes");
    let ends = async |deletion| {
        let admin = client.admin();
        admin.list_offsets_after_deletion(&topic, deletion).await
    };
    let (mut surplus, mut forced) = (BTreeMap::new(), BTreeMap::new());
    if retention_bytes.is_some_and(|text| text.parse::<u64>().is_ok()) {
        surplus = ends(SizeDeletion::WhenSaved).await?;
    }
    if !surplus.is_empty() {
        forced = ends(SizeDeletion::InAnyCase).await?;
    }
    Ok(Survey {
        recoveries,
        surplus,
        forced,
        topic: described.id,
        partitions: u32::try_from(described.partitions.len()).unwrap_or(u32::MAX),
        has_gaps: policy.compacts(),
        retention: retention_ms.and_then(|text| text.parse().ok().map(Duration::from_millis)),
        dead_letters,
    })
}

/// Like [`offsets`], without the partitions that have no leader at present. The others must not wait for them.
pub(crate) async fn known_offsets(
    client: &Client,
    topic: &TopicName,
    spec: OffsetSpec,
) -> Result<BTreeMap<PartitionIndex, Offset>, ClientError> {
    let admin = client.admin();
    let offsets = admin.list_available_offsets(topic, spec).await?.into_iter();
    Ok(offsets
        .filter_map(|found| Some((found.partition, found.offset.ok()?)))
        .collect())
}

/// Resolves `spec` to an offset for each partition.
pub(crate) async fn offsets(
    client: &Client,
    topic: &TopicName,
    spec: OffsetSpec,
) -> Result<BTreeMap<PartitionIndex, Offset>, ClientError> {
    let offsets = client.admin().list_offsets(topic, &[], spec).await?;
    let offsets = offsets.into_iter();
    offsets
        .map(|found| Ok((found.partition, found.offset?)))
        .collect()
}
