//! Selects the lags that get a series, if there are too many. Abandoned groups have the largest lags, so the size cannot decide.

use std::cmp::Reverse;

use flotilla_client::Timestamp;
use flotilla_client::admin::GroupLag;

/// Greater values are kept first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    /// The group may be abandoned. Its consumers may also have crashed, or assign their partitions themselves.
    WithoutMembers { committed_at: Option<Timestamp> },
    /// The group has members, or reads the inbox of a service.
    Live { lag_records: Option<u64> },
}

pub(crate) fn most_relevant<'a>(
    lags: impl IntoIterator<Item = &'a GroupLag>,
    count_max: usize,
) -> Vec<&'a GroupLag> {
    let mut lags: Vec<_> = lags.into_iter().collect();
    lags.sort_by_key(|lag| Reverse(priority(lag)));
    lags.truncate(count_max);
    lags
}

fn priority(lag: &GroupLag) -> Priority {
    if lag.members > 0 || lag.service().is_some() {
        Priority::Live {
            lag_records: lag.records,
        }
    } else {
        Priority::WithoutMembers {
            committed_at: lag.committed_at,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_groups_come_first_and_then_the_latest_commits() {
        let live = |records| Priority::Live {
            lag_records: Some(records),
        };
        let idle = |millis| Priority::WithoutMembers {
            committed_at: Some(Timestamp::from_millis(millis)),
        };
        let expected = [live(500), live(0), idle(2_000), idle(1_000)];
        assert!(expected.is_sorted_by(|first, second| first > second));
    }
}
