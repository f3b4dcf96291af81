use flotilla_config::LocalRetention;
use proptest::prelude::*;

use super::super::PartitionCommand;
use super::super::test_batches::{Replica, append_at, millis, small_batch};
use super::*;

/// Applies the command as a follower gets it.
fn apply(replica: &mut Replica, command: &PartitionCommand) -> bool {
    let (_, command) = PartitionCommand::decode(&command.encode(millis(0))).unwrap();
    let outcome = replica.apply(&command, millis(0)).outcome;
    assert_eq!(
        PartitionState::decode(&replica.state.encode()).unwrap(),
        replica.state
    );
    !matches!(outcome, Outcome::Rejected(_))
}

proptest! {
    #[test]
    fn restored_partition_ends_before_the_first_lost_proposal(steps in prop::collection::vec((0_u64..3, 1_u32..4, 0..4), 1..12)) {
        let (mut replica, mut from, mut expected) = (Replica::new(), Offset::ZERO, None);
        for (gap, count, deliveries) in steps {
            let PartitionCommand::Append(append) = append_at(from.advance(gap), &small_batch(count, millis(0), None)) else { unreachable!() };
            let (end, command) = (append.batch.end_offset(), PartitionCommand::RestoredAppend(RestoredAppend { from, batch: append.batch }));
            expected = expected.or_else(|| (deliveries == 0).then_some(from));
            for nth in 0..deliveries {
                prop_assert_eq!(apply(&mut replica, &command), nth == 0 && expected.is_none());
            }
            from = end;
        }
        prop_assert_eq!(replica.state.next_offset(), expected.unwrap_or(from));
    }
}

#[test]
fn offloading_purges_the_log_and_keeps_the_log_start() {
    let mut replica = Replica::new();
    for _ in 0..3 {
        let _ = replica.append(&small_batch(10, millis(0), None), millis(0));
        apply(&mut replica, &PartitionCommand::CloseSegment);
    }
    let local = LocalRetention::new(None, Some(1));
    assert_eq!(
        replica.state.offloadable_ends(millis(0), local),
        [10, 20].map(Offset::new)
    );
    assert!(!apply(
        &mut replica,
        &PartitionCommand::Archive(ArchiveCommand::Offload(31))
    ));
    assert!(apply(
        &mut replica,
        &PartitionCommand::Archive(ArchiveCommand::Offload(20))
    ));
    let state = &replica.state;
    assert_eq!(
        (
            state.log_start().get(),
            state.local_start().get(),
            state.purge_point()
        ),
        (0, 20, Some(LogIndex::new(4)))
    );
}

#[test]
fn restored_partition_knows_the_recent_message_ids() {
    let (mut old, mut new) = (Replica::new(), Replica::new());
    let _ = old.append_identified(&["a"], 1_000, millis(5));
    assert!(old.state.saved_tables(millis(2_000)).is_empty());
    let end = ArchiveCommand::EndRestore {
        from: 0,
        end: 1,
        log_start: 0,
        local_start: 1,
        tables: old.state.saved_tables(millis(6)),
    };
    assert!(apply(&mut new, &PartitionCommand::Archive(end)));
    let _ = new.append_identified(&["a"], 1_000, millis(7));
    assert_eq!(new.state.next_offset().get(), 1);
}
