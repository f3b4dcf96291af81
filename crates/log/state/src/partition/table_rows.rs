//! Saves the state of a partition by its changes: a small head, and the rows of its tables that have changed.
//!
//! | Key: a letter and a big-endian u64 | Value |
//! |---|---|
//! | `c` log index | a checkpoint |
//! | `e` producer ID | its last transaction marker |
//! | `m` offset / 32 | the message IDs of these records |
//! | `p` producer ID | its epoch and last batches |
//!
//! The caller must store each save atomically, and all of them in order.

use std::collections::BTreeSet;

use flotilla_types::{Defect, ProducerId};

use super::image::{checkpoint_image, producer_image, restore_checkpoint, restore_producer};
use super::{PartitionState, packed_ids};
use crate::{DecodeError, wire};

const FORMAT: u8 = 1;
const WHAT: &str = "table row of a partition";
const CHECKPOINT: u8 = b'c';
const MARKER: u8 = b'e';
const MESSAGE_IDS: u8 = b'm';
const PRODUCER: u8 = b'p';
/// Smaller tables are cheaper in one image.
const WORTHWHILE_ENTRIES: usize = 32;

#[must_use]
#[derive(Debug)]
pub struct SavedState {
    pub head: Vec<u8>,
    pub rows: Vec<TableRow>,
}

#[derive(Debug)]
pub struct TableRow {
    pub key: [u8; 9],
    /// `None` deletes the row.
    pub value: Option<Vec<u8>>,
}

impl PartitionState {
    /// Whether the partition uses the formats of level 4. All replicas change to them with the same entry.
    pub const fn has_table_rows(&self) -> bool {
        self.has_table_rows
    }

    /// Whether the state has become too large to be saved whole.
    pub fn needs_table_rows(&self) -> bool {
        !self.has_table_rows && self.table_entries() >= WORTHWHILE_ENTRIES
    }

    /// The changes since the last call. Without table rows, the head is the whole state.
    pub fn save(&mut self) -> SavedState {
        let changed = self.take_changed();
        if !self.has_table_rows {
            return SavedState {
                head: self.encode(),
                rows: Vec::new(),
            };
        }
        let mut rows = Vec::new();
        for (table, numbers) in changed {
            for number in numbers {
                let mut key = [table; 9];
                key[1..].copy_from_slice(&number.to_be_bytes());
                let value = self.encode_row(table, number);
                rows.push(TableRow { key, value });
            }
        }
        SavedState {
            head: self.encode_head(),
            rows,
        }
    }

    /// Makes the next save contain all rows.
    pub fn mark_all_changed(&mut self) {
        let indexes = self
            .checkpoints
            .iter()
            .map(|checkpoint| checkpoint.index.get());
        self.changed_checkpoints.mark_all(indexes);
        self.transactions.mark_all_changed();
        self.message_ids.mark_all_changed();
        self.producers.mark_all_changed();
    }

    /// Reads a saved state. `rows` are keys and values, sorted by key.
    pub fn load(
        head: &[u8],
        rows: impl Iterator<Item = (Vec<u8>, Vec<u8>)>,
    ) -> Result<Self, DecodeError> {
        let (mut state, entries_in_rows) = Self::decode_head(head)?;
        if !state.has_table_rows {
            return Ok(state);
        }
        for (key, value) in rows {
            state.restore_row(&key, &value)?;
        }
        let defects = [
            Defect::ForgetProducers,
            Defect::ForgetMessageIds,
            Defect::ForgetTransactions,
        ];
        if defects.into_iter().any(Defect::is_planted) {
            return Self::decode(&state.encode());
        }
        wire::ensure(
            WHAT,
            state.table_entries() == entries_in_rows,
            "the rows do not match the saved state",
        )?;
        state.take_changed();
        Ok(state)
    }

    pub(super) fn table_entries(&self) -> usize {
        self.checkpoints.len()
            + self.transactions.all_ended().len()
            + self.message_ids.len()
            + self.producers.len()
    }

    fn take_changed(&mut self) -> [(u8, BTreeSet<u64>); 4] {
        [
            (CHECKPOINT, self.changed_checkpoints.take()),
            (MARKER, self.transactions.changed.take()),
            (MESSAGE_IDS, self.message_ids.changed.take()),
            (PRODUCER, self.producers.changed.take()),
        ]
    }

    fn encode_row(&self, table: u8, number: u64) -> Option<Vec<u8>> {
        match table {
            CHECKPOINT => {
                let found = self
                    .checkpoints
                    .binary_search_by_key(&number, |checkpoint| checkpoint.index.get());
                Some(wire::encode(
                    FORMAT,
                    &checkpoint_image(&self.checkpoints[found.ok()?]),
                ))
            }
            MARKER => {
                let image = self.transactions.marker_image(ProducerId::new(number))?;
                Some(wire::encode(FORMAT, &image))
            }
            MESSAGE_IDS => {
                let mut packed = packed_ids::encode(self.message_ids.in_row(number));
                packed.shrink_to_fit();
                (!packed.is_empty()).then_some(packed)
            }
            PRODUCER => {
                let id = ProducerId::new(number);
                let (producer, last_append) = self.producers.row(id)?;
                Some(wire::encode(
                    FORMAT,
                    &producer_image(id, producer, last_append),
                ))
            }
            _ => unreachable!("invariant: only these tables have changes"),
        }
    }

    fn restore_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), DecodeError> {
        match key.first().copied() {
            Some(CHECKPOINT) => {
                let checkpoint = restore_checkpoint(&wire::decode(WHAT, FORMAT, value)?);
                self.checkpoints.push_back(checkpoint);
                wire::ensure(
                    WHAT,
                    checkpoint.end_offset <= self.next_offset,
                    "a checkpoint exceeds the log end offset",
                )
            }
            Some(MARKER) => self
                .transactions
                .restore_marker(&wire::decode(WHAT, FORMAT, value)?),
            Some(MESSAGE_IDS) => packed_ids::decode(value, self.next_offset, &mut self.message_ids),
            Some(PRODUCER) => restore_producer(
                &wire::decode(WHAT, FORMAT, value)?,
                self.next_offset.get(),
                &mut self.producers,
            ),
            _ => wire::ensure(WHAT, false, "its table is unknown"),
        }
    }
}
