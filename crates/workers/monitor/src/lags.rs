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
