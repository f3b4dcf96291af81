//! Starts a worker again after a panic outside of its jobs.
//!
//! Workers act on the configuration of the whole cluster. If their panic stopped the node, it could stop all nodes.

use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

const RESTART_DELAY: Duration = Duration::from_secs(5);

/// Runs a worker in a task of its own, until it returns. The worker must return when `stop` is cancelled.
pub(super) async fn restart_after_panics<F>(
    worker: &str,
    stop: &CancellationToken,
    start: impl Fn() -> F,
) where
    F: Future<Output = ()> + Send + 'static,
{
    loop {
        let ended = AbortOnDropHandle::new(tokio::spawn(start())).await;
        if !ended.is_err_and(|error| error.is_panic()) {
            return;
        }
        tracing::error!(worker, "a worker starts again after a panic");
        if stop
            .run_until_cancelled(sleep(RESTART_DELAY))
            .await
            .is_none()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn worker_is_started_until_it_ends_without_a_panic() {
        let starts = Cell::new(0);
        let start = || {
            let earlier_starts = starts.replace(starts.get() + 1);
            async move { assert!(earlier_starts >= 2, "on purpose") }
        };
        restart_after_panics("test", &CancellationToken::new(), start).await;
        assert_eq!(starts.get(), 3);
    }
}
