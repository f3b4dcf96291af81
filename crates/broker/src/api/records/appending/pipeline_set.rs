//! Runs the pipelines of one connection in the task of that connection. The batches of a request are then proposed one after
//! the other without a task switch, so the journal and the connections to the followers get them together.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A future that never ends.
pub(super) struct PipelineSet {
    running: FuturesUnordered<BoxFuture<'static, ()>>,
    starter: Arc<PipelineStarter>,
    tasks: TaskTracker,
}

/// Adds pipelines to a [`PipelineSet`].
#[derive(Default)]
pub(super) struct PipelineStarter {
    /// Cancelled when the set is dropped.
    pub(super) closed: CancellationToken,
    added: Mutex<Vec<BoxFuture<'static, ()>>>,
    waker: AtomicWaker,
}

impl PipelineSet {
    pub(super) fn new(starter: Arc<PipelineStarter>, tasks: TaskTracker) -> Self {
        Self {
            running: FuturesUnordered::new(),
            starter,
            tasks,
        }
    }
}

impl Future for PipelineSet {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let set = self.get_mut();
        set.starter.waker.register(context.waker());
        set.running.extend(set.starter.added.lock().drain(..));
        while let Poll::Ready(Some(())) = set.running.poll_next_unpin(context) {}
        Poll::Pending
    }
}

impl Drop for PipelineSet {
    /// The pipelines end in a separate task, because a partition depends on a batch that it has started to propose.
    fn drop(&mut self) {
        self.starter.closed.cancel();
        if !self.running.is_empty()
            && let Ok(runtime) = Handle::try_current()
        {
            let mut running = std::mem::take(&mut self.running);
            let ending = async move { while running.next().await.is_some() {} };
            self.tasks.spawn_on(ending, &runtime);
        }
    }
}

impl PipelineStarter {
    pub(super) fn start(&self, pipeline: BoxFuture<'static, ()>) {
        self.added.lock().push(pipeline);
        self.waker.wake();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn started_pipeline_ends_after_its_connection() {
        let starter = Arc::new(PipelineStarter::default());
        let mut set = PipelineSet::new(Arc::clone(&starter), TaskTracker::new());
        let (ended, has_ended) = oneshot::channel();
        let closed = starter.closed.clone();
        starter.start(Box::pin(async move {
            closed.cancelled().await;
            ended.send(()).unwrap();
        }));
        assert!((&mut set).now_or_never().is_none());
        drop(set);
        has_ended.await.unwrap();
    }
}
