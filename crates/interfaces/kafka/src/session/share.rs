//! What a connection knows about the members of share groups that use it.
//!
//! Kafka's clients acknowledge records by their offsets, so the connection keeps their receipts. As in Kafka, a share session
//! ends with its connection, and its records are then released.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use flotilla_client::internal::share_groups::ShareQueue;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

#[derive(Default)]
pub(crate) struct Shares {
    pub(crate) memberships: Mutex<HashMap<ShareMemberKey, Membership>>,
    /// It stays here during a request, so that it is released even if the request is dropped.
    pub(crate) session: tokio::sync::Mutex<Option<ShareSession>>,
    /// Cancelled when no further request is read. Records that were leased then would lose an attempt unseen.
    pub(crate) ended: CancellationToken,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ShareMemberKey {
    /// As it is stored.
    pub(crate) group: String,
    pub(crate) member: String,
}

/// A heartbeat and its response leave out what has not changed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Membership {
    pub(crate) topics: Vec<String>,
    pub(crate) epoch: i32,
    /// The ids of the topics, with their numbers of partitions. `None` until the member was told.
    pub(crate) assignment: Option<Vec<(u64, u32)>>,
}

#[derive(Debug)]
pub(crate) struct ShareSession {
    pub(crate) key: ShareMemberKey,
    /// The name under which the member holds leases.
    pub(crate) worker: String,
    /// Of the next request.
    pub(crate) epoch: i32,
    /// By their UUIDs.
    pub(crate) topics: BTreeMap<u128, SharedTopic>,
    pub(crate) held: BTreeMap<RecordPosition, HeldRecord>,
    /// How long the latest leases last.
    pub(crate) lease_ms: u32,
    /// Counts the fetches, so that each begins with another topic.
    pub(crate) turn: usize,
}

#[derive(Debug, Default)]
pub(crate) struct SharedTopic {
    pub(crate) partitions: BTreeSet<u32>,
    /// With the time at which it was looked up.
    pub(crate) queue: Option<(ShareQueue, Instant)>,
}

/// The UUID of a topic, and the index of a partition.
pub(crate) type PartitionKey = (u128, u32);
pub(crate) type RecordPosition = (PartitionKey, i64);

#[derive(Debug)]
pub(crate) struct HeldRecord {
    pub(crate) queue: Arc<str>,
    pub(crate) receipt: String,
    pub(crate) expires: Instant,
}

impl ShareSession {
    pub(crate) fn new(key: ShareMemberKey, worker: String) -> Self {
        Self {
            key,
            worker,
            epoch: 0,
            topics: BTreeMap::new(),
            held: BTreeMap::new(),
            lease_ms: 0,
            turn: 0,
        }
    }
}
