//! `/v1/subscriptions`: create, list, describe, change, pause, resume, redrive, delete.

pub(super) mod queues;
pub(super) mod retries;
pub(super) mod rewind;

use std::collections::BTreeMap;

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use flotilla_api_json::{SubscriptionBody, TestBody};
use flotilla_client::WorkName;
use flotilla_client::admin::{
    NewSubscription, RedriveOptions, SubscriptionRequest, SubscriptionStart,
};
use flotilla_selection::Trial;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::extract::{
    Caller, InBody, InBodyIfAny, InPath, InQuery, PageQuery, SettingsBody, read_time, topic_name,
    work_name,
};
use crate::problem::Problem;

/// Subscriptions, sorted by name.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SubscriptionsBody {
    subscriptions: Vec<SubscriptionBody>,
    /// Present if there are more subscriptions. Send it as `after` in the next request.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// A new subscription.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSubscriptionBody {
    #[schema(max_length = 200, pattern = "^[A-Za-z0-9._-]+$")]
    name: String,
    #[schema(max_length = 249, pattern = "^[A-Za-z0-9._-]+$")]
    topic: String,
    /// URL that receives the messages, by POST. A queue has none, but `"delivery": "pull"` in `config`.
    #[serde(default)]
    #[schema(nullable = false)]
    endpoint: Option<String>,
    /// Subscription configuration. Missing keys have their defaults. Values can be numbers or have units, as in
    /// `"backoff_max_ms": "5m"`.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, String>)]
    config: SettingsBody,
    /// The first message: `latest` (the default) is the next message of the topic, and `earliest` the oldest one. A
    /// time in the format of RFC 3339, or in milliseconds since 1970, is the first message from then on.
    #[serde(default)]
    start: Option<String>,
}

/// Changes of a subscription. They are applied together or not at all.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SubscriptionChangeBody {
    /// Configuration keys with their new values. null resets a key to its default.
    #[schema(value_type = BTreeMap<String, Option<String>>)]
    config: SettingsBody,
}

#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RedriveBody {
    /// Maximum number of messages. By default all messages of the dead-letter topic.
    #[serde(default)]
    #[schema(minimum = 1)]
    max_messages: Option<u64>,
    /// Only dead letters for which this expression in the Common Expression Language is true. Others stay in the dead-letter
    /// topic.
    #[serde(default)]
    #[schema(max_length = 2_000)]
    filter: Option<String>,
    /// Maximum number of attempts per second. By default there is no limit.
    #[serde(default)]
    #[schema(minimum = 1)]
    rate: Option<u32>,
    /// Only return the number of messages, in `messages` of the response.
    #[serde(default)]
    dry_run: bool,
    /// Also deliver messages that were redriven more than `max_redrives` times, or are from another topic.
    #[serde(default)]
    force: bool,
}

/// The result of a request to a subscription.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ResultBody {
    subscription: String,
    /// `paused`, `resumed`, `accepted` or `dry-run`.
    result: &'static str,
    /// Number of messages that a redrive would deliver. Present after a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    messages: Option<u64>,
    /// Number of an accepted request. It is in `open_requests` of the subscription until the request is carried out, and
    /// then in `outcomes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    request: Option<u64>,
}

impl ResultBody {
    fn accepted(name: &WorkName, request: u64) -> (StatusCode, Json<Self>) {
        let body = Self {
            subscription: name.to_string(),
            result: "accepted",
            messages: None,
            request: Some(request),
        };
        (StatusCode::ACCEPTED, Json(body))
    }
}

impl NewSubscriptionBody {
    fn read(self) -> Result<NewSubscription, Problem> {
        let name = work_name(&self.name)?;
        let mut config = self.config.read_new()?;
        if let Some(endpoint) = self.endpoint
            && config.insert("endpoint".to_owned(), endpoint).is_some()
        {
            let detail = "the request has an endpoint and another one in config: remove one";
            return Err(Problem::invalid(detail));
        }
        Ok(NewSubscription {
            name,
            topic: topic_name(&self.topic)?,
            config,
            start: match self.start.as_deref() {
                None | Some("latest") => SubscriptionStart::Latest,
                Some("earliest") => SubscriptionStart::Earliest,
                Some(time) => SubscriptionStart::Timestamp(read_time(time)?),
            },
        })
    }
}

/// List subscriptions with their state.
#[utoipa::path(
    get,
    operation_id = "list_subscriptions",
    path = "/v1/subscriptions",
    tag = "subscriptions",
    params(PageQuery),
    responses(
        (status = 200, description = "Subscriptions, sorted by name", body = SubscriptionsBody),
    ),
)]
pub(crate) async fn list(
    Caller(caller): Caller,
    InQuery(query): InQuery<PageQuery>,
) -> Result<Json<SubscriptionsBody>, Problem> {
    let subscriptions = caller
        .client
        .admin()
        .list_subscriptions_with_details()
        .await?;
    let page = query.cut(subscriptions, |subscription| {
        subscription.work.name.as_str()
    })?;
    let subscriptions = page.lines.iter().map(SubscriptionBody::from);
    Ok(Json(SubscriptionsBody {
        subscriptions: subscriptions.collect(),
        next: page.next,
    }))
}

/// Deliver the messages of a topic to an HTTP endpoint, or create a queue for them.
#[utoipa::path(
    post,
    operation_id = "create_subscription",
    path = "/v1/subscriptions",
    tag = "subscriptions",
    request_body = NewSubscriptionBody,
    responses(
        (status = 201, description = "The subscription was created", body = SubscriptionBody,
            headers(("Location" = String, description = "Path of the subscription"))),
        (status = "default", description = "Error. The subscription was not created, unless `definite` is false"),
    ),
)]
pub(crate) async fn create(
    Caller(caller): Caller,
    InBody(body): InBody<NewSubscriptionBody>,
) -> Result<Response, Problem> {
    let new = body.read()?;
    let created = caller
        .client
        .admin()
        .create_subscription_with_details(new)
        .await?;
    let location = HeaderValue::try_from(format!("/v1/subscriptions/{}", created.work.name))
        .expect("invariant: a name has no characters that headers have not");
    let trial = Box::pin(Trial::run(&caller.client, &created)).await;
    let body = Json(SubscriptionBody::from(&created).with_trial(trial.as_ref()));
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], body).into_response())
}

/// Describe a subscription: configuration, state, lag and last attempts.
#[utoipa::path(
    get,
    operation_id = "describe_subscription",
    path = "/v1/subscriptions/{name}",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 200, description = "The subscription", body = SubscriptionBody),
    ),
)]
pub(crate) async fn describe(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<SubscriptionBody>, Problem> {
    let name = work_name(&name)?;
    let described = caller
        .client
        .admin()
        .describe_subscription_with_details(&name)
        .await?;
    Ok(Json(SubscriptionBody::from(&described)))
}

/// Change the configuration of a subscription.
#[utoipa::path(
    patch,
    operation_id = "change_subscription",
    path = "/v1/subscriptions/{name}",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    request_body = SubscriptionChangeBody,
    responses(
        (status = 200, description = "The changed subscription", body = SubscriptionBody),
        (status = "default", description = "Error. The subscription was not changed, unless `definite` is false"),
    ),
)]
pub(crate) async fn change(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    InBody(body): InBody<SubscriptionChangeBody>,
) -> Result<Json<SubscriptionBody>, Problem> {
    let name = work_name(&name)?;
    let config = body.config.read()?;
    let needs_trial = config
        .set
        .keys()
        .chain(&config.reset)
        .any(|key| Trial::is_affected_by(key));
    let admin = caller.client.admin();
    let mut changed = admin
        .alter_subscription_with_details(&name, config.set, config.reset)
        .await?;
    // The response to a change has no state.
    if let Ok(described) = admin.describe_subscription_with_details(&name).await {
        changed.work.state = described.work.state;
        changed.details.requests = described.details.requests;
        changed.details.backlog = described.details.backlog;
        changed.details.selection = described.details.selection;
    }
    let trial = if needs_trial {
        Box::pin(Trial::run(&caller.client, &changed)).await
    } else {
        None
    };
    Ok(Json(
        SubscriptionBody::from(&changed).with_trial(trial.as_ref()),
    ))
}

/// Delete a subscription.
///
/// Its dead-letter topic is kept.
#[utoipa::path(
    delete,
    operation_id = "delete_subscription",
    path = "/v1/subscriptions/{name}",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 204, description = "The subscription was deleted"),
        (status = "default", description = "Error. The subscription was not deleted, unless `definite` is false"),
    ),
)]
pub(crate) async fn delete(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<StatusCode, Problem> {
    let name = work_name(&name)?;
    caller.client.admin().delete_subscription(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Stop the deliveries of a subscription until it is resumed.
#[utoipa::path(
    post,
    operation_id = "pause_subscription",
    path = "/v1/subscriptions/{name}/pause",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 200, description = "The subscription is paused", body = ResultBody),
        (status = "default", description = "Error. The subscription is not paused, unless `definite` is false"),
    ),
)]
pub(crate) async fn pause(
    caller: Caller,
    InPath(name): InPath<String>,
) -> Result<Json<ResultBody>, Problem> {
    set_paused(&caller, &name, "true", "paused").await
}

/// Continue the deliveries of a subscription.
#[utoipa::path(
    post,
    operation_id = "resume_subscription",
    path = "/v1/subscriptions/{name}/resume",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 200, description = "The subscription is resumed", body = ResultBody),
        (status = "default", description = "Error. The subscription is not resumed, unless `definite` is false"),
    ),
)]
pub(crate) async fn resume(
    caller: Caller,
    InPath(name): InPath<String>,
) -> Result<Json<ResultBody>, Problem> {
    set_paused(&caller, &name, "false", "resumed").await
}

/// Deliver the messages of the dead-letter topic again, to this subscription only.
///
/// The body is optional. The response is sent when the request is stored. The node that delivers carries it out.
#[utoipa::path(
    post,
    operation_id = "redrive_subscription",
    path = "/v1/subscriptions/{name}/redrive",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    request_body = Option<RedriveBody>,
    responses(
        (status = 200, description = "The result of the dry run", body = ResultBody),
        (status = 202, description = "The request is accepted", body = ResultBody),
        (status = "default", description = "Error. The request is not accepted, unless `definite` is false"),
    ),
)]
pub(crate) async fn redrive(
    caller: Caller,
    InPath(name): InPath<String>,
    InBodyIfAny(body): InBodyIfAny<RedriveBody>,
) -> Result<(StatusCode, Json<ResultBody>), Problem> {
    let options = RedriveOptions {
        messages_max: body.max_messages,
        filter: body.filter,
        rate: body.rate,
        is_forced: body.force,
    };
    if options.messages_max == Some(0) || options.rate == Some(0) {
        let detail = "max_messages and rate must be numbers from 1";
        return Err(Problem::invalid(detail));
    }
    match (body.dry_run, body.force) {
        (false, _) => accept(&caller, &name, &SubscriptionRequest::Redrive(options)).await,
        (true, false) => dry_run(&caller, &name, options).await,
        (true, true) => Err(Problem::invalid("use either dry_run or force")),
    }
}

async fn dry_run(
    Caller(caller): &Caller,
    name: &str,
    options: RedriveOptions,
) -> Result<(StatusCode, Json<ResultBody>), Problem> {
    let name = work_name(name)?;
    let admin = caller.client.admin();
    let body = ResultBody {
        subscription: name.to_string(),
        result: "dry-run",
        messages: Some(admin.dry_run_redrive(&name, options).await?),
        request: None,
    };
    Ok((StatusCode::OK, Json(body)))
}

async fn set_paused(
    Caller(caller): &Caller,
    name: &str,
    is_paused: &str,
    result: &'static str,
) -> Result<Json<ResultBody>, Problem> {
    let name = work_name(name)?;
    let set = BTreeMap::from([("paused".to_owned(), is_paused.to_owned())]);
    let admin = caller.client.admin();
    admin.alter_subscription(&name, set, Vec::new()).await?;
    Ok(Json(ResultBody {
        subscription: name.to_string(),
        result,
        messages: None,
        request: None,
    }))
}

async fn accept(
    Caller(caller): &Caller,
    name: &str,
    request: &SubscriptionRequest,
) -> Result<(StatusCode, Json<ResultBody>), Problem> {
    let name = work_name(name)?;
    let admin = caller.client.admin();
    let number = admin.request_subscription(&name, request).await?;
    Ok(ResultBody::accepted(&name, number))
}

/// Cancel the current redrive and those that wait.
///
/// Their unfinished messages stay in the dead-letter topic for a later redrive. The response is sent when the request is
/// stored.
#[utoipa::path(
    delete,
    operation_id = "cancel_subscription_redrives",
    path = "/v1/subscriptions/{name}/redrive",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 202, description = "The request is accepted", body = ResultBody),
        (status = "default", description = "Error. With `INVALID_ARGUMENT`, there is no redrive"),
    ),
)]
pub(crate) async fn cancel_redrives(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<(StatusCode, Json<ResultBody>), Problem> {
    let name = work_name(&name)?;
    let number = caller.client.admin().cancel_redrives(&name).await?;
    Ok(ResultBody::accepted(&name, number))
}

/// Send a test message to the endpoint.
///
/// The message has the header `X-KB-Test: true`. It changes no progress, and is also sent while the subscription is
/// paused. The request waits for the response of the endpoint.
#[utoipa::path(
    post,
    operation_id = "test_subscription",
    path = "/v1/subscriptions/{name}/test",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 200, description = "The message was sent. The body has the response of the endpoint", body = TestBody),
    ),
)]
pub(crate) async fn test(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<TestBody>, Problem> {
    let name = work_name(&name)?;
    let result = caller.client.admin().test_subscription(&name).await?;
    Ok(Json(TestBody::new(&name, &result)))
}
