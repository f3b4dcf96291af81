//! Writes the events that remove the differences of a table.
//!
//! A repair is written between two transactions of the stream, unless its row has changed since the topic was read. So it is
//! never older than the event before it. Nothing is saved about repairs: after a failure, the next verification sees which
//! ones the topic has.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use flotilla_client::{OffsetSpec, TopicName};
use flotilla_postgres::Lsn;

use super::events::{RecordDecoder, payload};
use super::keys::{Entry, RANGES, Ranges, Verdict, entries};
use super::scan::{Scan, scratch_error};
use super::table_reader::{KeyRange, TableReader};
use super::topic_reader::{TopicReader, offsets};
use super::turn::{CaptureLink, Changed};
use crate::change::{Origin, Table};
use crate::context::{Context, Scratch};
use crate::error::CaptureError;
use crate::event::Event;

/// Size of the events that are passed to the capture at a time.
const BATCH_BYTES: usize = 2 << 20;
/// Size of an event apart from its key and its value, approximately.
const EVENT_OVERHEAD_BYTES: usize = 512;
/// The range with the keys that are left over. The others have the keys of some chunks each.
const LEFT_OVER: usize = RANGES - 1;

/// The keys that differ.
pub(super) struct Differences {
    ranges: Ranges,
    chunks: BTreeSet<u32>,
    /// The number of further keys that differ, and are not to be repaired.
    pub(super) spared: u64,
    /// The number of keys that are left over, and have other columns than those of the table's rows.
    pub(super) former_keys: u64,
}

pub(super) struct Repair<'a> {
    pub(super) context: &'a Context,
    pub(super) link: &'a CaptureLink,
    pub(super) tables: &'a TableReader,
    pub(super) table: &'a Table,
    pub(super) topic: &'a TopicName,
    pub(super) decoder: &'a mut RecordDecoder,
    pub(super) changed: Arc<Changed>,
    /// They may be all that the topic has of their rows.
    pub(super) keeps_former_keys: bool,
    pub(super) batch: Batch,
    /// Called with the number of keys that have just been repaired, or that the stream has written in the meantime.
    pub(super) on_repaired: &'a mut (dyn FnMut(u64) + Send),
}

#[derive(Default)]
pub(super) struct Batch {
    repairs: Vec<(u64, Vec<Event>)>,
    /// For each repair, its hash and that of its key.
    hashes: Vec<(u64, u64)>,
    bytes: usize,
}

impl Differences {
    pub(super) fn new(scratch: Scratch) -> Self {
        Self {
            ranges: Ranges::new(scratch),
            chunks: BTreeSet::new(),
            spared: 0,
            former_keys: 0,
        }
    }

    pub(super) fn add(&mut self, key: &[u8], verdict: &Verdict) -> Result<(), CaptureError> {
        let (range, chunk) = match *verdict {
            Verdict::Missing { chunk } | Verdict::Different { chunk, .. } => {
                self.chunks.insert(chunk);
                (chunk as usize % LEFT_OVER, chunk)
            }
            Verdict::LeftOver => (LEFT_OVER, 0),
            _ => return Ok(()),
        };
        let entry = Entry::Row {
            key,
            chunk,
            partition: 0,
            checksums: &[],
        };
        self.ranges.push(range, &entry).map_err(scratch_error)
    }

    pub(super) fn spare(&mut self, verdict: &Verdict) {
        let differs = matches!(
            verdict,
            Verdict::Missing { .. } | Verdict::Different { .. } | Verdict::LeftOver
        );
        self.spared += u64::from(differs);
    }

    fn keys_of(&self, wanted: u32) -> Result<HashSet<Vec<u8>>, CaptureError> {
        let mut keys = HashSet::new();
        for block in self.ranges.blocks(wanted as usize % LEFT_OVER) {
            for entry in entries(&block.map_err(scratch_error)?) {
                if matches!(entry, Entry::Row { chunk, .. } if chunk == wanted) {
                    keys.insert(entry.key().to_vec());
                }
            }
        }
        Ok(keys)
    }
}

impl Repair<'_> {
    /// `chunks` has the bounds of each chunk. `position` is one that the stream has passed.
    pub(super) async fn run(
        mut self,
        scan: &mut Scan,
        differences: &Differences,
        chunks: &[KeyRange],
        position: Lsn,
    ) -> Result<(), CaptureError> {
        // Deletes come first: a consumer can have unique columns that a row which is left over still occupies.
        for block in differences.ranges.blocks(LEFT_OVER) {
            let block = block.map_err(scratch_error)?;
            for entry in entries(&block) {
                let key = entry.key();
                if self.keeps_former_keys && !scan.reader.is_present_key(key) {
                    continue;
                }
                let mut events = scan.delete(key, self.origin(position));
                if !scan.reader.is_present_key(key) {
                    let former = |event| self.decoder.with_former_key(event);
                    events = events.and_then(|events| events.into_iter().map(former).collect());
                }
                if let Some(events) = events {
                    self.add(self.changed.of_key(key), key, events).await?;
                }
            }
        }
        for chunk in &differences.chunks {
            if self.changed.is_exact() {
                let range = chunks[*chunk as usize].clone();
                self.write_rows(scan, range, differences.keys_of(*chunk)?)
                    .await?;
            }
        }
        self.flush().await
    }

    async fn write_rows(
        &mut self,
        scan: &mut Scan,
        mut range: KeyRange,
        mut keys: HashSet<Vec<u8>>,
    ) -> Result<(), CaptureError> {
        let name = self.table.full_name();
        while !keys.is_empty() {
            let read = self.tables.query(&name, range.clone()).chunk().await?;
            let Some((chunk, memory)) = read.filter(|(chunk, _)| *chunk.table == *self.table)
            else {
                self.changed.note_all();
                return Ok(());
            };
            // The next batch needs a query, which must not wait for the memory of this one.
            drop(memory);
            let origin = self.origin(chunk.seen_at);
            for row in &chunk.rows {
                if let Some(event) = scan.renderer.row(row, origin)
                    && let Some(key) = keys.take(payload(event.key.as_deref().unwrap_or_default()))
                {
                    self.add(self.changed.of_row(self.table, row), &key, vec![event])
                        .await?;
                }
            }
            if chunk.is_last {
                break;
            }
            range.after = chunk.next_after();
        }
        // These rows were deleted in the meantime.
        self.flush_if(!keys.is_empty()).await?;
        let deleted = keys
            .iter()
            .filter(|key| self.is_superseded(self.changed.of_key(key)));
        let count = deleted.count() as u64;
        (self.on_repaired)(count);
        Ok(())
    }

    /// A key whose events cannot be encoded counts as not repaired.
    async fn add(&mut self, hash: u64, key: &[u8], events: Vec<Event>) -> Result<(), CaptureError> {
        let events: Option<Vec<_>> = events.into_iter().map(Event::into_encoded).collect();
        let Some(events) = events else {
            return Ok(());
        };
        self.batch.hashes.push((hash, self.changed.of_key(key)));
        for event in &events {
            let parts = [&event.key, &event.value].into_iter().flatten();
            self.batch.bytes += EVENT_OVERHEAD_BYTES + parts.map(|part| part.len()).sum::<usize>();
        }
        self.batch.repairs.push((hash, events));
        self.flush_if(self.batch.bytes >= BATCH_BYTES).await
    }

    async fn flush(&mut self) -> Result<(), CaptureError> {
        self.flush_if(!self.batch.repairs.is_empty()).await
    }

    /// Passes the batch to the capture, and reads it back: the topic can refuse a record.
    async fn flush_if(&mut self, is_due: bool) -> Result<(), CaptureError> {
        if !is_due {
            return Ok(());
        }
        let (name, client) = (self.table.full_name(), &self.context.client);
        let Batch {
            repairs, hashes, ..
        } = std::mem::take(&mut self.batch);
        // The end of the log is after all changes that the rows of the batch contain, and after the previous batch.
        let Some(position) = self
            .tables
            .sample(&name)
            .chunk()
            .await?
            .map(|(chunk, _)| chunk.seen_at)
        else {
            self.changed.note_all();
            return Ok(());
        };
        let ends = offsets(client, self.topic, OffsetSpec::Latest).await?;
        let changed = Some(Arc::clone(&self.changed));
        self.link
            .take_turn(&name, position, changed, repairs)
            .await?;
        let mut lacking: HashSet<_> = hashes.iter().map(|(_, key)| *key).collect();
        let mut reader = TopicReader::new(client.clone(), self.topic.clone(), ends);
        let reading = reader.read(self.decoder, |records, _| {
            for key in records.iter().filter_map(|record| record.key.as_deref()) {
                lacking.remove(&self.changed.of_key(payload(key)));
            }
            Ok(())
        });
        reading.await?;
        let repaired = hashes
            .iter()
            .filter(|(hash, key)| !lacking.contains(key) || self.is_superseded(*hash));
        let count = repaired.count() as u64;
        (self.on_repaired)(count);
        Ok(())
    }

    /// Whether the stream has had a change of the row since the topic was read.
    fn is_superseded(&self, hash: u64) -> bool {
        self.changed.may_contain(hash) && self.changed.is_exact()
    }

    fn origin(&self, lsn: Lsn) -> Origin {
        let now_ms = (self.context.clock)().as_millis();
        Origin {
            lsn,
            committed_at_micros: now_ms.saturating_mul(1_000),
            captured_at_ms: now_ms,
            ..Origin::default()
        }
    }
}
