//! Fences earlier owners of a job at a partition, before the producer of the current owner appends there.

use bytes::Bytes;
use flotilla_protocol::v1::{self, FenceProducerResponse};
use flotilla_protocol::{ApiError, Method, Rpc, WireMessage};
use flotilla_raft::{AppendError, Partition};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, FencingToken, JobName, PartitionIndex};
use tonic::Status;

use super::produce::ProduceService;
use crate::core::call::{Access, Audit, Call, LeaderCall, ToPartitionLeader};
use crate::core::node::Node;

/// A fencing request whose fields were parsed.
#[derive(Clone)]
pub(super) struct Fence {
    request: v1::FenceProducerRequest,
    job: JobName,
}

impl Fence {
    pub(super) fn read(request: v1::FenceProducerRequest) -> Result<Self, ApiError> {
        let job = JobName::parse(&request.job)?;
        if !FencingToken::new(request.token).is_possible() {
            let message = format!(
                "{} is not a fencing token: use the one that AcquireJob has returned",
                request.token
            );
            return Err(ApiError::new(ErrorCode::InvalidArgument, message));
        }
        Ok(Self { request, job })
    }
}

impl Rpc for Fence {
    type Response = FenceProducerResponse;

    const METHOD: Method = v1::FenceProducerRequest::METHOD;
}

impl WireMessage for Fence {
    fn to_bytes(&self) -> Bytes {
        self.request.to_bytes()
    }

    fn from_bytes(bytes: Bytes) -> Result<Self, Status> {
        Ok(Self::read(v1::FenceProducerRequest::from_bytes(bytes)?)?)
    }
}

impl Call for Fence {
    type Service = ProduceService;
    type Route = ToPartitionLeader;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Publish, Resource::Topic(&self.request.topic))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LeaderCall for Fence {
    fn topic(&self) -> &str {
        &self.request.topic
    }

    fn partition(&self) -> PartitionIndex {
        PartitionIndex::new(self.request.partition)
    }

    fn no_forward(&self) -> bool {
        self.request.no_forward
    }

    async fn handle(
        self,
        node: &Node,
        partition: &Partition,
    ) -> Result<Self::Response, AppendError> {
        let token = FencingToken::new(self.request.token);
        let instance = self.request.instance;
        let fenced = partition.fence(self.job, token, instance, node.now());
        let fenced = fenced.await?;
        Ok(FenceProducerResponse {
            end_offset: fenced.end_offset.get(),
            leader_epoch: partition.leadership().epoch.get(),
            producer_epoch: fenced.epoch.get().into(),
            source_position: fenced.position.map(|position| position.as_bytes().clone()),
        })
    }
}
