//! Limits and expires the message IDs and producers of a partition.

use flotilla_batch::RecordBatch;
use flotilla_state::partition::{
    IdentifiedRecord, IdleLimits, PartitionCommand, PartitionState, Rejection, TableSize,
};
use flotilla_types::Timestamp;

use super::{AppendError, Partition};

impl Partition {
    /// A handle whose message IDs may use the memory that is reserved for internal topics.
    #[must_use]
    pub fn with_internal_reserve(mut self) -> Self {
        self.uses_reserve = true;
        self
    }

    pub fn message_ids_size(&self) -> TableSize {
        self.cell.with_state(PartitionState::message_ids_size)
    }

    pub fn producers_size(&self) -> TableSize {
        self.cell.with_state(PartitionState::producers_size)
    }

    /// Whether the partition needs the formats of level 4, which [`Self::forget_idle`] turns on.
    pub fn needs_upgrade(&self) -> bool {
        self.cell.with_state(|state| {
            state.needs_table_rows()
                || (!state.has_table_rows() && state.has_partly_deleted_interval())
        })
    }

    /// See [`PartitionState::has_idle`].
    pub fn has_idle(&self, limits: IdleLimits, now: Timestamp) -> bool {
        self.cell.with_state(|state| state.has_idle(limits, now))
    }

    /// Forgets old message IDs and idle producers. All nodes must support format level 4.
    pub async fn forget_idle(&self, limits: IdleLimits, now: Timestamp) -> Result<(), AppendError> {
        let command = PartitionCommand::ForgetIdle(limits);
        self.propose_command(&command, now).await.map(drop)
    }

    pub(super) fn require_room_for_ids(
        &self,
        records: &[IdentifiedRecord],
    ) -> Result<(), Rejection> {
        let pool = &self.appender.memory.message_ids;
        if self.uses_reserve && pool.has_internal_reserve() {
            return Ok(());
        }
        let is_full = self.cell.with_state(|state| {
            is_limited(state) && !pool.has_room(state.message_ids_size().memory_bytes)
        });
        if is_full && !records.is_empty() {
            return Err(Rejection::MessageIdsFull);
        }
        Ok(())
    }

    pub(super) fn require_room_for_producer(&self, batch: &RecordBatch) -> Result<(), Rejection> {
        // The owners of jobs have their own limit.
        let Some(producer) = batch
            .producer()
            .filter(|producer| producer.id.token().is_none())
        else {
            return Ok(());
        };
        let pool = &self.appender.memory.producers;
        self.cell.with_state(|state| {
            let size = state.producers_size();
            // In a full table, a new producer replaces another one.
            let fits = pool.has_room(size.memory_bytes) || size.count >= size.count_max;
            if fits || !is_limited(state) || state.knows_producer(producer.id) {
                return Ok(());
            }
            Err(Rejection::ProducersFull)
        })
    }
}

/// Below format level 4, only appends free memory, so a refusal would be permanent.
const fn is_limited(state: &PartitionState) -> bool {
    state.has_table_rows()
}
