//! `/v1/cluster/nodes/{node}/can-stop`: whether a node can be stopped now.

use axum::Json;
use axum::http::StatusCode;
use flotilla_api_json::StopCheckBody;
use flotilla_client::NodeId;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::extract::{Caller, InPath, InQuery};
use crate::problem::Problem;

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct StopQuery {
    /// Accept that partitions with one or two replicas are unavailable while the node is stopped.
    allow_unreplicated: Option<bool>,
    /// Accept that other nodes lack secrets, certificates or allowed networks for its subscriptions, connectors or clients.
    allow_unprepared: Option<bool>,
}

/// Ask whether a node can be stopped now.
///
/// It can if every partition, every coordinator and the metadata keep a majority of connected and current replicas without it,
/// and if the other nodes could take over its work. The caller must be allowed to describe the cluster.
#[utoipa::path(
    get,
    operation_id = "can_stop_node",
    path = "/v1/cluster/nodes/{node}/can-stop",
    tag = "cluster",
    params(("node" = u64, Path, description = "The ID of the node"), StopQuery),
    responses(
        (status = 200, description = "The node can be stopped", body = StopCheckBody),
        (status = 409, description = "It cannot, for these reasons", body = StopCheckBody),
    ),
)]
pub(crate) async fn can_stop(
    Caller(caller): Caller,
    InPath(node): InPath<u64>,
    InQuery(query): InQuery<StopQuery>,
) -> Result<(StatusCode, Json<StopCheckBody>), Problem> {
    let mut check = caller.client.admin().check_stop(NodeId::new(node)).await?;
    if query.allow_unreplicated == Some(true) {
        check = check.allowing_unreplicated();
    }
    if query.allow_unprepared == Some(true) {
        check = check.allowing_unprepared();
    }
    let status = if check.can_stop() {
        StatusCode::OK
    } else {
        StatusCode::CONFLICT
    };
    Ok((status, Json(check.into())))
}
