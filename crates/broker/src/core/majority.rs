//! What calls do when this node reaches no majority of a raft group.
//!
//! Every call first takes its usual way to the leader. That fails at once when a majority has been absent for some seconds,
//! which an election does not cause. A read whose [`Origin`] accepts it then uses the applied state of a replica. That state is
//! committed, but may be behind.

use std::future::pending;
use std::time::Duration;

use flotilla_protocol::{ApiError, MissingMajority};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{ErrorCode, NodeId, RaftGroupId};
use tokio::time::{sleep, timeout_at};

use crate::core::copy_note::claim_of;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Interval for checking whether the leader that a call waits for is still known.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A node that has not registered this long after its start refuses calls. Forming a cluster takes less.
const REGISTRATION_WAIT: Duration = Duration::from_secs(5);

/// Fails on a node that the cluster has not accepted since its start. Its directory may be empty or an old copy, so it has
/// opened no partition, and its metadata is no copy that can be served.
pub(crate) async fn require_registered(node: &Node, origin: &Origin) -> Result<(), ApiError> {
    if *node.registered.borrow() {
        return Ok(());
    }
    let deadline = node.started + REGISTRATION_WAIT;
    // Another node has a better choice than to wait.
    let may_wait = !origin.is_node() && !origin.local_only();
    let mut registered = node.registered.subscribe();
    if may_wait && (timeout_at(deadline, registered.wait_for(|is| *is)).await).is_ok() {
        return Ok(());
    }
    let has_metadata = node.state().nodes().next().is_some() && !node.raft.is_replacing();
    let what = match has_metadata {
        true => "has restarted",
        false => "has a new data directory",
    };
    let message = format!(
        "node {} {what}, and serves nothing until it reaches a majority of the cluster: start the other nodes, or \
         run `flotilla doctor`",
        node.id
    );
    Err(ApiError::new(ErrorCode::LeaderNotAvailable, message))
}

/// The absent voters of the group, if the others are no majority.
pub(crate) fn missing(node: &Node, group: RaftGroupId) -> Option<MissingMajority> {
    if node.raft.absent_from(group).is_empty() {
        return None;
    }
    node.raft
        .missing_majority(group, placed(&node.state(), group))
}

/// Fails if the majority is missing, and no other node could know better.
pub(crate) fn require(node: &Node, group: RaftGroupId) -> Result<(), ApiError> {
    let Some(missing) = missing(node, group) else {
        return Ok(());
    };
    let state = node.state();
    if node
        .raft
        .can_forward_to_leader(group, placed(&state, group))
    {
        return Ok(());
    }
    Err(no_leader(&state, group, &missing))
}

/// The missing majority, if an error reports one and this node agrees. Otherwise a retry may find a leader.
pub(crate) fn lost(node: &Node, group: RaftGroupId, error: &ApiError) -> Option<MissingMajority> {
    error.missing_majority().and_then(|_| missing(node, group))
}

/// Replaces an error about a missing leader by its cause, if that is a missing majority.
pub(crate) fn explain(node: &Node, group: RaftGroupId, error: ApiError) -> ApiError {
    match missing(node, group) {
        Some(missing) if error.code == ErrorCode::LeaderNotAvailable => {
            no_leader(&node.state(), group, &missing)
        }
        _ => error,
    }
}

/// Runs work that changes nothing, unless the majority is lost before it ends.
pub(crate) async fn unless_lost<T>(
    node: &Node,
    group: RaftGroupId,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    require(node, group)?;
    tokio::select! {
        biased;
        result = work => result,
        error = until_lost(node, group) => Err(error),
    }
}

/// Like [`unless_lost`], for work that may propose a change.
pub(crate) async fn change_unless_lost<T>(
    node: &Node,
    group: RaftGroupId,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    require(node, group)?;
    tokio::select! {
        biased;
        result = work => result,
        mut error = until_lost(node, group) => {
            error.code = ErrorCode::ResultUnknown;
            error.message.push_str("; the request may still be applied");
            Err(error)
        }
    }
}

/// Lets a read continue with a copy after this error, or returns the error.
pub(crate) fn use_copy(
    node: &Node,
    group: RaftGroupId,
    origin: &Origin,
    error: ApiError,
) -> Result<(), ApiError> {
    match lost(node, group, &error) {
        Some(missing) if origin.accepts_copy() => {
            origin.note_copy(&missing);
            Ok(())
        }
        _ => Err(error),
    }
}

/// For a read that does not ask the leader in any case.
pub(crate) fn note_if_missing(node: &Node, group: RaftGroupId, origin: &Origin) {
    if let Some(missing) = missing(node, group) {
        origin.note_copy(&missing);
    }
}

/// Like [`Node::catch_up`], for a read that can use this node's copy of the metadata.
pub(crate) async fn catch_up_to_read(node: &Node, origin: &Origin) -> Result<(), ApiError> {
    let caught_up = node.catch_up().await;
    caught_up.or_else(|error| use_copy(node, RaftGroupId::METADATA, origin, error))
}

/// The error for something that this node does not know, if it could not get the latest metadata because of `error`.
pub(crate) fn unconfirmed(unknown: &ApiError, error: ApiError) -> ApiError {
    let doubt = error.missing_majority();
    let doubt = doubt.map(|missing| missing.doubt(claim_of(unknown)));
    doubt.unwrap_or(error)
}

async fn until_lost(node: &Node, group: RaftGroupId) -> ApiError {
    let mut absent = node.raft.watch_absent_peers();
    loop {
        if let Err(error) = require(node, group) {
            return error;
        }
        if missing(node, group).is_some() {
            sleep(CHECK_INTERVAL).await;
        } else if absent.changed().await.is_err() {
            return pending().await;
        }
    }
}

fn placed(state: &MetadataState, group: RaftGroupId) -> &[NodeId] {
    state
        .placement(group)
        .map_or(&[], |placed| &placed.replicas)
}

fn no_leader(state: &MetadataState, group: RaftGroupId, missing: &MissingMajority) -> ApiError {
    let partition = state.partition_of_group(group);
    match partition.and_then(|id| Some((id.index, state.topic(id.topic)?))) {
        Some((index, topic)) => missing.error(format_args!(
            "partition {index} of topic {} has no leader",
            topic.name
        )),
        None if group == RaftGroupId::METADATA => missing.error("the metadata group has no leader"),
        None => missing.error("a coordinator of groups, jobs and services has no leader"),
    }
}
