//! `/connectors/{name}/offsets`: the position in the database's log.

use axum::Json;
use axum::extract::{Request, State};
use flotilla_api_json::{OffsetsBody, read_offsets};
use flotilla_client::admin::{ConnectorActivity, ConnectorOffset};
use flotilla_client::{Admin, WorkName};
use serde::Serialize;

use super::known_name;
use crate::extract::{Caller, InPath, read_json};
use crate::problem::{Problem, ProblemCode};
use crate::state::HttpState;

/// An offset in an incremental snapshot lists its tables.
const BODY_BYTES_MAX: usize = 256 << 10;

#[derive(Serialize)]
pub(super) struct MessageBody {
    message: &'static str,
}

pub(super) async fn describe(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<OffsetsBody>, Problem> {
    let name = known_name(&name)?;
    let offset = caller.client.admin().connector_offset(&name).await?;
    Ok(Json(OffsetsBody::new(offset.as_ref())))
}

pub(super) async fn alter(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    State(state): State<HttpState>,
    request: Request,
) -> Result<Json<MessageBody>, Problem> {
    let (admin, name) = (caller.client.admin(), known_name(&name)?);
    let body = read_json(request, &state).await?;
    if body.bytes.len() > BODY_BYTES_MAX {
        let detail = format!("the offsets have more than {BODY_BYTES_MAX} bytes");
        return Err(Problem::new(ProblemCode::BodyTooLarge, detail));
    }
    require_stopped(&admin, &name).await?;
    let offset = read(&body.bytes)?;
    admin.set_connector_offset(&name, offset.as_ref()).await?;
    let message = "The offsets for this connector have been altered successfully";
    Ok(Json(MessageBody { message }))
}

pub(super) async fn reset(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<MessageBody>, Problem> {
    let (admin, name) = (caller.client.admin(), known_name(&name)?);
    require_stopped(&admin, &name).await?;
    admin.set_connector_offset(&name, None).await?;
    let message = "The offsets for this connector have been reset successfully";
    Ok(Json(MessageBody { message }))
}

pub(super) fn read(json: &[u8]) -> Result<Option<ConnectorOffset>, Problem> {
    read_offsets(json).map_err(Problem::invalid)
}

/// In Kafka Connect, a pause is not enough.
async fn require_stopped(admin: &Admin, name: &WorkName) -> Result<(), Problem> {
    let (_, details) = admin.describe_connector_details(name).await?;
    if details.activity == ConnectorActivity::Stopped {
        return Ok(());
    }
    Err(Problem::invalid(format!(
        "Connectors must be in the STOPPED state before their offsets can be modified: send PUT /connectors/{name}/stop. \
         During an upgrade, that state needs the new release on all nodes"
    )))
}
