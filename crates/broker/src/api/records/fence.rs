//! Fences earlier owners of a job at a partition, before the producer of the current owner appends there.

use flotilla_protocol::v1::FenceProducerResponse;
use flotilla_protocol::v1::produce_client::ProduceClient;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::{AppendError, Partition};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, FencingToken, JobName, PartitionIndex};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::leader_call::LeaderCall;
use crate::node::Node;
use crate::origin::Origin;

/// A fencing request whose fields were parsed.
#[derive(Clone)]
struct Fence {
    request: v1::FenceProducerRequest,
    job: JobName,
}

impl Node {
    pub(crate) async fn fence_producer(
        &self,
        request: v1::FenceProducerRequest,
        origin: &Origin,
    ) -> Result<FenceProducerResponse, ApiError> {
        let job = JobName::parse(&request.job)?;
        // Fencing excludes all owners with a smaller token, so the caller must have the right to own the job.
        self.allow(origin, AccessAction::Own, Resource::Job(job.as_str()))?;
        if !FencingToken::new(request.token).is_possible() {
            let message = format!(
                "{} is not a fencing token: use the one that AcquireJob has returned",
                request.token
            );
            return Err(ApiError::new(ErrorCode::InvalidArgument, message));
        }
        self.call_leader(Fence { request, job }, origin).await
    }
}

impl LeaderCall for Fence {
    type Answer = FenceProducerResponse;
    const ACTION: AccessAction = AccessAction::Publish;

    fn topic(&self) -> &str {
        &self.request.topic
    }

    fn partition(&self) -> PartitionIndex {
        PartitionIndex::new(self.request.partition)
    }

    fn no_forward(&self) -> bool {
        self.request.no_forward
    }

    async fn carry_out(
        self,
        node: &Node,
        partition: &Partition,
    ) -> Result<Self::Answer, AppendError> {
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

    async fn pass_on(
        request: Request<Self>,
        channel: Channel,
    ) -> Result<Response<Self::Answer>, Status> {
        let request = request.map(|fence| v1::FenceProducerRequest {
            no_forward: false,
            ..fence.request
        });
        ProduceClient::new(channel).fence_producer(request).await
    }
}
