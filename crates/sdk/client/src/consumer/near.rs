//! Finds a replica in the zone of the client, for the fetcher of one partition.

use std::time::Duration;

use flotilla_protocol::v1;
use tokio::time::Instant;

use crate::PartitionName;
use crate::core::Core;

/// Timeout for the leader to name a replica. Reading from the leader is better than waiting.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for which the fetcher reads from the leader if there is no near replica, or if that has failed.
const RETRY_DELAY: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct NearReplica {
    /// The client address of the replica that is in use.
    address: Option<String>,
    /// The leader is not asked before this time.
    next_attempt: Option<Instant>,
}

impl NearReplica {
    pub(super) fn address(&self) -> Option<&str> {
        self.address.as_deref()
    }

    /// Asks the leader for a replica if the client has a zone, none is in use, and it is time. Returns whether one was found.
    pub(super) async fn find(&mut self, core: &Core, source: &PartitionName) -> bool {
        let Some(zone) = &core.zone else {
            return false;
        };
        if self.address.is_some() || self.next_attempt.is_some_and(|at| Instant::now() < at) {
            return false;
        }
        self.next_attempt = Some(Instant::now() + RETRY_DELAY);
        self.address = ask_leader(core, zone, source).await;
        self.address.is_some()
    }

    /// Returns to the leader after a failure.
    pub(super) fn give_up(&mut self) {
        if self.address.take().is_some() {
            self.next_attempt = Some(Instant::now() + RETRY_DELAY);
        }
    }
}

/// There is none if the leader runs an earlier release, or if the client does not connect to it directly.
async fn ask_leader(core: &Core, zone: &str, source: &PartitionName) -> Option<String> {
    let route = core
        .metadata
        .route(&source.topic, source.partition)
        .ok()??;
    if !route.no_forward {
        return None;
    }
    let request = v1::FindNearReplicasRequest {
        zone: zone.to_owned(),
        partitions: vec![v1::TopicPartition {
            topic: source.topic.to_string(),
            index: source.partition.get(),
        }],
    };
    let mut response = core
        .attempt(&route.address, ASK_TIMEOUT, request)
        .await
        .ok()?;
    let address = response.replicas.pop()?.node?.client_address;
    (!core.metadata.is_unreachable(&address)).then_some(address)
}
