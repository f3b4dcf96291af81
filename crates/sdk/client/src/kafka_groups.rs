//! Calls for groups of Kafka's clients. Only the Kafka interface of a node can make them. It translates between two wire
//! formats, so it uses the generated messages.

use std::sync::Arc;
use std::time::Duration;

pub use flotilla_protocol::internal::v1::{
    AssignmentProtocol, ClassicHeartbeatRequest, ClassicShare, ConsumerHeartbeatRequest,
    ConsumerHeartbeatResponse, DeleteOffsetsRequest, DescribeKafkaGroupRequest, JoinClassicRequest,
    JoinClassicResponse, KafkaCommitRequest, KafkaGroup, KafkaGroupMember, KafkaLeaveRequest,
    KafkaOffset, KafkaOutcome, MemberClaim, MemberSettings, Refusal, SyncClassicRequest,
    SyncClassicResponse, TopicPartitions, consumer_heartbeat_request,
};
pub use flotilla_protocol::v1::GroupSummary;
use flotilla_protocol::v1::ListGroupsRequest;

use crate::ClientError;
use crate::core::{Call, Core};

/// Timeout of a call. Kafka's clients retry by themselves, possibly on another node.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);

/// The calls of `flotilla.internal.v1.KafkaGroups`.
#[derive(Clone, Debug)]
pub struct KafkaGroups {
    pub(crate) core: Arc<Core>,
}

macro_rules! calls {
    ($($name:ident($request:ty) -> $response:ty;)*) => {
        $(pub async fn $name(&self, request: &$request) -> Result<$response, ClientError> {
            Ok(self.core.attempt_nth(0, CALL_TIMEOUT, Call::new(request)).await?)
        })*
    };
}

impl KafkaGroups {
    calls! {
        join_classic(JoinClassicRequest) -> JoinClassicResponse;
        sync_classic(SyncClassicRequest) -> SyncClassicResponse;
        classic_heartbeat(ClassicHeartbeatRequest) -> KafkaOutcome;
        consumer_heartbeat(ConsumerHeartbeatRequest) -> ConsumerHeartbeatResponse;
        leave(KafkaLeaveRequest) -> KafkaOutcome;
        commit(KafkaCommitRequest) -> KafkaOutcome;
        delete_offsets(DeleteOffsetsRequest) -> KafkaOutcome;
        describe(DescribeKafkaGroupRequest) -> KafkaGroup;
    }

    /// The groups of all protocols.
    pub async fn list(&self) -> Result<Vec<GroupSummary>, ClientError> {
        let request = ListGroupsRequest::default();
        Ok(self
            .core
            .attempt_nth(0, CALL_TIMEOUT, request)
            .await?
            .groups)
    }
}
