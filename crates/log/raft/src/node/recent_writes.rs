//! Keeps a few partitions active that are written now and then.
//!
//! The first proposal of an idle group waits for a round of heartbeats, which renews the lease of its leader. Heartbeats for
//! all groups that were written recently would cost too much, so their number is limited.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_types::RaftGroupId;
use tokio::time::Instant;

/// Maximum number of groups that one leader keeps active. With three nodes, the timers of each stay punctual.
const KEPT_MAX: usize = 32;

/// When this node last wrote each partition.
pub(super) struct RecentWrites {
    window: Duration,
    groups: BTreeMap<RaftGroupId, Writes>,
    kept_count: usize,
}

struct Writes {
    proposals: u64,
    /// When `proposals` was found to have changed.
    at: Instant,
    is_kept: bool,
}

impl RecentWrites {
    pub(super) const fn new(window: Duration) -> Self {
        Self {
            window,
            groups: BTreeMap::new(),
            kept_count: 0,
        }
    }

    /// Notes the number of proposals of a partition, and returns whether it must stay active. A single write, or one short
    /// burst, is no reason.
    pub(super) fn observe(&mut self, id: RaftGroupId, proposals: u64, now: Instant) -> bool {
        if proposals == 0 {
            return false;
        }
        let writes = self.groups.entry(id).or_insert(Writes {
            proposals,
            at: now,
            is_kept: false,
        });
        let is_recent = now < writes.at + self.window;
        let was_written = std::mem::replace(&mut writes.proposals, proposals) != proposals;
        if was_written {
            writes.at = now;
        }
        if writes.is_kept && !is_recent {
            writes.is_kept = false;
            self.kept_count -= 1;
        } else if !writes.is_kept && is_recent && was_written && self.kept_count < KEPT_MAX {
            writes.is_kept = true;
            self.kept_count += 1;
        }
        writes.is_kept
    }

    /// Forgets the groups that no longer exist.
    pub(super) fn retain(&mut self, exists: impl Fn(RaftGroupId) -> bool) {
        self.groups.retain(|id, _| exists(*id));
        self.kept_count = self.groups.values().filter(|writes| writes.is_kept).count();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn partition_stays_active_from_its_second_write_within_the_window() {
        let (mut recent, start) = (RecentWrites::new(5 * SECOND), Instant::now());
        let mut observe = |proposals: u64, seconds: u32| {
            recent.observe(RaftGroupId::new(7), proposals, start + SECOND * seconds)
        };
        assert!(!observe(3, 0));
        assert!(!observe(3, 1));
        assert!(observe(4, 2));
        assert!(observe(4, 6));
        assert!(!observe(4, 7));
        assert!(!observe(5, 20));
    }

    #[test]
    fn number_of_active_partitions_is_limited() {
        let (mut recent, now) = (RecentWrites::new(5 * SECOND), Instant::now());
        let write_all = |recent: &mut RecentWrites, proposals: u64| {
            let ids = (1..=100).map(RaftGroupId::new);
            ids.filter(|id| recent.observe(*id, proposals, now)).count()
        };
        assert_eq!(write_all(&mut recent, 1), 0);
        assert_eq!(write_all(&mut recent, 2), KEPT_MAX);
        recent.retain(|id| id.get() > 50);
        assert_eq!(write_all(&mut recent, 3), KEPT_MAX);
    }
}
