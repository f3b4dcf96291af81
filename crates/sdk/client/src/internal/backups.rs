//! The calls of `flotilla backup` and `flotilla restore`. Backups store the generated messages, so these calls use them too.

use std::sync::Arc;
use std::time::Duration;

pub use flotilla_protocol::v1::{
    ArchiveAction, BeginImportRequest, BeginRestoreRequest, BeginRestoreResponse,
    CancelRestoreRequest, CommitOffsetsRequest, ControlArchiveRequest, Cut, DescribeRestoreRequest,
    DescribeTakeoverRequest, FinishRestoreRequest, GiveUpRecordsRequest, ImportedTopic,
    LoadCoordinatorRequest, LoadMetadataRequest, LoadPartitionRequest, OffsetCommit, PartitionCut,
    PromoteStandbyRequest, ReadStoredRequest, ReadStoredResponse, RestoreScope,
    RestoreStepResponse, RestoredTopic, StoredBatch, TakeCutRequest, TopicCut,
};
use flotilla_protocol::{ApiError, Rpc, WireMessage};
pub use flotilla_protocol::{SCHEDULED_ID_HEADER, schedule_dead_letter_topic, scheduled_topic};
use flotilla_types::{ErrorCode, PartitionIndex, TopicName};
use tonic::{Code, Status};

use crate::ClientError;
use crate::administration::Admin;
use crate::core::{Call, Core, Repeat};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
const LEADER_TIMEOUT: Duration = Duration::from_secs(15);

/// The calls of `flotilla.v1.Backups`, and those with which administrators control the archive.
#[derive(Clone, Debug)]
pub struct Backups {
    core: Arc<Core>,
}

impl Backups {
    pub fn new(admin: &Admin) -> Self {
        Self {
            core: Arc::clone(admin.core()),
        }
    }

    /// Sends a call. All of them can be retried.
    pub async fn call<R>(&self, request: &R) -> Result<R::Response, ClientError>
    where
        R: Rpc<Response: WireMessage> + WireMessage,
    {
        let call = Call::new(request).map_error(explain);
        self.core
            .call_slow(RESPONSE_TIMEOUT, Repeat::Always, call)
            .await
    }

    /// Like [`call`](Self::call), but tries the leader first, so that no node has to forward the records.
    pub async fn load_partition(
        &self,
        request: &LoadPartitionRequest,
    ) -> Result<RestoreStepResponse, ClientError> {
        if let Some(leader) = self.leader_for(request).await {
            match self
                .core
                .attempt(&leader, LEADER_TIMEOUT, Call::new(request))
                .await
            {
                Ok(response) => return Ok(response),
                // Calls avoid it until it answers a probe. If the cause is another one, the next attempt reports it.
                Err(_) => self.core.metadata.note_unreachable(&leader),
            }
        }
        self.call(request).await
    }

    /// `None` if it is not known, or if the request has no records.
    async fn leader_for(&self, request: &LoadPartitionRequest) -> Option<String> {
        if request.batches.is_empty() {
            return None;
        }
        let topic = TopicName::parse(&request.hidden_topic).ok()?;
        let metadata = &self.core.metadata;
        metadata
            .topic_at_once(&topic, self.core.deadline())
            .await
            .ok()?;
        let target = metadata
            .route(&topic, PartitionIndex::new(request.partition))
            .ok()??;
        target.no_forward.then_some(target.address)
    }
}

/// Gives a node of an earlier release the error of a cluster that has such a node.
fn explain(status: Status) -> Status {
    match status.code() {
        Code::Unimplemented => ApiError::new(
            ErrorCode::ConfigInvalid,
            "this node does not support backup format 2, or this command: upgrade it",
        )
        .into(),
        _ => status,
    }
}
