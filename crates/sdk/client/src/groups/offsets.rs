//! Committing offsets and reading committed offsets.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use flotilla_protocol::limits::OFFSET_COMMITS_PER_REQUEST_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{GroupId, MemberId, Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::ClientError;
use crate::PartitionName;
use crate::core::{Core, Repeat, Retried};

/// Numbers the commits of all members of this process, so that a node recognises one that arrives late.
static NEXT_SEQUENCE: AtomicU64 = AtomicU64::new(1);

/// The committed offset of a group for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    pub name: PartitionName,
    /// Id of the topic. A topic that is deleted and created again has the same name but a different id.
    pub topic_id: TopicId,
    /// Offset of the next record to read. All records below it are processed.
    pub offset: Offset,
    /// Text that was stored with the offset.
    pub metadata: String,
    /// By the coordinator's clock.
    pub committed_at: Timestamp,
}

/// The outcome for each partition of an offset commit, in the order of the request.
pub(crate) type CommitOutcomes = Vec<Result<(), ClientError>>;

/// Commits offsets, as a member or not. The call is idempotent, so it is retried until `deadline` after errors
/// that are retryable.
pub(crate) fn commit<'a>(
    core: &'a Core,
    group: &'a GroupId,
    member: Option<&'a MemberId>,
    commits: Vec<v1::OffsetCommit>,
    deadline: Instant,
) -> BoxFuture<'a, Result<CommitOutcomes, ClientError>> {
    Box::pin(async move {
        let mut outcomes: CommitOutcomes = Vec::with_capacity(commits.len());
        for part in commits.chunks(OFFSET_COMMITS_PER_REQUEST_MAX) {
            let request = v1::CommitOffsetsRequest {
                group_id: group.to_string(),
                member_id: member.map_or_else(String::new, MemberId::to_string),
                offsets: part.to_vec(),
                sequence: NEXT_SEQUENCE.fetch_add(1, Ordering::Relaxed),
            };
            let Retried {
                response,
                may_be_applied,
            } = match core
                .call_with_doubt(deadline, Repeat::Always, request)
                .await
            {
                Ok(sent) => sent,
                Err(error) if outcomes.is_empty() => return Err(error),
                // The earlier parts are applied. The later ones are not sent.
                Err(error) => {
                    outcomes.resize(commits.len(), Err(error));
                    break;
                }
            };
            if response.outcomes.len() != part.len() {
                return Err(ClientError::missing("an outcome of each offset"));
            }
            for outcome in response.outcomes {
                outcomes.push(read_outcome(outcome, may_be_applied));
            }
        }
        Ok(outcomes)
    })
}

/// Returns the committed offsets of the group in the given topics, or in all topics if none is given, sorted by
/// topic and partition.
pub(crate) fn committed<'a>(
    core: &'a Core,
    group: &'a GroupId,
    topics: &'a [TopicName],
    deadline: Instant,
) -> BoxFuture<'a, Result<BTreeMap<PartitionName, CommittedOffset>, ClientError>> {
    Box::pin(async move {
        let request = v1::GetCommittedOffsetsRequest {
            group_id: group.to_string(),
            topics: topics.iter().map(TopicName::to_string).collect(),
        };
        let response = core.call_until(deadline, Repeat::ReadOnly, request).await?;
        let offsets = response.offsets.into_iter().map(CommittedOffset::read);
        offsets
            .map(|offset| offset.map(|offset| (offset.name.clone(), offset)))
            .collect()
    })
}

impl CommittedOffset {
    pub(crate) fn read(response: v1::CommittedOffset) -> Result<Self, ClientError> {
        let topic = TopicName::parse(&response.topic).map_err(ApiError::from)?;
        Ok(Self {
            name: PartitionName::new(topic, PartitionIndex::new(response.partition)),
            topic_id: TopicId::new(response.topic_id),
            offset: Offset::new(response.offset),
            metadata: response.metadata,
            committed_at: Timestamp::from_millis(response.committed_at_ms),
        })
    }
}

/// `may_be_applied` covers the earlier attempts.
fn read_outcome(outcome: v1::OffsetCommitOutcome, may_be_applied: bool) -> Result<(), ClientError> {
    match outcome.error {
        Some(error) => Err(ClientError::of_last_attempt(error.into(), may_be_applied)),
        None => Ok(()),
    }
}
