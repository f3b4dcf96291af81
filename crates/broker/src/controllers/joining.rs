//! Registers the start of this node with the cluster.
//!
//! No partition is opened before the node is registered. If the data directory is an old copy, its replicas
//! have lost votes and acknowledged records, and must not vote or acknowledge anything. The metadata group
//! detects this during registration. Only this node's replica of the metadata group runs earlier, because the
//! metadata group may need it for a majority.
//!
//! A node without metadata does not know the leader. It sends its registration to other nodes, which forward it. If
//! the cluster knows an earlier data directory of the node, the node takes its place and is rebuilt.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_state::metadata::{FormatLevel, MetadataCommand, NodeDuty};
use flotilla_types::{ErrorChain, ErrorCode};
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::core::metadata::Proposed;
use crate::core::node::Node;

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a node to forward the registration.
const SEED_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Interval at which the nodes in `cluster.join` are asked for the addresses of the others.
const INTRODUCTION_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between two log messages with the same reason for waiting.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);

/// Registers the node, and waits until it has opened all partitions that it had at that time.
pub(crate) async fn run(node: Arc<Node>) {
    tokio::select! {
        () = node.stop.cancelled() => {}
        () = keep_introducing(&node) => {}
        joined = join(&node) => if let Err(reason) = joined {
            node.fail(reason);
        },
    }
}

/// The stored addresses of all other nodes may be outdated, and the cluster may need this node for a majority.
async fn keep_introducing(node: &Node) {
    loop {
        let seeds = node.config.join.iter();
        join_all(seeds.map(|address| node.raft.introduce(address))).await;
        sleep(INTRODUCTION_INTERVAL).await;
    }
}

/// An error is the reason for which the node must stop.
async fn join(node: &Node) -> Result<(), String> {
    let Proposed {
        version, founding, ..
    } = register_until_accepted(node).await?;
    node.raft.admit(founding);
    tracing::info!(
        version,
        "registered with the cluster; receiving its metadata"
    );
    // The senders live as long as the node.
    let mut state = node.watch_state();
    let _ = state.wait_for(|state| state.version() >= version).await;
    let noted = node.raft.note_registered(&node.metadata).await;
    noted.map_err(|error| not_stored(&error))?;
    node.registered.send_replace(true);
    let mut reconciled = node.reconciled.subscribe();
    let _ = reconciled
        .wait_for(|now| now.version >= Some(version))
        .await;
    tracing::info!(node = %node.id, "the node has joined the cluster");
    node.joined.send_replace(true);
    Ok(())
}

async fn register_until_accepted(node: &Node) -> Result<Proposed, String> {
    let mut logged: Option<(ErrorCode, Instant)> = None;
    loop {
        let is_admitted = node.raft.is_admitted().await;
        let error = match register(node, is_admitted).await {
            Ok(proposed) => return Ok(proposed),
            Err(error) => error,
        };
        // The cluster has registered a start that this data directory does not contain.
        let has_other_past = error.code == ErrorCode::StaleToken;
        // The greetings decide this. The node keeps running, so that both clusters can report the problem.
        let has_met_other_cluster =
            error.code == ErrorCode::ClusterMismatch && node.raft.founding().is_some();
        if has_other_past && !is_admitted {
            let rejoined = node.raft.rejoin(&node.metadata).await;
            rejoined.map_err(|error| not_stored(&error))?;
        } else if has_other_past && node.raft.is_replacing() {
            replace_registered_start(node).await?;
        } else if !error.code.is_retryable() && !has_met_other_cluster {
            return Err(format!("the cluster refuses this node: {error}"));
        } else if logged
            .is_none_or(|(code, at)| code != error.code || at.elapsed() >= REMINDER_INTERVAL)
        {
            // Registration is idempotent, so it can be retried after an indefinite error.
            logged = Some((error.code, Instant::now()));
            tracing::info!(%error, "waiting for the cluster to accept this node");
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Does nothing until this node has received the current metadata, which names the registered start.
async fn replace_registered_start(node: &Node) -> Result<(), String> {
    if node.catch_up().await.is_err() {
        return Ok(());
    }
    let Some(registered) = node.state().node(node.id).map(|own| own.incarnation) else {
        return Ok(());
    };
    let replaced = node.raft.replace_start(registered).await;
    replaced.map_err(|error| not_stored(&error))
}

fn not_stored(error: &std::io::Error) -> String {
    format!(
        "cannot write the registration of this start to the data directory: {}",
        ErrorChain(error)
    )
}

async fn register(node: &Node, is_admitted: bool) -> Result<Proposed, ApiError> {
    let command = MetadataCommand::RegisterNode {
        id: node.id,
        lineage: node.raft.lineage(),
        addresses: node.config.addresses.clone(),
        duty_if_new: if node.config.join.is_empty() {
            NodeDuty::Active
        } else {
            NodeDuty::Spare
        },
        format_level: FormatLevel::CURRENT,
    };
    let mut seeds = node.config.join.clone();
    if !is_admitted {
        seeds.extend(node.raft.connected_addresses());
        return register_elsewhere(node, &command, &seeds).await;
    }
    if node.metadata.leadership().leader.is_none() {
        match register_elsewhere(node, &command, &seeds).await {
            Err(error) if error.code.is_retryable() => {}
            result => return result,
        }
    }
    node.propose(&command, Instant::now() + node.raft.extend(ATTEMPT_TIMEOUT))
        .await
}

/// Sends the registration to these peer addresses, until a node knows the leader.
async fn register_elsewhere(
    node: &Node,
    command: &MetadataCommand,
    seeds: &[String],
) -> Result<Proposed, ApiError> {
    let mut last_error = ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "the data directory of this node is empty, so a majority of the other nodes must admit it. Start them. If \
         their data is lost too, see \"Lost majority\" in the runbooks",
    );
    for address in seeds {
        let seed_timeout = node.raft.extend(SEED_TIMEOUT);
        let asked = timeout(
            seed_timeout,
            node.propose_through(address, command, seed_timeout),
        );
        match asked.await {
            Ok(Err(error)) if error.code.is_retryable() => last_error = error,
            Ok(result) => return result,
            Err(_) => {}
        }
    }
    Err(last_error)
}
