//! Takes the messages of a service from its inbox, and passes them to its handlers.
//!
//! ```text
//!   topic ── cluster ──┐                ┌── one after the other for each key ── attempts ── dead letter
//!              ▲       ├── dispatcher ──┤
//!   queue ─────┼───────┘                └── requests at once ── reply
//!           ledger: what is finished, and can be committed
//! ```
//!
//! No handler starts before the first health check has passed, or while the last one has failed.

mod attempts;
mod cluster;
mod dispatcher;
mod failover;
mod ledger;
mod queue;
mod work;

use std::sync::Arc;

use flotilla_client::{Client, Inbox};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

pub(crate) use queue::LocalQueues;

use crate::instance::Instance;
use crate::local_message::LocalMessage;

/// The task that receives for one service.
pub(crate) struct Receiver {
    stop: CancellationToken,
    task: AbortOnDropHandle<()>,
}

impl Receiver {
    pub(crate) fn of_cluster(instance: Arc<Instance>, client: &Client, inbox: Inbox) -> Self {
        let stop = CancellationToken::new();
        let receiving = failover::run(Arc::clone(&instance), client.clone(), inbox, stop.clone());
        Self::spawn(instance, receiving, stop)
    }

    pub(crate) fn of_queue(instance: Arc<Instance>, queue: mpsc::Receiver<LocalMessage>) -> Self {
        let stop = CancellationToken::new();
        let receiving = queue::run(Arc::clone(&instance), queue, stop.clone());
        Self::spawn(instance, receiving, stop)
    }

    /// The health checks run here, because messages depend on them while other services start, and while this one stops.
    fn spawn(
        instance: Arc<Instance>,
        receiving: impl Future<Output = ()> + Send + 'static,
        stop: CancellationToken,
    ) -> Self {
        let span = instance.span();
        let task = async move {
            let interval = instance.context.config().health_interval;
            tokio::select! {
                () = receiving => {}
                () = instance.probe.keep_checking(&instance.service, interval) => {}
            }
        };
        Self {
            stop,
            task: AbortOnDropHandle::new(tokio::spawn(task.instrument(span))),
        }
    }

    /// Takes no more messages, and waits for those that were taken, within the timeout for stopping.
    pub(crate) async fn stop(self) {
        self.stop.cancel();
        // Panics of handlers are caught before they reach this task.
        let _ = self.task.await;
    }
}
