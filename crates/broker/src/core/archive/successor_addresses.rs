//! Where the cluster that has taken the archive over serves Kafka's clients. Its recovery points say so.

use std::time::Duration;

use flotilla_archive::{ArchiveError, ArchiveStore, points, read_blob};
use flotilla_local::KafkaAddresses;
use flotilla_state::metadata::MetadataState;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

/// A response to a client waits for the archive at most this long.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_secs(3);
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct SuccessorAddresses(Mutex<Cached>);

#[derive(Default)]
struct Cached {
    nodes: Vec<KafkaAddresses>,
    expires_at: Option<Instant>,
}

impl SuccessorAddresses {
    /// Empty until a successor of the cluster with this origin has written a point of its own.
    pub(crate) async fn get(&self, store: &ArchiveStore, origin: u64) -> Vec<KafkaAddresses> {
        let mut cached = self.0.lock().await;
        if cached.expires_at.is_none_or(|at| at <= Instant::now()) {
            match timeout(READ_TIMEOUT, read(store, origin)).await {
                Ok(Ok(nodes)) => cached.nodes = nodes,
                failed => tracing::warn!(
                    ?failed,
                    "cannot read the addresses of this cluster's successor from the archive"
                ),
            }
            let interval = if cached.nodes.is_empty() {
                RETRY_INTERVAL
            } else {
                REFRESH_INTERVAL
            };
            cached.expires_at = Some(Instant::now() + interval);
        }
        cached.nodes.clone()
    }
}

async fn read(store: &ArchiveStore, origin: u64) -> Result<Vec<KafkaAddresses>, ArchiveError> {
    let Some(point) = points::head(store, 0).await?.point else {
        return Ok(Vec::new());
    };
    let follows = point
        .history
        .is_some_and(|history| history.former_origins.contains(&origin));
    let Some(blob) = point.metadata else {
        return Ok(Vec::new());
    };
    if !follows || point.origin == origin {
        return Ok(Vec::new());
    }
    match MetadataState::decode(&read_blob(store, &blob).await?) {
        Ok(state) if state.origin() == point.origin => {
            let nodes = state.nodes().map(|node| KafkaAddresses {
                node: node.id,
                main: node.kafka_address.clone(),
                external: node.kafka_external_address.clone(),
            });
            Ok(nodes.collect())
        }
        // The point of the takeover still has the metadata of the former cluster.
        Ok(_) => Ok(Vec::new()),
        Err(error) => {
            tracing::warn!(%error, "the successor of this cluster is of a later release, so its addresses are unknown");
            Ok(Vec::new())
        }
    }
}
