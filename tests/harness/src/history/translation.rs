//! Translates the history of a test into histories of `flotilla-checker`, one for each partition.
//!
//! - A test records no times. All sends are concurrent and precede all reads. The order of a producer's sends is the
//!   order of its operations.
//! - A record without an acknowledgement has no known partition. It counts as sent to the partition in which it was first
//!   read, and is left out if it was never read. If its outcome was unknown, that read takes the place of the
//!   acknowledgement, so that the checks of order and uniqueness apply to it.
//! - A record with a different key than it was sent with is not an intact value.
//! - Each whole reading is the final read of another replica. Each other reading is a fetch of another consumer.

use std::collections::BTreeMap;

use flotilla_checker::history::{
    self as checker, Action, AssignedBy, Fetch, Fetched, FinalRead, Nanos, NodeNumber, Operation,
    Place, ProcessNumber, Produce, Produced, RecordValue, SeenRecord, StoredLog, TopicPartition,
};
use flotilla_types::{Offset, PartitionIndex};

use super::{Extent, Fate, History, Reading, RecordId, Seen};

/// A history covers one topic, and does not record its name.
const TOPIC: &str = "topic";
const SEND_START: Nanos = Nanos::new(0);
const SEND_END: Nanos = Nanos::new(1);
const READ_START: Nanos = Nanos::new(2);
const READ_END: Nanos = Nanos::new(3);
/// Maximum number of records in one operation. An operation for each record would need several times the memory.
const BATCH_RECORDS_MAX: usize = 1_000;

pub(super) struct Translation<'a> {
    history: &'a History,
    partitions: BTreeMap<PartitionIndex, Partition<'a>>,
}

/// The part of a history that concerns one partition.
#[derive(Default)]
struct Partition<'a> {
    /// Sorted by ID.
    stored: Vec<(RecordId, Offset)>,
    /// Records that were read although they were refused.
    refused: Vec<RecordId>,
    readings: Vec<&'a Reading>,
    /// The smallest offset that was acknowledged, or is in a partial reading. Whole readings may not begin after it.
    first_required: Option<Offset>,
}

impl<'a> Translation<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let mut partitions: BTreeMap<_, Partition<'_>> = BTreeMap::new();
        let first_reads = first_reads_of_unacknowledged(history);
        for (id, sent) in &history.sent {
            let place = match sent.fate {
                Fate::Acknowledged { partition, offset } => Some((partition, offset)),
                Fate::Refused | Fate::Unknown => first_reads.get(id).copied().flatten(),
            };
            let Some((index, offset)) = place else {
                continue;
            };
            let partition = partitions.entry(index).or_default();
            match sent.fate {
                Fate::Acknowledged { .. } => {
                    partition.require(offset);
                    partition.stored.push((*id, offset));
                }
                Fate::Unknown => partition.stored.push((*id, offset)),
                Fate::Refused => partition.refused.push(*id),
            }
        }
        for reading in &history.readings {
            let partition = partitions.entry(reading.partition).or_default();
            partition.readings.push(reading);
            if let (Extent::Part, Some(first)) = (reading.extent, reading.records.first()) {
                partition.require(first.offset);
            }
        }
        Self {
            history,
            partitions,
        }
    }

    pub(super) fn into_histories(self) -> impl Iterator<Item = checker::History> {
        let Self {
            history,
            partitions,
        } = self;
        partitions.into_iter().map(move |(index, partition)| {
            let name = TopicPartition::new(TOPIC, index.get());
            let mut operations = partition.sends(&name);
            let readings = (0..).zip(&partition.readings);
            operations
                .extend(readings.map(|(number, reading)| read(history, &name, number, reading)));
            operations.push(partition.retention(name));
            operations
        })
    }
}

impl Partition<'_> {
    fn require(&mut self, offset: Offset) {
        self.first_required = Some(
            self.first_required
                .map_or(offset, |first| first.min(offset)),
        );
    }

    fn sends(&self, name: &TopicPartition) -> checker::History {
        let mut operations = checker::History::new();
        let producers = self.stored.chunk_by(|a, b| a.0.producer == b.0.producer);
        for batch in producers.flat_map(|records| records.chunks(BATCH_RECORDS_MAX)) {
            let request = Produce::new(name.clone(), batch.iter().map(|(id, _)| value(*id)));
            let places = batch.iter().map(|(_, offset)| Place {
                offset: checker::Offset::new(offset.get()),
                is_duplicate: false,
            });
            let call = Operation::call(value(batch[0].0).process(), SEND_START, request);
            operations.push(call.ok(
                SEND_END,
                Produced {
                    places: places.collect(),
                },
            ));
        }
        for value in self.refused.iter().copied().map(value) {
            let call = Operation::call(
                value.process(),
                SEND_START,
                Produce::new(name.clone(), [value]),
            );
            operations.push(call.failed(SEND_END, "refused"));
        }
        operations
    }

    /// Allows the log to begin anywhere up to the first record that the test requires.
    fn retention(&self, partition: TopicPartition) -> Operation {
        let below = checker::Offset::new(self.first_required.map_or(u64::MAX, Offset::get));
        Operation::event(
            ProcessNumber::new(0),
            SEND_START,
            Action::RecordsDeleted { partition, below },
        )
    }
}

/// For each record without an acknowledgement: the place at which it was first read.
fn first_reads_of_unacknowledged(
    history: &History,
) -> BTreeMap<RecordId, Option<(PartitionIndex, Offset)>> {
    let sent = history.sent.iter();
    let unacknowledged = sent.filter(|(_, sent)| !matches!(sent.fate, Fate::Acknowledged { .. }));
    let mut places: BTreeMap<_, _> = unacknowledged.map(|(id, _)| (*id, None)).collect();
    for reading in &history.readings {
        for seen in &reading.records {
            if let Some(place) = seen.id.and_then(|id| places.get_mut(&id)) {
                place.get_or_insert((reading.partition, seen.offset));
            }
        }
    }
    places
}

fn read(history: &History, name: &TopicPartition, number: u32, reading: &Reading) -> Operation {
    let process = ProcessNumber::new(number);
    let records: Vec<_> = reading
        .records
        .iter()
        .map(|seen| seen_record(history, seen))
        .collect();
    let partition = name.clone();
    match reading.extent {
        Extent::Whole => {
            let start = checker::Offset::new(0);
            let log = StoredLog {
                log_start: records.first().map_or(start, |first| first.offset),
                high_watermark: records.last().map_or(start, |last| last.offset.next()),
                records,
            };
            let node = NodeNumber::new(number);
            Operation::call(process, READ_START, FinalRead { node, partition }).ok(READ_END, log)
        }
        Extent::Part => {
            let assigned_by = AssignedBy::Assign;
            let call = Operation::call(process, READ_START, Fetch { assigned_by });
            call.ok(READ_END, Fetched::of(partition, records))
        }
    }
}

fn seen_record(history: &History, seen: &Seen) -> SeenRecord {
    let has_its_key = |id: &RecordId| history.sent.get(id).is_none_or(|sent| sent.key == seen.key);
    SeenRecord {
        offset: checker::Offset::new(seen.offset.get()),
        value: seen.id.filter(has_its_key).map(value),
        hash: None,
    }
}

fn value(id: RecordId) -> RecordValue {
    RecordValue::new(ProcessNumber::new(id.producer), id.number)
}
