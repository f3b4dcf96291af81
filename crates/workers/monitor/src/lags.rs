//! Selects the lags that get a series, if there are too many. Abandoned groups have the largest lags, so the size cannot decide.

use std::cmp::Reverse;

use flotilla_client::Timestamp;
use flotilla_client::admin::GroupLag;

/// Consumers that have crashed, or that assign their partitions themselves, leave a group without members. It counts as live
/// for this long after its last offset commit.
pub(crate) const LIVE_AFTER_COMMIT_MS: u64 = 24 * 60 * 60 * 1_000;

/// Greater values are kept first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Abandoned {
        committed_at: Option<Timestamp>,
    },
    /// No alert can fire for it.
    CaughtUp,
    BehindWithoutMembers {
        committed_at: Option<Timestamp>,
    },
    Behind {
        lag_records: Option<u64>,
    },
}

/// The facts of a lag that decide its priority.
#[derive(Clone, Copy, Debug)]
struct Activity {
    /// The group has members, or reads the inbox of a service.
    is_in_use: bool,
    committed_at: Option<Timestamp>,
    lag_records: Option<u64>,
}

pub(crate) fn most_relevant<'a>(
    lags: impl IntoIterator<Item = &'a GroupLag>,
    now: Timestamp,
    count_max: usize,
) -> Vec<&'a GroupLag> {
    let mut lags: Vec<_> = lags.into_iter().collect();
    lags.sort_by_cached_key(|lag| Reverse(Activity::of(lag).priority(now)));
    lags.truncate(count_max);
    lags
}

impl Activity {
    fn of(lag: &GroupLag) -> Self {
        Self {
            is_in_use: lag.members > 0 || lag.service().is_some(),
            committed_at: lag.committed_at,
            lag_records: lag.records,
        }
    }

    fn priority(self, now: Timestamp) -> Priority {
        let Self {
            is_in_use,
            committed_at,
            lag_records,
        } = self;
        if !is_in_use && committed_at < Some(now.minus_millis(LIVE_AFTER_COMMIT_MS)) {
            Priority::Abandoned { committed_at }
        } else if lag_records == Some(0) {
            Priority::CaughtUp
        } else if is_in_use {
            Priority::Behind { lag_records }
        } else {
            Priority::BehindWithoutMembers { committed_at }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_groups_that_are_behind_come_first_and_abandoned_ones_last() {
        let now = Timestamp::from_millis(1_800_000_000_000);
        let expected = [
            // In use, hours since the last commit, lag.
            (true, 100, 500),
            (true, 0, 1),
            (false, 1, 10),
            (false, 2, 9_000),
            (true, 0, 0),
            (false, 25, 10),
            (false, 900, 1_000_000),
        ];
        let priorities = expected.map(|(is_in_use, hours, records)| {
            let activity = Activity {
                is_in_use,
                committed_at: Some(now.minus_millis(hours * 3_600_000)),
                lag_records: Some(records),
            };
            activity.priority(now)
        });
        let is_descending = priorities.is_sorted_by(|first, second| first > second);
        assert!(is_descending, "{priorities:?}");
    }
}
