//! Finds messages that do not move although workers wait.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::PartitionIndex;
use tokio::time::Instant;

use crate::progress::MessagePlace;

/// Kafka's consumers get a new assignment in less than this time.
const STALLED_AFTER: Duration = Duration::from_secs(20);

/// A state that is normal for a moment, and a stall if it lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stall {
    /// No worker takes the first message of a partition. The due time tells its attempts apart.
    NotTaken {
        partition: PartitionIndex,
        first: MessagePlace,
        due_ms: i64,
    },
    /// A partition is not read because too many of its messages are unfinished, and none of them is due or leased.
    Full { partition: PartitionIndex },
    /// All messages wait for earlier ones that are not read yet.
    Order,
}

pub(crate) struct Stalls {
    /// For how long workers have waited during each current state.
    waited: BTreeMap<Stall, Duration>,
    observed_at: Instant,
}

impl Stalls {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            waited: BTreeMap::new(),
            observed_at: now,
        }
    }

    /// Returns one of the current states that has lasted too long.
    pub(crate) fn observe(
        &mut self,
        current: &[Stall],
        workers_wait: bool,
        now: Instant,
    ) -> Option<Stall> {
        let elapsed = if workers_wait {
            now - self.observed_at
        } else {
            Duration::ZERO
        };
        self.observed_at = now;
        let before = std::mem::take(&mut self.waited);
        for stall in current {
            let waited = before
                .get(stall)
                .map_or(Duration::ZERO, |waited| *waited + elapsed);
            self.waited.insert(*stall, waited);
        }
        current
            .iter()
            .copied()
            .find(|stall| self.waited[stall] >= STALLED_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_needs_waiting_workers_and_ends_with_progress() {
        let start = Instant::now();
        let at = |step: u32| start + step * STALLED_AFTER;
        let stall = Stall::Full {
            partition: PartitionIndex::new(3),
        };
        let mut stalls = Stalls::new(start);
        assert_eq!(stalls.observe(&[stall], true, at(1)), None);
        assert_eq!(stalls.observe(&[stall], false, at(2)), None);
        assert_eq!(stalls.observe(&[stall], true, at(3)), Some(stall));
        assert_eq!(stalls.observe(&[stall], false, at(4)), Some(stall));
        assert_eq!(stalls.observe(&[], true, at(5)), None);
        assert_eq!(stalls.observe(&[stall], true, at(6)), None);
    }
}
