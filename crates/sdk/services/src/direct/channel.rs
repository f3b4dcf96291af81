//! The channel for tonic clients.

use std::error::Error;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::http::request::Parts;
use axum::http::{HeaderValue, Request, Response};
use bytes::{Bytes, BytesMut};
use flotilla_client::{Client, TrafficKind};
use flotilla_protocol::{read_timeout, write_timeout};
use flotilla_types::ErrorChain;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use http_body_util::{BodyExt, Full};
use tokio::time::{self, Instant};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::ServiceExt;
use tower::retry::budget::{Budget, TpsBudget};

use super::CallOptions;
use super::pool::{Member, Pool};
use crate::meters::Meters;
use crate::scope::{outgoing_trace, time_left};
use crate::{InstanceId, ServiceType, TraceParent};

const BUDGET_PERIOD: Duration = Duration::from_secs(10);
const RETRIES_PER_SECOND_MIN: u32 = 10;
/// A larger request is not kept for a retry.
const REPLAY_BYTES_MAX: usize = 4 << 20;

/// Sends each call of a tonic client to one of the healthy instances of a service. Cheap to clone; clones share their connections,
/// their retry budget and their circuit breakers. The connections are not encrypted.
///
/// A request stream is not retried. The timeout ends when the response begins.
#[derive(Clone)]
pub struct ServiceChannel {
    pool: Arc<Pool>,
    budget: Arc<TpsBudget>,
    /// The caller, if this channel counts its calls.
    counted: Option<(Option<ServiceType>, Arc<Meters>)>,
}

/// An extension of a request that only this instance may get.
#[derive(Clone)]
pub(crate) struct OnlyInstance(pub(crate) InstanceId);

/// What an attempt says about its instance.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// The instance works, even if its response is an error.
    Works,
    /// It has not handled the call.
    Unavailable,
    /// It may have handled the call.
    Silent,
    /// It has responded with an internal error.
    Faulty,
}

enum RequestBody {
    Whole(Bytes),
    Stream(Option<Body>),
}

impl ServiceChannel {
    pub(crate) fn new(cluster: Option<Client>, service: ServiceType, options: CallOptions) -> Self {
        let ratio = if options.retry_budget.is_nan() {
            0.0
        } else {
            options.retry_budget.clamp(0.0, 1_000.0)
        };
        Self {
            budget: Arc::new(TpsBudget::new(BUDGET_PERIOD, RETRIES_PER_SECOND_MIN, ratio)),
            pool: Arc::new(Pool::new(cluster, service, options)),
            counted: None,
        }
    }

    pub(crate) fn counted(mut self, from: Option<ServiceType>, meters: Arc<Meters>) -> Self {
        self.counted = Some((from, meters));
        self
    }

    async fn send(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let (options, began) = (&self.pool.options, Instant::now());
        let (mut parts, body) = request.into_parts();
        let timeout =
            time_left(options.timeout).min(read_timeout(&parts.headers).unwrap_or(Duration::MAX));
        let trace = || {
            HeaderValue::try_from(outgoing_trace().to_string())
                .expect("invariant: digits are a header value")
        };
        parts
            .headers
            .entry(TraceParent::HEADER)
            .or_insert_with(trace);
        let only = parts.extensions.remove::<OnlyInstance>();
        let mut body = RequestBody::read(body)?;
        let (mut tried, mut last) = (Vec::new(), None);
        self.budget.deposit();
        loop {
            let left = || timeout.saturating_sub(began.elapsed());
            let is_wanted = |id: &InstanceId| {
                !tried.contains(id) && only.as_ref().is_none_or(|only| only.0 == *id)
            };
            let chosen = match time::timeout(left(), self.pool.choose(is_wanted)).await {
                Ok(Ok(chosen)) if !left().is_zero() => chosen,
                Ok(Err(status)) => return last.unwrap_or(Err(status)),
                _ => {
                    return Err(Status::deadline_exceeded(format!(
                        "no time is left to call service {}",
                        self.pool.service
                    )));
                }
            };
            let attempt_timeout = left().min(options.attempt_timeout.unwrap_or(Duration::MAX));
            let (result, verdict) =
                attempt(&chosen.member, parts.clone(), body.take(), attempt_timeout).await;
            self.pool.on_outcome(&chosen, verdict != Verdict::Works);
            tried.push(chosen.member.id.clone());
            let is_safe = verdict == Verdict::Unavailable
                || verdict == Verdict::Silent && options.is_idempotent;
            let has_attempts = tried.len() < options.max_attempts as usize
                && matches!(body, RequestBody::Whole(_));
            if !(is_safe && has_attempts && self.budget.withdraw()) {
                return result;
            }
            last = Some(result);
        }
    }
}

async fn attempt(
    member: &Member,
    mut parts: Parts,
    body: Body,
    timeout: Duration,
) -> (Result<Response<Body>, Status>, Verdict) {
    write_timeout(&mut parts.headers, timeout);
    let (began, id) = (Instant::now(), &member.id);
    let sent = time::timeout(
        timeout,
        member
            .channel
            .clone()
            .oneshot(Request::from_parts(parts, body)),
    )
    .await;
    // The channel and the server know the timeout, too, and report it in ways of their own.
    let is_late = began.elapsed() >= timeout;
    match sent {
        Ok(Ok(response)) if !is_late || code(&response) == Code::Ok => {
            let verdict = match code(&response) {
                Code::Unavailable => Verdict::Unavailable,
                Code::Unknown | Code::Internal | Code::DataLoss | Code::DeadlineExceeded => {
                    Verdict::Faulty
                }
                _ => Verdict::Works,
            };
            (Ok(response), verdict)
        }
        Ok(Err(error)) if !is_late => {
            let mut causes = std::iter::successors(error.source(), |cause| (*cause).source());
            let verdict = if causes.any(<dyn Error>::is::<tonic::ConnectError>) {
                Verdict::Unavailable
            } else {
                Verdict::Silent
            };
            (
                Err(Status::unavailable(format!(
                    "instance {id} at {}: {}",
                    member.address,
                    ErrorChain(&error)
                ))),
                verdict,
            )
        }
        _ => (
            Err(Status::deadline_exceeded(format!(
                "instance {id} has not answered within {} ms",
                timeout.as_millis()
            ))),
            Verdict::Silent,
        ),
    }
}

/// The status of a response that fails before its first message. Later failures are in the trailers, and are not seen here.
fn code(response: &Response<Body>) -> Code {
    response
        .headers()
        .get("grpc-status")
        .map_or(Code::Ok, |value| Code::from_bytes(value.as_bytes()))
}

impl RequestBody {
    /// A body that is complete without waiting can be sent again.
    fn read(body: Body) -> Result<Self, Status> {
        let (mut rest, mut bytes) = (body.into_data_stream(), BytesMut::new());
        while bytes.len() <= REPLAY_BYTES_MAX {
            match tokio::task::unconstrained(rest.next()).now_or_never() {
                Some(Some(chunk)) => bytes.extend_from_slice(&chunk?),
                Some(None) => return Ok(Self::Whole(bytes.freeze())),
                None => break,
            }
        }
        let chunks = stream::iter((!bytes.is_empty()).then(|| Ok(bytes.freeze()))).chain(rest);
        Ok(Self::Stream(Some(Body::new(
            axum::body::Body::from_stream(chunks),
        ))))
    }

    fn take(&mut self) -> Body {
        match self {
            Self::Whole(bytes) => Body::new(Full::new(bytes.clone())),
            Self::Stream(body) => body.take().unwrap_or_default(),
        }
    }
}

impl tower::Service<Request<Body>> for ServiceChannel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let channel = self.clone();
        Box::pin(async move {
            let began = Instant::now();
            let result = channel.send(request).await;
            if let Some((from, meters)) = channel.counted {
                let is_ok = result
                    .as_ref()
                    .is_ok_and(|response| code(response) == Code::Ok);
                meters.on_called(
                    (from, channel.pool.service.clone(), TrafficKind::Direct),
                    is_ok,
                    began.elapsed(),
                );
            }
            result
        })
    }
}

impl std::fmt::Debug for ServiceChannel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServiceChannel")
            .field("service", &self.pool.service)
            .finish_non_exhaustive()
    }
}
