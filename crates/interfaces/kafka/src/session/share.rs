//! What a connection knows about the members of share groups that use it.
//!
//! Kafka's clients acknowledge records by their offsets, so the connection keeps their receipts. As in Kafka, a share session
//! ends with its connection, and its records are then released.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_client::internal::share_groups::ShareQueue;
use flotilla_local::PartitionMark;
use flotilla_types::RaftGroupId;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::share_drain::ShareDrain;

/// These libraries fetch by themselves while the application works, and give it no further records before it has finished.
const PREFETCHING_SOFTWARE: [&str; 2] = ["apache-kafka-java", "kgo"];

pub(crate) type SessionSlot = tokio::sync::Mutex<Option<ShareSession>>;

#[derive(Default)]
pub(crate) struct Shares {
    pub(crate) memberships: Mutex<HashMap<ShareMemberKey, Membership>>,
    /// It stays here during a request, so that it is released even if the request is dropped.
    pub(crate) session: Arc<SessionSlot>,
    /// Cancelled when no further request is read. Records that were leased then would lose an attempt unseen.
    pub(crate) ended: CancellationToken,
    pub(crate) drain: ShareDrain,
    prefetches: AtomicBool,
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
    /// When the queues of the topics were looked up, unless the partitions have changed since.
    pub(crate) looked_up_at: Option<Instant>,
    /// The queues of the group. The member may fetch some of them only through other nodes.
    pub(crate) watchable: Vec<String>,
    /// Those of them that have not responded, with the time at which they are asked again.
    pub(crate) silent: BTreeMap<String, Instant>,
    /// When a leader of its partitions was last seen to move.
    pub(crate) leader_moved_at: Option<Instant>,
    pub(crate) refuses_renewals: bool,
    /// It includes expired leases, because a late acceptance can still count.
    pub(crate) held: BTreeMap<RecordPosition, HeldRecord>,
    pub(crate) batch: Option<LeasedBatch>,
    /// How long the latest leases last.
    pub(crate) lease_ms: u32,
    /// Counts the fetches, so that each begins with another topic.
    pub(crate) turn: usize,
}

#[derive(Debug, Default)]
pub(crate) struct SharedTopic {
    pub(crate) partitions: BTreeSet<u32>,
    pub(crate) queue: Option<ShareQueue>,
    /// By partition, the epoch of the latest other leader that the client was told about, and since when.
    pub(crate) announced: BTreeMap<u32, (u64, Instant)>,
}

/// The records on which the member works.
#[derive(Debug)]
pub(crate) struct LeasedBatch {
    pub(crate) leased_at: Instant,
    /// Those for which the client will still send an acknowledgement.
    pub(crate) awaited: BTreeSet<RecordPosition>,
    /// Whether the member has accepted or rejected one of them.
    pub(crate) has_progress: bool,
    /// Delays transfers of their leaders while the member is busy.
    pub(crate) pin: Option<PartitionMark>,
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

impl Shares {
    pub(crate) fn note_software(&self, name: &str) {
        self.prefetches
            .store(PREFETCHING_SOFTWARE.contains(&name), Ordering::Relaxed);
    }

    /// Whether a fetch before the end of a batch only fills a buffer. Other clients mean to work on more records.
    pub(crate) fn prefetches(&self) -> bool {
        self.prefetches.load(Ordering::Relaxed)
    }
}

impl ShareSession {
    pub(crate) fn new(key: ShareMemberKey, worker: String) -> Self {
        Self {
            key,
            worker,
            epoch: 0,
            topics: BTreeMap::new(),
            looked_up_at: None,
            watchable: Vec::new(),
            silent: BTreeMap::new(),
            leader_moved_at: None,
            refuses_renewals: false,
            held: BTreeMap::new(),
            batch: None,
            lease_ms: 0,
            turn: 0,
        }
    }

    /// When the member got the batch that it still works on.
    pub(crate) fn busy_since(&self) -> Option<Instant> {
        let batch = self.batch.as_ref()?;
        let now = Instant::now();
        let mut awaited = batch
            .awaited
            .iter()
            .filter_map(|position| self.held.get(position));
        awaited
            .any(|held| held.expires > now)
            .then_some(batch.leased_at)
    }

    /// The Raft groups of the partitions of this session that `is_wanted` selects.
    pub(crate) fn raft_groups(
        &self,
        is_wanted: impl Fn(PartitionKey) -> bool,
    ) -> BTreeSet<RaftGroupId> {
        let mut groups = BTreeSet::new();
        for (&uuid, topic) in &self.topics {
            for &partition in &topic.partitions {
                if is_wanted((uuid, partition))
                    && let Some(queue) = &topic.queue
                    && let Some(&group) = queue.raft_groups.get(partition as usize)
                {
                    groups.insert(RaftGroupId::new(group));
                }
            }
        }
        groups
    }

    /// The UUID of the topic of a queue, with the partitions that this session fetches.
    pub(crate) fn partitions_of(&self, queue: &str) -> Option<(u128, Vec<u32>)> {
        let mut topics = self.topics.iter();
        let (uuid, topic) =
            topics.find(|(_, topic)| topic.queue.as_ref().is_some_and(|own| own.queue == queue))?;
        Some((*uuid, topic.partitions.iter().copied().collect()))
    }
}
