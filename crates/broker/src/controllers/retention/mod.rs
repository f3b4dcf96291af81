//! Deletes old records in the partitions that this node leads, and corrects the clocks of these partitions, which
//! determine the age of records.
//!
//! Partitions are checked one after the other, so that the proposals of a node with thousands of partitions are
//! distributed over time. A partition that is not finished in one round is continued in the next one.

mod deduplication;
mod surplus;

use std::sync::Arc;
use std::time::Duration;

use flotilla_config::TopicConfig;
use flotilla_raft::Partition;
use flotilla_state::metadata::{FormatLevel, Restore, Topic};
use flotilla_types::PartitionId;
use tokio::time::{MissedTickBehavior, interval, timeout};

use self::surplus::{Delays, Subscribed, Surplus};
use crate::api::jobs::JobService;
use crate::core::node::Node;
use crate::core::quotas::storage;

/// Maximum number of steps per partition and round, so that other partitions are not delayed.
const STEPS_MAX: usize = 64;
/// A step normally takes only moments, unless the partition has no majority.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(2);
/// A smaller interval is not worth a segment of its own.
const INTERVAL_BYTES_MIN: u64 = 256 << 10;
/// A deletion in an internal topic makes a running backup start another round, so all of them happen together, once a day.
const INTERNAL_EXPIRY_STEP_MS: u64 = 24 * 60 * 60 * 1_000;
/// A partition's clock may be so far ahead of the agreed time.
const AHEAD_MS_MAX: u64 = 60_000;
/// From this format level on all nodes read the command that sets a clock back.
const LEVEL: FormatLevel = FormatLevel::new(1);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>, jobs: Arc<JobService>) {
    let mut ticks = interval(node.config.retention_check());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    deduplication::describe_metrics();
    let mut delays = Delays::default();
    loop {
        tokio::select! {
            () = node.stop.cancelled() => return,
            _ = ticks.tick() => {}
        }
        tokio::select! {
            () = node.stop.cancelled() => return,
            () = check_all(&node, &jobs, &mut delays) => {}
        }
    }
}

async fn check_all(node: &Node, jobs: &JobService, delays: &mut Delays) {
    deduplication::report(node);
    let mut led_count = 0_u32;
    let subscribed = Subscribed::of(&node.state());
    let mut surpluses = Vec::new();
    for (id, partition, mut config) in led_partitions(node) {
        led_count += 1;
        close_interval_for_quota(node, id, &partition, &config).await;
        if subscribed.has(id.topic) || !partition.offloaded().is_empty() {
            surpluses.extend(Surplus::of(node, id, &partition, config));
            config.retention_bytes = None;
        }
        if !node.agreed_time.is_agreed() {
            config.retention_ms = None;
        }
        correct_clock(node, &partition).await;
        retain(node, &partition, &config).await;
        // The settings may have changed during this round, and may be outdated before the node has joined.
        let has_joined = *node.joined.borrow();
        let state = node.state();
        if has_joined && let Some(topic) = state.topic(id.topic) {
            delete_expired(node, topic, &partition).await;
            deduplication::forget_idle(node, topic, &partition).await;
        }
    }
    node.meters.led_partitions.set(led_count);
    surplus::delete(node, jobs, &subscribed, surpluses, delays).await;
}

/// The partitions that this node leads.
pub(crate) fn led_partitions(node: &Node) -> Vec<(PartitionId, Partition, TopicConfig)> {
    let state = node.state();
    let here = state.partitions_on(node.id);
    here.filter_map(|(id, placed)| {
        let partition = node.raft.partition(placed.raft_group)?;
        let config = state.topic(id.topic)?.config;
        partition.is_leader().then_some((id, partition, config))
    })
    .collect()
}

/// Bytes beyond `retention_bytes` do not count against a quota, so they must not wait for an interval of the usual size.
async fn close_interval_for_quota(
    node: &Node,
    id: PartitionId,
    partition: &Partition,
    config: &TopicConfig,
) {
    let Some(retention_bytes) = config.retention_bytes() else {
        return;
    };
    let state = node.state();
    if !state
        .topic(id.topic)
        .is_some_and(|topic| storage::is_limited(&state, topic))
    {
        return;
    }
    let closing =
        partition.close_interval_from((retention_bytes / 2).max(INTERVAL_BYTES_MIN), node.now());
    if let Ok(Err(error)) = timeout(STEP_TIMEOUT, closing).await {
        tracing::debug!(group = %partition.raft_group(), %error, "cannot close an interval");
    }
}

/// Sets the clock of a partition back if a leader whose own clock was wrong has moved it into the future.
async fn correct_clock(node: &Node, partition: &Partition) {
    let now = node.now();
    let is_right = partition.clock().minus_millis(AHEAD_MS_MAX) <= now;
    if is_right || !node.agreed_time.is_steady() || node.state().format_level() < LEVEL {
        return;
    }
    let ahead_ms = partition.clock().as_millis() - now.as_millis();
    let group = partition.raft_group();
    match timeout(STEP_TIMEOUT, partition.set_clock_back(now)).await {
        Ok(Ok(())) => {
            tracing::warn!(%group, ahead_ms, "the time of a partition was ahead and is set back")
        }
        Ok(Err(error)) => {
            tracing::debug!(%group, %error, "cannot set the time of a partition back")
        }
        Err(_) => {}
    }
}

/// Deletes the records that readers no longer get.
async fn delete_expired(node: &Node, topic: &Topic, partition: &Partition) {
    if !node.agreed_time.is_agreed() || !node.is_expiry_final() || Restore::is_hidden(topic) {
        return;
    }
    let now = node.deletion_time().get();
    let lag_ms = if topic.is_internal {
        now.as_millis().unsigned_abs() % INTERNAL_EXPIRY_STEP_MS
    } else {
        0
    };
    let deletion = partition.delete_expired(topic.config.retention_ms(), now, lag_ms);
    if let Ok(Err(error)) = timeout(STEP_TIMEOUT, deletion).await {
        tracing::debug!(group = %partition.raft_group(), %error, "cannot delete expired records");
    }
}

async fn retain(node: &Node, partition: &Partition, config: &TopicConfig) {
    for _ in 0..STEPS_MAX {
        match timeout(
            STEP_TIMEOUT,
            partition.retain(node.deletion_time().get(), config),
        )
        .await
        {
            Ok(Ok(true)) => {}
            Ok(Ok(false)) | Err(_) => return,
            Ok(Err(error)) => {
                // If this node is no longer the leader, the new leader continues.
                tracing::debug!(group = %partition.raft_group(), %error, "cannot delete old records");
                return;
            }
        }
    }
}
