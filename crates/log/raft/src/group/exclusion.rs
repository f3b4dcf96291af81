//! Restricts the votes of replicas that were removed from their group, deleted their data and were added again.
//!
//! Such a replica receives the log from its beginning. The log contains old memberships in which the replica is a
//! voter, possibly the only one. If the replica used such a membership, it could elect itself, and the group would
//! have two histories. The replica has also lost entries that it once acknowledged. Its vote could elect a
//! candidate that does not have these entries either.
//!
//! Therefore the membership that removed the replica is stored. Until the log of the replica contains a newer
//! membership:
//!
//! - the replica does not stand for election;
//! - it votes as if its log ended with the membership that removed it. Every candidate that may become leader has
//!   this membership in its log.

use parking_lot::Mutex;

use crate::type_config::{RaftLogId, StoredMembership};

/// The membership that removed this replica, until the log of the replica contains a newer one.
pub(crate) struct Exclusion(Mutex<Option<RaftLogId>>);

impl Exclusion {
    pub(crate) const fn new(excluded_by: Option<RaftLogId>) -> Self {
        Self(Mutex::new(excluded_by))
    }

    /// Begins an exclusion of a replica that is open and still empty.
    pub(crate) fn begin(&self, excluded_by: RaftLogId) {
        *self.0.lock() = Some(excluded_by);
    }

    /// Whether the replica must not stand for election.
    pub(crate) fn holds(&self) -> bool {
        self.0.lock().is_some()
    }

    /// Whether the replica may vote for a candidate whose log ends at `last`.
    pub(crate) fn admits(&self, last: Option<RaftLogId>) -> bool {
        let excluded_by = *self.0.lock();
        excluded_by.is_none() || last >= excluded_by
    }

    /// Whether `membership` is older than the one that removed the replica.
    pub(crate) fn outdates(&self, membership: &StoredMembership) -> bool {
        *membership.log_id() < *self.0.lock()
    }

    /// Ends the exclusion if `membership`, the last one in the log of the replica, is newer. Returns whether this
    /// call ended it.
    pub(crate) fn end_by(&self, membership: &StoredMembership) -> bool {
        let mut excluded_by = self.0.lock();
        let is_over = excluded_by.is_some() && *membership.log_id() > *excluded_by;
        if is_over {
            *excluded_by = None;
        }
        is_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::type_config::{CommittedLeaderId, Membership};

    fn log_id(term: u64, index: u64) -> Option<RaftLogId> {
        Some(RaftLogId::new(CommittedLeaderId::new(term), index))
    }

    fn membership(index: u64) -> StoredMembership {
        StoredMembership::new(
            log_id(2, index),
            Membership::new_with_defaults(vec![[1].into()], []),
        )
    }

    #[test]
    fn only_a_newer_membership_ends_an_exclusion() {
        let exclusion = Exclusion::new(log_id(2, 7));
        assert!(!exclusion.end_by(&StoredMembership::default()));
        assert!(!exclusion.end_by(&membership(7)));
        assert!(exclusion.holds());
        assert!(exclusion.outdates(&membership(6)));
        assert!(!exclusion.outdates(&membership(7)));
        assert!(exclusion.end_by(&membership(8)));
        assert!(!exclusion.holds());
        assert!(!exclusion.end_by(&membership(9)), "it was over before");
    }

    #[test]
    fn candidate_without_the_membership_gets_no_vote() {
        let exclusion = Exclusion::new(log_id(2, 7));
        assert!(!exclusion.admits(None));
        assert!(!exclusion.admits(log_id(1, 90)));
        assert!(!exclusion.admits(log_id(2, 6)));
        assert!(exclusion.admits(log_id(2, 7)));
        assert!(exclusion.admits(log_id(3, 1)));
        exclusion.end_by(&membership(8));
        assert!(exclusion.admits(None));
    }
}
