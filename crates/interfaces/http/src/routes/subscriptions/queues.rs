//! `/v1/subscriptions/{name}/receive`, `settle` and `leases`: the calls of the workers of a queue.

use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use flotilla_api_json::{LeasesBody, SettlementBody};
use flotilla_client::internal::share_groups::QUEUE_LEASES_MAX;
use flotilla_client::{ErrorCode, LeasedMessage, ReceiveOptions, Settlement, SettlementOutcome};
use flotilla_config::units::parse_duration;
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::budget;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::extract::{
    AtMost, Caller, FromObject, InBody, InBodyIfAny, InPath, InQuery, UncountedCaller, work_name,
};
use crate::problem::Problem;
use crate::routes::records::record::{HeaderBody, text_or_base64};
use crate::state::HttpState;

const WAIT_MAX: Duration = Duration::from_secs(30);

type List<T> = Option<AtMost<T, QUEUE_LEASES_MAX>>;

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReceiveQuery {
    /// Maximum number of messages, from 1 to 1,000. By default 1. All their leases start at once.
    #[param(minimum = 1, maximum = 1_000)]
    max: Option<u32>,
    /// Maximum total size of keys, values and headers in bytes, up to 8,388,608. By default 1,048,576. The first message is
    /// returned even if it is larger.
    #[param(minimum = 1, maximum = 8_388_608)]
    max_bytes: Option<u32>,
    /// Time to wait for the first message, with its unit, from `0s` to `30s`. By default `20s`.
    wait: Option<String>,
    /// Name of the worker in the console, in traces and in dead letters. By default the principal. Give each process its own.
    #[param(max_length = 255)]
    worker: Option<String>,
}

/// What to do with leased messages.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SettlementsBody {
    /// Receipts of messages that are done.
    #[schema(value_type = Option<Vec<String>>)]
    accept: List<String>,
    /// Messages whose attempt has failed. They come again, or become dead letters after their last attempt.
    #[schema(value_type = Option<Vec<ReleaseBody>>)]
    release: List<FromObject<ReleaseBody>>,
    /// Messages that become dead letters at once.
    #[schema(value_type = Option<Vec<RejectionBody>>)]
    reject: List<FromObject<RejectionBody>>,
    /// Receipts of leases that start again, for up to 12 hours in all.
    #[schema(value_type = Option<Vec<String>>)]
    renew: List<String>,
    /// Messages that come again without having used an attempt.
    #[schema(value_type = Option<Vec<DeferralBody>>)]
    defer: List<FromObject<DeferralBody>>,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct DeferralBody {
    receipt: String,
    /// Time until the message comes again, with its unit, from `0s` to `7d`. By default `0s`.
    delay: Option<String>,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReleaseBody {
    receipt: String,
    /// Time until the next attempt, with its unit, from `0s` to `7d`. By default the backoff of the queue.
    delay: Option<String>,
    /// For traces and the dead letter.
    reason: Option<String>,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RejectionBody {
    receipt: String,
    /// For traces and the dead letter.
    reason: Option<String>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReceivedBody {
    messages: Vec<LeasedMessageBody>,
    /// How long the leases of the messages last, unless they are renewed.
    lease_ms: u64,
    /// Of the settlements in the request.
    settlements: Vec<SettlementBody>,
    /// Why the queue gives out no messages, for example because it is paused.
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<String>,
}

/// A message that the caller holds until it settles it, or until the lease expires.
#[derive(Debug, Serialize, ToSchema)]
struct LeasedMessageBody {
    /// Names the lease in a settlement.
    receipt: String,
    /// The same in all attempts, and for no other message.
    id: String,
    #[schema(minimum = 1)]
    attempt: u32,
    /// Present if the message may have crashed a worker, and this is its last attempt. Run no other message beside it.
    #[serde(skip_serializing_if = "Option::is_none")]
    alone: Option<bool>,
    topic: String,
    partition: u32,
    offset: u64,
    /// Milliseconds since 1970-01-01T00:00:00Z.
    timestamp_ms: i64,
    /// The key, if the record has one and it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// The key as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    /// The payload, if it is valid UTF-8. A record without `value` and `value_base64` is a tombstone.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// The payload as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    headers: Vec<HeaderBody>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SettledBody {
    /// In the order `accept`, `release`, `reject`, `renew`, `defer`.
    settlements: Vec<SettlementBody>,
    /// How long renewed leases last.
    lease_ms: u64,
}

/// Receive messages from a queue.
///
/// The request waits for the first message. Its optional body settles earlier messages first, which saves a request.
#[utoipa::path(
    post,
    operation_id = "receive_messages",
    path = "/v1/subscriptions/{name}/receive",
    tag = "queues",
    params(("name" = String, Path, description = "Name of the queue", max_length = 200, pattern = "^[A-Za-z0-9._-]+$"), ReceiveQuery),
    request_body = Option<SettlementsBody>,
    responses(
        (status = 200, description = "The messages, possibly none", body = ReceivedBody),
        (status = 207, description = "The messages, possibly none. Some settlements were refused", body = ReceivedBody),
    ),
)]
pub(crate) async fn receive(
    State(state): State<HttpState>,
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    InQuery(query): InQuery<ReceiveQuery>,
    InBodyIfAny(body): InBodyIfAny<SettlementsBody>,
) -> Result<Response, Problem> {
    let queue = caller.client.queue(work_name(&name)?);
    let options = query.read()?;
    let settlements = body.read()?;
    let receiving = async {
        if settlements.is_empty() {
            queue.receive(&options).await
        } else {
            queue.settle_and_receive(&settlements, &options).await
        }
    };
    let received = state.callers.closing().run_until_cancelled(receiving).await;
    let received = received.ok_or_else(|| stopping(&settlements))??;
    let body = ReceivedBody {
        messages: received
            .messages
            .into_iter()
            .map(LeasedMessageBody::from)
            .collect(),
        lease_ms: received.lease.as_millis().try_into().unwrap_or(u64::MAX),
        settlements: SettlementBody::list(&settlements, &received.outcomes),
        detail: Some(received.detail).filter(|detail| !detail.is_empty()),
    };
    let body =
        Bytes::from(serde_json::to_vec(&body).expect("invariant: messages can be written as JSON"));
    // The messages are leased, so the response cannot wait for memory.
    let memory = budget()
        .http_records
        .charge(body.len(), ConnectionHandle::current().as_ref());
    let status = if are_successes(&received.outcomes) {
        StatusCode::OK
    } else {
        StatusCode::MULTI_STATUS
    };
    Ok((
        status,
        [(header::CONTENT_TYPE, "application/json")],
        memory.attach(body),
    )
        .into_response())
}

/// Accept, release, reject, renew or defer leased messages.
///
/// The response is sent when the outcomes and the dead letters are stored. The request can be repeated after any error.
#[utoipa::path(
    post,
    operation_id = "settle_messages",
    path = "/v1/subscriptions/{name}/settle",
    tag = "queues",
    params(("name" = String, Path, description = "Name of the queue", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    request_body = SettlementsBody,
    responses(
        (status = 200, description = "All settlements have succeeded", body = SettledBody),
        (status = 207, description = "Some or all settlements were refused", body = SettledBody),
    ),
)]
pub(crate) async fn settle(
    State(state): State<HttpState>,
    UncountedCaller(caller): UncountedCaller,
    InPath(name): InPath<String>,
    InBody(body): InBody<SettlementsBody>,
) -> Result<(StatusCode, Json<SettledBody>), Problem> {
    let settlements = body.read()?;
    let queue = caller.client.queue(work_name(&name)?);
    // Otherwise the call would be repeated on this node while it stops, and the leases would expire meanwhile.
    let settling = queue.settle_with_lease(&settlements);
    let settled = state.callers.closing().run_until_cancelled(settling).await;
    let (outcomes, lease) = settled.ok_or_else(|| stopping(&settlements))??;
    let status = if are_successes(&outcomes) {
        StatusCode::OK
    } else {
        StatusCode::MULTI_STATUS
    };
    let settlements = SettlementBody::list(&settlements, &outcomes);
    let lease_ms = lease.as_millis().try_into().unwrap_or(u64::MAX);
    Ok((
        status,
        Json(SettledBody {
            settlements,
            lease_ms,
        }),
    ))
}

/// List the workers of a queue, and the messages that they hold.
#[utoipa::path(
    get,
    operation_id = "list_leases",
    path = "/v1/subscriptions/{name}/leases",
    tag = "queues",
    params(("name" = String, Path, description = "Name of the queue", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 200, description = "The workers and the oldest leases", body = LeasesBody),
    ),
)]
pub(crate) async fn leases(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<LeasesBody>, Problem> {
    let described = caller.client.queue(work_name(&name)?).describe().await?;
    Ok(Json(described.into()))
}

impl ReceiveQuery {
    fn read(self) -> Result<ReceiveOptions, Problem> {
        let mut options = ReceiveOptions::default();
        let wait = self
            .wait
            .map_or(Ok(options.wait), |wait| read_duration("wait", &wait))?;
        if wait > WAIT_MAX {
            return Err(Problem::invalid("wait must be at most 30s"));
        }
        if self.max == Some(0) || self.max_bytes == Some(0) {
            return Err(Problem::invalid("max and max_bytes must be numbers from 1"));
        }
        options.messages_max = self.max.unwrap_or(options.messages_max);
        options.bytes_max = self.max_bytes.unwrap_or(options.bytes_max);
        options.wait = wait;
        options.worker = self.worker.unwrap_or_default();
        Ok(options)
    }
}

impl SettlementsBody {
    fn read(self) -> Result<Vec<Settlement>, Problem> {
        let mut settlements: Vec<_> = items(self.accept)
            .map(|receipt| Settlement::accept(&receipt))
            .collect();
        for FromObject(body) in items(self.release) {
            let release =
                Settlement::release(&body.receipt).because(body.reason.unwrap_or_default());
            settlements.push(match body.delay {
                Some(delay) => release.after(read_duration("delay", &delay)?),
                None => release,
            });
        }
        let rejections = items(self.reject).map(|FromObject(body)| {
            Settlement::reject(&body.receipt).because(body.reason.unwrap_or_default())
        });
        settlements.extend(rejections);
        settlements.extend(items(self.renew).map(|receipt| Settlement::renew(&receipt)));
        for FromObject(body) in items(self.defer) {
            let delay = read_duration("delay", body.delay.as_deref().unwrap_or("0s"))?;
            settlements.push(Settlement::defer(&body.receipt).after(delay));
        }
        Ok(settlements)
    }
}

impl From<LeasedMessage> for LeasedMessageBody {
    fn from(message: LeasedMessage) -> Self {
        let record = message.record;
        let (key, key_base64) = text_or_base64(record.key);
        let (value, value_base64) = text_or_base64(record.value);
        Self {
            receipt: message.receipt,
            id: message.id,
            attempt: message.attempt,
            alone: message.is_alone.then_some(true),
            topic: record.topic.to_string(),
            partition: record.partition.get(),
            offset: record.offset.get(),
            timestamp_ms: record.timestamp.as_millis(),
            key,
            key_base64,
            value,
            value_base64,
            headers: record.headers.into_iter().map(HeaderBody::from).collect(),
        }
    }
}

fn stopping(settlements: &[Settlement]) -> Problem {
    if settlements.is_empty() {
        let detail = "this node is stopping: use another one";
        return Problem::of_code(ErrorCode::ShuttingDown, detail.to_owned());
    }
    let detail = "this node is stopping, and may have stored the settlements: repeat the request on another one";
    Problem::of_code(ErrorCode::ResultUnknown, detail.to_owned())
}

fn items<T>(list: List<T>) -> impl Iterator<Item = T> {
    list.unwrap_or_default().0.into_iter()
}

fn are_successes(outcomes: &[SettlementOutcome]) -> bool {
    outcomes.iter().all(|outcome| outcome.is_success())
}

fn read_duration(name: &str, text: &str) -> Result<Duration, Problem> {
    parse_duration(text).map_err(|error| Problem::invalid(format!("{name}: {error}")))
}
