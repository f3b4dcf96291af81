//! Makes the state of a coordinator fit the partitions that have survived a lost majority.
//!
//! This is not a command. Every survivor computes the same state while it is stopped, and stores it as an image.

use flotilla_types::{Generation, LeaderEpoch, Offset, PartitionId};

use super::state::ids_in_use;
use super::{CoordinatorState, Group};
use crate::recovery::{MovedOffset, jump};

impl CoordinatorState {
    /// Moves committed offsets back to `end_of` their partition, which is `None` if it does not exist. Ends all memberships
    /// and ownerships: their holders may have later positions and tokens, and must start again from the stored ones.
    pub fn recover(
        &mut self,
        recovery: u32,
        end_of: impl Fn(PartitionId) -> Option<Offset>,
    ) -> Vec<MovedOffset> {
        let mut moved = Vec::new();
        for (id, group) in &mut self.groups {
            expel_members(group, recovery);
            group.pending.recover(&end_of);
            group.offsets.retain(|&partition, committed| {
                let Some(end) = end_of(partition) else {
                    return false;
                };
                if committed.offset > end {
                    committed.leader_epoch = None;
                    moved.push(MovedOffset {
                        group: id.clone(),
                        partition,
                        from: std::mem::replace(&mut committed.offset, end),
                        to: end,
                    });
                }
                true
            });
        }
        self.in_use = ids_in_use(&self.groups);
        jump(&mut self.joins, recovery);
        self.jobs.recover(recovery);
        self.services.recover(recovery);
        self.transactions.recover(recovery);
        moved
    }
}

fn expel_members(group: &mut Group, recovery: u32) {
    while let Some(member) = group.members.keys().next().cloned() {
        group.remove_member(&member);
    }
    // Kafka's protocol has 31 bits for generations, as for leader epochs.
    let generation = Generation::new(LeaderEpoch::after_recovery(recovery).get());
    group.generation = group.generation.max(generation);
    jump(&mut group.membership_version, recovery);
    jump(&mut group.last_assignment_version, recovery);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::test_commands::{commit, coordinator, partition, the_group};
    use super::*;

    proptest! {
        #[test]
        fn no_offset_is_ahead_of_its_partition_after_a_recovery(
            partitions in prop::collection::vec((0_u64..9, prop::option::of(0_u64..9)), 1..6),
        ) {
            let commits: Vec<_> = (0..).zip(&partitions).map(|(index, (at, _))| (index, 0, *at)).collect();
            let mut state = CoordinatorState::new();
            let _ = state.apply(&commit(None, &commits));
            let end_of = |id: PartitionId| partitions[id.index.get() as usize].1.map(Offset::new);
            let moved = state.recover(1, end_of);
            for (index, (before, end)) in (0..).zip(&partitions) {
                let after = the_group(&state).offsets().get(&partition(index));
                prop_assert_eq!(after.map(|after| after.offset.get()), end.map(|end| end.min(*before)));
                let is_named = moved.iter().any(|moved| moved.partition == partition(index));
                prop_assert_eq!(is_named, end.is_some_and(|end| end < *before));
            }
            prop_assert_eq!(CoordinatorState::decode(&state.encode()).unwrap(), state);
        }
    }

    #[test]
    fn recovery_ends_memberships_and_raises_generations() {
        let mut state = coordinator(&["a", "b"]);
        state.recover(2, |_| None);
        assert!(the_group(&state).members().is_empty());
        assert_eq!(the_group(&state).generation().get(), 2 << 24);
        assert_eq!(CoordinatorState::decode(&state.encode()).unwrap(), state);
    }
}
