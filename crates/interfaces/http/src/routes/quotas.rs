//! `/v1/quotas` and `/v1/quota-usage`: limits on what one principal can use.

use axum::Json;
use axum::http::StatusCode;
use flotilla_api_json::{QuotaBody, QuotaUsageBody, QuotasBody};
use flotilla_client::admin::{QuotaOptions, QuotaUpdate};
use flotilla_client::{ErrorCode, QuotaError, QuotaKind, QuotaLimits};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use crate::extract::{InBody, InPath, InQuery, SettingsBody, UncountedCaller};
use crate::problem::Problem;

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct QuotaChangeBody {
    /// The limits to set, by key: `write_bytes_per_second`, `read_bytes_per_second`, `requests_per_second`, `connections`,
    /// `partitions` and `stored_bytes`. `null` removes a limit. Other limits stay. Bytes can also be a string with a unit, such
    /// as `"10MiB"`.
    #[schema(value_type = std::collections::BTreeMap<String, Option<u64>>)]
    limits: SettingsBody,
    /// Accept limits for an API key that does not exist, and for an administrator.
    #[serde(default)]
    force: bool,
}

#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct UsageQuery {
    /// As in `key:shop`. By default the caller.
    principal: Option<String>,
}

/// List the quotas.
///
/// A caller that may not describe access gets only those that apply to it.
#[utoipa::path(
    get,
    operation_id = "list_quotas",
    path = "/v1/quotas",
    tag = "quotas",
    responses(
        (status = 200, description = "The quotas, the defaults first", body = QuotasBody),
    ),
)]
pub(crate) async fn list(
    UncountedCaller(caller): UncountedCaller,
) -> Result<Json<QuotasBody>, Problem> {
    let quotas = caller.client.admin().list_quotas().await?;
    Ok(Json(QuotasBody::new(&quotas)))
}

/// Set and remove limits of a quota.
#[utoipa::path(
    patch,
    operation_id = "change_quota",
    path = "/v1/quotas/{principal}",
    tag = "quotas",
    params(("principal" = String, Path, description = "A principal such as `key:shop`, or a default such as `token:*` or `*`")),
    request_body = QuotaChangeBody,
    responses(
        (status = 200, description = "The quota after the change", body = QuotaBody),
    ),
)]
pub(crate) async fn change(
    UncountedCaller(caller): UncountedCaller,
    InPath(principal): InPath<String>,
    InBody(body): InBody<QuotaChangeBody>,
) -> Result<Json<QuotaBody>, Problem> {
    let update = read_update(principal, body.limits)?;
    let options = QuotaOptions::default().force(body.force);
    let quotas = caller
        .client
        .admin()
        .change_quotas(&[update], options)
        .await?;
    let missing = || {
        Problem::of_code(
            ErrorCode::Internal,
            "the node's response lacks the quota".to_owned(),
        )
    };
    Ok(Json(quotas.first().ok_or_else(missing)?.into()))
}

/// Remove all limits of a quota.
///
/// It is not an error if there are none.
#[utoipa::path(
    delete,
    operation_id = "delete_quota",
    path = "/v1/quotas/{principal}",
    tag = "quotas",
    params(("principal" = String, Path, description = "A principal such as `key:shop`, or a default such as `token:*` or `*`")),
    responses(
        (status = 204, description = "The quota is removed"),
    ),
)]
pub(crate) async fn delete(
    UncountedCaller(caller): UncountedCaller,
    InPath(principal): InPath<String>,
) -> Result<StatusCode, Problem> {
    let (admin, update) = (caller.client.admin(), QuotaUpdate::delete(principal));
    admin
        .change_quotas(&[update], QuotaOptions::default())
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Show the limits that apply to a principal, and how much it uses.
///
/// Every caller can see its own use.
#[utoipa::path(
    get,
    operation_id = "describe_quota_usage",
    path = "/v1/quota-usage",
    tag = "quotas",
    params(UsageQuery),
    responses(
        (status = 200, description = "The limits and their use", body = QuotaUsageBody),
    ),
)]
pub(crate) async fn usage(
    UncountedCaller(caller): UncountedCaller,
    InQuery(query): InQuery<UsageQuery>,
) -> Result<Json<QuotaUsageBody>, Problem> {
    let admin = caller.client.admin();
    let usage = admin
        .describe_quota_usage(query.principal.as_deref())
        .await?;
    Ok(Json(QuotaUsageBody::from(&usage)))
}

fn read_update(principal: String, limits: SettingsBody) -> Result<QuotaUpdate, Problem> {
    let invalid = |error: QuotaError| Problem::invalid(error.to_string());
    let limits = limits.read()?;
    let mut update = QuotaUpdate::new(principal, QuotaLimits::default(), Vec::new());
    for (key, text) in limits.set {
        let kind = QuotaKind::parse(&key).map_err(invalid)?;
        let value = kind.read(&text).ok_or_else(|| {
            Problem::invalid(format!("invalid value for {kind}: {}", kind.expected()))
        })?;
        update.set = update.set.with(kind, value).map_err(invalid)?;
    }
    for key in limits.reset {
        update.unset.push(QuotaKind::parse(&key).map_err(invalid)?);
    }
    Ok(update)
}
