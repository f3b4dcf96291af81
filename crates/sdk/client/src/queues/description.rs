//! Which workers hold which messages of a queue.

use flotilla_protocol::v1;
use flotilla_types::{NodeId, Offset, PartitionIndex, Timestamp};

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueDescription {
    /// The node that delivers.
    pub node: NodeId,
    /// Those that hold or wait for messages, by name. At most 1,000.
    pub workers: Vec<QueueWorker>,
    /// The 200 oldest.
    pub leases: Vec<QueueLease>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueWorker {
    pub name: String,
    pub leased_messages: u32,
    pub waiting_calls: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueLease {
    pub partition: PartitionIndex,
    pub offset: Offset,
    /// From 1.
    pub attempt: u32,
    pub worker: String,
    pub leased_at: Timestamp,
    pub expires_at: Timestamp,
}

impl QueueDescription {
    pub(super) fn read(response: v1::DescribeQueueResponse) -> Self {
        let workers = response.workers.into_iter().map(|worker| QueueWorker {
            name: worker.name,
            leased_messages: worker.leased_messages,
            waiting_calls: worker.waiting_calls,
        });
        let leases = response.leases.into_iter().map(|lease| QueueLease {
            partition: PartitionIndex::new(lease.partition),
            offset: Offset::new(lease.offset),
            attempt: lease.attempt,
            worker: lease.worker,
            leased_at: Timestamp::from_millis(lease.leased_at_ms),
            expires_at: Timestamp::from_millis(lease.expires_at_ms),
        });
        Self {
            node: NodeId::new(response.node),
            workers: workers.collect(),
            leases: leases.collect(),
        }
    }
}
