//! Calls for groups of Kafka's clients. Only the Kafka interface of a node can make them. It translates between two wire
//! formats, so it uses the generated messages.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::internal::v1::kafka_groups_client::KafkaGroupsClient;
pub use flotilla_protocol::internal::v1::{
    AssignmentProtocol, ClassicHeartbeatRequest, ClassicShare, ConsumerHeartbeatRequest,
    ConsumerHeartbeatResponse, DeleteOffsetsRequest, DescribeKafkaGroupRequest, JoinClassicRequest,
    JoinClassicResponse, KafkaCommitRequest, KafkaGroup, KafkaGroupMember, KafkaLeaveRequest,
    KafkaOffset, KafkaOutcome, MemberClaim, MemberSettings, SyncClassicRequest,
    SyncClassicResponse, TopicPartitions, consumer_heartbeat_request,
};
use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;
pub use flotilla_protocol::v1::{CommittedOffset, GetCommittedOffsetsResponse, GroupSummary};
use flotilla_protocol::v1::{GetCommittedOffsetsRequest, ListGroupsRequest};
use flotilla_types::GroupId;

use crate::ClientError;
use crate::core::{Core, Repeat, within};
use crate::groups::offsets::groups_client;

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
            let send = |channel, timeout| async move {
                let client = KafkaGroupsClient::new(channel);
                let mut client = client.max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX);
                client.$name(within(timeout, request.clone())).await
            };
            Ok(self.core.attempt_nth(0, CALL_TIMEOUT, &send).await?)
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

    /// All committed offsets of a group, sorted by topic and partition.
    pub async fn committed(
        &self,
        group: &GroupId,
    ) -> Result<GetCommittedOffsetsResponse, ClientError> {
        let request = GetCommittedOffsetsRequest {
            group_id: group.to_string(),
            topics: Vec::new(),
        };
        let send = |channel, timeout: Duration| {
            let request = within(timeout, request.clone());
            async move { groups_client(channel).get_committed_offsets(request).await }
        };
        self.core.call(Repeat::Always, send).await
    }

    /// The groups of all protocols.
    pub async fn list(&self) -> Result<Vec<GroupSummary>, ClientError> {
        let send = |channel, timeout| async move {
            groups_client(channel)
                .list_groups(within(timeout, ListGroupsRequest {}))
                .await
        };
        Ok(self.core.attempt_nth(0, CALL_TIMEOUT, &send).await?.groups)
    }
}
