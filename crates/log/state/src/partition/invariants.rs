//! The checks that follow each command of a partition.
//!
//! They hold for any command, because `apply` rejects those that do not fit, and for any state that `decode` accepts.

use flotilla_types::{LogIndex, Offset, invariant};

use super::{Applied, Outcome, PartitionState};

/// The offsets that bound the readable records of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Offsets {
    log_start: Offset,
    stable: Offset,
    next: Offset,
}

impl Offsets {
    pub(super) fn of(state: &PartitionState) -> Self {
        Self {
            log_start: state.log_start(),
            stable: state.stable_offset(),
            next: state.next_offset(),
        }
    }
}

/// Checks how the command in the entry `index` has moved the offsets.
pub(super) fn assert_step(index: LogIndex, before: Offsets, after: Offsets, applied: &Applied) {
    invariant!(
        6,
        after.log_start <= after.stable && after.stable <= after.next,
        "entry {index} leaves the offsets of a partition out of order: {after:?}"
    );
    invariant!(
        6,
        before.log_start <= after.log_start
            && before.stable <= after.stable
            && before.next <= after.next,
        "entry {index} moves an offset of a partition back, from {before:?} to {after:?}"
    );
    match applied.outcome {
        Outcome::Rejected(_) | Outcome::Duplicate { .. } => invariant!(
            3,
            before == after && applied.changes.is_empty(),
            "entry {index} is not accepted, but changes a partition from {before:?} to {after:?}: {applied:?}"
        ),
        Outcome::Appended {
            base_offset,
            end_offset,
        } => invariant!(
            4,
            before.next <= base_offset && end_offset == after.next,
            "entry {index} appends the offsets {base_offset}..{end_offset}, but the next offset moves from {} to {}",
            before.next,
            after.next
        ),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(before: [u64; 3], after: [u64; 3], outcome: Outcome) {
        let offsets = |[log_start, stable, next]: [u64; 3]| Offsets {
            log_start: Offset::new(log_start),
            stable: Offset::new(stable),
            next: Offset::new(next),
        };
        let changes = Vec::new();
        let applied = Applied { outcome, changes };
        assert_step(LogIndex::new(9), offsets(before), offsets(after), &applied);
    }

    #[test]
    #[should_panic(expected = "broken invariant 6: entry 9 moves an offset")]
    fn falling_stable_offset_is_detected() {
        check([0, 5, 8], [0, 4, 8], Outcome::TransactionEnded);
    }

    #[test]
    #[should_panic(expected = "broken invariant 4: entry 9 appends the offsets 7..10")]
    fn offset_that_is_assigned_twice_is_detected() {
        let outcome = Outcome::Appended {
            base_offset: Offset::new(7),
            end_offset: Offset::new(10),
        };
        check([0, 8, 8], [0, 10, 10], outcome);
    }
}
