//! Decides by their append times which messages have to be ordered across partitions.

use std::ops::RangeInclusive;

use flotilla_client::Timestamp;
use flotilla_protocol::limits::KEY_MOVE_MS_MAX;

/// A period begins this long before its addition, because the clocks of the leaders differ.
const MARGIN_MS: i64 = 1_000;

/// Messages with a lower rank are queued first. Those with the same rank have no order across partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank(pub(super) i64);

/// The periods in which producers move their keys, oldest first, in milliseconds since 1970. They can overlap.
#[derive(Clone, Debug)]
pub(super) struct Ranks(Vec<RangeInclusive<i64>>);

impl Rank {
    /// After all periods. The default is the rank before them.
    pub(super) const LAST: Self = Self(i64::MAX);
}

impl Ranks {
    pub(super) fn new(additions: &[Timestamp]) -> Self {
        let times = additions.iter().map(|at| at.as_millis());
        let periods = times.map(|at_ms| at_ms - MARGIN_MS..=at_ms + i64::from(KEY_MOVE_MS_MAX));
        Self(periods.collect())
    }

    pub(super) fn of(&self, appended_at: Timestamp) -> Rank {
        let at_ms = appended_at.as_millis();
        let mut between = Rank::default();
        for period in &self.0 {
            if at_ms < *period.start() {
                return between;
            }
            if at_ms <= *period.end() {
                return Rank(at_ms);
            }
            between = Rank(period.end() + 1);
        }
        Rank::LAST
    }

    /// The start of the next period, unless this time is within one. All messages until then have the same rank.
    pub(super) fn same_until(&self, appended_at: Timestamp) -> Option<Timestamp> {
        let at_ms = appended_at.as_millis();
        let next = self.0.iter().find(|period| at_ms <= *period.end())?;
        (at_ms < *next.start()).then(|| Timestamp::from_millis(*next.start()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranks_differ_only_after_an_addition() {
        let minute = |count: i64| Timestamp::from_millis(count * 60_000);
        let ranks = Ranks::new(&[10, 12, 60].map(minute));
        let rank = |count| ranks.of(minute(count));
        let rising = [9, 10, 11, 17, 18, 19, 60, 66, 67].map(rank);
        assert!(rising.is_sorted_by(|earlier, later| earlier < later));
        assert_eq!(rank(9), Rank::default());
        assert_eq!(rank(19), rank(59));
        assert_eq!(rank(67), Rank::LAST);
        let same_until = [17, 19, 67].map(|count| ranks.same_until(minute(count)));
        assert_eq!(
            same_until,
            [None, Some(minute(60).minus_millis(1_000)), None]
        );
    }
}
