//! Describes the whole cluster consistently, without stopping it.
//!
//! ```text
//!   hold verdicts ──► coordinators ──► internal partitions ──► other partitions ──► release ──► metadata
//! ```
//!
//! Each step sees everything that an earlier one refers to, so no offset and no progress is ahead of its records. If the number of
//! verdicts is the same at both ends, every transaction is open or ended in all its participants.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_protocol::internal::v1::replica_sample::State;
use flotilla_protocol::internal::v1::{SampleRequest, SampleStep};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::groups::CoordinatorState;
use flotilla_state::metadata::{ArchiveStanding, MetadataState, Partition, Restore};
use flotilla_types::{ErrorCode, NodeId, RaftGroupId};
use futures::future::BoxFuture;

use super::BackupService;
use super::link::ask_all;
use crate::core::call::LocalCall;
use crate::core::origin::Origin;

/// For how long each attempt may hold verdicts back.
const HOLDS_MS: [u32; 3] = [200, 400, 1_600];

/// The state of each group that has a leader.
type States = BTreeMap<RaftGroupId, State>;

impl LocalCall for v1::TakeCutRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<v1::Cut, ApiError> {
        take_cut(service).await
    }
}

pub(crate) fn take_cut(service: &BackupService) -> BoxFuture<'_, Result<v1::Cut, ApiError>> {
    Box::pin(async move {
        let mut cut = v1::Cut::default();
        for hold_ms in HOLDS_MS {
            let is_best;
            (cut, is_best) = attempt(service, hold_ms).await?;
            if is_best {
                break;
            }
        }
        Ok(cut)
    })
}

/// Also returns false if a longer hold may give a better cut.
async fn attempt(service: &BackupService, hold_ms: u32) -> Result<(v1::Cut, bool), ApiError> {
    let node = &service.node;
    let taken_at_ms = node.now().as_millis();
    node.catch_up().await?;
    let before = node.state();
    let is_final = before.standing() == ArchiveStanding::Closed;
    // A leader that knows of a closure acknowledges nothing that its sample lacks.
    let has_closure = is_final || before.archive_info().closed_topics.is_some();
    let step = |step: SampleStep| {
        sample(
            service,
            SampleRequest {
                step: step.into(),
                hold_ms,
                metadata_version: if has_closure { before.version() } else { 0 },
            },
        )
    };
    let verdicts = step(SampleStep::Hold).await;
    let mut states = step(SampleStep::Coordinators).await;
    states.extend(step(SampleStep::InternalPartitions).await);
    states.extend(step(SampleStep::OtherPartitions).await);
    let is_whole = step(SampleStep::Release).await == verdicts
        && verdicts.len() >= before.coordinators().len();
    node.catch_up().await?;
    let after = node.state();
    let restore_of = |state: &MetadataState| {
        (
            state.unfinished_restore().map(Restore::id),
            state.last_recovery(),
        )
    };
    if restore_of(&before) != restore_of(&after) {
        return Err(ApiError::new(
            ErrorCode::Overloaded,
            "a restore has begun or ended meanwhile: retry the request",
        ));
    }
    let is_available = before
        .placements()
        .all(|placed| states.contains_key(&placed.raft_group));
    let assembled =
        tokio::task::spawn_blocking(move || assemble(&before, &after.without_restore(), states))
            .await;
    let mut cut = assembled.map_err(|_| crate::core::node::shutting_down())?;
    cut.taken_at_ms = taken_at_ms;
    cut.is_final = is_final;
    cut.missing.extend((!is_whole).then(|| {
        "parts of the transactions that were being committed, if there were any".to_owned()
    }));
    Ok((cut, is_whole || !is_available))
}

/// A leader counts if a majority knows no later term. Then no other leader had acknowledged anything when the step began.
async fn sample(service: &BackupService, request: SampleRequest) -> States {
    let responses = ask_all(service, request).await;
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (node, response) in responses {
        for replica in response.replicas {
            groups
                .entry(RaftGroupId::new(replica.raft_group))
                .or_default()
                .push((node, replica));
        }
    }
    let metadata = service.node.state();
    let confirmed = groups.into_iter().filter_map(|(group, mut replicas)| {
        let leaders = replicas
            .iter_mut()
            .filter_map(|(_, replica)| Some((replica.term, replica.state.take()?)));
        let (term, state) = leaders.max_by_key(|(term, _)| *term)?;
        let followers: BTreeSet<_> = replicas
            .iter()
            .filter(|(_, replica)| replica.term <= term)
            .map(|(node, _)| *node)
            .collect();
        let is_majority = |voters: &[NodeId]| {
            2 * voters
                .iter()
                .filter(|voter| followers.contains(voter))
                .count()
                > voters.len()
        };
        let placed = metadata.placement(group)?;
        (is_majority(&placed.replicas) && is_majority(placed.wanted())).then_some((group, state))
    });
    confirmed.collect()
}

/// A group that was created during the cut counts as empty.
fn assemble(before: &MetadataState, after: &MetadataState, mut states: States) -> v1::Cut {
    let is_new = |placed: &Partition| before.placement(placed.raft_group).is_none();
    let mut cut = v1::Cut {
        origin: after.origin(),
        recovery: after.last_recovery(),
        metadata: after.encode().into(),
        metadata_version: after.version(),
        ..v1::Cut::default()
    };
    for (nth, placed) in after.coordinators().iter().enumerate() {
        let image = match states.remove(&placed.raft_group) {
            Some(State::Coordinator(image)) => image,
            _ if is_new(placed) => CoordinatorState::new().encode().into(),
            _ => {
                cut.missing.push(format!(
                    "the latest offsets of the groups of coordinator {nth}, which has no leader"
                ));
                bytes::Bytes::new()
            }
        };
        cut.coordinators.push(image);
    }
    for topic in after.topics() {
        let partitions =
            topic
                .partitions
                .iter()
                .map(|placed| match states.remove(&placed.raft_group) {
                    Some(State::Partition(partition)) => partition,
                    _ => v1::PartitionCut {
                        is_unavailable: !is_new(placed),
                        ..v1::PartitionCut::default()
                    },
                });
        cut.topics.push(v1::TopicCut {
            id: topic.id.get(),
            name: topic.name.to_string(),
            is_internal: topic.is_internal,
            is_compacted: topic.config.cleanup_policy.compacts(),
            partitions: partitions.collect(),
        });
    }
    cut
}
