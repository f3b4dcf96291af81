//! Changes the placement of replicas. A plan is computed from the metadata and is valid only for the placement
//! version that it was computed from. Background loops on all nodes then execute it.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::internal::v1::ReportReplicationRequest;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{Availability, MetadataOutcome, MetadataState, Plan, ReplicaGoal};
use flotilla_types::ErrorCode;
use tokio::time::Instant;

use super::messages::write_plan;
use super::viewer::Viewer;
use crate::core::errors;
use crate::core::metadata::await_zones_of_live_nodes;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::replication::Reports;

/// Timeout for a decision of the metadata group.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of times that a plan is recomputed because the placement has changed.
const ATTEMPTS_MAX: usize = 5;

#[derive(Clone, Copy, Debug)]
pub(crate) struct PlanOptions {
    pub(crate) dry_run: bool,
    pub(crate) if_placement_version: Option<u64>,
}

pub(crate) async fn change_placement(
    node: &Node,
    goal: ReplicaGoal,
    request: PlanOptions,
    origin: &Origin,
) -> Result<v1::ChangePlacementResponse, ApiError> {
    let goal = Arc::new(goal);
    let may_shrink = matches!(*goal, ReplicaGoal::Factors(_) | ReplicaGoal::FactorOfAll(_));
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    let mut attempts_left = ATTEMPTS_MAX;
    loop {
        attempts_left -= 1;
        node.refuse_when_stopping()?;
        node.catch_up().await?;
        await_zones_of_live_nodes(node).await;
        let nodes = availability(node, may_shrink).await;
        let state = node.state();
        refuse_other_version(request.if_placement_version, &state)?;
        let mut plan = plan_placement(state.clone(), goal.clone(), nodes).await?;
        let viewer = Viewer { node, origin };
        viewer.warnings(&mut plan.warnings);
        let respond = |version| {
            let mut response = write_plan(&state, &plan, version);
            viewer.plan(&mut response);
            response
        };
        if request.dry_run || plan.is_empty() {
            return Ok(respond(plan.placement_version));
        }
        match propose_placement(node, &goal, &plan, deadline).await {
            Err(error) if error.code == ErrorCode::VersionConflict => {
                if request.if_placement_version.is_some() || attempts_left == 0 {
                    return Err(error);
                }
            }
            result => {
                let after = plan.placement_version.saturating_add(1);
                return result.map(|()| respond(after));
            }
        }
    }
}

/// The running nodes. The leaders are asked for replicas that are behind only if groups may shrink.
pub(crate) async fn availability(node: &Node, may_shrink: bool) -> Availability {
    let mut nodes = Availability::of(&node.live_nodes());
    if may_shrink {
        let reports = Reports::collect(node, ReportReplicationRequest::default()).await;
        nodes.behind = reports.lagging(node);
    }
    nodes
}

/// Computes and checks the plan on a blocking thread, because this can take long in a large cluster.
async fn plan_placement(
    state: Arc<MetadataState>,
    goal: Arc<ReplicaGoal>,
    nodes: Availability,
) -> Result<Plan, ApiError> {
    let planned = tokio::task::spawn_blocking(move || {
        let plan = state.plan_replicas(&goal, &nodes);
        let plan = plan.map_err(|error| errors::from_plan(&error))?;
        let rehearsed = MetadataState::clone(&state).apply(&plan.command());
        match rehearsed.outcome {
            MetadataOutcome::Rejected(rejection) => {
                Err(errors::from_metadata_rejection(&rejection))
            }
            _ => Ok(plan),
        }
    });
    planned.await.unwrap_or_else(|error| {
        tracing::error!(%error, "computing a placement plan failed");
        let message = "the placement plan could not be computed";
        Err(ApiError::new(ErrorCode::Internal, message))
    })
}

/// Proposes the plan and waits until this node has applied it.
async fn propose_placement(
    node: &Node,
    goal: &ReplicaGoal,
    plan: &Plan,
    deadline: Instant,
) -> Result<(), ApiError> {
    let proposed = node.propose(&plan.command(), deadline).await?;
    let moves = plan.moves.len();
    let goal = errors::shortened(&format!("{goal:?}"));
    tracing::info!(%goal, moves, "placement changed");
    // The change was made. It is not an error if this node applies it slightly later.
    if let Err(error) = node.wait_for_version(proposed.version, deadline).await {
        tracing::warn!(%error, "the placement was changed, but this node has not applied the change yet");
    }
    Ok(())
}

fn refuse_other_version(expected: Option<u64>, state: &MetadataState) -> Result<(), ApiError> {
    let current = state.placement_version();
    if expected.is_none_or(|expected| expected == current) {
        return Ok(());
    }
    Err(ApiError::new(
        ErrorCode::VersionConflict,
        "the placement has changed since this version: repeat the dry run, and use the version that \
         it returns",
    ))
}
