//! The owners of subscriptions and connectors.

use std::collections::BTreeMap;

use axum::Json;
use flotilla_client::admin::NewOwner;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::extract::{Caller, InBody, InPath, work_name};
use crate::problem::Problem;

#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct NewOwnerBody {
    /// As in `key:billing`, or `administrators`. By default the caller.
    owner: Option<String>,
    /// The scopes of the token, for an owner `token:NAME`.
    scopes: Vec<String>,
    /// The claims of the token, for an owner `token:NAME`.
    claims: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Owner, title = "OwnerBody")]
pub(crate) struct OwnerBody {
    /// A principal, or `administrators`.
    owner: String,
}

impl From<NewOwnerBody> for NewOwner {
    fn from(body: NewOwnerBody) -> Self {
        let mut owner = Self::default();
        owner.name = body.owner;
        owner.scopes = body.scopes;
        owner.claims = body.claims.into_iter().collect();
        owner
    }
}

/// Change the owner of a subscription.
///
/// The new owner must have the rights that the subscription needs. Naming an owner needs the right to alter access.
#[utoipa::path(
    put,
    operation_id = "set_subscription_owner",
    path = "/v1/subscriptions/{name}/owner",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    request_body = NewOwnerBody,
    responses(
        (status = 200, description = "The owner is changed", body = OwnerBody),
        (status = "default", description = "Error. The owner was not changed, unless `definite` is false"),
    ),
)]
pub(crate) async fn set_for_subscription(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    InBody(body): InBody<NewOwnerBody>,
) -> Result<Json<OwnerBody>, Problem> {
    let (admin, name) = (caller.client.admin(), work_name(&name)?);
    let owner = admin.set_subscription_owner(&name, body.into()).await?;
    Ok(Json(OwnerBody { owner: owner.name }))
}

/// Change the owner of a connector.
///
/// The new owner must have the rights that the connector needs. Naming an owner needs the right to alter access.
#[utoipa::path(
    put,
    operation_id = "set_connector_owner",
    path = "/v1/connectors/{name}/owner",
    tag = "connectors",
    params(("name" = String, Path, description = "Name of the connector", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    request_body = NewOwnerBody,
    responses(
        (status = 200, description = "The owner is changed", body = OwnerBody),
        (status = "default", description = "Error. The owner was not changed, unless `definite` is false"),
    ),
)]
pub(crate) async fn set_for_connector(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    InBody(body): InBody<NewOwnerBody>,
) -> Result<Json<OwnerBody>, Problem> {
    let (admin, name) = (caller.client.admin(), work_name(&name)?);
    let owner = admin.set_connector_owner(&name, body.into()).await?;
    Ok(Json(OwnerBody { owner: owner.name }))
}
