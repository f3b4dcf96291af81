//! Passes calls from the broker to the queues that this node delivers. The broker has checked access and limits.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use flotilla_protocol::internal::v1 as internal;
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
    /// The response to the demand with this `call_id` reaches no worker.
    Cancel(u64, QueueReply<()>),
    Watch(
        internal::WatchQueueRequest,
        QueueReply<internal::WatchQueueResponse>,
    ),
    Describe(QueueReply<v1::DescribeQueueResponse>),
    ListRetries(v1::ListRetriesRequest, QueueReply<v1::ListRetriesResponse>),
    StartRetries(
        v1::StartRetriesRequest,
        QueueReply<v1::StartRetriesResponse>,
    ),
}

/// What a worker wants to receive.
#[derive(Clone, Debug)]
pub struct Demand {
    /// A random number.
    pub call_id: u64,
    pub worker: Arc<str>,
    /// Whether `worker` stands for one process.
    pub is_named: bool,
    /// Whether the calls of this worker together get one batch at a time. Empty `partitions` then means none.
    pub one_batch: bool,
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

/// What all nodes of the cluster can read at present.
pub trait QueueFormat: std::fmt::Debug + Send + Sync {
    /// Whether single leases may be saved, which needs format level 4.
    fn has_saved_leases(&self) -> bool;
}

/// The queues that this node delivers. Clones share them.
#[derive(Clone, Debug)]
pub struct LocalQueues {
    format: Arc<dyn QueueFormat>,
    senders: Arc<RwLock<HashMap<WorkName, mpsc::Sender<QueueCall>>>>,
}

/// The calls of one queue. The queue takes calls until this is dropped.
#[derive(Debug)]
pub struct QueueCalls {
    format: Arc<dyn QueueFormat>,
    receiver: mpsc::Receiver<QueueCall>,
}

impl LocalQueues {
    pub fn new(format: Arc<dyn QueueFormat>) -> Self {
        Self {
            format,
            senders: Arc::default(),
        }
    }

    pub fn open(&self, queue: WorkName) -> QueueCalls {
        let (sender, receiver) = mpsc::channel(CALLS_MAX);
        let mut senders = self.senders.write();
        senders.retain(|_, sender| !sender.is_closed());
        senders.insert(queue, sender);
        QueueCalls {
            format: Arc::clone(&self.format),
            receiver,
        }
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
    pub fn format(&self) -> &dyn QueueFormat {
        &*self.format
    }

    /// Cancel safe.
    pub async fn next(&mut self) -> Option<QueueCall> {
        self.receiver.recv().await
    }

    /// Sends the calls that wait, and all later ones, to look for another node. Returns the ids that they wanted to cancel.
    pub fn close(&mut self) -> Vec<u64> {
        self.receiver.close();
        let mut canceled = Vec::new();
        while let Ok(call) = self.receiver.try_recv() {
            if let QueueCall::Cancel(call_id, _) = call {
                canceled.push(call_id);
            }
        }
        canceled
    }
}
