//! Keeps connections for later requests, and sends a request on one of them.

use std::error::Error;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use flotilla_types::ErrorChain;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::http::Extensions;
use hyper::{Request, Response};
use hyper_util::client::legacy::connect::{CaptureConnection, capture_connection};
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use tokio::time::{Instant, timeout_at};

use super::OutboundError;
use super::connector::{Connector, OpenedAt};
use crate::limits::OUTBOUND_CONNECTION_AGE_MS_MAX;

const AGE_MAX: Duration = Duration::from_millis(OUTBOUND_CONNECTION_AGE_MS_MAX);
/// A server may close an idle connection while a request is on its way. The request then fails within a round trip.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

type Body = Full<Bytes>;

pub(super) struct Pool {
    pub(super) connector: Connector,
    kept: Client<Connector, Body>,
    /// Opens a connection for each request.
    unkept: Client<Connector, Body>,
}

/// A request without a response.
struct SendError {
    error: OutboundError,
    /// Whether the server has probably closed an idle connection, and has not read the request.
    is_stale: bool,
}

impl Pool {
    pub(super) fn new(connector: Connector) -> Self {
        let mut builder = Client::builder(TokioExecutor::new());
        builder
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(AGE_MAX)
            // A header that is folded (RFC 9112, section 5.2) or malformed must not turn an acknowledgement into a failure.
            .http1_allow_obsolete_multiline_headers_in_responses(true)
            .http1_allow_spaces_after_header_name_in_responses(true)
            .http1_ignore_invalid_headers_in_responses(true);
        Self {
            kept: builder.build(connector.clone()),
            unkept: builder.pool_max_idle_per_host(0).build(connector.clone()),
            connector,
        }
    }

    /// Returns when the head of the response has arrived. A request that fails on a stale connection is sent once more.
    pub(super) async fn send(
        &self,
        request: Request<Body>,
        time_limit: Duration,
    ) -> Result<Response<Incoming>, OutboundError> {
        let deadline = Instant::now() + time_limit;
        let first = self.send_once(&self.kept, request.clone(), deadline, time_limit);
        let stale = match first.await {
            Err(failed) if failed.is_stale => failed.error,
            sent => return sent.map_err(|failed| failed.error),
        };
        let second = self.send_once(&self.unkept, request, deadline, time_limit);
        second.await.map_err(|failed| match failed.error {
            error if error.may_have_arrived() => error,
            // The first request may have stopped the server, so it must not count as unsent.
            _ => stale,
        })
    }

    async fn send_once(
        &self,
        client: &Client<Connector, Body>,
        mut request: Request<Body>,
        deadline: Instant,
        time_limit: Duration,
    ) -> Result<Response<Incoming>, SendError> {
        let (started_at, target) = (Instant::now(), request.uri().clone());
        let connection = capture_connection(&mut request);
        let sent = timeout_at(deadline, client.request(request)).await;
        let error = match (sent, opened_at(&connection)) {
            (Ok(Ok(response)), opened_at) => {
                // Only a new connection follows a change of DNS.
                if opened_at.is_some_and(|at| at.elapsed() >= AGE_MAX)
                    && let Some(connected) = &*connection.connection_metadata()
                {
                    connected.poison();
                }
                return Ok(response);
            }
            (Ok(Err(error)), opened_at) => {
                let error = describe(&error);
                let is_stale = error.may_have_arrived()
                    && opened_at.is_some_and(|at| at < started_at)
                    && started_at.elapsed() < ROUND_TRIP_MAX;
                return Err(SendError { error, is_stale });
            }
            (Err(_), Some(_)) => OutboundError::TimedOut(time_limit),
            (Err(_), None) => self.connector.timed_out(&target, time_limit),
        };
        let is_stale = false;
        Err(SendError { error, is_stale })
    }
}

/// `None` if the request has got no connection.
fn opened_at(connection: &CaptureConnection) -> Option<Instant> {
    let mut extras = Extensions::new();
    connection
        .connection_metadata()
        .as_ref()?
        .get_extras(&mut extras);
    extras.get::<OpenedAt>().map(|opened_at| opened_at.0)
}

/// Returns the error of the connector, if it has caused the failure.
fn describe(error: &legacy::Error) -> OutboundError {
    let mut source = error.source();
    while let Some(cause) = source {
        if let Some(own) = cause.downcast_ref::<OutboundError>() {
            return own.clone();
        }
        // With TLS 1.3, a client learns only after its handshake that its certificate is refused.
        let inner = cause
            .downcast_ref::<io::Error>()
            .and_then(io::Error::get_ref);
        if let Some(alert @ rustls::Error::AlertReceived(_)) =
            inner.and_then(|inner| inner.downcast_ref::<rustls::Error>())
        {
            return OutboundError::NotConnected(format!("the server has refused TLS: {alert}"));
        }
        source = cause.source();
    }
    let reason = ErrorChain(error.source().unwrap_or(error));
    OutboundError::Failed(format!("no response: {reason}"))
}
