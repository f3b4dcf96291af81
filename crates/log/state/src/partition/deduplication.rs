//! The sizes and the expiry of the tables that recognise repeated records: message IDs and producers.
//!
//! The leader checks a batch against all message IDs. In a partition with table rows, `apply` repeats that only for the
//! latest records, which may have been in flight during that check. Its outcome so depends on no older ID, and the image of a
//! checkpoint needs none.

use flotilla_types::{Offset, ProducerId, Timestamp};
use minicbor::{Decode, Encode};

use super::{IdentifiedRecord, PartitionState, Rejection};
use crate::limits::{PARTITION_MESSAGE_IDS_MAX, PARTITION_PRODUCERS_MAX};

/// These two determine outcomes of `apply`, and must never change.
const MESSAGE_IDS_WITHOUT_ROWS_MAX: usize = 500_000;
const RECHECKED_RECORDS: u64 = 1_024;

/// Estimates that include the free space in the nodes of the trees.
const PRODUCER_MEMORY_BYTES: usize = 280;
const MARKER_MEMORY_BYTES: usize = 100;

/// The ages beyond which a partition forgets. The numbers of the fields must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct IdleLimits {
    #[n(0)]
    pub message_id_ms: u32,
    #[n(1)]
    pub producer_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableSize {
    pub count: usize,
    pub count_max: usize,
    pub memory_bytes: usize,
}

impl PartitionState {
    pub fn message_ids_size(&self) -> TableSize {
        TableSize {
            count: self.message_ids.len(),
            count_max: self.message_ids_max(),
            memory_bytes: self.message_ids.memory_bytes(),
        }
    }

    pub fn producers_size(&self) -> TableSize {
        let count = self.producers.len();
        let markers = self.transactions.all_ended().len();
        TableSize {
            count,
            count_max: PARTITION_PRODUCERS_MAX,
            memory_bytes: count * PRODUCER_MEMORY_BYTES + markers * MARKER_MEMORY_BYTES,
        }
    }

    pub fn knows_producer(&self, id: ProducerId) -> bool {
        self.producers.get(id).is_some()
    }

    /// Whether a message ID or a producer exceeds these limits at `now`.
    pub fn has_idle(&self, limits: IdleLimits, now: Timestamp) -> bool {
        let exceeds = |time: Option<Timestamp>, limit_ms| {
            time.is_some_and(|time| time < now.minus_millis(limit_ms))
        };
        let oldest_id = self
            .message_ids
            .iter()
            .next()
            .map(|(_, record)| record.appended_at);
        exceeds(oldest_id, u64::from(limits.message_id_ms))
            || exceeds(self.producers.oldest_append(), limits.producer_ms)
            || exceeds(self.transactions.oldest_forgettable(), limits.producer_ms)
    }

    pub(super) fn forget_idle(&mut self, limits: IdleLimits) {
        self.message_ids.window_ms = limits.message_id_ms;
        self.message_ids.forget_expired(self.now);
        self.message_ids.shrink();
        let oldest = self.now.minus_millis(limits.producer_ms);
        self.producers
            .forget_idle(oldest, self.now, &self.transactions);
        self.transactions.forget_markers_before(oldest);
        if !self.has_table_rows {
            self.has_table_rows = true;
            self.mark_all_changed();
        }
    }

    /// The check of `apply`.
    pub(super) fn recheck_ids(
        &self,
        records: &[IdentifiedRecord],
        oldest: Timestamp,
    ) -> Result<(), Rejection> {
        if self
            .message_ids
            .contains_any(records, self.rechecked_start(), oldest)
        {
            return Err(Rejection::MessageIdKnown);
        }
        if !self.has_table_rows && !self.has_room_for_ids(records.len(), oldest) {
            return Err(Rejection::MessageIdsFull);
        }
        Ok(())
    }

    /// `apply` does not depend on the message IDs of records below this offset.
    pub(super) fn rechecked_start(&self) -> Offset {
        if self.has_table_rows {
            Offset::new(self.next_offset.get().saturating_sub(RECHECKED_RECORDS))
        } else {
            Offset::ZERO
        }
    }

    /// Whether `more` additional IDs can be stored after those before `oldest` are removed.
    pub(super) fn has_room_for_ids(&self, more: usize, oldest: Timestamp) -> bool {
        self.message_ids.count_since(oldest) + more <= self.message_ids_max()
    }

    const fn message_ids_max(&self) -> usize {
        if self.has_table_rows {
            PARTITION_MESSAGE_IDS_MAX
        } else {
            MESSAGE_IDS_WITHOUT_ROWS_MAX
        }
    }
}
