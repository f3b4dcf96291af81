//! One connection to the HTTP port, with HTTP/1.1 or HTTP/2.

use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::IntoResponse;
use axum::{Extension, Router};
use flotilla_client::ErrorCode;
use flotilla_ingress::Seat;
use flotilla_net::limits::UNAUTHENTICATED_MS_MAX;
use flotilla_net::{Admission, Connection};
use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulConnection;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tower::{Layer, ServiceExt};

use super::activity::{Activity, ActivityTimeouts, Overdue};
use super::response_body::ResponseBody;
use super::stall::StallGuard;
use super::streams::Streams;
use crate::config::HttpConfig;
use crate::problem::Problem;

/// Maximum size of the headers of a request, in bytes.
const HEAD_BYTES_MAX: usize = 32 << 10;
/// Maximum number of concurrent requests on one HTTP/2 connection.
const STREAMS_MAX: u32 = 100;
/// HTTP/2 flow-control windows of a stream and of a connection: the request data that is received before it is read.
const STREAM_WINDOW_BYTES: u32 = 256 << 10;
const CONNECTION_WINDOW_BYTES: u32 = 1 << 20;
/// Maximum size of response data that is buffered for a slow client.
const SEND_BYTES_MAX: usize = 64 << 10;

/// A connection on which no request has authenticated is closed gracefully after this time.
const UNAUTHENTICATED_TIMEOUT: Duration = Duration::from_millis(UNAUTHENTICATED_MS_MAX);

/// Serves connections. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ConnectionServer {
    config: Arc<HttpConfig>,
    routes: Router,
    /// Limits the concurrent HTTP/2 requests of all connections to the maximum number of connections.
    streams: Arc<Semaphore>,
    stop: CancellationToken,
}

impl ConnectionServer {
    /// When `stop` is cancelled, each connection is closed after its requests in progress.
    pub(crate) fn new(config: HttpConfig, routes: Router, stop: CancellationToken) -> Self {
        Self {
            streams: Arc::new(Semaphore::new(config.connections_max)),
            config: Arc::new(config),
            routes,
            stop,
        }
    }

    pub(crate) async fn serve(self, mut connection: Connection) {
        let begun = self.stop.run_until_cancelled(connection.handshake()).await;
        if !matches!(begun, Some(Ok(()))) {
            return;
        }
        if connection.speaks_http_2() {
            self.serve_http_2(connection).await
        } else {
            self.serve_http_1(connection).await
        }
    }

    async fn serve_http_1(&self, connection: Connection) {
        let (activity, admission) = (Activity::new(), connection.remote().admission().clone());
        let service = self.service(&connection, &activity, None);
        let stream = StallGuard::new(connection, self.config.write_stall_limit);
        let stream = TokioIo::new(stream.reporting_to(activity.clone()));
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new())
            .header_read_timeout(None)
            .max_buf_size(HEAD_BYTES_MAX);
        let serving = http.serve_connection(stream, service_fn(service));
        self.watch(serving, &activity, &admission).await;
    }

    async fn serve_http_2(&self, mut connection: Connection) {
        connection.require_admission(UNAUTHENTICATED_TIMEOUT + self.config.write_stall_limit);
        let (activity, admission) = (Activity::new(), connection.remote().admission().clone());
        let permits = Some(Arc::clone(&self.streams));
        let service = self.service(&connection, &activity, permits);
        let stall_timeout = self.config.write_stall_limit;
        let stream = TokioIo::new(StallGuard::new(connection, stall_timeout));
        let streams = Streams::new(stall_timeout);
        let mut http = http2::Builder::new(streams.clone());
        http.timer(TokioTimer::new())
            .max_concurrent_streams(STREAMS_MAX)
            .max_header_list_size(HEAD_BYTES_MAX as u32)
            .max_send_buf_size(SEND_BYTES_MAX)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .keep_alive_interval(stall_timeout)
            .keep_alive_timeout(stall_timeout);
        let serving = http.serve_connection(stream, service_fn(service));
        self.watch(serving, &activity, &admission).await;
        streams.abort();
    }

    /// Handles the requests of a connection. Each request acquires a permit from `places`, if given.
    fn service(
        &self,
        connection: &Connection,
        activity: &Activity,
        permits: Option<Arc<Semaphore>>,
    ) -> impl Fn(Request<Incoming>) -> BoxFuture<'static, Result<Response<ResponseBody>, Infallible>>
    + use<> {
        let certificate = Extension(connection.remote().clone());
        let routes = certificate.layer(self.routes.clone());
        let routes = Extension(Seat::default()).layer(routes);
        let (activity, handle) = (activity.clone(), connection.handle().clone());
        move |request| {
            let in_progress = activity.begin();
            let permit = permits.clone().map(Semaphore::try_acquire_owned);
            let (routes, handle) = (routes.clone(), handle.clone());
            Box::pin(handle.clone().scope(async move {
                let (response, permit) = match permit.transpose() {
                    Ok(permit) => (routes.oneshot(request.map(Body::new)).await?, permit),
                    Err(_) => (too_many_requests().into_response(), None),
                };
                Ok(response.map(|body| ResponseBody::new(body, in_progress, permit, handle)))
            }))
        }
    }

    /// Runs a connection until it ends, exceeds a timeout, or the node stops.
    async fn watch<C: GracefulConnection>(
        &self,
        connection: C,
        activity: &Activity,
        admission: &Admission,
    ) where
        C::Error: std::error::Error,
    {
        let timeouts = ActivityTimeouts {
            idle: self.config.idle_limit,
            arriving: self.config.header_timeout,
        };
        let mut connection = pin!(connection);
        let overdue = tokio::select! {
            biased;
            ended = connection.as_mut() => {
                if let Err(error) = ended {
                    tracing::debug!(%error, "an HTTP connection ended early");
                }
                return;
            }
            () = self.stop.cancelled() => None,
            overdue = activity.overdue(timeouts) => Some(overdue),
            () = stays_unauthenticated(admission) => Some(Overdue::Idle),
        };
        // An incomplete request was not processed, so the client can send it again.
        if overdue == Some(Overdue::Arriving) || activity.is_arriving() {
            return;
        }
        connection.as_mut().graceful_shutdown();
        match overdue {
            None => drop(connection.await),
            // All requests have a response. The client can still be reading the last one.
            Some(_) => drop(timeout(self.config.write_stall_limit, connection).await),
        }
    }
}

async fn stays_unauthenticated(admission: &Admission) {
    sleep(UNAUTHENTICATED_TIMEOUT).await;
    if admission.is_admitted() {
        pending().await
    }
}

fn too_many_requests() -> Problem {
    let detail = "this node has reached its limit of concurrent requests: try another node, or try again later";
    Problem::of_code(ErrorCode::Overloaded, detail.to_owned())
}
