//! The `KafkaGroups` service. Each call is routed to the leader of the coordinator, where [`LedGroup`] has a method of its name.

use std::fmt;
use std::sync::Arc;

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::kafka_groups_client::KafkaGroupsClient;
use flotilla_protocol::internal::v1::kafka_groups_server::KafkaGroups;
use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{GroupId, NameError};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::led_group::{Failure, LedGroup};
use super::messages::refusal_message;
use crate::audit;
use crate::coordinators::{Coordinated, CoordinatorCall, serve};
use crate::node::Node;

pub(crate) struct KafkaGroupService {
    node: Arc<Node>,
}

/// A group whose calls are forwarded with this service.
#[derive(Clone)]
pub(crate) struct KafkaGroupId(GroupId);

impl KafkaGroupService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }
}

macro_rules! calls {
    ($($name:ident($request:ident) -> $response:ident, needs $action:ident, reads first: $reads:literal;)*) => {
        #[tonic::async_trait]
        impl KafkaGroups for KafkaGroupService {
            $(async fn $name(
                &self,
                request: Request<internal::$request>,
            ) -> Result<Response<internal::$response>, Status> {
                let noted = audit::note(&request);
                let response = serve(&self.node, request).await?;
                noted.discard_if(response.get_ref().refusal() != internal::Refusal::default());
                Ok(response)
            })*
        }

        $(impl CoordinatorCall for internal::$request {
            type Answer = internal::$response;
            type Subject = KafkaGroupId;
            const ACTION: AccessAction = AccessAction::$action;
            const MAY_REPEAT: bool = true;
            const ONLY_READS: bool = $reads;

            fn subject(&self) -> &str {
                &self.group_id
            }

            async fn carry_out(
                self,
                node: &Arc<Node>,
                coordinator: &Coordinator,
                KafkaGroupId(id): KafkaGroupId,
            ) -> Result<Self::Answer, ApiError> {
                let group = LedGroup { node, coordinator, id };
                match group.$name(self).await {
                    Ok(answer) => Ok(answer),
                    Err(Failure::Error(error)) => Err(error),
                    Err(Failure::Refused(refusal)) => {
                        let mut answer = Self::Answer::default();
                        answer.set_refusal(refusal_message(refusal));
                        Ok(answer)
                    }
                }
            }

            async fn pass_on(
                request: Request<Self>,
                mut client: KafkaGroupsClient<Channel>,
            ) -> Result<Response<Self::Answer>, Status> {
                client.$name(request).await
            }
        })*
    };
}

calls! {
    join_classic(JoinClassicRequest) -> JoinClassicResponse, needs Consume, reads first: false;
    sync_classic(SyncClassicRequest) -> SyncClassicResponse, needs Consume, reads first: true;
    classic_heartbeat(ClassicHeartbeatRequest) -> KafkaOutcome, needs Consume, reads first: true;
    consumer_heartbeat(ConsumerHeartbeatRequest) -> ConsumerHeartbeatResponse, needs Consume, reads first: true;
    leave(KafkaLeaveRequest) -> KafkaOutcome, needs Consume, reads first: true;
    commit(KafkaCommitRequest) -> KafkaOutcome, needs Consume, reads first: false;
    delete_offsets(DeleteOffsetsRequest) -> KafkaOutcome, needs Delete, reads first: false;
    describe(DescribeKafkaGroupRequest) -> KafkaGroup, needs Describe, reads first: true;
}

impl Coordinated for KafkaGroupId {
    const KIND: &'static str = GroupId::KIND;
    type Client = KafkaGroupsClient<Channel>;

    fn parse(name: &str) -> Result<Self, NameError> {
        GroupId::parse(name).map(Self)
    }

    fn resource(&self) -> Resource<'_> {
        self.0.resource()
    }

    fn name(&self) -> &str {
        self.0.as_str()
    }

    fn client(channel: Channel) -> Self::Client {
        KafkaGroupsClient::new(channel).max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX)
    }
}

impl fmt::Display for KafkaGroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
