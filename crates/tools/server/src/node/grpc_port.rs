//! A gRPC server on one port.

use std::io;
use std::time::Duration;

use futures::Stream;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::service::Routes;
use tonic::transport::Server;
use tower::util::MapRequestLayer;

use super::connections::{GrpcConnection, split_connect_info};

/// A running gRPC server.
pub(super) struct GrpcPort {
    setting: &'static str,
    stop: CancellationToken,
    serving: JoinHandle<Result<(), tonic::transport::Error>>,
}

impl GrpcPort {
    pub(super) fn open(
        setting: &'static str,
        server: Server,
        routes: Routes,
        incoming: impl Stream<Item = io::Result<GrpcConnection>> + Send + 'static,
    ) -> Self {
        let stop = CancellationToken::new();
        let stopped = stop.clone().cancelled_owned();
        let mut server = server.layer(MapRequestLayer::new(split_connect_info::<Body>));
        let router = server.add_routes(routes);
        let serving = tokio::spawn(router.serve_with_incoming_shutdown(incoming, stopped));
        Self {
            setting,
            stop,
            serving,
        }
    }

    /// Accepts no more connections and requests, and informs the clients. Requests in progress continue.
    pub(super) fn stop_accepting(&self) {
        self.stop.cancel();
    }

    /// Waits for requests in progress, and closes the remaining connections after the timeout.
    pub(super) async fn finish(mut self, timeout: Duration) {
        self.stop.cancel();
        if tokio::time::timeout(timeout, &mut self.serving)
            .await
            .is_err()
        {
            tracing::debug!(
                port = self.setting,
                "closing connections with requests in progress"
            );
            self.serving.abort();
        }
    }

    /// Completes if the server ends without a stop, which is a failure. Cancel safe.
    pub(super) async fn failure(&mut self) -> String {
        let reason = match (&mut self.serving).await {
            Ok(Ok(())) => "it ended unexpectedly".to_owned(),
            Ok(Err(error)) => format!("{:#}", anyhow::Error::new(error)),
            Err(error) => error.to_string(),
        };
        format!("the gRPC server of {} has stopped: {reason}", self.setting)
    }
}
