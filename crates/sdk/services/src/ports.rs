//! The gRPC port and the HTTP port of a process.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use flotilla_protocol::read_timeout;
use flotilla_protocol::v1::direct_calls_server::DirectCallsServer;
use tokio::net::TcpListener;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::service::{Routes, RoutesBuilder};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic_health::server::{HealthReporter, health_reporter};
use tracing::{Instrument, info_span, warn};

use crate::direct_server::DirectServer;
use crate::scope::Scope;
use crate::services::Services;
use crate::{LifecycleError, TraceParent};

const HTTP_STOP_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Addresses {
    pub(crate) grpc: Option<SocketAddr>,
    pub(crate) http: Option<SocketAddr>,
}

pub(crate) struct Ports {
    pub(crate) addresses: Addresses,
    /// The address of the gRPC port for other processes. Empty if there is none.
    pub(crate) advertised: String,
    grpc_listener: Option<TcpListener>,
    grpc: Option<Serving>,
    http: Option<Serving>,
}

struct Serving {
    stop: CancellationToken,
    task: AbortOnDropHandle<()>,
    stop_timeout: Duration,
}

impl Ports {
    /// Reserves both ports, and serves the one for HTTP.
    pub(crate) async fn open(services: &Arc<Services>) -> Result<Self, LifecycleError> {
        let server = &services.router.config.server;
        let grpc = listen("server.grpc_port", &server.host, server.grpc_port).await?;
        let http = listen("server.http_port", &server.host, server.http_port).await?;
        let addresses = Addresses {
            grpc: grpc.as_ref().map(|port| port.1),
            http: http.as_ref().map(|port| port.1),
        };
        let advertised = match (addresses.grpc, &server.advertised_host) {
            (None, _) => String::new(),
            (Some(address), Some(host)) if host.contains(':') => {
                format!("[{host}]:{}", address.port())
            }
            (Some(address), Some(host)) => format!("{host}:{}", address.port()),
            (Some(address), None)
                if address.ip().is_unspecified() && services.router.cluster.is_some() =>
            {
                return Err(LifecycleError::Unreachable(address.to_string()));
            }
            (Some(address), None) => address.to_string(),
        };
        let http = http.map(|(listener, _)| {
            let server = axum::serve(listener, crate::http::routes(Arc::clone(services)));
            Serving::start(HTTP_STOP_TIMEOUT, |stop| {
                server
                    .with_graceful_shutdown(stop.cancelled_owned())
                    .into_future()
            })
        });
        Ok(Self {
            addresses,
            advertised,
            grpc_listener: grpc.map(|port| port.0),
            grpc: None,
            http,
        })
    }

    /// Serves what the services mount, gRPC's health checking protocol, and direct calls if they are allowed.
    pub(crate) fn serve_grpc(&mut self, services: &Arc<Services>) -> HealthReporter {
        let (reporter, health) = health_reporter();
        let Some(listener) = self.grpc_listener.take() else {
            return reporter;
        };
        let config = &services.router.config;
        let mut routes = RoutesBuilder::default();
        routes.add_service(health);
        if config.server.accepts_direct_calls {
            routes.add_service(DirectCallsServer::new(DirectServer::new(Arc::clone(
                services,
            ))));
        }
        for instance in services.local() {
            instance.service.mount(&mut routes);
        }
        let routes = Routes::from(routes.routes().into_axum_router().layer(from_fn(in_scope)));
        let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
        self.grpc = Some(Serving::start(config.stop_timeout, |stop| async move {
            let server = Server::builder().add_routes(routes);
            server
                .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
                .await
        }));
        reporter
    }

    /// Waits for the calls in progress.
    pub(crate) async fn stop_grpc(&mut self) {
        Serving::stop(self.grpc.take()).await;
    }

    pub(crate) async fn stop_http(&mut self) {
        Serving::stop(self.http.take()).await;
    }
}

impl Serving {
    fn start<F, E>(stop_timeout: Duration, serve: impl FnOnce(CancellationToken) -> F) -> Self
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: std::fmt::Display,
    {
        let stop = CancellationToken::new();
        let serving = serve(stop.clone());
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            if let Err(error) = serving.await {
                tracing::error!(%error, "a port of this process is no longer served");
            }
        }));
        Self {
            stop,
            task,
            stop_timeout,
        }
    }

    async fn stop(serving: Option<Self>) {
        let Some(mut serving) = serving else { return };
        serving.stop.cancel();
        if timeout(serving.stop_timeout, &mut serving.task)
            .await
            .is_err()
        {
            warn!("a port is closed although requests are still in progress");
        }
    }
}

impl Drop for Serving {
    /// Connections have tasks of their own, which only this signal ends.
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

async fn listen(
    setting: &'static str,
    host: &str,
    port: Option<u16>,
) -> Result<Option<(TcpListener, SocketAddr)>, LifecycleError> {
    let Some(port) = port else { return Ok(None) };
    let failed = |source| LifecycleError::Listen {
        setting,
        address: format!("{host}:{port}"),
        source,
    };
    let listener = TcpListener::bind((host, port)).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok(Some((listener, address)))
}

/// Propagates the trace and the deadline of a gRPC call to the messages that its method sends.
async fn in_scope(request: Request, next: Next) -> Response {
    let trace = request
        .headers()
        .get(TraceParent::HEADER)
        .and_then(|value| TraceParent::parse(value.to_str().ok()?));
    let deadline =
        read_timeout(request.headers()).and_then(|timeout| Instant::now().checked_add(timeout));
    let scope = Scope::continuing(trace, deadline);
    let span = info_span!(
        "grpc",
        method = request.uri().path(),
        trace_id = scope.trace_id()
    );
    scope.around(next.run(request)).instrument(span).await
}
