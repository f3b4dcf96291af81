//! Reduces the rows of a table and the records of its topic to entries, and compares these range by range.

use std::hash::{BuildHasher, RandomState};
use std::io;

use flotilla_client::ConsumerRecord;
use flotilla_postgres::Row;
use flotilla_types::{SchemaId, partition_of_key};

use super::events::{EventReader, FormerKeys, Meaning, Renderer, payload};
use super::keys::{Comparison, Content, Entry, RANGES, Ranges, Rules, Stamp, entries};
use crate::avro::framed;
use crate::change::Origin;
use crate::context::Scratch;
use crate::error::CaptureError;
use crate::event::Event;

/// A range that needs more memory is compared in several parts.
const COMPARISON_BYTES_MAX: usize = 8 << 20;
/// Memory of an entry in a comparison, beyond its own bytes. A key has at least two, unless it differs.
const ENTRY_OVERHEAD_BYTES: usize = 160;

pub(super) struct Scan {
    pub(super) renderer: Renderer,
    pub(super) reader: EventReader,
    /// The latest truncate in the topic.
    pub(super) truncate: Option<Stamp>,
    /// Number of rows that cannot be written as events.
    pub(super) unwritable: u64,
    /// The number of partitions to which the connector distributes the records.
    partitions: u32,
    /// The id in front of the keys of rows, if these are Avro.
    key_id: Option<SchemaId>,
    former_keys: FormerKeys,
    ranges: Ranges,
    hasher: RandomState,
    checksums: Vec<u8>,
}

impl Scan {
    pub(super) fn new(
        renderer: Renderer,
        reader: EventReader,
        partitions: u32,
        key_id: Option<SchemaId>,
        scratch: Scratch,
    ) -> Self {
        Self {
            renderer,
            reader,
            truncate: None,
            unwritable: 0,
            partitions: partitions.max(1),
            key_id,
            former_keys: FormerKeys::default(),
            ranges: Ranges::new(scratch),
            hasher: RandomState::new(),
            checksums: Vec::new(),
        }
    }

    pub(super) fn add_rows(&mut self, chunk: u32, rows: &[Row]) -> Result<(), CaptureError> {
        for row in rows {
            let event = self.renderer.row(row, Origin::default());
            let parts =
                event.and_then(|event| Some((event.encoded_key()?, event.key?, event.value?)));
            let Some((body, key, _)) =
                parts.filter(|(.., value)| self.reader.read_own(value, &mut self.checksums))
            else {
                self.unwritable += 1;
                continue;
            };
            let stored = match self.key_id {
                Some(id) => framed(id, &body),
                None => body,
            };
            let entry = Entry::Row {
                key: payload(&key),
                chunk,
                partition: partition_of_key(&stored, self.partitions).get(),
                checksums: &self.checksums,
            };
            push(&mut self.ranges, &self.hasher, &entry)?;
        }
        Ok(())
    }

    /// All rows must have been added before, because they determine the fields.
    pub(super) fn add_records(
        &mut self,
        records: &[ConsumerRecord],
        is_own: impl Fn(&ConsumerRecord) -> bool,
    ) -> Result<(), CaptureError> {
        for record in records {
            let key = record
                .key
                .as_deref()
                .map(payload)
                .filter(|key| *key != b"null");
            let reading = self.reader.read(record, key, &mut self.checksums);
            if let (Some(whole), Some(key), Meaning::Row { .. } | Meaning::Unreadable) =
                (&record.key, key, &reading.meaning)
            {
                self.former_keys.note(whole, key);
            }
            let stamp = Stamp {
                partition: record.partition.get(),
                offset: record.offset.get(),
                time_ms: record.timestamp.as_millis(),
                lsn: reading.lsn,
                is_copy: reading.is_copy,
                may_be_foreign: !is_own(record),
            };
            let mut add = |key: &[u8], content: Content<'_>| {
                push(
                    &mut self.ranges,
                    &self.hasher,
                    &Entry::Record {
                        key,
                        stamp,
                        content,
                    },
                )
            };
            match (key, reading.meaning) {
                (_, Meaning::Truncated) => {
                    if self.truncate.is_none_or(|known| stamp.is_after(&known)) {
                        self.truncate = Some(stamp);
                    }
                }
                (None, _) => {}
                (Some(key), Meaning::Unrelated) => add(key, Content::Unrelated)?,
                (Some(key), Meaning::Deleted) => add(key, Content::Deleted)?,
                (Some(key), Meaning::Unreadable) => add(key, Content::Unreadable)?,
                (Some(key), Meaning::Row { moved_from }) => {
                    add(key, Content::Checksums(&self.checksums))?;
                    if let Some(old) = moved_from {
                        add(&old, Content::Moved)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// The events that remove a key from the topic. `None` if they cannot be made.
    pub(super) fn delete(&mut self, key: &[u8], origin: Origin) -> Option<Vec<Event>> {
        let (renderer, reader) = (&mut self.renderer, &self.reader);
        if reader.is_present_key(key)
            && let Some(events) = renderer.delete(reader, key, origin)
        {
            return Some(events);
        }
        self.former_keys.delete(renderer, reader, key, origin)
    }

    /// The parts of a range, each with all entries of its keys.
    pub(super) fn comparisons<'a>(
        &'a self,
        range: usize,
        rules: &'a Rules,
    ) -> impl Iterator<Item = Result<Comparison<'a>, CaptureError>> {
        let (count, bytes) = self.ranges.size(range);
        let parts = (bytes + count * ENTRY_OVERHEAD_BYTES).div_ceil(COMPARISON_BYTES_MAX);
        (0..parts).map(move |part| {
            let mut comparison = Comparison::new(rules, count / parts / 2);
            for block in self.ranges.blocks(range) {
                for entry in entries(&block.map_err(scratch_error)?) {
                    if parts == 1
                        || self.hasher.hash_one(entry.key()) as usize / RANGES % parts == part
                    {
                        comparison.add(&entry);
                    }
                }
            }
            Ok(comparison)
        })
    }
}

fn push(ranges: &mut Ranges, hasher: &RandomState, entry: &Entry<'_>) -> Result<(), CaptureError> {
    let range = hasher.hash_one(entry.key()) as usize % RANGES;
    ranges.push(range, entry).map_err(scratch_error)
}

pub(super) fn scratch_error(error: io::Error) -> CaptureError {
    CaptureError::Permanent(format!(
        "cannot keep the checksums in a temporary file in node.data_dir: {error}"
    ))
}
