//! The calls of `flotilla backup` and `flotilla restore`. Backups store the generated messages, so these calls use them too.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_protocol::limits::CUT_BYTES_MAX;
pub use flotilla_protocol::limits::IMAGE_PART_BYTES_MAX;
use flotilla_protocol::v1::backups_client::BackupsClient;
pub use flotilla_protocol::v1::{
    BeginRestoreRequest, BeginRestoreResponse, CancelRestoreRequest, Cut, FinishRestoreRequest,
    ImagePart, LoadCoordinatorRequest, LoadMetadataRequest, LoadPartitionRequest, PartitionCut,
    ReadStoredRequest, ReadStoredResponse, RestoreScope, RestoreStepResponse, RestoredTopic,
    TakeCutRequest,
};
use flotilla_types::ErrorCode;
use tonic::{Code, Status};

use crate::ClientError;
use crate::administration::Admin;
use crate::core::{Core, within};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The calls of `flotilla.v1.Backups`.
#[derive(Clone, Debug)]
pub struct Backups {
    core: Arc<Core>,
}

macro_rules! calls {
    ($($name:ident($request:ty) -> $response:ty;)*) => {
        $(pub async fn $name(&self, request: &$request) -> Result<$response, ClientError> {
            let send = |channel, timeout| {
                let request = within(timeout, <$request>::clone(request));
                async move {
                    let mut client = BackupsClient::new(channel).max_decoding_message_size(CUT_BYTES_MAX);
                    client.$name(request).await.map_err(explain)
                }
            };
            self.core.call_slow(RESPONSE_TIMEOUT, send).await
        })*
    };
}

impl Backups {
    pub fn new(admin: &Admin) -> Self {
        Self {
            core: Arc::clone(admin.core()),
        }
    }

    calls! {
        take_cut(TakeCutRequest) -> Cut;
        read_stored(ReadStoredRequest) -> ReadStoredResponse;
        load_metadata(LoadMetadataRequest) -> RestoreStepResponse;
        begin_restore(BeginRestoreRequest) -> BeginRestoreResponse;
        load_partition(LoadPartitionRequest) -> RestoreStepResponse;
        load_coordinator(LoadCoordinatorRequest) -> RestoreStepResponse;
        finish_restore(FinishRestoreRequest) -> RestoreStepResponse;
        cancel_restore(CancelRestoreRequest) -> RestoreStepResponse;
    }
}

/// Gives a node of an earlier release the error of a cluster that has such a node.
fn explain(status: Status) -> Status {
    match status.code() {
        Code::Unimplemented => ApiError::new(
            ErrorCode::ConfigInvalid,
            "this node does not support backup format 2: upgrade it",
        )
        .into(),
        _ => status,
    }
}
