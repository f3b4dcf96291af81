//! Waits for a change in any partition of a connection.

use futures::future::{AbortHandle, Abortable, BoxFuture};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::task::coop::unconstrained;

/// Only the futures that were woken are polled.
#[derive(Default)]
pub(crate) struct Watches(FuturesUnordered<BoxFuture<'static, ()>>);

/// One change that is awaited. The wait ends when this is dropped.
pub(crate) struct Watch(AbortHandle);

impl Watches {
    pub(crate) fn add(&mut self, change: BoxFuture<'static, ()>) -> Watch {
        let (handle, registration) = AbortHandle::new_pair();
        let done = handle.clone();
        let change = Abortable::new(change, registration).map(move |_| done.abort());
        self.0.push(change.boxed());
        Watch(handle)
    }

    /// Brings every [`Watch`] up to date, and returns whether a wait has ended.
    pub(crate) fn update(&mut self) -> bool {
        let mut has_ended = false;
        // The runtime must not postpone a change, or a fetch could miss a record that was acknowledged before it.
        while let Some(Some(())) = unconstrained(self.0.next()).now_or_never() {
            has_ended = true;
        }
        has_ended
    }

    /// Waits until a wait has ended.
    pub(crate) async fn changed(&mut self) {
        // New futures get their first poll in `update`. In the poll of the task, the set would make it yield.
        if !self.update() && self.0.next().await.is_none() {
            std::future::pending::<()>().await;
        }
    }
}

impl Watch {
    pub(crate) fn has_changed(&self) -> bool {
        self.0.is_aborted()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.abort();
    }
}
