//! The connections of a port, from the TLS handshake to the end of the node.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use flotilla_net::{Connection, Listener};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Serves each connection in a task of its own until `stop` is cancelled. Then it accepts no more, and waits for those that
/// are open. Returns false if some were closed after `drain_timeout`.
pub async fn serve_connections<F>(
    mut listener: Listener,
    stop: CancellationToken,
    drain_timeout: Duration,
    on_failed_handshake: fn(SocketAddr, &io::Error),
    serve: impl Fn(Connection) -> F + Clone + Send + 'static,
) -> bool
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut tasks = JoinSet::new();
    while let Some(mut connection) = stop.run_until_cancelled(listener.accept()).await {
        while tasks.try_join_next().is_some() {}
        let (serve, stop) = (serve.clone(), stop.clone());
        tasks.spawn(async move {
            match stop.run_until_cancelled(connection.handshake()).await {
                Some(Ok(())) => {
                    let handle = connection.handle().clone();
                    // A request that waits for something else would not notice that its connection is closed.
                    tokio::select! {
                        biased;
                        () = handle.closed() => {}
                        () = handle.clone().scope(serve(connection)) => {}
                    }
                }
                Some(Err(error)) => on_failed_handshake(connection.address(), &error),
                None => {}
            }
        });
    }
    drop(listener);
    let finished = async { while tasks.join_next().await.is_some() {} };
    timeout(drain_timeout, finished).await.is_ok()
}
