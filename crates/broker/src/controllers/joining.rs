//! Registers the start of this node with the cluster.
//!
//! No partition is opened before the node is registered. If the data directory is an old copy, its replicas
//! have lost votes and acknowledged records, and must not vote or acknowledge anything. The metadata group
//! detects this during registration. Only this node's replica of the metadata group runs earlier, because the
//! metadata group may need it for a majority.
//!
//! A node that joins a running cluster does not know the leader at first. It sends its registration to the
//! configured nodes, which forward it to the leader of the metadata group.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_state::metadata::{FormatLevel, MetadataCommand, NodeDuty};
use flotilla_types::ErrorCode;
use tokio::time::{Instant, sleep, timeout};

use crate::core::node::Node;

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a node to forward the registration.
const SEED_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Registers the node, and waits until it has opened all partitions that it had at that time.
pub(crate) async fn run(node: Arc<Node>) {
    tokio::select! {
        () = node.stop.cancelled() => {}
        () = join(&node) => {}
    }
}

async fn join(node: &Node) {
    let version = loop {
        match register(node).await {
            Ok(version) => break version,
            // Registration is idempotent, so it can be retried after an indefinite error.
            Err(error) if error.code.is_retryable() => {
                tracing::info!(%error, "cannot join the cluster yet; retrying");
                sleep(RETRY_DELAY).await;
            }
            Err(error) => {
                node.fail(format!("the cluster refuses this node: {error}"));
                return;
            }
        }
    };
    if let Err(error) = node.raft.note_registered().await {
        node.fail(format!(
            "cannot write the registration of this start to the data directory: {}",
            error.chain()
        ));
        return;
    }
    node.registered.send_replace(true);
    tracing::info!(
        version,
        "registered with the cluster; receiving its metadata"
    );
    let mut reconciled = node.reconciled.subscribe();
    // The sender lives in the node.
    let _ = reconciled
        .wait_for(|now| now.version >= Some(version))
        .await;
    tracing::info!(node = %node.id, "the node has joined the cluster");
    node.joined.send_replace(true);
}

/// Returns the version of the metadata that contains the registration.
async fn register(node: &Node) -> Result<u64, ApiError> {
    let command = MetadataCommand::RegisterNode {
        id: node.id,
        lineage: node.raft.lineage().clone(),
        addresses: node.config.addresses.clone(),
        duty_if_new: if node.config.join.is_empty() {
            NodeDuty::Active
        } else {
            NodeDuty::Spare
        },
        format_level: FormatLevel::CURRENT,
    };
    if node.metadata.leadership().leader.is_none() {
        match register_elsewhere(node, &command).await {
            Err(error) if error.code.is_retryable() => {
                tracing::info!(%error, "waiting for the cluster to accept this node")
            }
            result => return result,
        }
    }
    let proposed = node
        .propose(&command, Instant::now() + ATTEMPT_TIMEOUT)
        .await?;
    Ok(proposed.version)
}

/// Sends the registration to the configured nodes, until one of them knows the leader.
async fn register_elsewhere(node: &Node, command: &MetadataCommand) -> Result<u64, ApiError> {
    let mut last_error = ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "no node of the cluster has accepted the registration yet",
    );
    for address in &node.config.join {
        let asked = timeout(
            SEED_TIMEOUT,
            node.propose_through(address, command, SEED_TIMEOUT),
        );
        match asked.await {
            Ok(Ok(proposed)) => return Ok(proposed.version),
            Ok(Err(error)) if error.code.is_retryable() => last_error = error,
            Ok(Err(error)) => return Err(error),
            Err(_) => {}
        }
    }
    Err(last_error)
}
