//! Compares the state machine with a simple model that keeps the complete history.

use std::collections::BTreeMap;

use flotilla_types::{LogIndex, Offset, Timestamp};
use proptest::prelude::*;

use super::test_batches::{appended, duplicate, millis, producer, small_batch, stamp};
use super::{
    Outcome, PartitionCommand, PartitionState, Rejection, encode_append, encode_resumed_append,
};
use crate::limits::PRODUCER_EXPIRY_MS;

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// An entry of the log, relative to the state of the model when it is created.
#[derive(Clone, Debug)]
enum Entry {
    Append {
        producer: Option<u64>,
        sequence: SequenceChoice,
        record_count: u32,
        stamped_for_next: bool,
        is_resumed: bool,
    },
    Trim {
        percent: u64,
    },
    Close,
    SetClockBack {
        by_ms: i64,
    },
}

#[derive(Clone, Copy, Debug)]
enum SequenceChoice {
    Next,
    /// Sends an earlier batch again. The number counts backwards.
    Retry {
        back: usize,
    },
    Skip {
        by: u32,
    },
    NewEpoch {
        sequence: u32,
    },
    OldEpoch,
}

fn sequence_choice() -> impl Strategy<Value = SequenceChoice> {
    prop_oneof![
        6 => Just(SequenceChoice::Next),
        4 => (0_usize..8).prop_map(|back| SequenceChoice::Retry { back }),
        1 => (1_u32..4).prop_map(|by| SequenceChoice::Skip { by }),
        1 => (0_u32..2).prop_map(|sequence| SequenceChoice::NewEpoch { sequence }),
        1 => Just(SequenceChoice::OldEpoch),
    ]
}

fn entry() -> impl Strategy<Value = Entry> {
    let append = (
        prop::option::weighted(0.9, 0_u64..3),
        sequence_choice(),
        1_u32..4,
        prop::bool::weighted(0.9),
        prop::bool::weighted(0.3),
    );
    prop_oneof![
        12 => append.prop_map(|(producer, sequence, record_count, stamped_for_next, is_resumed)| {
            Entry::Append { producer, sequence, record_count, stamped_for_next, is_resumed }
        }),
        1 => (0_u64..130).prop_map(|percent| Entry::Trim { percent }),
        1 => Just(Entry::Close),
        1 => (0_i64..9 * DAY_MS).prop_map(|by_ms| Entry::SetClockBack { by_ms }),
    ]
}

fn log() -> impl Strategy<Value = Vec<(Entry, i64)>> {
    let pause_ms = prop_oneof![8 => 0_i64..1_000, 1 => DAY_MS..5 * DAY_MS];
    prop::collection::vec((entry(), pause_ms), 1..80)
}

#[derive(Clone, Copy, Debug)]
struct SentBatch {
    epoch: u16,
    sequence: u32,
    record_count: u32,
    base_offset: u64,
}

#[derive(Default)]
struct Model {
    now_ms: i64,
    next_offset: u64,
    log_start: u64,
    /// All appended batches since the producer was last removed, and the time of the last one.
    producers: BTreeMap<u64, (Vec<SentBatch>, i64)>,
    /// The offsets of all records of a producer since it was last removed.
    offsets: BTreeMap<(u64, u16, u32), u64>,
}

impl Model {
    fn sent(&self, id: u64) -> &[SentBatch] {
        self.producers.get(&id).map_or(&[], |(sent, _)| sent)
    }

    /// The epoch, base sequence and record count of the batch.
    fn choose(&self, id: u64, choice: SequenceChoice, record_count: u32) -> (u16, u32, u32) {
        let sent = self.sent(id);
        let last = sent.last();
        let epoch = last.map_or(5, |last| last.epoch);
        let next = last.map_or(0, |last| last.sequence + last.record_count);
        match choice {
            SequenceChoice::Next => (epoch, next, record_count),
            SequenceChoice::Retry { back } => match sent.iter().rev().nth(back) {
                Some(old) => (old.epoch, old.sequence, old.record_count),
                None => (epoch, next, record_count),
            },
            SequenceChoice::Skip { by } => (epoch, next + by, record_count),
            SequenceChoice::NewEpoch { sequence } => (epoch + 1, sequence, record_count),
            SequenceChoice::OldEpoch => (epoch - 1, next, record_count),
        }
    }

    /// The expected outcome for a batch with this identity in the current state.
    fn expect(&self, id: u64, epoch: u16, sequence: u32, record_count: u32) -> Expected {
        let sent = self.sent(id);
        let Some(last) = sent.last() else {
            return if sequence == 0 {
                Expected::Appended
            } else {
                Expected::Unknown
            };
        };
        if epoch < last.epoch {
            return Expected::Fenced;
        }
        if epoch > last.epoch {
            return if sequence == 0 {
                Expected::Appended
            } else {
                Expected::OutOfOrder
            };
        }
        let remembered = sent.iter().rev().take(5).filter(|old| old.epoch == epoch);
        for old in remembered {
            if (old.sequence, old.record_count) == (sequence, record_count) {
                let end = old.base_offset + u64::from(old.record_count);
                return Expected::Duplicate(old.base_offset, end);
            }
        }
        if sequence == last.sequence + last.record_count {
            Expected::Appended
        } else {
            Expected::OutOfOrder
        }
    }

    fn append(&mut self, id: Option<u64>, epoch: u16, sequence: u32, record_count: u32) {
        if let Some(id) = id {
            let (sent, last_ms) = self.producers.entry(id).or_default();
            sent.push(SentBatch {
                epoch,
                sequence,
                record_count,
                base_offset: self.next_offset,
            });
            *last_ms = self.now_ms;
            for position in 0..record_count {
                let offset = self.next_offset + u64::from(position);
                let record = (id, epoch, sequence + position);
                let earlier = self.offsets.insert(record, offset);
                assert_eq!(earlier, None, "{record:?} has two offsets");
            }
        }
        self.next_offset += u64::from(record_count);
    }

    fn forget_silent(&mut self) {
        let expired_before = self.now_ms - PRODUCER_EXPIRY_MS as i64;
        self.producers
            .retain(|_, (_, last_ms)| *last_ms >= expired_before);
        let known = &self.producers;
        self.offsets.retain(|(id, _, _), _| known.contains_key(id));
    }
}

#[derive(Clone, Copy, Debug)]
enum Expected {
    Appended,
    Duplicate(u64, u64),
    Unknown,
    Fenced,
    OutOfOrder,
    WrongOffset,
}

impl Expected {
    fn matches(self, outcome: Outcome, base: u64, record_count: u32) -> bool {
        match (self, outcome) {
            (Self::Appended, outcome) => outcome == appended(base, base + u64::from(record_count)),
            (Self::Duplicate(base, end), outcome) => outcome == duplicate(base, end),
            (Self::Unknown, Outcome::Rejected(Rejection::UnknownProducer { .. }))
            | (Self::Fenced, Outcome::Rejected(Rejection::ProducerFenced { .. }))
            | (Self::OutOfOrder, Outcome::Rejected(Rejection::OutOfOrderSequence { .. })) => true,
            (Self::WrongOffset, Outcome::Rejected(Rejection::OffsetMismatch { expected })) => {
                expected.get() == base
            }
            _ => false,
        }
    }
}

/// Creates the payload of the entry, updates the model, and returns the expected outcome.
fn play(
    model: &mut Model,
    entry: &Entry,
    state: &mut PartitionState,
    index: LogIndex,
) -> bytes::Bytes {
    let now = millis(model.now_ms);
    match entry {
        Entry::Append {
            producer: id,
            sequence,
            record_count,
            stamped_for_next,
            is_resumed,
        } => {
            let identity = id.map_or((0, 0, *record_count), |id| {
                model.choose(id, *sequence, *record_count)
            });
            let (epoch, sequence, count) = identity;
            let by = id.map(|id| producer(id, epoch, sequence));
            let batch = small_batch(count, now, by);
            let base = model.next_offset;
            let stamped = if *stamped_for_next { base } else { base + 1 };
            let encode = if *is_resumed {
                encode_resumed_append
            } else {
                encode_append
            };
            let payload = encode(&batch, stamp(now, Offset::new(stamped)));
            let expected = match id {
                _ if !stamped_for_next => Expected::WrongOffset,
                Some(id) if *is_resumed && model.sent(*id).is_empty() => Expected::Appended,
                Some(id) => model.expect(*id, epoch, sequence, count),
                None => Expected::Appended,
            };
            let outcome = apply(state, index, &payload);
            assert!(
                expected.matches(outcome, base, count),
                "{entry:?} {identity:?} came out as {outcome:?}, not as {expected:?}"
            );
            if matches!(expected, Expected::Appended) {
                model.append(*id, epoch, sequence, count);
            }
            model.forget_silent();
            payload
        }
        Entry::Trim { percent } => trim(model, model.next_offset * percent / 100, state, index),
        Entry::Close => {
            let payload = PartitionCommand::CloseSegment.encode(now);
            assert_eq!(apply(state, index, &payload), Outcome::SegmentClosed);
            payload
        }
        Entry::SetClockBack { by_ms } => {
            model.now_ms -= by_ms;
            for (_, last_ms) in model.producers.values_mut() {
                *last_ms = model.now_ms.min(*last_ms);
            }
            let payload = PartitionCommand::SetClockBack.encode(millis(model.now_ms));
            assert_eq!(apply(state, index, &payload), Outcome::ClockSet);
            payload
        }
    }
}

fn trim(
    model: &mut Model,
    log_start: u64,
    state: &mut PartitionState,
    index: LogIndex,
) -> bytes::Bytes {
    let now = millis(model.now_ms);
    let command = PartitionCommand::TrimTo {
        log_start: Offset::new(log_start),
    };
    let payload = command.encode(now);
    let outcome = apply(state, index, &payload);
    if log_start > model.next_offset {
        assert!(matches!(
            outcome,
            Outcome::Rejected(Rejection::TrimBeyondEnd { .. })
        ));
    } else {
        model.log_start = model.log_start.max(log_start);
        let log_start = Offset::new(model.log_start);
        assert_eq!(outcome, Outcome::Trimmed { log_start });
    }
    payload
}

fn apply(state: &mut PartitionState, index: LogIndex, payload: &bytes::Bytes) -> Outcome {
    let (timestamp, command): (Timestamp, _) = PartitionCommand::decode(payload).unwrap();
    state.apply(index, &command, timestamp).outcome
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn replicas_agree_with_the_model_and_with_one_another(
        log in log(),
        image_after in any::<prop::sample::Index>(),
    ) {
        let mut model = Model::default();
        let mut state = PartitionState::new();
        let mut payloads = Vec::new();
        for ((entry, pause_ms), index) in log.iter().zip(1..) {
            model.now_ms += pause_ms;
            payloads.push(play(&mut model, entry, &mut state, LogIndex::new(index)));
            prop_assert_eq!(state.next_offset().get(), model.next_offset);
            prop_assert_eq!(state.log_start().get(), model.log_start);
            prop_assert_eq!(state.now().as_millis(), model.now_ms);
        }

        let mut straight = PartitionState::new();
        let mut through_image = PartitionState::new();
        for (payload, index) in payloads.iter().zip(1..) {
            let _ = apply(&mut straight, LogIndex::new(index), payload);
            let _ = apply(&mut through_image, LogIndex::new(index), payload);
            if image_after.index(payloads.len()) + 1 == index as usize {
                through_image = PartitionState::decode(&through_image.encode()).unwrap();
            }
        }
        prop_assert_eq!(&straight, &state);
        prop_assert_eq!(&through_image, &state);
        prop_assert_eq!(through_image.encode(), state.encode());
    }
}
