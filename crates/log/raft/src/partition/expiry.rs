//! Decides which records have expired, and when the leader deletes them.
//!
//! Readers skip expired records at once, and the log start offset follows later. In between, a longer retention must not
//! make them readable again. Only a leader remembers what has expired, and only for its term: another replica may have used
//! outdated settings.

use flotilla_types::{Term, Timestamp};

/// Expired records wait for their deletion for this part of the retention, up to a maximum.
const DELAY_DIVISOR: u64 = 8;
const DELAY_MS_MAX: u64 = 10 * 60 * 1_000;

/// Each time is a bound: the records that were appended before it have expired.
#[derive(Debug, Default)]
pub(super) struct Expiry {
    /// `None` on a follower.
    term: Option<Term>,
    retention_ms: Option<u64>,
    /// The latest bound by this retention.
    current: Option<Timestamp>,
    /// The last bound by an earlier retention, until its records are deleted.
    inherited: Option<Timestamp>,
    deleted: Option<Timestamp>,
}

impl Expiry {
    /// The bound at `now`.
    pub(super) fn advance(
        &mut self,
        term: Option<Term>,
        retention_ms: Option<u64>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        if term.is_none() || term != self.term {
            *self = Self {
                term,
                ..Self::default()
            };
        }
        if retention_ms != self.retention_ms {
            self.inherited = self.inherited.max(self.current);
            self.retention_ms = retention_ms;
        }
        // A bound in the future comes from a clock that has been corrected.
        self.inherited.take_if(|bound| *bound > now);
        self.current = retention_ms.map(|ms| now.minus_millis(ms));
        self.current.max(self.inherited)
    }

    /// The bound for a deletion, if one is due. It spares what has expired by this retention in the last `lag_ms`.
    pub(super) fn due_bound(&self, lag_ms: u64) -> Option<Timestamp> {
        let bound = self.current.map(|current| current.minus_millis(lag_ms));
        if self.inherited.is_some() {
            return bound.max(self.inherited);
        }
        let bound = bound?;
        let delay_ms = (self.retention_ms? / DELAY_DIVISOR).min(DELAY_MS_MAX);
        let is_due = self
            .deleted
            .is_none_or(|deleted| deleted.as_millis().abs_diff(bound.as_millis()) >= delay_ms);
        is_due.then_some(bound)
    }

    pub(super) fn note_deleted(&mut self, bound: Timestamp) {
        self.deleted = Some(bound);
        self.inherited.take_if(|inherited| *inherited <= bound);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advance(
        expiry: &mut Expiry,
        term: Option<u64>,
        retention_ms: Option<u64>,
        now: i64,
    ) -> Option<i64> {
        expiry
            .advance(
                term.map(Term::new),
                retention_ms,
                Timestamp::from_millis(now),
            )
            .map(Timestamp::as_millis)
    }

    #[test]
    fn longer_retention_keeps_the_bound_until_the_deletion() {
        let mut expiry = Expiry::default();
        assert_eq!(advance(&mut expiry, Some(1), Some(800), 1_000), Some(200));
        assert_eq!(advance(&mut expiry, Some(1), None, 5_000), Some(200));
        assert!(expiry.due_bound(0).is_some());
        expiry.note_deleted(Timestamp::from_millis(200));
        assert_eq!(advance(&mut expiry, Some(1), None, 5_000), None);
    }

    #[test]
    fn lag_spares_nothing_that_an_earlier_retention_has_hidden() {
        let mut expiry = Expiry::default();
        advance(&mut expiry, Some(1), Some(100), 1_900);
        assert_eq!(expiry.due_bound(900), Some(Timestamp::from_millis(900)));
        advance(&mut expiry, Some(1), Some(800), 1_950);
        assert_eq!(expiry.due_bound(950), Some(Timestamp::from_millis(1_800)));
    }

    #[test]
    fn bound_of_a_follower_or_of_another_term_is_dropped() {
        for (before, after) in [(None, None), (None, Some(2)), (Some(1), Some(2))] {
            let mut expiry = Expiry::default();
            advance(&mut expiry, before, Some(800), 1_000);
            assert_eq!(advance(&mut expiry, after, None, 1_000), None);
        }
    }

    #[test]
    fn deletions_are_an_eighth_of_the_retention_apart() {
        let mut expiry = Expiry::default();
        advance(&mut expiry, Some(1), Some(800), 1_000);
        expiry.note_deleted(Timestamp::from_millis(200));
        for (now, is_due) in [(1_099, false), (1_100, true)] {
            advance(&mut expiry, Some(1), Some(800), now);
            assert_eq!(expiry.due_bound(0).is_some(), is_due);
        }
    }
}
