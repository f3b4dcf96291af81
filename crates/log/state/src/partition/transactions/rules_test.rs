//! The rules for batches and markers, one at a time.

use flotilla_batch::{BatchBuilder, BatchProducer, Compression, RecordBatch};
use flotilla_config::{CleanupPolicy, TopicConfig};
use flotilla_types::{Offset, ProducerEpoch, ProducerId};

use crate::limits::{PARTITION_TRANSACTIONS_MAX, PRODUCER_EXPIRY_MS};
use crate::partition::test_batches::{
    Replica, appended, duplicate, millis, producer, small_batch, stamp,
};
use crate::partition::{
    Applied, FirstSequence, Outcome, PartitionCommand, PendingBatches, Rejection,
    TransactionAdmission, batch_bytes, encode_transactional_append,
};
use crate::transaction::{Marker, TransactionNumber, Verdict};

const ONE: ProducerId = ProducerId::new(1);

/// Appends one record of a transaction, by way of the encoded command.
pub(super) fn write(replica: &mut Replica, number: u64, producer: BatchProducer) -> Outcome {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.push(millis(0), None, Some(b"value"), &[]).unwrap();
    let batch = builder.build_transactional(producer).unwrap();
    let stamp = stamp(millis(0), replica.state.next_offset());
    let number = TransactionNumber::new(number);
    let payload = encode_transactional_append(&batch, stamp, number, FirstSequence::Zero);
    let stored = RecordBatch::parse(batch_bytes(&payload).unwrap()).unwrap();
    assert_eq!(stored.base_offset(), stamp.base_offset);
    let (_, command) = PartitionCommand::decode(&payload).unwrap();
    assert_eq!(command.encode(millis(0)), payload);
    replica.apply(&command, millis(0)).outcome
}

/// `of` is the id and the epoch of the producer.
pub(super) fn end(replica: &mut Replica, number: u64, of: (u64, u16), verdict: Verdict) -> Applied {
    let marker = Marker {
        number: TransactionNumber::new(number),
        producer: ProducerId::new(of.0),
        epoch: ProducerEpoch::new(of.1),
        verdict,
    };
    let payload = PartitionCommand::EndTransaction(marker).encode(millis(0));
    let (_, command) = PartitionCommand::decode(&payload).unwrap();
    replica.apply(&command, millis(0))
}

fn stable(replica: &Replica) -> u64 {
    replica.state.stable_offset().get()
}

#[test]
fn marker_without_records_refuses_a_late_batch() {
    let mut replica = Replica::new();
    let applied = end(&mut replica, 5, (1, 0), Verdict::Abort);
    assert_eq!(applied.outcome, Outcome::TransactionEnded);
    assert!(applied.changes.is_empty());
    let late = Outcome::Rejected(Rejection::TransactionEnded { producer: ONE });
    assert_eq!(write(&mut replica, 5, producer(1, 0, 0)), late);
    assert_eq!(write(&mut replica, 6, producer(1, 0, 0)), appended(0, 1));
}

#[test]
fn late_marker_does_not_end_the_next_transaction() {
    let mut replica = Replica::new();
    write(&mut replica, 5, producer(1, 0, 0));
    let _ = end(&mut replica, 5, (1, 0), Verdict::Commit);
    write(&mut replica, 6, producer(1, 0, 1));
    let repeated = end(&mut replica, 5, (1, 0), Verdict::Abort);
    assert!(repeated.changes.is_empty());
    assert_eq!(stable(&replica), 1);
}

#[test]
fn marker_fences_earlier_epochs() {
    let mut replica = Replica::new();
    write(&mut replica, 5, producer(1, 0, 0));
    let _ = end(&mut replica, 5, (1, 1), Verdict::Abort);
    assert!(matches!(
        write(&mut replica, 6, producer(1, 0, 1)),
        Outcome::Rejected(Rejection::ProducerFenced { .. })
    ));
    let summary = replica.state.producer_summaries()[&ONE];
    assert_eq!((summary.epoch.get(), summary.last_sequence), (1, None));
    assert_eq!(write(&mut replica, 6, producer(1, 1, 0)), appended(1, 2));
}

#[test]
fn open_transaction_accepts_only_its_own_batches() {
    let mut replica = Replica::new();
    write(&mut replica, 5, producer(1, 0, 0));
    assert_eq!(write(&mut replica, 5, producer(1, 0, 0)), duplicate(0, 1));
    assert_eq!(
        replica.produce(1, producer(1, 0, 1)),
        Outcome::Rejected(Rejection::OutsideTransaction { producer: ONE })
    );
    assert_eq!(
        write(&mut replica, 6, producer(1, 0, 1)),
        Outcome::Rejected(Rejection::EarlierTransactionOpen { producer: ONE })
    );
    assert_eq!(write(&mut replica, 5, producer(1, 0, 1)), appended(1, 2));
}

#[test]
fn leader_asks_the_coordinator_only_for_the_first_batch() {
    let mut replica = Replica::new();
    let mut pending = PendingBatches::new();
    let unknown = TransactionAdmission::Rejected(Rejection::TransactionUnknown { producer: ONE });
    let check = |replica: &Replica, epoch, pending: &PendingBatches| {
        let state = &replica.state;
        state.check_transactional(producer(1, epoch, 1), None, pending)
    };
    assert_eq!(check(&replica, 0, &pending), unknown);
    pending.push(Offset::ZERO, Some(producer(1, 0, 0)), 1);
    assert_eq!(check(&replica, 0, &pending), TransactionAdmission::Pending);
    write(&mut replica, 5, producer(1, 0, 0));
    let open = TransactionAdmission::In(TransactionNumber::new(5));
    assert_eq!(check(&replica, 0, &pending), open);
    assert_eq!(check(&replica, 1, &pending), unknown);
}

#[test]
fn number_of_open_transactions_is_limited() {
    let mut replica = Replica::new();
    for id in 1..=PARTITION_TRANSACTIONS_MAX as u64 {
        assert_eq!(
            write(&mut replica, id, producer(id, 0, 0)),
            appended(id - 1, id)
        );
    }
    let full = Outcome::Rejected(Rejection::TransactionsFull);
    assert_eq!(write(&mut replica, 5_000, producer(5_000, 0, 0)), full);
    let _ = end(&mut replica, 1, (1, 0), Verdict::Commit);
    assert_ne!(write(&mut replica, 5_000, producer(5_000, 0, 0)), full);
}

#[test]
fn producer_with_an_open_transaction_does_not_expire() {
    let mut replica = Replica::new();
    write(&mut replica, 5, producer(1, 0, 0));
    replica.produce(1, producer(2, 0, 0));
    let later = millis(PRODUCER_EXPIRY_MS as i64 + 1);
    let _ = replica.append(&small_batch(1, later, None), later);
    let known: Vec<_> = replica.state.producer_summaries().into_keys().collect();
    assert_eq!(known, [ONE]);
}

#[test]
fn retention_by_size_and_compaction_stop_at_an_open_transaction() {
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        ..TopicConfig::default()
    };
    let small = TopicConfig {
        retention_bytes: Some(1),
        ..TopicConfig::default()
    };
    let mut replica = Replica::new();
    for sequence in 0..3 {
        write(&mut replica, 5, producer(1, 0, sequence));
        let _ = replica.apply(&PartitionCommand::CloseSegment, millis(0));
    }
    assert_eq!(replica.state.surplus_end(&small), None);
    assert!(!replica.state.needs_compaction(millis(1), &config));
    let clean_to = Offset::new(1);
    let begun = replica.apply(&PartitionCommand::BeginCompaction { clean_to }, millis(0));
    assert_eq!(
        begun.outcome,
        Outcome::Rejected(Rejection::NothingToCompact)
    );

    let _ = end(&mut replica, 5, (1, 0), Verdict::Commit);
    assert_eq!(replica.state.surplus_end(&small), Some(Offset::new(2)));
    assert!(replica.state.needs_compaction(millis(1), &config));
}
