//! How far the followers of a group are behind.
//!
//! Bytes and time count committed entries only. Under load, much is in flight that no majority has yet, and a follower that
//! lacks only that delays nothing.

use std::time::Duration;

use flotilla_storage::GroupLog;
use flotilla_types::{LogIndex, NodeId};
use openraft::RaftMetrics;
use tokio::time::Instant;

use crate::log_store::AppendTimes;
use crate::type_config::TypeConfig;

/// Writes wait for a replica that becomes the leader or a needed voter, so it may lack only this many entries...
pub(crate) const CAUGHT_UP_ENTRIES: u64 = 64;
/// ...and they must fit one of these pairs of age and size: one request to a follower that catches up, or recent entries.
const CAUGHT_UP: [(Duration, u64); 2] = [
    (Duration::MAX, 256 << 10),
    (Duration::from_millis(500), 8 << 20),
];
/// A healthy follower fits one of these pairs. Under full load, the follower that no majority waits for drifts by seconds.
/// The first pair allows for that at any throughput, and the second for a disk that stalls.
const KEEPING_UP: [(Duration, u64); 2] = [
    (Duration::from_secs(5), u64::MAX),
    (Duration::from_secs(15), 32 << 20),
];

/// The replication progress of a follower, as known to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaProgress {
    pub node: NodeId,
    /// False while the replica is being rebuilt.
    pub is_voter: bool,
    /// Number of entries that the follower has not acknowledged. `None` if it has never responded.
    pub entries_behind: Option<u64>,
    /// `None` if it has never responded.
    pub lag: Option<Lag>,
}

/// The committed entries that a follower lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lag {
    /// An estimate.
    pub bytes: u64,
    /// For how long the leader has had the oldest of them. `None` if it had that entry before its start.
    pub time: Option<Duration>,
}

impl ReplicaProgress {
    /// Whether the replica lacks so little that it can lead or vote without a pause of writes.
    pub fn has_caught_up(&self) -> bool {
        self.entries_behind
            .is_some_and(|entries| entries <= CAUGHT_UP_ENTRIES)
            && self.lag.is_some_and(|lag| lag.fits(CAUGHT_UP))
    }
}

impl Lag {
    const NONE: Self = Self {
        bytes: 0,
        time: Some(Duration::ZERO),
    };

    /// Whether this is the lag of a healthy follower whose node has been responding for this long. A follower that still lacks
    /// entries from before that is catching up, however few they are.
    pub(crate) fn keeps_up(self, responding_for: Duration) -> bool {
        self.time.is_some_and(|time| time <= responding_for) && self.fits(KEEPING_UP)
    }

    fn fits(self, limits: [(Duration, u64); 2]) -> bool {
        let time = self.time.unwrap_or(Duration::MAX);
        limits
            .iter()
            .any(|(time_max, bytes_max)| time <= *time_max && self.bytes <= *bytes_max)
    }
}

/// Empty unless the metrics are those of a leader, which is in the list itself.
pub(super) fn of_followers(
    metrics: &RaftMetrics<TypeConfig>,
    log: &GroupLog,
    times: &AppendTimes,
) -> Vec<ReplicaProgress> {
    let last = metrics.last_log_index.unwrap_or(0);
    let committed = metrics.local_committed.map_or(0, |id| id.index);
    let lag = |matched: u64| {
        if matched >= committed {
            return Lag::NONE;
        }
        Lag {
            bytes: log.bytes_in(LogIndex::new(matched + 1)..LogIndex::new(committed + 1)),
            time: times.age(matched + 1, Instant::now()),
        }
    };
    let replicas = metrics.replication.iter().flatten();
    // The leader has all its entries, even while its disk still writes some.
    let matched = replicas.map(|(node, matched)| match *node == metrics.id {
        true => (node, Some(last)),
        false => (node, matched.map(|id| id.index)),
    });
    matched
        .map(|(node, matched)| ReplicaProgress {
            node: NodeId::new(*node),
            is_voter: metrics
                .membership_config
                .voter_ids()
                .any(|voter| voter == *node),
            entries_behind: matched.map(|index| last.saturating_sub(index)),
            lag: matched.map(lag),
        })
        .collect()
}
