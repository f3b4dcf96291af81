//! Asks the node that captures the changes of a connector.

use bytes::Bytes;
use flotilla_protocol::{
    ApiError, ConnectorQuestion, OffsetQuestion, OffsetReply, connector_progress_topic, v1,
};
use flotilla_types::{ErrorCode, WorkName};

use crate::api::jobs::JobService;
use crate::core::call::route;
use crate::core::origin::Origin;

/// Long enough for another node to take over the job, and for a database that does not respond.
const REPLY_TIMEOUT_MS: u32 = 25_000;

async fn ask(jobs: &JobService, connector: &WorkName, question: Bytes) -> Result<Bytes, ApiError> {
    let request = v1::AskOwnerRequest {
        job: connector_progress_topic(connector).to_string(),
        question,
        max_wait_ms: REPLY_TIMEOUT_MS,
    };
    Ok(route(jobs, request, Origin::default()).await?.answer)
}

pub(super) async fn diagnose(
    jobs: &JobService,
    connector: &WorkName,
) -> Result<v1::DiagnoseConnectorResponse, ApiError> {
    let reply = ask(jobs, connector, ConnectorQuestion::Diagnose.to_bytes()).await?;
    v1::DiagnoseConnectorResponse::from_bytes(&reply).ok_or_else(unreadable)
}

/// See [`OffsetQuestion`].
pub(super) async fn offset(
    jobs: &JobService,
    connector: &WorkName,
    version: u64,
    proposal: Option<v1::ConnectorOffset>,
) -> Result<OffsetReply, ApiError> {
    let question = OffsetQuestion { version, proposal };
    let reply = ask(jobs, connector, question.to_bytes()).await?;
    OffsetReply::from_bytes(&reply).ok_or_else(unreadable)
}

fn unreadable() -> ApiError {
    let message = "the node that captures has answered something else";
    ApiError::new(ErrorCode::Internal, message)
}

/// Drops the slot and the publication. Returns what happened.
pub(super) async fn drop_slot(jobs: &JobService, connector: &WorkName) -> Result<String, ApiError> {
    let reply = ask(jobs, connector, ConnectorQuestion::Drop.to_bytes()).await?;
    let reply = String::from_utf8_lossy(&reply).into_owned();
    if reply.starts_with("dropped") {
        return Ok(reply);
    }
    Err(ApiError::new(ErrorCode::ConfigInvalid, reply))
}
