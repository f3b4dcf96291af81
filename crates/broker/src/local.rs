//! The local interface of the broker, for Kafka's port.

use std::sync::Arc;
use std::time::Duration;

use flotilla_local::{
    AclDecision, AclTarget, Appending, KafkaAddresses, LeaderPins, LocalBroker, PartitionReader,
    ReadTarget,
};
use flotilla_protocol::ApiError;
use flotilla_types::kafka_acl::AclOperation;
use flotilla_types::{GroupId, NodeId, Principal, RaftGroupId, Timestamp};
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::api::Api;
use crate::api::records::{FetchService, LocalAppender};
use crate::core::coordinators::coordinator_of;
use crate::core::kafka_acls;
use crate::core::majority;

const CREATION_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct LocalInterface {
    pub(crate) api: Arc<Api>,
}

impl LocalBroker for LocalInterface {
    fn appending(&self) -> Appending {
        LocalAppender::open(&self.api.produce)
    }

    fn now(&self) -> Timestamp {
        self.api.node.now()
    }

    fn uses_acls(&self) -> bool {
        kafka_acls::are_used(&self.api.node)
    }

    fn check_acls(
        &self,
        caller: &Principal,
        operation: AclOperation,
        target: AclTarget<'_>,
    ) -> AclDecision {
        kafka_acls::decide(&self.api.node, caller, operation, target)
    }

    fn leader_pins(&self) -> LeaderPins {
        self.api.node.leader_pins.clone()
    }

    fn replica_bytes(&self, group: RaftGroupId) -> Option<u64> {
        Some(self.api.node.raft.partition(group)?.stored_bytes())
    }

    fn lacks_majority(&self) -> bool {
        majority::missing(&self.api.node, RaftGroupId::METADATA).is_some()
    }

    fn is_superseded(&self) -> bool {
        self.api.node.is_superseded()
    }

    fn successor_addresses(&self) -> BoxFuture<'_, Vec<KafkaAddresses>> {
        Box::pin(async move {
            let node = &self.api.node;
            match &node.archive {
                Some(archive) if node.is_superseded() && !node.is_standby() => {
                    let origin = node.state().origin();
                    archive
                        .successor_addresses
                        .get(&archive.store, origin)
                        .await
                }
                _ => Vec::new(),
            }
        })
    }

    /// Creates the coordinators if there are none, as the client's next request would. Otherwise it would stay with another node.
    fn coordinator_leader<'a>(&'a self, name: &'a GroupId) -> BoxFuture<'a, Option<NodeId>> {
        Box::pin(async move {
            let node = &self.api.node;
            if self.lacks_majority() {
                return None;
            }
            // The next request reports the error.
            let placed = coordinator_of(node, name, Instant::now() + CREATION_TIMEOUT)
                .await
                .ok()?;
            let replica = node.raft.coordinator(placed.raft_group);
            let leader = replica.and_then(|replica| replica.leadership().leader);
            Some(leader.unwrap_or_else(|| placed.preferred_leader()))
        })
    }

    fn open_reader(
        &self,
        caller: Principal,
        target: ReadTarget,
    ) -> BoxFuture<'_, Result<Box<dyn PartitionReader>, ApiError>> {
        let service = FetchService::new(Arc::clone(&self.api.node));
        Box::pin(async move { service.open_local(caller, target).await })
    }
}
