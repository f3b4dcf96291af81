//! The checks of the changes that openraft makes to a log.
//!
//! openraft compares each message of a peer with its own state before it changes the log. These checks stand behind that,
//! and compare with what storage and the state machine have.

use flotilla_storage::{GroupLog, LogEntry};
use flotilla_types::{RaftGroupId, invariant};

use crate::type_config::Vote;

/// How far the state machine of a group is, by log index.
pub(crate) trait MachineProgress: Send + Sync {
    fn applied_index(&self) -> Option<u64>;
    /// The last entry that the durable snapshot covers.
    fn snapshot_index(&self) -> Option<u64>;
    /// Whether the replica goes on if applied entries are damaged.
    fn serves_with_damage(&self) -> bool {
        false
    }
}

/// A term never falls, and within a term the vote changes only to the elected leader.
pub(super) fn assert_vote_advances(group: RaftGroupId, stored: Vote, vote: Vote) {
    let is_later = vote.leader_id.term > stored.leader_id.term;
    let is_same_term = vote.leader_id.term == stored.leader_id.term;
    let is_same_candidate = vote.leader_id == stored.leader_id;
    invariant!(
        1,
        is_later || is_same_candidate || (is_same_term && vote.committed),
        "group {group} replaces its vote {stored} with {vote}"
    );
}

/// Entries are replaced only by a truncation. Storage returns an error for a gap.
pub(super) fn assert_append_extends(log: &GroupLog, first: &LogEntry) {
    let last = log.bounds().last.map(|id| id.index);
    invariant!(
        4,
        Some(first.id.index) > last,
        "group {} appends entry {}, but its log already reaches {last:?}",
        log.id(),
        first.id.index
    );
}

pub(super) fn assert_truncation_spares_applied(
    group: RaftGroupId,
    machine: &dyn MachineProgress,
    first_removed: u64,
) {
    let applied = machine.applied_index();
    invariant!(
        6,
        Some(first_removed) > applied,
        "group {group} truncates its log from entry {first_removed}, but has applied {applied:?}"
    );
}

pub(super) fn assert_snapshot_covers_purge(
    group: RaftGroupId,
    machine: &dyn MachineProgress,
    last_purged: u64,
) {
    let snapshot = machine.snapshot_index();
    invariant!(
        7,
        Some(last_purged) <= snapshot,
        "group {group} purges its log up to entry {last_purged}, but its snapshot is at {snapshot:?}"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: RaftGroupId = RaftGroupId::METADATA;

    #[test]
    #[should_panic(expected = "broken invariant 1")]
    fn second_vote_in_a_term_is_detected() {
        assert_vote_advances(GROUP, Vote::new(4, 1), Vote::new(4, 2));
    }

    #[test]
    #[should_panic(expected = "broken invariant 1")]
    fn falling_term_is_detected() {
        assert_vote_advances(GROUP, Vote::new(4, 1), Vote::new_committed(3, 1));
    }
}
