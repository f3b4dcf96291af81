//! Takes the messages of a service from its inbox, and passes them to its handlers.
//!
//! ```text
//!   topic ── cluster ──┐                ┌── one after the other for each key ── attempts ── dead letter
//!              ▲       ├── dispatcher ──┤
//!   queue ─────┼───────┘                └── requests at once ── reply
//!           ledger: what is finished, and can be committed
//! ```

mod attempts;
mod cluster;
mod dispatcher;
mod ledger;
mod queue;

use std::sync::Arc;

use flotilla_client::{Client, ClientError, Inbox};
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
    pub(crate) fn of_cluster(
        instance: Arc<Instance>,
        client: &Client,
        inbox: Inbox,
    ) -> Result<Self, ClientError> {
        let (stop, span) = (CancellationToken::new(), instance.span());
        let reader = cluster::InboxReader::new(instance, client.clone(), inbox, stop.clone())?;
        Ok(Self {
            stop,
            task: AbortOnDropHandle::new(tokio::spawn(reader.run().instrument(span))),
        })
    }

    pub(crate) fn of_queue(instance: Arc<Instance>, queue: mpsc::Receiver<LocalMessage>) -> Self {
        let (stop, span) = (CancellationToken::new(), instance.span());
        let receiving = queue::run(instance, queue, stop.clone()).instrument(span);
        Self {
            stop,
            task: AbortOnDropHandle::new(tokio::spawn(receiving)),
        }
    }

    /// Takes no more messages, and waits for those that were taken, within the timeout for stopping.
    pub(crate) async fn stop(self) {
        self.stop.cancel();
        // Panics of handlers are caught before they reach this task.
        let _ = self.task.await;
    }
}
