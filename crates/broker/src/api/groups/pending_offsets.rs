//! The offsets of a group that unfinished transactions may change, together with its committed ones.

use std::collections::BTreeSet;

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::Group;
use flotilla_types::{ErrorCode, PartitionId};
use futures::future::BoxFuture;

use super::describe::committed_offsets;
use crate::api::kafka_messages::partition_messages;
use crate::api::transactions::{ByGroup, TransactionService, check_support};
use crate::core::call::{Access, ApiService, Audit, Call, CoordinatorCall, ToCoordinator};
use crate::core::node::Node;
use crate::core::origin::Origin;

impl Call for internal::ListPendingOffsetsRequest {
    type Service = TransactionService;
    type Route = ToCoordinator;

    // Consumers ask whenever they read their offsets, also during an upgrade. They take a refusal to mean that nothing
    // is pending, so it must not come from metadata that is out of date.
    fn check_available(service: &TransactionService) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            if check_support(service.node()).is_err() {
                service.node().catch_up().await?;
            }
            Ok(())
        })
    }

    fn validate(&self, node: &Node) -> Result<(), ApiError> {
        check_support(node)
    }

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for internal::ListPendingOffsetsRequest {
    type Subject = ByGroup;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;

    fn subject(&self) -> &str {
        &self.group_id
    }

    async fn handle(
        self,
        service: &TransactionService,
        coordinator: &Coordinator,
        ByGroup(group): ByGroup,
        origin: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = service.node();
        let unstable: BTreeSet<PartitionId> = coordinator.look(|state| {
            let known = state.group(&group).into_iter();
            known.flat_map(Group::unstable_partitions).collect()
        });
        let is_hidden = |of: &internal::TopicPartitions| {
            of.topic.is_empty() || !node.sees(origin, Resource::Topic(&of.topic))
        };
        let mut partitions = partition_messages(&node.state(), &unstable);
        if partitions.iter().any(is_hidden) {
            // A consumer that misses a pending offset repeats records, so a new topic or rule must count.
            node.catch_up().await?;
            partitions = partition_messages(&node.state(), &unstable);
            partitions.retain(|of| !is_hidden(of));
        }
        let committed = match committed_offsets(node, coordinator, &group, &[], origin).await {
            Err(error) if error.code == ErrorCode::UnknownGroup => {
                v1::GetCommittedOffsetsResponse::default()
            }
            committed => committed?,
        };
        Ok(internal::ListPendingOffsetsResponse {
            partitions,
            committed: Some(committed),
        })
    }
}
