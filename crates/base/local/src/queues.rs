//! Passes calls from the broker to the queues that this node delivers. The broker has checked access and limits.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{PartitionIndex, WorkName};
use parking_lot::RwLock;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// Further callers wait until the queue has taken a call.
const CALLS_MAX: usize = 256;

/// It is dropped if the queue moves to another node. The call can then be repeated there.
pub type QueueReply<T> = oneshot::Sender<Result<T, ApiError>>;

#[derive(Debug)]
pub enum QueueCall {
    Receive(Demand, QueueReply<v1::ReceiveResponse>),
    Settle(Vec<v1::Settlement>, QueueReply<v1::SettleResponse>),
    Describe(QueueReply<v1::DescribeQueueResponse>),
}

/// What a worker wants to receive.
#[derive(Clone, Debug)]
pub struct Demand {
    pub worker: Arc<str>,
    pub messages_max: usize,
    /// The first message can be larger.
    pub bytes_max: usize,
    /// Empty for all.
    pub partitions: BTreeSet<PartitionIndex>,
    /// Whether it wants the messages as they were published, even if the queue decodes them.
    pub wants_original: bool,
    /// When the worker gets an empty response.
    pub deadline: Instant,
}

/// The queues that this node delivers. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct LocalQueues {
    senders: Arc<RwLock<HashMap<WorkName, mpsc::Sender<QueueCall>>>>,
}

/// The calls of one queue. The queue takes calls until this is dropped.
#[derive(Debug)]
pub struct QueueCalls {
    receiver: mpsc::Receiver<QueueCall>,
}

impl LocalQueues {
    pub fn open(&self, queue: WorkName) -> QueueCalls {
        let (sender, receiver) = mpsc::channel(CALLS_MAX);
        let mut senders = self.senders.write();
        senders.retain(|_, sender| !sender.is_closed());
        senders.insert(queue, sender);
        QueueCalls { receiver }
    }

    /// `None` unless this node delivers the queue.
    pub fn sender(&self, queue: &WorkName) -> Option<mpsc::Sender<QueueCall>> {
        let senders = self.senders.read();
        senders
            .get(queue)
            .filter(|sender| !sender.is_closed())
            .cloned()
    }
}

impl QueueCalls {
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<QueueCall> {
        self.receiver.recv().await
    }

    /// Sends the calls that wait, and all later ones, to look for another node.
    pub fn close(&mut self) {
        self.receiver.close();
        while self.receiver.try_recv().is_ok() {}
    }
}
