//! Blocking work, such as disk access, on threads outside the async runtime.

use std::future::Future;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::{JoinError, spawn_blocking};

/// Runs `work` on a thread that may block. On a single-threaded runtime, it runs immediately on the current thread:
/// a simulation uses one thread, and its result must not depend on the speed of other threads.
pub(crate) fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    let spawned = match Handle::current().runtime_flavor() {
        RuntimeFlavor::CurrentThread => Err(work()),
        _ => Ok(spawn_blocking(work)),
    };
    async move {
        match spawned {
            Ok(spawned) => spawned.await,
            Err(done) => Ok(done),
        }
    }
}
