//! What subscriptions and connectors have in common: changes together with their topics, requests, and the reports of the
//! nodes that run them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_protocol::limits::JOB_WAIT_MS_MAX;
use flotilla_state::metadata::{MetadataCommand, MetadataState, WorkCommand, WorkId, WorkKind};
use flotilla_types::ErrorCode;
use tokio::time::{Instant, timeout};

use crate::api::jobs::JobService;
use crate::api::owners::{WrittenSecrets, authorize, authorize_request, watched_version};
use crate::core::metadata::{Accepted, Proposed};
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Timeout for a decision of the metadata group.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// Creates or deletes a subscription and its topics, atomically. The caller becomes the owner of new work.
pub(crate) async fn change_with_topics(
    node: &Node,
    origin: &Origin,
    change: &WorkCommand,
    topics: impl Fn(&MetadataState) -> Result<Vec<MetadataCommand>, ApiError>,
) -> Result<Proposed, ApiError> {
    node.refuse_when_stopping()?;
    // Whether an owner is stored depends on the level.
    node.settled_format_level().await;
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    loop {
        node.catch_up().await?;
        let state = node.state();
        let (mut change, topics) = (change.clone(), topics(&state)?);
        authorize(
            node,
            &state,
            origin,
            &mut change,
            &WrittenSecrets::default(),
        )?;
        let mut commands = vec![MetadataCommand::Work(change)];
        commands.extend(topics);
        let command = MetadataCommand::Together {
            topics_version: state.topics_version(),
            commands,
        };
        match node.propose(&command, deadline).await {
            // A topic has changed in the meantime, so the commands are computed again.
            Err(error) if error.code == ErrorCode::VersionConflict && Instant::now() < deadline => {
            }
            proposed => return proposed,
        }
    }
}

/// Proposes the commands atomically, and waits until this node has applied them. They are computed again if the metadata has
/// changed meanwhile. Returns the state from which they were computed.
pub(crate) async fn change_together(
    node: &Node,
    commands: impl Fn(&MetadataState) -> Result<Vec<MetadataCommand>, ApiError>,
) -> Result<Arc<MetadataState>, ApiError> {
    node.refuse_when_stopping()?;
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    loop {
        node.catch_up().await?;
        let state = node.state();
        let commands = commands(&state)?;
        if commands.is_empty() {
            return Ok(state);
        }
        let command = MetadataCommand::Together {
            topics_version: state.topics_version(),
            commands,
        };
        match node.propose(&command, deadline).await {
            Err(error) if error.code == ErrorCode::VersionConflict && Instant::now() < deadline => {
            }
            proposed => {
                wait_until_applied(node, &proposed?).await;
                return Ok(state);
            }
        }
    }
}

/// Waits until this node has applied the change. It is not an error if this takes longer than the timeout.
pub(crate) async fn wait_until_applied(node: &Node, proposed: &Proposed) {
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    if let Err(error) = node.wait_for_version(proposed.version, deadline).await {
        tracing::warn!(%error, "the configuration has changed, but this node does not see it yet");
    }
}

/// Waits until a subscription or a connector changes, but not longer than `max_wait_ms`. Nodes also wait for changes of the
/// rights of owners. Returns the current version, immediately if it is not `known_version`.
pub(crate) async fn wait_for_work(
    node: &Node,
    kind: WorkKind,
    for_node: bool,
    known_version: u64,
    max_wait_ms: u32,
) -> u64 {
    let version = |state: &MetadataState| {
        if for_node {
            watched_version(node, state, kind)
        } else {
            state.work().version()
        }
    };
    let wait = Duration::from_millis(max_wait_ms.min(JOB_WAIT_MS_MAX).into());
    let mut state = node.watch_state();
    let changed = state.wait_for(|state| version(state) != known_version);
    tokio::select! {
        _ = timeout(wait, changed) => {}
        () = node.stop.cancelled() => {}
    }
    version(&node.state())
}

/// Fails if a list from a copy of the metadata lacks one of the `wanted` names: it may exist all the same.
pub(crate) fn refuse_unconfirmed<'a>(
    kind: &str,
    wanted: &[String],
    listed: impl Iterator<Item = &'a String>,
    origin: &Origin,
) -> Result<(), ApiError> {
    let Some(missing) = origin.missing_majority() else {
        return Ok(());
    };
    let listed: BTreeSet<_> = listed.collect();
    match wanted.iter().find(|name| !listed.contains(name)) {
        Some(name) => Err(missing.doubt(format_args!("there is no {kind} {name}"))),
        None => Ok(()),
    }
}

/// The last reports of the nodes that run subscriptions or connectors, by job name.
pub(crate) async fn work_states<R>(
    jobs: &JobService,
    origin: &Origin,
    read: impl Fn(&[u8]) -> Option<R>,
) -> Result<BTreeMap<String, R>, ApiError> {
    let listed = jobs
        .list_owned(&Origin::node_with(origin.copy_note()))
        .await?;
    let owned = listed.parts.into_iter();
    let reports = owned.filter_map(|job| Some((job.name, read(job.report.as_deref()?)?)));
    Ok(reports.collect())
}

/// Stores a request for the node that runs a subscription or a connector. Returns its number.
pub(crate) async fn request_work(
    node: &Node,
    id: WorkId,
    request: &str,
    origin: &Origin,
) -> Result<u64, ApiError> {
    let command = WorkCommand::Request {
        id: id.clone(),
        request: request.into(),
    };
    let number = number_work(node, command).await?;
    tracing::info!(kind = %id.kind, name = %id.name, request, number, by = %origin.caller(), "request stored");
    Ok(number)
}

/// Like [`request_work`], for a request that repeats data. It is checked against the caller, who becomes the owner.
pub(crate) async fn request_as_owner(
    node: &Node,
    id: WorkId,
    request: &str,
    origin: &Origin,
) -> Result<u64, ApiError> {
    node.catch_up().await?;
    let Some(transfer) = authorize_request(node, &id, request, origin)? else {
        return request_work(node, id, request, origin).await;
    };
    let number = number_work(node, transfer).await?;
    tracing::info!(kind = %id.kind, name = %id.name, request, number, owner = %origin.caller(), "request stored");
    Ok(number)
}

/// Removes a request that was handled.
pub(crate) async fn finish_request(node: &Node, id: WorkId, number: u64) -> Result<(), ApiError> {
    let command = WorkCommand::FinishRequest { id, number };
    number_work(node, command).await.map(drop)
}

/// Proposes a command, and returns the number that it was assigned.
pub(crate) async fn number_work(node: &Node, command: WorkCommand) -> Result<u64, ApiError> {
    node.refuse_when_stopping()?;
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    let proposed = node
        .propose(&MetadataCommand::Work(command), deadline)
        .await?;
    wait_until_applied(node, &proposed).await;
    match proposed.accepted {
        Accepted::Work { version } => Ok(version),
        _ => Err(ApiError::new(
            ErrorCode::Internal,
            "the metadata group answered something else",
        )),
    }
}
