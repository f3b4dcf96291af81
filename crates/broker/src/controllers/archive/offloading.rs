//! In the partitions that this node leads: removes records from the disks after it has compared them with their archived copy.

use std::ops::Range;
use std::time::Duration;

use flotilla_archive::{ArchiveError, Point, SavedPartition, compare, final_end, saved_in};
use flotilla_config::LocalRetention;
use flotilla_protocol::internal::v1::ProbeArchiveRequest;
use flotilla_raft::Partition;
use flotilla_state::metadata::{ArchiveInfo, ArchiveStanding, MetadataState};
use flotilla_types::{NodeId, Offset, PartitionId, TopicName};
use futures::{FutureExt, StreamExt, stream};
use tokio::time::timeout;

use crate::api::Api;
use crate::api::backups::probe_nodes;
use crate::controllers::damage;
use crate::controllers::retention::{STEP_TIMEOUT, led_partitions};
use crate::core::archive::{NodeArchive, owner_of};
use crate::core::node::Node;

/// Number of partitions that are compared at the same time.
const PARTITIONS_MAX: usize = 4;
/// One step removes at most this many intervals of a partition, of up to 32 MiB each.
const INTERVALS_PER_STEP: usize = 8;
/// A comparison that takes longer waits for a store that does not respond.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(300);

/// Why records stay on the disks although they are due.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("another cluster uses the archive")]
    NotOwner,
    #[error(
        "recovery points are gone, so the archive may be on the wrong disk: see `flotilla archive status`"
    )]
    Lost,
    #[error("node {node} cannot read the archive: {problem}")]
    Unreadable { node: NodeId, problem: String },
    #[error("their archived copy cannot be compared with them: {0}")]
    Comparison(#[from] ArchiveError),
    #[error("their archived copy is damaged, and is being written again: {0}")]
    Damaged(String),
    #[error(
        "topic {0} has records from before its compaction was turned off: delete them with `flotilla topic delete-records`, or \
         copy the topic"
    )]
    OnceCompacted(TopicName),
}

/// A tiered partition that this node leads.
struct Tiered {
    id: PartitionId,
    partition: Partition,
    local: LocalRetention,
}

/// Takes one step in each partition. Returns whether more is due.
pub(super) async fn offload_all(api: &Api) -> Result<bool, Obstacle> {
    let node = &api.node;
    let state = node.state();
    let (tiered, once_compacted): (Vec<_>, Vec<_>) =
        tiered_partitions(node, &state).partition(|tiered| tiered.partition.compacted().is_none());
    let has_more = offload_tiered(api, &state, tiered).await?;
    match once_compacted
        .first()
        .and_then(|tiered| state.topic(tiered.id.topic))
    {
        Some(topic) => Err(Obstacle::OnceCompacted(topic.name.clone())),
        None => Ok(has_more),
    }
}

fn tiered_partitions(node: &Node, state: &MetadataState) -> impl Iterator<Item = Tiered> {
    led_partitions(node)
        .into_iter()
        .filter_map(|(id, partition, _)| {
            let local = state.topic(id.topic)?.local_retention()?;
            Some(Tiered {
                id,
                partition,
                local,
            })
        })
}

async fn offload_tiered(
    api: &Api,
    state: &MetadataState,
    mut tiered: Vec<Tiered>,
) -> Result<bool, Obstacle> {
    if tiered.is_empty() {
        return Ok(false);
    }
    let node = &api.node;
    require_trusted(state.archive_info())?;
    let probes = probe_nodes(&api.backups, ProbeArchiveRequest::default()).await;
    let mut problems = probes
        .iter()
        .filter_map(|(id, probe)| Some((*id, probe.problem.clone()?)));
    if let Some((node, problem)) = problems.next() {
        return Err(Obstacle::Unreadable { node, problem });
    }
    let is_short = |host| {
        probes
            .get(&host)
            .is_some_and(|probe| probe.is_short_of_space)
    };
    for tiered in &mut tiered {
        let placed = state.partition(tiered.id);
        let damaged = damage::unrepaired_entry(state, tiered.id, &tiered.partition);
        if let Some(entry) = damaged {
            let closing = tiered.partition.close_interval_with(entry, node.now());
            match timeout(STEP_TIMEOUT, closing).await {
                Ok(Ok(())) => {}
                failed => note_unproposed(&tiered.partition, &failed),
            }
        }
        if damaged.is_some() || placed.is_some_and(|placed| placed.hosts().any(is_short)) {
            tiered.local = LocalRetention::new(tiered.local.ms, Some(0));
        }
    }
    let due = due_ends(node, tiered).await;
    let Some(archive) = node.archive.as_deref().filter(|_| !due.is_empty()) else {
        return Ok(false);
    };
    let point = &archive.reader.point(&owner_of(state), |_| false).await?;
    let steps = stream::iter(due).map(|(tiered, ends)| offload(api, archive, point, tiered, ends));
    let results: Vec<_> = steps
        .buffer_unordered(PARTITIONS_MAX)
        .collect()
        .boxed()
        .await;
    results
        .into_iter()
        .try_fold(false, |has_more, result| Ok(has_more | result?))
}

fn require_trusted(info: &ArchiveInfo) -> Result<(), Obstacle> {
    if info.standing != ArchiveStanding::Writing {
        return Err(Obstacle::NotOwner);
    }
    info.lost_at_ms.map_or(Ok(()), |_| Err(Obstacle::Lost))
}

async fn due_ends(node: &Node, tiered: Vec<Tiered>) -> Vec<(Tiered, Vec<Offset>)> {
    let mut due = Vec::new();
    for tiered in tiered {
        let ends = tiered
            .partition
            .due_offload_ends(node.deletion_time().get(), tiered.local);
        match timeout(STEP_TIMEOUT, ends).await {
            Ok(Ok(ends)) if ends.is_empty() => {}
            Ok(Ok(ends)) => due.push((tiered, ends)),
            failed => note_unproposed(&tiered.partition, &failed),
        }
    }
    due
}

/// Returns whether more is due.
async fn offload(
    api: &Api,
    archive: &NodeArchive,
    point: &Point,
    Tiered { id, partition, .. }: Tiered,
    ends: Vec<Offset>,
) -> Result<bool, Obstacle> {
    let local_start = partition.offloaded().end.get();
    let Some(saved) = saved_in(point, id) else {
        return Ok(false);
    };
    let Some(step) = next_step(saved, local_start, &ends) else {
        return Ok(false);
    };
    let compared = compare(
        &archive.store,
        &*api.backups,
        id,
        saved,
        step.offsets.clone(),
    );
    let late = |_| ArchiveError::Unavailable("it does not respond".to_owned());
    if let Some(damage) = timeout(COMPARISON_TIMEOUT, compared)
        .await
        .map_err(late)??
    {
        let problem = damage.problem.clone();
        archive.note_damage(damage);
        return Err(Obstacle::Damaged(problem));
    }
    require_trusted(api.node.state().archive_info())?;
    let offloaded = partition.offload(Offset::new(step.offsets.end), api.node.now());
    match timeout(STEP_TIMEOUT, offloaded).await {
        Ok(Ok(())) => return Ok(step.has_more),
        failed => note_unproposed(&partition, &failed),
    }
    Ok(false)
}

/// The partition has another leader or none, which has findings of its own. The next round tries again.
pub(super) fn note_unproposed(partition: &Partition, result: &dyn std::fmt::Debug) {
    tracing::debug!(group = %partition.raft_group(), ?result, "a step of tiered storage was not committed");
}

#[derive(Debug, PartialEq, Eq)]
struct Step {
    offsets: Range<u64>,
    has_more: bool,
}

/// The records to compare and remove next. `ends` are the offsets up to which that is due.
fn next_step(saved: &SavedPartition, local_start: u64, ends: &[Offset]) -> Option<Step> {
    if saved.index.first()?.start_offset > local_start {
        return None;
    }
    let archived = local_start + 1..=final_end(saved);
    let mut ends = ends
        .iter()
        .map(|end| end.get())
        .filter(|end| archived.contains(end));
    let end = ends.by_ref().take(INTERVALS_PER_STEP).last()?;
    Some(Step {
        offsets: local_start..end,
        has_more: ends.next().is_some(),
    })
}

#[cfg(test)]
mod tests {
    use flotilla_archive::Extent;
    use flotilla_protocol::v1::PartitionCut;

    use super::*;

    /// A step with an interval at every tenth offset.
    fn step(archived: Range<u64>, open_from: u64, local_start: u64) -> Option<(Range<u64>, bool)> {
        let extent = Extent {
            start_offset: archived.start,
            end_offset: archived.end,
            ..Extent::default()
        };
        let cut = PartitionCut {
            end_offset: archived.end,
            open_transactions: [(1, open_from)].into(),
            ..PartitionCut::default()
        };
        let saved = SavedPartition {
            cut: Some(cut),
            index: vec![extent],
            last_batch: None,
        };
        let ends = Vec::from_iter((1..=20).map(|nth| Offset::new(10 * nth)));
        next_step(&saved, local_start, &ends).map(|step| (step.offsets, step.has_more))
    }

    #[test]
    fn step_has_only_whole_intervals_that_are_archived_for_good() {
        assert_eq!(step(0..55, 99, 20), Some((20..50, false)));
        assert_eq!(step(0..55, 35, 20), Some((20..30, false)));
        assert_eq!(step(0..25, 99, 20), None);
        assert_eq!(step(25..55, 99, 20), None);
    }

    #[test]
    fn backlog_takes_several_steps() {
        assert_eq!(step(0..200, 200, 0), Some((0..80, true)));
        assert_eq!(step(0..200, 200, 160), Some((160..200, false)));
    }
}
