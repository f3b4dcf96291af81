//! Background loop on the leaders of coordinators. It deletes unused groups and jobs.

mod plan;
mod read_ends;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_raft::{Coordinator, ProposeError};
use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome, JobCommand};
use flotilla_types::Timestamp;
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::deleted_topics;
use crate::core::coordinators::coordinators_here;
use crate::core::node::Node;
use crate::limits::JOB_EXPIRY_MS;
use plan::{ExpiryPlan, is_near_group_limit};

const TICK: Duration = Duration::from_secs(2);
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// A sweep that fails or times out is repeated after the next interval.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(40);

/// Runs until the node stops.
pub(super) async fn run(node: Arc<Node>) {
    node.stop
        .run_until_cancelled(Box::pin(maintain(&node)))
        .await;
}

async fn maintain(node: &Arc<Node>) {
    let mut swept_at = Instant::now();
    let mut were_crowded = HashSet::new();
    loop {
        sleep(TICK).await;
        let mut led = coordinators_here(node);
        led.retain(Coordinator::is_leader);
        let crowded = led.iter().filter(|led| led.look(is_near_group_limit));
        let crowded: HashSet<_> = crowded.map(Coordinator::raft_group).collect();
        // A burst of new groups could fill a coordinator before the next regular sweep.
        if swept_at.elapsed() >= SWEEP_INTERVAL || !crowded.is_subset(&were_crowded) {
            swept_at = Instant::now();
            join_all(led.iter().map(|led| try_to_sweep(node, led))).await;
        }
        were_crowded = crowded;
    }
}

async fn try_to_sweep(node: &Arc<Node>, coordinator: &Coordinator) {
    let group = coordinator.raft_group();
    match timeout(SWEEP_TIMEOUT, Box::pin(sweep(node, coordinator))).await {
        Ok(Ok(())) => {}
        // The next leader sweeps again.
        Ok(Err(_)) if !coordinator.is_leader() => {}
        Ok(Err(error)) => {
            tracing::warn!(%group, %error, "cannot delete unused groups and jobs; retrying")
        }
        Err(_) => {
            tracing::warn!(%group, "the search for unused groups and jobs has timed out; retrying")
        }
    }
}

async fn sweep(node: &Arc<Node>, coordinator: &Coordinator) -> Result<(), ProposeError> {
    coordinator.wait_settled().await?;
    let metadata = node.state();
    let deleted = coordinator.look(|state| deleted_topics(state.groups(), &metadata));
    if !deleted.is_empty() {
        let topics = deleted.into_iter().collect();
        propose(coordinator, CoordinatorCommand::ForgetTopics { topics }).await?;
    }
    // The commands also set the clock of the coordinator, so they cannot have the deletion time.
    if !node.deletion_clock.lag(node.now_at_least()).is_zero() {
        return Ok(());
    }
    let now = node.now();
    if coordinator.look(|state| state.jobs().jobs().len() > state.jobs().owned().len()) {
        let idle_ms = JOB_EXPIRY_MS;
        let command = JobCommand::ExpireJobs { now, idle_ms };
        propose(coordinator, CoordinatorCommand::Job(command)).await?;
    }
    // The topics that keep a restored group are still hidden.
    let is_restoring = node.state().unfinished_restore().is_some();
    if !is_restoring
        && coordinator.look(|state| state.groups().any(|(_, group)| !group.is_in_use()))
    {
        expire_groups(node, coordinator, now).await?;
    }
    Ok(())
}

async fn expire_groups(
    node: &Arc<Node>,
    coordinator: &Coordinator,
    now: Timestamp,
) -> Result<(), ProposeError> {
    let epoch = coordinator.leadership().epoch;
    // This deletes nothing. It takes outages and jumps of the clock out of the ages that the plan reads.
    let set_clock = CoordinatorCommand::ExpireGroups {
        now,
        idle_ms: u64::MAX,
        kept: Vec::new(),
    };
    propose(coordinator, set_clock).await?;
    let metadata = node.state();
    let plan = ExpiryPlan {
        metadata: &metadata,
        policy: node.config.group_expiry_policy,
        idle_ms: node.config.group_expiry_ms,
        now,
    };
    let positions = coordinator.look(|state| plan.positions_to_check(state));
    let read_ends = read_ends::find(node, positions).await;
    let metadata = node.state();
    if coordinator.leadership().epoch != epoch || metadata.unfinished_restore().is_some() {
        return Ok(());
    }
    let plan = ExpiryPlan {
        metadata: &metadata,
        ..plan
    };
    match coordinator.look(|state| plan.command(state, &read_ends)) {
        Some(command) => propose(coordinator, command).await,
        None => Ok(()),
    }
}

async fn propose(
    coordinator: &Coordinator,
    command: CoordinatorCommand,
) -> Result<(), ProposeError> {
    if let CoordinatorOutcome::GroupsExpired { count: count @ 1.. } =
        coordinator.propose(&command).await?
    {
        tracing::info!(coordinator = %coordinator.raft_group(), count, "unused consumer groups have expired");
    }
    Ok(())
}
