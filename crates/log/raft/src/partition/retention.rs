//! Deletes records and message IDs of a partition, and corrects the clock by which their age is measured.

use flotilla_config::TopicConfig;
use flotilla_state::partition::{Outcome, PartitionCommand, PartitionState, RetentionStep};
use flotilla_types::{Offset, Timestamp};
use futures::future::BoxFuture;

use super::{AppendError, CompactionError, Partition};
use crate::positions::{self, ReadError};

impl Partition {
    /// Proposes the next retention step, if one is due. Returns whether it proposed one.
    pub async fn retain(&self, now: Timestamp, config: &TopicConfig) -> Result<bool, AppendError> {
        let Some(step) = self
            .cell
            .with_state(|state| state.retention_step(now, config))
        else {
            return Ok(false);
        };
        if step == RetentionStep::CloseSegment {
            tracing::debug!(group = %self.raft_group(), "closing the segment of an idle partition");
        }
        self.propose_command(&step.into_command(), now).await?;
        Ok(true)
    }

    /// Records that were appended before this time have expired, by this retention or by an earlier one.
    pub fn oldest_kept(&self, retention_ms: Option<u64>, now: Timestamp) -> Option<Timestamp> {
        let term = self.group.leading_term();
        self.appender.expiry.lock().advance(term, retention_ms, now)
    }

    /// Deletes the expired records that share their interval with later ones, unless that was done a short time ago. Those that
    /// have expired in the last `lag_ms` may wait. `now` must be the time that readers use.
    pub async fn delete_expired(
        &self,
        retention_ms: Option<u64>,
        now: Timestamp,
        lag_ms: u64,
    ) -> Result<(), CompactionError> {
        let term = self.group.leading_term();
        let due = {
            let mut expiry = self.appender.expiry.lock();
            expiry.advance(term, retention_ms, now);
            expiry.due_bound(lag_ms)
        };
        let Some(oldest) = due else {
            return Ok(());
        };
        // A new leader may not know yet that the records before its log are in the archive.
        self.wait_settled().await?;
        let start = self.log_start(Some(oldest)).await?;
        if start > self.trimmed_to() {
            self.delete_records(start, now).await?;
        }
        self.appender.expiry.lock().note_deleted(oldest);
        Ok(())
    }

    /// The log start offset after the deletion of the records that exceed `retention_bytes`. `None` if there are none.
    pub fn surplus_end(&self, config: &TopicConfig) -> Option<Offset> {
        self.cell.with_state(|state| state.surplus_end(config))
    }

    /// See [`PartitionState::closed_bytes_between`].
    pub fn closed_bytes_between(&self, start: Offset, end: Offset) -> u64 {
        self.cell
            .with_state(|state| state.closed_bytes_between(start, end))
    }

    /// See [`PartitionState::retained_bytes`].
    pub fn retained_bytes(&self) -> u64 {
        self.cell.with_state(PartitionState::retained_bytes)
    }

    /// See [`PartitionState::deleted_bytes`].
    pub fn deleted_bytes(&self) -> u64 {
        self.cell.with_state(PartitionState::deleted_bytes)
    }

    /// Closes the open interval if it has at least this size, so that retention can delete it.
    pub async fn close_interval_from(&self, bytes: u64, now: Timestamp) -> Result<(), AppendError> {
        if self.cell.with_state(PartitionState::open_bytes) < bytes {
            return Ok(());
        }
        self.propose_command(&PartitionCommand::CloseSegment, now)
            .await
            .map(drop)
    }

    /// Waits until [`trimmed_to`](Self::trimmed_to) is greater than `offset`, or until the group has stopped.
    pub async fn wait_trimmed_beyond(&self, offset: Offset) {
        let mut published = self.cell.watch();
        let _ = published.wait_for(|now| now.log_start > offset).await;
    }

    /// The clock of this partition. New entries never get an earlier timestamp.
    pub fn clock(&self) -> Timestamp {
        self.cell.with_state(PartitionState::now)
    }

    /// Sets the clock back to `now`. All nodes must support format level 1.
    pub async fn set_clock_back(&self, now: Timestamp) -> Result<(), AppendError> {
        let mut order = self.appender.order.lock().await;
        self.lead(&mut order).await?;
        // The next append must read the clock again, even if this call is cancelled.
        order.term = None;
        let command = PartitionCommand::SetClockBack.encode(now);
        self.group.propose_and_wait(command).await?;
        Ok(())
    }

    /// The log start offset as the log has it, without regard to the age of records.
    pub fn first_offset(&self) -> Offset {
        self.cell.with_state(PartitionState::log_start)
    }

    /// The first record that is left from `offset` on, and when it was appended.
    pub fn first_record(
        &self,
        offset: Offset,
    ) -> BoxFuture<'_, Result<Option<(Offset, Timestamp)>, ReadError>> {
        Box::pin(async move {
            let found = positions::first_record(&self.group.log, &self.cell, offset).await;
            self.require_complete()?;
            found
        })
    }

    /// Forgets the message ID of a record, so that another record can have it. All nodes must support format level 2.
    pub async fn forget_message_id(
        &self,
        offset: Offset,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        let command = PartitionCommand::ForgetMessageId { offset };
        self.propose_command(&command, now).await.map(drop)
    }

    /// Moves the log start offset to `before`, unless it is already there or beyond. Returns the log start offset.
    pub async fn delete_records(
        &self,
        before: Offset,
        now: Timestamp,
    ) -> Result<Offset, AppendError> {
        let command = PartitionCommand::TrimTo { log_start: before };
        match self.propose_command(&command, now).await? {
            Outcome::Trimmed { log_start } => Ok(log_start),
            _ => unreachable!("invariant: a trim is answered as a trim"),
        }
    }
}
