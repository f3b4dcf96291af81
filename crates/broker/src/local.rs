//! The local interface of the broker, for Kafka's port.

use std::sync::Arc;

use flotilla_local::{Appending, LeaderPins, LocalBroker, PartitionReader, ReadTarget};
use flotilla_protocol::ApiError;
use flotilla_types::{NodeId, Principal, RaftGroupId, Timestamp};
use futures::future::BoxFuture;

use crate::api::Api;
use crate::api::records::{FetchService, LocalAppender};
use crate::core::majority;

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

    fn leader_pins(&self) -> LeaderPins {
        self.api.node.leader_pins.clone()
    }

    fn lacks_majority(&self) -> bool {
        majority::missing(&self.api.node, RaftGroupId::METADATA).is_some()
    }

    fn is_superseded(&self) -> bool {
        self.api.node.is_superseded()
    }

    fn coordinator_leader(&self, name: &str) -> Option<NodeId> {
        let node = &self.api.node;
        let state = node.state();
        let placed = state.coordinator_of(name)?;
        let replica = node.raft.coordinator(placed.raft_group);
        let leader = replica.and_then(|replica| replica.leadership().leader);
        Some(leader.unwrap_or_else(|| placed.preferred_leader()))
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
