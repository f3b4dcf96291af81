//! The applied state of a partition replica in memory, and the rows that follow from it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use flotilla_state::partition::{
    AbortedTransaction, Change, Outcome, PartitionCommand, PartitionState,
};
use flotilla_types::{LogIndex, Offset, Term, Timestamp};

use super::aborts::Aborts;
use super::partition::Published;
use super::save_budget::SaveBudget;
use super::table_memory::MemoryCharge;
use crate::rows::{Image, IndexRow};
use crate::type_config::{RaftLogId, StoredMembership};

/// Number of latest batches whose exact log index is kept in memory, for consumers at the end of the log.
const TAIL_POSITIONS: usize = 1_024;

/// All of it is protected by one lock.
pub(super) struct Inner {
    pub(super) applied: Option<RaftLogId>,
    pub(super) membership: StoredMembership,
    pub(super) state: PartitionState,
    /// Appends that `apply` rejected. Their batches are in the log and must never be returned to readers.
    pub(super) rejected: BTreeSet<LogIndex>,
    /// The entries with the older records of a compacted partition, in order, for each run whose records are needed.
    pub(super) rewritten: BTreeMap<u64, Vec<IndexRow>>,
    pub(super) aborts: Aborts,
    /// Base offset and log index of the latest batches, in order.
    pub(super) tail: VecDeque<(Offset, LogIndex)>,
    pub(super) unsaved: Unsaved,
    pub(super) save_budget: SaveBudget,
    /// The checkpoint that a follower receives instead of purged entries.
    pub(super) snapshot: Option<LogIndex>,
    /// The offset of the first record that this replica has. It is greater than the log start offset after the
    /// installation of a checkpoint, until the replica reaches the command with which the other replicas moved
    /// their log start offset.
    pub(super) available_from: Offset,
    /// A stored checkpoint without retained records before it, which need not end an interval.
    pub(super) deleted_through: Option<LogIndex>,
    /// The log start offset for which such a checkpoint was last sought.
    pub(super) examined_start: Offset,
    /// `None` unless the replica runs in a node.
    pub(super) memory: Option<MemoryCharge>,
}

/// Rows that were computed since the last save.
#[derive(Default)]
pub(super) struct Unsaved {
    pub(super) index_rows: BTreeMap<Offset, IndexRow>,
    pub(super) rewritten: Vec<(u64, IndexRow)>,
    /// The rows of earlier runs are no longer needed.
    pub(super) compacted: Option<u64>,
    pub(super) checkpoints: Vec<(LogIndex, Image)>,
    pub(super) rejected: Vec<LogIndex>,
    pub(super) aborted: Vec<AbortedTransaction>,
    pub(super) boundaries: Vec<LogIndex>,
    pub(super) dirty: bool,
}

impl Inner {
    pub(super) fn apply_command(
        &mut self,
        index: LogIndex,
        command: &PartitionCommand,
        timestamp: Timestamp,
    ) -> Outcome {
        let applied = self.state.apply(index, command, timestamp);
        for change in applied.changes {
            match change {
                Change::IndexRow {
                    base_offset,
                    index,
                    appended_at,
                    max_timestamp,
                } => {
                    let row = IndexRow {
                        base_offset,
                        index,
                        max_timestamp,
                        appended_at,
                    };
                    self.unsaved.index_rows.insert(base_offset, row);
                }
                Change::Boundary(checkpoint) => {
                    let image = self.checkpoint_image();
                    self.unsaved.checkpoints.push((checkpoint.index, image));
                    self.unsaved.boundaries.push(checkpoint.index);
                }
                // A replica that starts without a majority serves its saved state, in which deleted records must be gone.
                Change::LogStart { .. } => self.save_budget.waive(),
                Change::Aborted(aborted) => {
                    self.aborts.push(aborted);
                    self.unsaved.aborted.push(aborted);
                }
                Change::Rewritten {
                    run,
                    base_offset,
                    index,
                    appended_at,
                    max_timestamp,
                } => {
                    let row = IndexRow {
                        base_offset,
                        index,
                        max_timestamp,
                        appended_at,
                    };
                    self.rewritten.entry(run).or_default().push(row);
                    self.unsaved.rewritten.push((run, row));
                }
                Change::Compacted { run } => {
                    self.rewritten = self.rewritten.split_off(&run);
                    self.unsaved.rewritten.retain(|(of, _)| *of >= run);
                    self.unsaved.compacted = Some(run);
                }
            }
        }
        if command.batch().is_some() {
            self.note_position(index, &applied.outcome);
        }
        applied.outcome
    }

    pub(super) fn note_position(&mut self, index: LogIndex, outcome: &Outcome) {
        match outcome {
            Outcome::Appended { base_offset, .. } => {
                if self.tail.len() == TAIL_POSITIONS {
                    self.tail.pop_front();
                }
                self.tail.push_back((*base_offset, index));
            }
            Outcome::Duplicate { .. } | Outcome::Rejected(_) => {
                self.rejected.insert(index);
                self.unsaved.rejected.push(index);
            }
            Outcome::Trimmed { .. }
            | Outcome::SegmentClosed
            | Outcome::ClockSet
            | Outcome::CompactionBegun { .. }
            | Outcome::Rewritten
            | Outcome::IdleForgotten
            | Outcome::MessageIdForgotten
            | Outcome::TransactionEnded
            | Outcome::Fenced { .. } => {}
        }
    }

    pub(super) fn purge_point(&self) -> Option<LogIndex> {
        self.state.purge_point().max(self.deleted_through)
    }

    pub(super) fn update_memory(&mut self) {
        if let Some(memory) = &mut self.memory {
            memory.update(&self.state);
        }
    }

    pub(super) fn checkpoint_image(&self) -> Image {
        self.image_with(self.state.encode_checkpoint())
    }

    pub(super) fn image_with(&self, state: Vec<u8>) -> Image {
        Image {
            applied: self.applied,
            membership: self.membership.clone(),
            state: state.into(),
        }
    }

    /// Whether the log of this replica begins after some of the records that compaction has left.
    pub(super) fn lacks_records(&self) -> bool {
        let Some(snapshot) = self.snapshot else {
            return false;
        };
        let is_behind = match self.state.compacted() {
            Some(done) => snapshot > done.run.begun_at,
            None => {
                let run = self.state.compaction_run();
                run.is_some_and(|run| run.begun_at <= snapshot)
            }
        };
        is_behind && self.available_from > self.state.local_start()
    }

    pub(super) fn published(&self) -> Published {
        let lacks_records = self.lacks_records();
        let begins_late = self.available_from > self.state.local_start()
            && (lacks_records || self.state.compacted().is_none());
        let available_from = if begins_late {
            self.available_from
        } else {
            Offset::ZERO
        };
        Published {
            lacks_records,
            begins_late,
            log_start: self.state.log_start().max(available_from),
            local_start: self.state.local_start().max(available_from),
            high_watermark: self.state.next_offset(),
            stable_offset: self.state.stable_offset(),
            applied: self.applied.map(|id| LogIndex::new(id.index)),
            applied_term: self.applied.map(|id| Term::new(id.leader_id.term)),
            purge_point: self.purge_point(),
        }
    }
}
