//! Stores the marker of a transaction in a partition, at its leader.

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1::{StoreMarkerRequest, StoreMarkerResponse};
use flotilla_raft::{AppendError, Partition, ProposeError};
use flotilla_state::transaction::{Marker, TransactionNumber, Verdict};
use flotilla_types::{PartitionIndex, ProducerEpoch, ProducerId, TopicId};

use super::ProducerService;
use crate::core::call::{Access, Audit, Call, LeaderCall, ToPartitionLeader, call_leader};
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Succeeds when the marker is stored, or if the topic is deleted. It may be called again after any error.
pub(crate) async fn store_marker(
    node: &Node,
    topic: TopicId,
    partition: PartitionIndex,
    marker: Marker,
) -> Result<(), ApiError> {
    let mut request = request_for(node, topic, partition, marker);
    if request.is_none() {
        node.catch_up().await?;
        request = request_for(node, topic, partition, marker);
    }
    let Some(request) = request else {
        return Ok(());
    };
    match call_leader(node, request, &Origin::default()).await {
        Err(_) if node.state().topic(topic).is_none() => Ok(()),
        stored => stored.map(drop),
    }
}

/// `None` if this node does not know the partition.
fn request_for(
    node: &Node,
    topic: TopicId,
    partition: PartitionIndex,
    marker: Marker,
) -> Option<StoreMarkerRequest> {
    let state = node.state();
    let topic = state.topic(topic)?;
    Some(StoreMarkerRequest {
        topic: topic.name.to_string(),
        partition: partition.get(),
        raft_group: topic.partition(partition)?.raft_group.get(),
        number: marker.number.get(),
        producer_id: marker.producer.get(),
        producer_epoch: marker.epoch.get().into(),
        commits: marker.verdict == Verdict::Commit,
    })
}

impl Call for StoreMarkerRequest {
    type Service = ProducerService;
    type Route = ToPartitionLeader;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LeaderCall for StoreMarkerRequest {
    fn topic(&self) -> &str {
        &self.topic
    }

    fn partition(&self) -> PartitionIndex {
        PartitionIndex::new(self.partition)
    }

    fn no_forward(&self) -> bool {
        false
    }

    async fn handle(
        self,
        node: &Node,
        partition: &Partition,
    ) -> Result<Self::Response, AppendError> {
        let group = partition.raft_group();
        // The name has belonged to another topic, and one of the two nodes does not know that yet.
        if group.get() != self.raft_group {
            return Err(ProposeError::Unsettled { group }.into());
        }
        let marker = Marker {
            number: TransactionNumber::new(self.number),
            producer: ProducerId::new(self.producer_id),
            epoch: ProducerEpoch::new(u16::try_from(self.producer_epoch).unwrap_or(u16::MAX)),
            verdict: if self.commits {
                Verdict::Commit
            } else {
                Verdict::Abort
            },
        };
        partition.end_transaction(marker, node.now()).await?;
        Ok(StoreMarkerResponse {})
    }
}
