use std::collections::BTreeMap;

use flotilla_types::{Offset, ProducerEpoch, ProducerId};
use proptest::prelude::*;

use super::test_batches::{Replica, millis, producer, small_batch};
use super::{
    Admission, FirstBatchRule, IdleLimits, Outcome, PartitionCommand, PartitionState,
    PendingBatches, Rejection, Rewrite,
};
use crate::transaction::{Marker, TransactionNumber, Verdict};

const LIMITS: IdleLimits = IdleLimits {
    message_id_ms: 1_000,
    producer_ms: 500,
};

#[derive(Default)]
struct Disk {
    head: Vec<u8>,
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Disk {
    /// Returns the written bytes.
    fn save(&mut self, state: &mut PartitionState) -> usize {
        let saved = state.save();
        self.head = saved.head;
        let mut bytes = self.head.len();
        for row in saved.rows {
            bytes += row.key.len() + row.value.as_ref().map_or(0, Vec::len);
            match row.value {
                Some(value) => self.rows.insert(row.key.to_vec(), value),
                None => self.rows.remove(&row.key[..]),
            };
        }
        bytes
    }

    fn load(&self) -> Option<PartitionState> {
        PartitionState::load(&self.head, self.rows.clone().into_iter()).ok()
    }
}

fn apply(replica: &mut Replica, command: &PartitionCommand, now: i64) -> Outcome {
    let (now, command) = PartitionCommand::decode(&command.encode(millis(now))).unwrap();
    replica.apply(&command, now).outcome
}

fn append_ids(replica: &mut Replica, count: u64, now: i64) -> Outcome {
    let first = replica.state.next_offset().get();
    let ids: Vec<_> = (first..first + count).map(|id| id.to_string()).collect();
    let ids: Vec<_> = ids.iter().map(String::as_str).collect();
    replica.append_identified(&ids, LIMITS.message_id_ms, millis(now))
}

fn step(replica: &mut Replica, kind: u8, number: u64, now: i64) -> Outcome {
    let end = replica.state.next_offset();
    let offset = Offset::new(end.get().saturating_sub(number));
    let command = match kind {
        0 | 1 => return append_ids(replica, number, now),
        2 => return replica.produce(1, producer(number % 4, 0, number as u32 % 3)),
        3 => PartitionCommand::CloseSegment,
        4 => PartitionCommand::TrimTo { log_start: offset },
        5 => PartitionCommand::ForgetMessageId { offset },
        6 => PartitionCommand::ForgetIdle(LIMITS),
        7 => PartitionCommand::EndTransaction(Marker {
            number: TransactionNumber::new(number),
            producer: ProducerId::new(number % 4),
            epoch: ProducerEpoch::new(0),
            verdict: Verdict::Commit,
        }),
        8 => match replica.state.compaction_run() {
            None => PartitionCommand::BeginCompaction { clean_to: end },
            Some(run) => PartitionCommand::Rewrite(Rewrite {
                run: run.number,
                from: run.next_offset,
                to: run.end_offset,
                tombstone_count: 0,
                batches: Vec::new(),
            }),
        },
        _ => return apply(replica, &PartitionCommand::SetClockBack, now - 400),
    };
    apply(replica, &command, now)
}

/// 5,000 message IDs, 100 producers and 100 checkpoints, all from time 0.
fn large_replica() -> Replica {
    let mut replica = Replica::new();
    for id in 0..100 {
        append_ids(&mut replica, 50, 0);
        replica.produce(1, producer(id, 0, 0));
        apply(&mut replica, &PartitionCommand::CloseSegment, 0);
    }
    assert!(replica.state.needs_table_rows());
    apply(&mut replica, &PartitionCommand::ForgetIdle(LIMITS), 0);
    replica
}

#[test]
fn saves_and_checkpoints_of_a_large_state_are_small() {
    let mut replica = large_replica();
    let mut disk = Disk::default();
    assert!(disk.save(&mut replica.state) > 90_000);
    append_ids(&mut replica, 5, 1);
    replica.produce(1, producer(7, 0, 1));
    apply(&mut replica, &PartitionCommand::CloseSegment, 1);
    assert!(disk.save(&mut replica.state) < 1_000);
    let image = replica.state.encode_checkpoint();
    assert!(image.len() < 25_000);
    assert_eq!(
        PartitionState::decode(&image).unwrap().checkpoints().len(),
        1
    );
}

#[test]
fn missing_row_is_detected() {
    let mut disk = Disk::default();
    disk.save(&mut large_replica().state);
    disk.rows.pop_last();
    assert!(disk.load().is_none());
}

#[test]
fn quiet_partition_forgets_its_ids_and_producers() {
    let mut replica = large_replica();
    assert!(!replica.state.has_idle(LIMITS, millis(500)));
    assert!(replica.state.has_idle(LIMITS, millis(501)));
    apply(&mut replica, &PartitionCommand::ForgetIdle(LIMITS), 1_001);
    let state = &replica.state;
    assert_eq!(state.message_ids_size().memory_bytes, 0);
    assert_eq!(state.producers_size().memory_bytes, 0);
    let rule = FirstBatchRule {
        first_sent: Some(millis(0)),
        ..FirstBatchRule::default()
    };
    let retry = state.check_with(Some(producer(1, 0, 0)), 1, &PendingBatches::new(), rule);
    assert!(matches!(
        retry,
        Admission::Rejected(Rejection::ProducerForgotten { .. })
    ));
}

#[test]
fn checkpoint_gives_the_same_outcomes_as_the_whole_state() {
    let mut whole = large_replica();
    let mut partial = whole.clone();
    partial.state = PartitionState::decode(&whole.state.encode_checkpoint()).unwrap();
    for id in ["4076", "4075", "4076", "0", "0", "5000"] {
        let [expected, found] = [&mut whole, &mut partial]
            .map(|replica| replica.append_identified(&[id], 1_000, millis(1)));
        assert_eq!(found, expected, "{id}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn saved_changes_add_up_to_the_state(steps in prop::collection::vec((0_u8..10, 1_u64..50, 0_u8..4), 1..80)) {
        let mut replica = Replica::new();
        let mut disk = Disk::default();
        for (nth, (kind, number, then)) in (5..).zip(steps) {
            step(&mut replica, kind, number, nth * 100);
            let ids = &replica.state.message_ids;
            prop_assert!(ids.iter().all(|(id, record)| ids.find(id, millis(0)) == Some(record.offset)));
            if then < 2 {
                disk.save(&mut replica.state);
                prop_assert_eq!(&disk.load().unwrap(), &replica.state);
            }
            if then == 0 {
                replica.state = disk.load().unwrap();
            }
        }
    }

    #[test]
    fn snapshot_and_later_entries_give_the_same_state(steps in prop::collection::vec((0_u8..8, 1_u64..1_200), 0..8)) {
        let mut leader = Replica::new();
        apply(&mut leader, &PartitionCommand::ForgetIdle(LIMITS), 0);
        for now in [0, 300, 600] {
            append_ids(&mut leader, 50, now);
            let _ = leader.append(&small_batch(490, millis(now), None), millis(now));
            apply(&mut leader, &PartitionCommand::CloseSegment, now);
        }
        let mut follower = leader.clone();
        let checkpoint = PartitionState::decode(&leader.state.encode_checkpoint()).unwrap();
        let catch_up = |replica: &mut Replica| -> Vec<Outcome> {
            let outcomes = (7..).zip(&steps).map(|(nth, (kind, number))| step(replica, *kind, *number, nth * 100)).collect();
            apply(replica, &PartitionCommand::TrimTo { log_start: checkpoint.next_offset() }, 0);
            outcomes
        };
        let outcomes = catch_up(&mut leader);
        follower.state = PartitionState::decode(&checkpoint.encode_snapshot(&leader.state)).unwrap();
        prop_assert_eq!(catch_up(&mut follower), outcomes);
        prop_assert_eq!(follower.state, leader.state);
    }
}
