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

    pub(super) fn is_deletion_due(&self) -> bool {
        if self.inherited.is_some() {
            return true;
        }
        let Some((current, retention_ms)) = self.current.zip(self.retention_ms) else {
            return false;
        };
        let delay_ms = (retention_ms / DELAY_DIVISOR).min(DELAY_MS_MAX);
        self.deleted
            .is_none_or(|deleted| deleted.as_millis().abs_diff(current.as_millis()) >= delay_ms)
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
        assert!(expiry.is_deletion_due());
        expiry.note_deleted(Timestamp::from_millis(200));
        assert_eq!(advance(&mut expiry, Some(1), None, 5_000), None);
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
            assert_eq!(expiry.is_deletion_due(), is_due);
        }
    }
}
