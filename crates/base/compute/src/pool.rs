//! The one pool of the process.

use std::cell::RefCell;
use std::num::NonZero;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread::available_parallelism;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::spawn_blocking;

use crate::{Place, Places, Share};

/// A share gets half of the cores, and at least two places, so that one long computation does not stop its other work. Half as
/// many places are left for the others.
static PLACES: LazyLock<Places> = LazyLock::new(|| {
    let cores = available_parallelism().map_or(1, NonZero::get);
    let per_share = (cores / 2).max(2);
    Places::new(per_share + per_share / 2, per_share)
});

thread_local! {
    /// Set while this thread runs work of the pool.
    static ABANDONED: RefCell<Option<Arc<AtomicBool>>> = const { RefCell::new(None) };
}

/// The work has panicked, or the runtime has stopped before it ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a computation has failed: the log of the node contains the reason")]
#[non_exhaustive]
pub struct Panicked;

/// Runs `work` on a background thread, as soon as `share` has a place. If the future is dropped, waiting work never starts, and
/// [`is_abandoned`] becomes true for running work, which keeps its place until it ends.
pub async fn run<T: Send + 'static>(
    share: &Share,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Panicked> {
    Turn::take(share).await.run(work).await
}

/// A place in the pool, for a caller that has to get something else between the two steps of [`run`].
///
/// On a single-threaded runtime, the work needs no place and runs on the current thread: a simulation uses one thread, and its
/// result must not depend on the speed of others.
#[derive(Debug)]
#[must_use]
pub struct Turn(Option<Place>);

impl Turn {
    pub async fn take(share: &Share) -> Self {
        match Handle::current().runtime_flavor() {
            RuntimeFlavor::CurrentThread => Self(None),
            _ => Self(Some(PLACES.take(share).await)),
        }
    }

    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Panicked> {
        let Some(place) = self.0 else {
            return Ok(work());
        };
        let caller = Caller(Arc::default());
        let abandoned = Arc::clone(&caller.0);
        let running = spawn_blocking(move || {
            let _held = (place, Running::begin(abandoned));
            work()
        });
        running.await.map_err(|_| Panicked)
    }
}

/// Whether this thread runs work of the pool whose result nobody waits for. The work may then return anything.
pub fn is_abandoned() -> bool {
    ABANDONED.with_borrow(|flag| {
        flag.as_ref()
            .is_some_and(|flag| flag.load(Ordering::Relaxed))
    })
}

struct Caller(Arc<AtomicBool>);

impl Drop for Caller {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Clears the flag of the thread, even after a panic, because the runtime uses the thread for other work.
struct Running;

impl Running {
    fn begin(abandoned: Arc<AtomicBool>) -> Self {
        ABANDONED.set(Some(abandoned));
        Self
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        ABANDONED.set(None);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn work_ends_when_its_caller_leaves() {
        let share = Share::for_purpose("test");
        let ((begin, begun), (end, ended)) = (oneshot::channel(), oneshot::channel());
        let endless = run(&share, move || {
            begin.send(()).unwrap();
            while !is_abandoned() {
                std::thread::yield_now();
            }
            end.send(()).unwrap();
        });
        tokio::select! {
            _ = endless => panic!("it has ended while its caller waited"),
            _ = begun => {}
        }
        ended.await.unwrap();
        assert_eq!(run(&share, is_abandoned).await, Ok(false));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_panic_becomes_an_error() {
        let share = Share::for_purpose("panic");
        let failed = run::<()>(&share, || panic!("on purpose")).await;
        assert_eq!(failed, Err(Panicked));
    }
}
