//! Runs a capture on a thread of its own.
//!
//! Reading changes and writing events can keep a processor busy. The threads of the node have to respond to other nodes in time,
//! or the node loses its jobs. So only connections, timers and the tasks that the capture starts use these threads.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::thread;

use flotilla_worker::child_task;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::error::CaptureError;

/// Stops the work when it is dropped, and waits for its current step. A timer that is used after the end of the runtime
/// panics, and the runtime drops its tasks before that.
struct StopOnDrop(Arc<Mutex<bool>>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        *self.0.lock() = true;
    }
}

/// The caller has to make sure that the work ends.
pub(crate) async fn on_own_thread<T: Send + 'static>(
    work: impl Future<Output = Result<T, CaptureError>> + Send + 'static,
) -> Result<T, CaptureError> {
    let (mut sender, result) = oneshot::channel();
    let work = child_task(work);
    let node = Handle::current();
    let is_stopped = Arc::new(Mutex::new(false));
    let stop = StopOnDrop(Arc::clone(&is_stopped));
    // This task ends with the work, or with the runtime.
    let result = tokio::spawn(async move {
        let _stop = stop;
        result.await
    });
    let started = thread::Builder::new()
        .name("capture".to_owned())
        .spawn(move || {
            let mut work = pin!(work);
            let ended = node.block_on(poll_fn(|context| {
                let is_stopped = is_stopped.lock();
                if *is_stopped || sender.poll_closed(context).is_ready() {
                    return Poll::Ready(None);
                }
                work.as_mut().poll(context).map(Some)
            }));
            if let Some(ended) = ended {
                // Without a receiver, the result is not needed.
                let _ = sender.send(ended);
            }
        });
    started.map_err(|error| CaptureError::Transient(format!("cannot start a thread: {error}")))?;
    let failed = "the capture has failed: the log of the node contains the reason";
    match result.await {
        Ok(Ok(ended)) => ended,
        _ => Err(CaptureError::Transient(failed.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtime_shutdown_stops_the_work_without_a_panic() {
        struct Report(std::sync::mpsc::SyncSender<bool>);
        impl Drop for Report {
            fn drop(&mut self) {
                self.0.send(thread::panicking()).unwrap();
            }
        }
        let (sender, has_panicked) = std::sync::mpsc::sync_channel(1);
        let (begin, begun) = oneshot::channel();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.spawn(on_own_thread::<()>(async move {
            let _report = Report(sender);
            begin.send(()).unwrap();
            let mut ticks = tokio::time::interval(std::time::Duration::from_millis(1));
            loop {
                ticks.tick().await;
            }
        }));
        begun.blocking_recv().unwrap();
        drop(runtime);
        assert!(!has_panicked.recv().unwrap());
    }

    #[tokio::test]
    async fn panic_becomes_a_transient_error() {
        let name = on_own_thread(async { Ok(thread::current().name().map(str::to_owned)) });
        assert_eq!(name.await.unwrap().as_deref(), Some("capture"));
        let failed = on_own_thread::<()>(async { panic!("on purpose") }).await;
        assert!(matches!(failed, Err(CaptureError::Transient(_))));
    }
}
