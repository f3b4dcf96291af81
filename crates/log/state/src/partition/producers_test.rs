use flotilla_types::{Offset, ProducerEpoch, ProducerId, Sequence};
use proptest::prelude::*;

use super::producers::{KnownProducer, RememberedBatch, Verdict, judge};
use super::test_batches::{Replica, appended, duplicate, millis, producer, small_batch, stamp};
use super::{
    Admission, FirstBatchRule, FirstSequence, Outcome, PartitionCommand, PendingBatches, Rejection,
    batch_bytes, encode_resumed_append,
};
use crate::limits::{PARTITION_PRODUCERS_MAX, PRODUCER_EXPIRY_MS};

const EXPIRY_MS: i64 = PRODUCER_EXPIRY_MS as i64;

#[test]
fn a_batch_sent_again_keeps_its_offsets() {
    let mut replica = Replica::new();
    assert_eq!(replica.produce(3, producer(1, 0, 0)), appended(0, 3));
    assert_eq!(replica.produce(2, producer(1, 0, 3)), appended(3, 5));
    let before = replica.state.clone();
    assert_eq!(replica.produce(3, producer(1, 0, 0)), duplicate(0, 3));
    assert_eq!(replica.produce(2, producer(1, 0, 3)), duplicate(3, 5));
    assert_eq!(replica.state, before);
}

#[test]
fn only_the_last_five_batches_are_remembered() {
    let mut replica = Replica::new();
    for sequence in 0..6 {
        let _ = replica.produce(1, producer(1, 0, sequence));
    }
    assert_eq!(replica.produce(1, producer(1, 0, 1)), duplicate(1, 2));
    assert_eq!(
        replica.produce(1, producer(1, 0, 0)),
        Outcome::Rejected(Rejection::OutOfOrderSequence {
            producer: ProducerId::new(1),
            expected: Sequence::new(6),
            found: Sequence::new(0),
        })
    );
}

#[test]
fn a_gap_in_the_sequence_is_refused_until_it_is_filled() {
    let mut replica = Replica::new();
    let _ = replica.produce(3, producer(1, 0, 0));
    assert_eq!(
        replica.produce(1, producer(1, 0, 5)),
        Outcome::Rejected(Rejection::OutOfOrderSequence {
            producer: ProducerId::new(1),
            expected: Sequence::new(3),
            found: Sequence::new(5),
        })
    );
    assert_eq!(replica.produce(2, producer(1, 0, 3)), appended(3, 5));
    assert_eq!(replica.produce(1, producer(1, 0, 5)), appended(5, 6));
}

#[test]
fn a_batch_of_another_length_is_not_a_duplicate() {
    let mut replica = Replica::new();
    let _ = replica.produce(3, producer(1, 0, 0));
    assert!(matches!(
        replica.produce(2, producer(1, 0, 0)),
        Outcome::Rejected(Rejection::OutOfOrderSequence { .. })
    ));
}

#[test]
fn a_newer_epoch_starts_at_zero_and_fences_the_older_one() {
    let mut replica = Replica::new();
    let _ = replica.produce(3, producer(1, 0, 0));
    assert!(matches!(
        replica.produce(1, producer(1, 1, 3)),
        Outcome::Rejected(Rejection::OutOfOrderSequence { .. })
    ));
    assert_eq!(replica.produce(3, producer(1, 1, 0)), appended(3, 6));
    assert_eq!(
        replica.produce(1, producer(1, 0, 3)),
        Outcome::Rejected(Rejection::ProducerFenced {
            producer: ProducerId::new(1),
            current: ProducerEpoch::new(1),
            found: ProducerEpoch::new(0),
        })
    );
    assert_eq!(replica.produce(3, producer(1, 1, 0)), duplicate(3, 6));
}

#[test]
fn an_unknown_producer_starts_at_zero() {
    let mut replica = Replica::new();
    assert_eq!(
        replica.produce(1, producer(9, 4, 7)),
        Outcome::Rejected(Rejection::UnknownProducer {
            producer: ProducerId::new(9),
            found: Sequence::new(7),
        })
    );
    assert_eq!(replica.produce(1, producer(9, 4, 0)), appended(0, 1));
}

#[test]
fn sequence_wraps_around_to_zero() {
    let last = RememberedBatch {
        base_sequence: Sequence::new((1 << 31) - 2),
        record_count: 2,
        base_offset: Offset::ZERO,
    };
    let known = KnownProducer::new(ProducerEpoch::new(0), last);
    assert_eq!(judge(Some(&known), producer(1, 0, 0), 1), Verdict::Fits);
    assert!(matches!(
        judge(Some(&known), producer(1, 0, 1), 1),
        Verdict::Rejected(Rejection::OutOfOrderSequence { .. })
    ));
}

#[test]
fn a_silent_producer_is_forgotten_by_replicated_time_when_others_write() {
    let mut replica = Replica::new();
    let silent = small_batch(1, millis(0), Some(producer(1, 0, 0)));
    let other = |sequence| small_batch(1, millis(0), Some(producer(2, 0, sequence)));
    let _ = replica.append(&silent, millis(1_000));
    let _ = replica.append(&other(0), millis(1_000 + EXPIRY_MS));
    assert_eq!(
        replica.append(&silent, millis(1_000)).outcome,
        duplicate(0, 1)
    );
    let _ = replica.append(&other(1), millis(1_001 + EXPIRY_MS));
    let next = small_batch(1, millis(0), Some(producer(1, 0, 1)));
    assert!(matches!(
        replica.append(&next, millis(0)).outcome,
        Outcome::Rejected(Rejection::UnknownProducer { .. })
    ));
}

#[test]
fn producer_continues_if_it_returns_before_it_expires() {
    let mut replica = Replica::new();
    let first = small_batch(1, millis(0), Some(producer(1, 0, 0)));
    let second = small_batch(1, millis(0), Some(producer(1, 0, 1)));
    let _ = replica.append(&first, millis(0));
    assert_eq!(
        replica.append(&second, millis(2 * EXPIRY_MS)).outcome,
        appended(1, 2)
    );
}

#[test]
fn least_recently_active_producer_is_evicted_at_the_limit() {
    let mut replica = Replica::new();
    let count = PARTITION_PRODUCERS_MAX as u64;
    for id in 0..count {
        let _ = replica.produce(1, producer(id, 0, 0));
    }
    // Producer 0 writes again, so 1 is now the one that was silent longest.
    let _ = replica.produce(1, producer(0, 0, 1));
    let _ = replica.produce(1, producer(count, 0, 0));
    assert!(matches!(
        replica.produce(1, producer(1, 0, 1)),
        Outcome::Rejected(Rejection::UnknownProducer { .. })
    ));
    assert_eq!(
        replica.produce(1, producer(0, 0, 1)),
        duplicate(count, count + 1)
    );
    let copy = super::PartitionState::decode(&replica.state.encode()).unwrap();
    assert_eq!(copy, replica.state);
}

#[test]
fn resumed_producer_continues_from_its_first_sequence() {
    let mut replica = Replica::new();
    let rule = FirstBatchRule {
        sequence: FirstSequence::Any,
        first_sent: None,
    };
    let (base_offset, first) = (Offset::ZERO, Some(producer(9, 4, 7)));
    let mut pending = PendingBatches::new();
    let admission = replica.state.check_with(first, 2, &pending, rule);
    assert_eq!(admission, Admission::Resume { base_offset });
    pending.push(base_offset, first, 2);
    assert!(matches!(
        (replica.state).check_with(Some(producer(9, 4, 10)), 1, &pending, rule),
        Admission::Rejected(Rejection::OutOfOrderSequence { .. })
    ));

    let batch = small_batch(2, millis(0), first);
    let payload = encode_resumed_append(&batch, stamp(millis(0), base_offset));
    assert_eq!(batch_bytes(&payload).unwrap().len(), batch.len());
    let (_, command) = PartitionCommand::decode(&payload).unwrap();
    assert_eq!(command.encode(millis(0)), payload);
    assert_eq!(replica.apply(&command, millis(0)).outcome, appended(0, 2));
    assert_eq!(replica.produce(2, producer(9, 4, 7)), duplicate(0, 2));
    assert_eq!(replica.produce(1, producer(9, 4, 9)), appended(2, 3));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// The producer `id` has appended its only batch at `id * step_ms`.
    #[test]
    fn retry_of_a_stored_batch_is_never_admitted_again(
        count in PARTITION_PRODUCERS_MAX as i64 - 1_500..PARTITION_PRODUCERS_MAX as i64 + 1_500,
        step_ms in prop::sample::select(vec![0, 1, EXPIRY_MS / 9_500, EXPIRY_MS / 100]),
    ) {
        let mut replica = Replica::new();
        let first_batch = |id: i64| Some(producer(id as u64, 0, 0));
        for id in 0..count {
            let _ = replica.append(&small_batch(1, millis(0), first_batch(id)), millis(id * step_ms));
        }
        let retry = |producer, first_sent_ms| {
            let rule = FirstBatchRule {
                sequence: FirstSequence::Any,
                first_sent: Some(millis(first_sent_ms)),
            };
            replica.state.check_with(producer, 1, &PendingBatches::new(), rule)
        };
        for id in 0..count {
            let admission = retry(first_batch(id), id * step_ms);
            let is_recognised = matches!(
                admission,
                Admission::Duplicate { .. } | Admission::Rejected(Rejection::ProducerForgotten { .. })
            );
            prop_assert!(is_recognised, "producer {}: {:?}", id, admission);
        }
        // This batch was first sent after all others, so it cannot have been forgotten.
        let admission = retry(Some(producer(count as u64, 0, 5)), count * step_ms + 1);
        let base_offset = replica.state.next_offset();
        prop_assert_eq!(admission, Admission::Resume { base_offset });
    }
}
