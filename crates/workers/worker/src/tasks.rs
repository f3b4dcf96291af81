//! The child tasks of a job. The panic of any of them reaches the supervisor, which starts the work again.
//!
//! Work that went on without one of its tasks would wait for that result forever. So workers spawn only through this module.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::{Pin, pin};
use std::task::Poll;
use std::thread;

use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

tokio::task_local! {
    /// Cancelled when a task of the current job panics.
    static PANICKED: CancellationToken;
}

/// The work or one of its tasks has panicked. The log has the place and the message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Panicked;

/// A set of child tasks, which end when it is dropped. Unlike a [`JoinSet`], it returns no error that a caller could discard.
#[derive(Debug)]
pub struct Tasks<T>(JoinSet<T>);

impl<T> Default for Tasks<T> {
    fn default() -> Self {
        Self(JoinSet::new())
    }
}

impl<T: Send + 'static> Tasks<T> {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn spawn(&mut self, task: impl Future<Output = T> + Send + 'static) {
        self.0.spawn(child_task(task));
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The result of the next task that ends, or `None` if there is no task. Continues the panic of a task. Cancel safe.
    pub async fn join_next(&mut self) -> Option<T> {
        loop {
            if let Some(result) = unless_aborted(self.0.join_next().await?) {
                return Some(result);
            }
        }
    }

    /// Like [`Self::join_next`], but `None` if no task has ended yet.
    pub fn try_join_next(&mut self) -> Option<T> {
        loop {
            if let Some(result) = unless_aborted(self.0.try_join_next()?) {
                return Some(result);
            }
        }
    }

    pub fn abort_all(&mut self) {
        self.0.abort_all();
    }

    /// Aborts all tasks, and waits until they have ended.
    pub async fn shutdown(&mut self) {
        self.0.shutdown().await;
    }
}

/// Spawns a single child task, which ends when the handle is dropped.
pub fn spawn_child<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> AbortOnDropHandle<T> {
    AbortOnDropHandle::new(tokio::spawn(child_task(task)))
}

/// Makes a future part of the current job, wherever it runs. Its panic is reported even if nothing waits for its result.
pub fn child_task<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = T> + Send + 'static {
    let panicked = PANICKED.try_with(Clone::clone).unwrap_or_default();
    PANICKED.scope(panicked, report_panic(Box::pin(task)))
}

/// Runs the work of a job, and drops it at the first panic of the work or of a child task.
pub(crate) async fn catch_panics(work: impl Future<Output = ()>) -> Result<(), Panicked> {
    let panicked = CancellationToken::new();
    let work = pin!(PANICKED.scope(panicked.clone(), work));
    match panicked.run_until_cancelled(caught(work)).await {
        Some(Ok(())) if !panicked.is_cancelled() => Ok(()),
        _ => Err(Panicked),
    }
}

async fn report_panic<T>(mut task: Pin<Box<dyn Future<Output = T> + Send>>) -> T {
    caught(task.as_mut()).await.unwrap_or_else(|panic| {
        PANICKED.with(CancellationToken::cancel);
        resume_unwind(panic)
    })
}

fn caught<F: Future + ?Sized>(
    mut future: Pin<&mut F>,
) -> impl Future<Output = thread::Result<F::Output>> {
    poll_fn(
        move |context| match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context))) {
            Ok(polled) => polled.map(Ok),
            Err(panic) => Poll::Ready(Err(panic)),
        },
    )
}

fn unless_aborted<T>(ended: Result<T, JoinError>) -> Option<T> {
    match ended {
        Ok(result) => Some(result),
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    async fn panics() {
        tokio::task::yield_now().await;
        panic!("on purpose");
    }

    #[tokio::test]
    async fn panic_of_the_work_is_reported() {
        assert_eq!(catch_panics(panics()).await, Err(Panicked));
    }

    #[tokio::test]
    async fn panic_of_a_task_that_nothing_waits_for_ends_the_work() {
        let work = async {
            let mut tasks = Tasks::new();
            tasks.spawn(async {
                let _grandchild = spawn_child(panics());
                pending::<()>().await;
            });
            pending::<()>().await;
        };
        assert_eq!(catch_panics(work).await, Err(Panicked));
    }

    #[tokio::test]
    #[should_panic(expected = "on purpose")]
    async fn joining_continues_the_panic_of_a_task() {
        let mut tasks = Tasks::new();
        tasks.spawn(panics());
        tasks.join_next().await;
    }

    #[tokio::test]
    async fn aborted_task_is_skipped() {
        let work = async {
            let mut tasks = Tasks::new();
            tasks.spawn(pending());
            tasks.abort_all();
            tasks.spawn(async { 7 });
            assert_eq!(tasks.join_next().await, Some(7));
            assert_eq!(tasks.join_next().await, None);
        };
        assert_eq!(catch_panics(work).await, Ok(()));
    }
}
