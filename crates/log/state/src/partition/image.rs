//! Encodes the state of a partition. The result is a row from which a restart continues, and the Raft snapshot.
//!
//! The image of a checkpoint contains the state as of that entry, including the log start offset. A replica that
//! installs it applies the later entries, including changes of the log start offset, and reaches the same state as
//! the other replicas.
//!
//! | With table rows | Producers | Checkpoints | Message IDs |
//! |---|---|---|---|
//! | head of the saved state | none | none | none |
//! | image of a checkpoint | all | the last one | those on which `apply` depends |
//! | Raft snapshot | all | the last one | also the earlier ones that the sender still remembers |
//!
//! Earlier checkpoints are purged by the time that an image becomes the snapshot. Without table rows, each image has everything.

use flotilla_types::limits::PRODUCER_BATCHES_IN_FLIGHT_MAX;
use flotilla_types::{
    Defect, FencingToken, JobName, LogIndex, MessageId, Offset, ProducerEpoch, ProducerId,
    Sequence, SourcePosition, Timestamp,
};
use minicbor::bytes::{ByteSlice, ByteVec};
use minicbor::{Decode, Encode};

use super::changed_rows::ChangedRows;
use super::compaction::{CompactedLog, Compaction, CompactionRun};
use super::message_ids::{MessageIds, Remembered};
use super::owners::{Owner, OwnerTable};
use super::producers::{KnownProducer, ProducerTable, RememberedBatch};
use super::state::OpenInterval;
use super::transactions::Transactions;
use super::transactions::image::TransactionsImage;
use super::{Checkpoint, PartitionState, packed_ids};
use crate::{DecodeError, wire};

const FORMAT: u8 = 1;
const WHAT: &str = "partition image";

/// Offsets are signed in the protocol, so this is the maximum.
const OFFSET_MAX: u64 = i64::MAX as u64;

#[derive(Encode, Decode)]
struct StateImage<'a> {
    #[n(0)]
    now_ms: i64,
    #[n(1)]
    next_offset: u64,
    #[n(2)]
    log_start: u64,
    #[n(3)]
    max_timestamp_ms: Option<i64>,
    #[n(4)]
    producers: Vec<ProducerImage>,
    #[n(5)]
    checkpoints: Vec<CheckpointImage>,
    #[n(6)]
    open: Option<OpenIntervalImage>,
    #[n(7)]
    owners: Vec<OwnerImage>,
    #[n(8)]
    owner_floors: Vec<u64>,
    /// For each message ID, oldest first: the ID, then the offset and the append time as big-endian integers.
    #[n(9)]
    #[cbor(with = "minicbor::bytes")]
    message_ids: Vec<u8>,
    #[n(10)]
    message_id_window_ms: u32,
    #[n(11)]
    compacted: Option<RunImage>,
    #[n(12)]
    compacted_at_ms: Option<i64>,
    #[n(13)]
    compaction_run: Option<RunImage>,
    #[n(14)]
    transactions: Option<TransactionsImage>,
    /// These two are `None` instead of 0, as before format level 2.
    #[n(15)]
    offloaded_end: Option<u64>,
    #[n(16)]
    restored_end: Option<u64>,
    /// Present if the partition has table rows, which needs format level 4.
    #[b(17)]
    tables: Option<TablesImage<'a>>,
}

#[derive(Encode, Decode)]
struct TablesImage<'a> {
    /// The number of table entries that are in rows instead of this image.
    #[n(0)]
    entries_in_rows: usize,
    #[n(1)]
    producers_complete_since_ms: Option<i64>,
    /// Replaces `message_ids`.
    #[b(2)]
    packed_ids: &'a ByteSlice,
}

#[derive(Encode, Decode)]
struct RunImage {
    #[n(0)]
    number: u64,
    #[n(1)]
    begun_at: u64,
    #[n(2)]
    end_offset: u64,
    #[n(3)]
    clean_to: u64,
    #[n(4)]
    next_offset: u64,
    #[n(5)]
    bytes: u64,
    #[n(6)]
    max_timestamp_ms: i64,
    #[n(7)]
    bytes_before: u64,
    #[n(8)]
    clean_bytes: u64,
    #[n(9)]
    record_count: u64,
    #[n(10)]
    tombstone_count: u64,
}

#[derive(Encode, Decode)]
struct OwnerImage {
    #[n(0)]
    job: String,
    #[n(1)]
    token: u64,
    #[n(2)]
    heard_at: u64,
    #[n(3)]
    instance: u64,
    #[n(4)]
    epoch: u16,
    #[n(5)]
    position: Option<ByteVec>,
}

#[derive(Encode, Decode)]
pub(super) struct ProducerImage {
    #[n(0)]
    id: u64,
    #[n(1)]
    epoch: u16,
    #[n(2)]
    last_append_ms: i64,
    /// Oldest first, never empty.
    #[n(3)]
    batches: Vec<BatchImage>,
}

#[derive(Encode, Decode)]
struct BatchImage {
    #[n(0)]
    base_sequence: u32,
    #[n(1)]
    record_count: u32,
    #[n(2)]
    base_offset: u64,
}

#[derive(Encode, Decode)]
pub(super) struct CheckpointImage {
    #[n(0)]
    index: u64,
    #[n(1)]
    end_offset: u64,
    #[n(2)]
    bytes: u64,
    #[n(3)]
    appended_at_ms: i64,
}

#[derive(Encode, Decode)]
struct OpenIntervalImage {
    #[n(0)]
    bytes: u64,
    #[n(1)]
    appended_at_ms: i64,
    #[n(2)]
    last_row: u64,
    #[n(3)]
    bytes_since_row: u64,
}

impl PartitionState {
    /// Equal states have equal encodings.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with(self.checkpoints.iter(), self.message_ids.iter())
    }

    /// The image with which a replica can apply the later entries.
    pub fn encode_checkpoint(&self) -> Vec<u8> {
        if !self.has_table_rows {
            return self.encode();
        }
        let ids = self
            .message_ids
            .within(self.rechecked_start()..self.next_offset);
        self.encode_with(self.checkpoints.back().into_iter(), ids)
    }

    /// The image of this checkpoint with the message IDs that it has left out, if the `current` state still has them.
    pub fn encode_snapshot(&self, current: &Self) -> Vec<u8> {
        let start = self.rechecked_start();
        let mut own = self.message_ids.within(start..self.next_offset).peekable();
        let latest = own
            .peek()
            .map_or(self.now, |(_, record)| record.appended_at);
        let earlier = current
            .message_ids
            .within(Offset::ZERO..start)
            .map(|(id, mut record)| {
                // With its corrected time, the ID would expire before the receiver reaches the entry that sets the clock back.
                if current.now < self.now {
                    record.appended_at = latest;
                }
                (id, record)
            });
        self.encode_with(self.checkpoints.iter(), earlier.chain(own))
    }

    /// Everything that is not in table rows.
    pub(super) fn encode_head(&self) -> Vec<u8> {
        let image = StateImage {
            transactions: Some(self.transactions.image_without_markers()),
            tables: Some(self.tables_image(self.table_entries(), &[])),
            ..self.image_without_tables()
        };
        wire::encode(FORMAT, &image)
    }

    fn encode_with<'a>(
        &self,
        checkpoints: impl Iterator<Item = &'a Checkpoint>,
        ids: impl Iterator<Item = (MessageId, Remembered)>,
    ) -> Vec<u8> {
        let (message_ids, packed) = if self.has_table_rows {
            (Vec::new(), Some(packed_ids::encode(ids)))
        } else {
            (message_ids_image(ids), None)
        };
        let producers = self
            .producers
            .iter()
            .map(|(id, producer, last_append)| producer_image(id, producer, last_append));
        let image = StateImage {
            producers: producers.collect(),
            checkpoints: checkpoints.map(checkpoint_image).collect(),
            message_ids,
            transactions: self.transactions.image(),
            tables: packed.as_ref().map(|packed| self.tables_image(0, packed)),
            ..self.image_without_tables()
        };
        wire::encode(FORMAT, &image)
    }

    fn tables_image<'a>(&self, entries_in_rows: usize, packed_ids: &'a [u8]) -> TablesImage<'a> {
        TablesImage {
            entries_in_rows,
            producers_complete_since_ms: self.producers.complete_since.map(Timestamp::as_millis),
            packed_ids: packed_ids.into(),
        }
    }

    fn image_without_tables(&self) -> StateImage<'static> {
        StateImage {
            now_ms: self.now.as_millis(),
            next_offset: self.next_offset.get(),
            log_start: self.log_start.get(),
            max_timestamp_ms: self.max_timestamp.map(Timestamp::as_millis),
            producers: Vec::new(),
            checkpoints: Vec::new(),
            open: self.open.map(|open| OpenIntervalImage {
                bytes: open.bytes,
                appended_at_ms: open.appended_at.as_millis(),
                last_row: open.last_row.get(),
                bytes_since_row: open.bytes_since_row,
            }),
            owners: self
                .owners
                .iter()
                .map(|(job, owner)| owner_image(job, owner))
                .collect(),
            owner_floors: self.owners.floors().map(FencingToken::get).collect(),
            message_ids: Vec::new(),
            message_id_window_ms: self.message_ids.window_ms,
            compacted: self.compaction.done.map(|done| run_image(&done.run)),
            compacted_at_ms: self
                .compaction
                .done
                .map(|done| done.finished_at.as_millis()),
            compaction_run: self.compaction.current.as_ref().map(run_image),
            transactions: None,
            offloaded_end: Some(self.offloaded_end.get()).filter(|end| *end > 0),
            restored_end: Some(self.restored_end.get()).filter(|end| *end > 0),
            tables: None,
        }
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (state, entries_in_rows) = Self::decode_head(bytes)?;
        ensure(entries_in_rows == 0, "its table rows are missing")?;
        Ok(state)
    }

    /// Also returns the number of table entries that are in rows.
    pub(super) fn decode_head(bytes: &[u8]) -> Result<(Self, usize), DecodeError> {
        let image: StateImage<'_> = wire::decode(WHAT, FORMAT, bytes)?;
        let tables = image.tables.as_ref();
        ensure(image.next_offset <= OFFSET_MAX, "an offset is out of range")?;
        ensure(
            image.log_start <= image.next_offset,
            "the log start offset exceeds the log end offset",
        )?;
        let mut producers = ProducerTable::default();
        let forgets_producers = Defect::ForgetProducers.is_planted();
        for producer in image.producers.iter().filter(|_| !forgets_producers) {
            restore_producer(producer, image.next_offset, &mut producers)?;
        }
        producers.complete_since = tables
            .and_then(|tables| tables.producers_complete_since_ms)
            .map(Timestamp::from_millis);
        let state = Self {
            has_table_rows: tables.is_some(),
            changed_checkpoints: ChangedRows::default(),
            now: Timestamp::from_millis(image.now_ms),
            next_offset: Offset::new(image.next_offset),
            log_start: Offset::new(image.log_start),
            offloaded_end: Offset::new(image.offloaded_end.unwrap_or(0)),
            restored_end: Offset::new(image.restored_end.unwrap_or(0)),
            max_timestamp: image.max_timestamp_ms.map(Timestamp::from_millis),
            producers,
            transactions: Transactions::restore(image.transactions.as_ref(), image.next_offset)?,
            owners: if Defect::ForgetOwners.is_planted() {
                OwnerTable::default()
            } else {
                restore_owners(&image.owners, &image.owner_floors)?
            },
            message_ids: if Defect::ForgetMessageIds.is_planted() {
                MessageIds::default()
            } else {
                restore_message_ids(&image)?
            },
            checkpoints: image.checkpoints.iter().map(restore_checkpoint).collect(),
            open: image.open.map(|open| OpenInterval {
                bytes: open.bytes,
                appended_at: Timestamp::from_millis(open.appended_at_ms),
                last_row: LogIndex::new(open.last_row),
                bytes_since_row: open.bytes_since_row,
            }),
            compaction: Compaction {
                done: image
                    .compacted
                    .zip(image.compacted_at_ms)
                    .map(|(run, at)| CompactedLog {
                        run: restore_run(&run),
                        finished_at: Timestamp::from_millis(at),
                    }),
                current: image.compaction_run.as_ref().map(restore_run),
            },
        };
        let ends = state
            .checkpoints
            .iter()
            .map(|end| (end.index, end.end_offset));
        ensure(
            ends.is_sorted_by(|one, next| one.0 < next.0 && one.1 <= next.1),
            "checkpoints are out of order",
        )?;
        let last_end = state.checkpoints.back().map(|last| last.end_offset);
        ensure(
            last_end.is_none_or(|end| end <= state.next_offset),
            "a checkpoint exceeds the log end offset",
        )?;
        Ok((state, tables.map_or(0, |tables| tables.entries_in_rows)))
    }
}

fn ensure(holds: bool, contradiction: &'static str) -> Result<(), DecodeError> {
    wire::ensure(WHAT, holds, contradiction)
}

pub(super) fn producer_image(
    id: ProducerId,
    producer: &KnownProducer,
    last_append: Timestamp,
) -> ProducerImage {
    let batches = producer.batches().map(|batch| BatchImage {
        base_sequence: batch.base_sequence.get(),
        record_count: batch.record_count,
        base_offset: batch.base_offset.get(),
    });
    ProducerImage {
        id: id.get(),
        epoch: producer.epoch().get(),
        last_append_ms: last_append.as_millis(),
        batches: batches.collect(),
    }
}

pub(super) fn restore_producer(
    image: &ProducerImage,
    next_offset: u64,
    table: &mut ProducerTable,
) -> Result<(), DecodeError> {
    let epoch = ProducerEpoch::new(image.epoch);
    let mut batches = image.batches.iter().map(|batch| RememberedBatch {
        base_sequence: Sequence::new(batch.base_sequence),
        record_count: batch.record_count,
        base_offset: Offset::new(batch.base_offset),
    });
    ensure(
        image
            .batches
            .iter()
            .all(|batch| batch.base_offset < next_offset),
        "the batch of a producer exceeds the log end offset",
    )?;
    ensure(
        image.batches.len() <= PRODUCER_BATCHES_IN_FLIGHT_MAX,
        "a producer has too many batches",
    )?;
    let Some(first) = batches.next() else {
        return ensure(false, "a producer has no batch");
    };
    let mut producer = KnownProducer::new(epoch, first);
    for batch in batches {
        producer.remember(epoch, batch);
    }
    let last_append = Timestamp::from_millis(image.last_append_ms);
    ensure(
        table.restore(ProducerId::new(image.id), producer, last_append),
        "a producer occurs twice",
    )
}

pub(super) fn checkpoint_image(checkpoint: &Checkpoint) -> CheckpointImage {
    CheckpointImage {
        index: checkpoint.index.get(),
        end_offset: checkpoint.end_offset.get(),
        bytes: checkpoint.bytes,
        appended_at_ms: checkpoint.appended_at.as_millis(),
    }
}

pub(super) fn restore_checkpoint(image: &CheckpointImage) -> Checkpoint {
    Checkpoint {
        index: LogIndex::new(image.index),
        end_offset: Offset::new(image.end_offset),
        bytes: image.bytes,
        appended_at: Timestamp::from_millis(image.appended_at_ms),
    }
}

fn run_image(run: &CompactionRun) -> RunImage {
    RunImage {
        number: run.number,
        begun_at: run.begun_at.get(),
        end_offset: run.end_offset.get(),
        clean_to: run.clean_to.get(),
        next_offset: run.next_offset.get(),
        bytes: run.bytes,
        max_timestamp_ms: run.max_timestamp.as_millis(),
        bytes_before: run.bytes_before,
        clean_bytes: run.clean_bytes,
        record_count: run.record_count,
        tombstone_count: run.tombstone_count,
    }
}

fn restore_run(image: &RunImage) -> CompactionRun {
    CompactionRun {
        number: image.number,
        begun_at: LogIndex::new(image.begun_at),
        end_offset: Offset::new(image.end_offset),
        clean_to: Offset::new(image.clean_to),
        next_offset: Offset::new(image.next_offset),
        bytes: image.bytes,
        max_timestamp: Timestamp::from_millis(image.max_timestamp_ms),
        bytes_before: image.bytes_before,
        clean_bytes: image.clean_bytes,
        record_count: image.record_count,
        tombstone_count: image.tombstone_count,
    }
}

fn owner_image(job: &JobName, owner: &Owner) -> OwnerImage {
    let position = owner.position.as_ref();
    OwnerImage {
        job: job.to_string(),
        token: owner.token.get(),
        heard_at: owner.heard_at.get(),
        instance: owner.instance,
        epoch: owner.epoch.get(),
        position: position.map(|position| position.as_bytes().to_vec().into()),
    }
}

fn restore_owners(owners: &[OwnerImage], floors: &[u64]) -> Result<OwnerTable, DecodeError> {
    let mut restored = Vec::with_capacity(owners.len());
    for owner in owners {
        let Ok(job) = JobName::parse(&owner.job) else {
            return contradiction("invalid job name");
        };
        let position = owner.position.as_ref().map(|bytes| bytes.to_vec());
        let Ok(position) = position.map(SourcePosition::new).transpose() else {
            return contradiction("a source position is too long");
        };
        let owner = Owner {
            token: FencingToken::new(owner.token),
            instance: owner.instance,
            epoch: ProducerEpoch::new(owner.epoch),
            heard_at: Offset::new(owner.heard_at),
            position,
        };
        restored.push((job, owner));
    }
    let floors = floors.iter().map(|floor| FencingToken::new(*floor));
    match OwnerTable::restore(restored.into_iter(), floors) {
        Some(table) => Ok(table),
        None => contradiction("an owner occurs twice"),
    }
}

const MESSAGE_ID_BYTES: usize = 32;

fn message_ids_image(ids: impl Iterator<Item = (MessageId, Remembered)>) -> Vec<u8> {
    let mut image = Vec::new();
    for (id, remembered) in ids {
        image.extend_from_slice(&id.to_bytes());
        image.extend_from_slice(&remembered.offset.get().to_be_bytes());
        image.extend_from_slice(&remembered.appended_at.as_millis().to_be_bytes());
    }
    image
}

fn restore_message_ids(image: &StateImage<'_>) -> Result<MessageIds, DecodeError> {
    let mut ids = MessageIds::default();
    ids.window_ms = image.message_id_window_ms;
    let (rows, rest) = image.message_ids.as_chunks::<MESSAGE_ID_BYTES>();
    ensure(rest.is_empty(), "a message ID is incomplete")?;
    let mut latest = i64::MIN;
    for row in rows {
        let (id, places) = row.split_at(16);
        let (Ok(id), (&[offset, appended_at], [])) = (id.try_into(), places.as_chunks::<8>())
        else {
            return contradiction("a message ID is incomplete");
        };
        let offset = u64::from_be_bytes(offset);
        let appended_at = i64::from_be_bytes(appended_at);
        ensure(
            offset < image.next_offset,
            "a message ID exceeds the log end offset",
        )?;
        ensure(latest <= appended_at, "message ids are out of order")?;
        latest = appended_at;
        let remembered = Remembered {
            offset: Offset::new(offset),
            appended_at: Timestamp::from_millis(appended_at),
        };
        ids.remember(MessageId::from_bytes(id), remembered);
    }
    if let Some(tables) = &image.tables {
        packed_ids::decode(tables.packed_ids, Offset::new(image.next_offset), &mut ids)?;
    }
    Ok(ids)
}

fn contradiction<T>(contradiction: &'static str) -> Result<T, DecodeError> {
    Err(DecodeError::Contradiction {
        what: WHAT,
        contradiction,
    })
}
