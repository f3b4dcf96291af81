//! In the partitions that this node leads: removes archived records from the disks, and applies retention to them afterwards.
//!
//! The leader relies only on a point that it has read from the archive itself.

use std::collections::HashMap;

use flotilla_archive::{ArchiveError, Point, final_end, saved_in};
use flotilla_config::{LocalRetention, TopicConfig};
use flotilla_raft::Partition;
use flotilla_state::metadata::{Restore, Topic};
use flotilla_types::{Offset, PartitionId, Timestamp};
use tokio::time::{sleep, timeout};

use super::reporting::set_condition;
use crate::api::Api;
use crate::api::backups::probe_nodes;
use crate::api::records::surplus_limit::{Limit, with_limit};
use crate::controllers::retention::{STEP_TIMEOUT, led_partitions};
use crate::core::archive::{NodeArchive, numbers};
use crate::core::node::Node;

pub(super) async fn run(api: &Api) {
    let (node, started) = (&api.node, api.node.now());
    loop {
        sleep(node.config.retention_check()).await;
        let (expired, offloaded) = (expire_all(node).await, offload_all(api, started).await);
        set_condition(node, "tiering-stopped", offloaded.and(expired).err());
    }
}

async fn offload_all(api: &Api, started: Timestamp) -> Result<(), String> {
    let (node, state) = (&api.node, api.node.state());
    let local_of = |id: PartitionId| state.topic(id.topic).and_then(Topic::local_retention);
    let tiered: Vec<_> = led_partitions(node)
        .into_iter()
        .filter_map(|(id, one, _)| Some((id, one, local_of(id)?)))
        .collect();
    if tiered.is_empty() {
        return Ok(());
    }
    let stopped = |id, problem: &str| match awaits_first_point(node, started) {
        true => Ok(()),
        false => Err(format!(
            "tiered topics keep their records on the disks, because node {id} cannot read the archive: {problem}"
        )),
    };
    let probes = probe_nodes(&api.backups).await;
    if let Some((id, problem)) = probes
        .iter()
        .find_map(|(id, probe)| Some((*id, probe.problem.as_ref()?)))
    {
        return stopped(id, problem);
    }
    let is_short = |host| {
        probes
            .get(&host)
            .is_some_and(|probe| probe.is_short_of_space)
    };
    let mut due = Vec::new();
    for (id, partition, local) in tiered {
        let is_pressed = state
            .partition(id)
            .is_some_and(|placed| placed.hosts().any(is_short));
        let local = LocalRetention::new(local.ms, if is_pressed { Some(0) } else { local.bytes });
        let ends = timeout(
            STEP_TIMEOUT,
            partition.due_offload_ends(node.deletion_time().get(), local),
        )
        .await;
        due.extend(
            ends.ok()
                .and_then(Result::ok)
                .filter(|ends| !ends.is_empty())
                .map(|ends| (id, partition, ends)),
        );
    }
    let Some(archive) = node.archive.as_ref().filter(|_| !due.is_empty()) else {
        return Ok(());
    };
    let point = match archive.reader.point(state.origin(), |_| false).await {
        Ok(point) => point,
        Err(error) => return stopped(node.id, &error.to_string()),
    };
    // An earlier point may be of a log that the disks no longer have.
    if point.written_at_ms >= started.as_millis() {
        for (id, partition, ends) in due {
            offload(node, &point, id, &partition, &ends).await;
        }
    }
    Ok(())
}

/// The archive of a new cluster is empty for its first interval.
fn awaits_first_point(node: &Node, started: Timestamp) -> bool {
    node.config.archive.as_ref().is_some_and(|config| {
        let interval_ms = config.interval.as_millis() as u64;
        node.now().minus_millis(2 * interval_ms) < started
    })
}

async fn offload(
    node: &Node,
    point: &Point,
    id: PartitionId,
    partition: &Partition,
    ends: &[Offset],
) {
    let local_start = partition.offloaded().end.get();
    let saved = saved_in(point, id).filter(|saved| {
        saved
            .index
            .first()
            .is_some_and(|first| first.start_offset <= local_start)
    });
    if let Some(end) = ends
        .iter()
        .rfind(|end| saved.is_some_and(|saved| end.get() <= final_end(saved)))
    {
        // The next round repeats it.
        let _ = timeout(STEP_TIMEOUT, partition.offload(*end, node.now())).await;
    }
}

async fn expire_all(node: &Node) -> Result<(), String> {
    let (state, mut surplus_ends, mut result) = (node.state(), HashMap::new(), Ok(()));
    for (id, partition, config) in led_partitions(node) {
        if partition.offloaded().is_empty() || state.topic(id.topic).is_none_or(Restore::is_hidden)
        {
            continue;
        }
        let archive = node.archive.as_ref().ok_or(
            "some records are only in the archive, and archive.url is not set: set it again",
        )?;
        match expire(node, archive, id, &partition, config).await {
            Ok(ends) => surplus_ends.extend(
                ends.into_iter()
                    .map(|(bytes, end)| ((partition.raft_group(), bytes), end)),
            ),
            Err(error) => {
                result = Err(format!(
                    "retention cannot examine the records in the archive: {error}"
                ))
            }
        }
    }
    if let Some(archive) = &node.archive {
        *archive.surplus_ends.lock() = surplus_ends;
    }
    result
}

/// Deletes records for their age. Returns what exceeds each limit of the size: that waits for subscriptions.
async fn expire(
    node: &Node,
    archive: &NodeArchive,
    id: PartitionId,
    partition: &Partition,
    config: TopicConfig,
) -> Result<Vec<(u64, Offset)>, ArchiveError> {
    let (origin, offloaded) = (node.state().origin(), numbers(&partition.offloaded()));
    let point = archive.reader.point(origin, |_| true).await?;
    let saved_start = saved_in(&point, id).and_then(|saved| Some(saved.cut.as_ref()?.log_start));
    // The survivor of a lost majority may have missed a deletion that the archive has seen.
    if let Some(start) = saved_start.filter(|start| *start > offloaded.start) {
        delete_until(node, partition, start.min(offloaded.end)).await;
        return Ok(Vec::new());
    }
    let mut ends = Vec::new();
    for config in [
        config,
        with_limit(config, Limit::Soon),
        with_limit(config, Limit::Now),
    ] {
        let Some(bytes) = config.retention_bytes() else {
            break;
        };
        let archived = bytes.saturating_sub(partition.local_bytes());
        ends.push((
            bytes,
            Offset::new(
                archive
                    .reader
                    .surplus_end(origin, id, offloaded.clone(), archived)
                    .await?,
            ),
        ));
    }
    if let Some(retention_ms) = config
        .retention_ms()
        .filter(|_| node.agreed_time.is_agreed())
    {
        let oldest_ms = node
            .deletion_time()
            .get()
            .minus_millis(retention_ms)
            .as_millis();
        let end = archive
            .reader
            .expired_end(origin, id, offloaded.clone(), oldest_ms)
            .await?;
        if end > offloaded.start {
            delete_until(node, partition, end).await;
        }
    }
    Ok(ends)
}

async fn delete_until(node: &Node, partition: &Partition, end: u64) {
    // The next round repeats it.
    let _ = timeout(
        STEP_TIMEOUT,
        partition.delete_records(Offset::new(end), node.now()),
    )
    .await;
}
