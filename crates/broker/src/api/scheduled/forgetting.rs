//! Frees the message id of a scheduled message, at the leader of the partition that remembers it.

use flotilla_protocol::SCHEDULED_TOPIC;
use flotilla_protocol::internal::v1::{ForgetMessageIdRequest, ForgetMessageIdResponse};
use flotilla_raft::{AppendError, Partition};
use flotilla_types::{Offset, PartitionIndex};

use super::service::ScheduledService;
use crate::core::call::{Access, Audit, Call, LeaderCall, ToPartitionLeader};
use crate::core::node::Node;

impl Call for ForgetMessageIdRequest {
    type Service = ScheduledService;
    type Route = ToPartitionLeader;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LeaderCall for ForgetMessageIdRequest {
    fn topic(&self) -> &str {
        SCHEDULED_TOPIC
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
        let offset = Offset::new(self.offset);
        partition.forget_message_id(offset, node.now()).await?;
        Ok(ForgetMessageIdResponse {})
    }
}
