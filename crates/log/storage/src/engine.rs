//! The parts of an open store and their shared state. Handles, threads and the sealer each have a reference to it.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use flotilla_types::{LogIndex, RaftGroupId};
use parking_lot::Mutex;

use crate::catalog::Catalog;
use crate::clock::MonotonicClock;
use crate::config::StorageConfig;
use crate::entry::Completion;
use crate::error::StorageError;
use crate::health::damage::Damage;
use crate::health::dead_space::DeadSpace;
use crate::health::failure::FailureLatch;
use crate::health::scrub_meter::ScrubMeter;
use crate::health::sealing_failures::{SealingError, SealingFailures};
use crate::health::space::Space;
use crate::health::usage::Usage;
use crate::health::write_pressure::PressureGauge;
use crate::identity::Identity;
use crate::journal::Journal;
use crate::life::Life;
use crate::recent_reads::RecentReads;
use crate::retention::RunClass;
use crate::rows::{RowQueue, RowWork};
use crate::sealed::SealedLog;
use crate::sealer_queue::{SealerQueue, SealerTask};
use crate::tables::{Change, Durability, RowFamily, Tables, TablesError, keys, values};
use crate::volumes::Volumes;

pub(crate) struct Engine {
    pub(crate) config: StorageConfig,
    pub(crate) clock: Arc<dyn MonotonicClock>,
    pub(crate) journal: Journal,
    pub(crate) tables: Arc<dyn Tables>,
    pub(crate) volumes: Volumes,
    pub(crate) groups: Mutex<Groups>,
    pub(crate) catalog: Mutex<Catalog>,
    /// The class of the runs of each group whose retention is known.
    pub(crate) classes: Mutex<HashMap<RaftGroupId, RunClass>>,
    /// No release that lacks shared segments needs to open this directory any more.
    pub(crate) may_share_segments: AtomicBool,
    pub(crate) identity: Mutex<Option<Identity>>,
    /// A random number for this start.
    pub(crate) random: u32,
    pub(crate) rows: Arc<RowQueue>,
    pub(crate) sealer_queue: Arc<SealerQueue>,
    pub(crate) failure: Arc<FailureLatch>,
    pub(crate) space: Arc<Space>,
    pub(crate) pressure: Arc<PressureGauge>,
    /// Groups whose stored entries are damaged or missing.
    pub(crate) damage: Damage,
    pub(crate) recent_reads: RecentReads,
    pub(crate) scrub: ScrubMeter,
    /// As the sealer has last measured it.
    pub(crate) dead_space: Mutex<DeadSpace>,
    /// By how much the erasure of deleted entries is late.
    pub(crate) erasure_delay: Mutex<Duration>,
    pub(crate) sealing_failures: SealingFailures,
    /// Bytes written to segments and leftovers since the start.
    pub(crate) sealed_bytes_written: AtomicU64,
    pub(crate) rewritten_bytes: AtomicU64,
}

/// The groups on this node, and the groups that were permanently removed.
#[derive(Default)]
pub(crate) struct Groups {
    pub(crate) present: HashMap<RaftGroupId, Arc<SealedLog>>,
    pub(crate) removed: HashSet<RaftGroupId>,
}

impl Groups {
    pub(crate) fn open(&mut self, id: RaftGroupId) -> Arc<SealedLog> {
        let created = || Arc::new(SealedLog::new(id));
        Arc::clone(self.present.entry(id).or_insert_with(created))
    }
}

impl Engine {
    pub(crate) fn sealed_log(&self, id: RaftGroupId) -> Option<Arc<SealedLog>> {
        self.groups.lock().present.get(&id).map(Arc::clone)
    }

    pub(crate) fn sealed_logs(&self) -> Vec<Arc<SealedLog>> {
        let mut logs: Vec<_> = self
            .groups
            .lock()
            .present
            .values()
            .map(Arc::clone)
            .collect();
        logs.sort_unstable_by_key(|log| log.group);
        logs
    }

    /// Every group with stored state. The journal stores the vote and the purge point of a group as long as the
    /// group exists, so it knows all groups.
    pub(crate) fn group_ids(&self) -> Vec<RaftGroupId> {
        let mut ids = self.journal.groups();
        let groups = self.groups.lock();
        ids.retain(|id| !groups.removed.contains(id));
        ids.sort_unstable();
        ids
    }

    /// Queues rows that are written after the sync of everything that was submitted to the journal so far.
    pub(crate) fn write_rows_after_sync(&self, work: RowWork) {
        let (rows, clock) = (Arc::clone(&self.rows), Arc::clone(&self.clock));
        self.journal
            .after_sync(Box::new(move |synced| match synced {
                Ok(()) => rows.push(work, clock.now()),
                Err(error) => {
                    if let Some(done) = work.done {
                        done(Err(error));
                    }
                }
            }));
    }

    /// Requests a sealer task for the entries that are applied now, after the journal has synced them. Returns
    /// false if nothing is applied.
    pub(crate) fn ask_after_sync(&self, task: SealerTask, logs: Vec<Arc<SealedLog>>) -> bool {
        let applied: Vec<(Arc<SealedLog>, (Life, LogIndex))> = logs
            .into_iter()
            .filter_map(|log| log.applied().map(|applied| (log, applied)))
            .collect();
        if applied.is_empty() {
            return false;
        }
        let sealer_queue = Arc::clone(&self.sealer_queue);
        self.journal.after_sync(Box::new(move |synced| {
            if synced.is_ok() {
                for (log, (life, index)) in &applied {
                    log.set_sealable(*life, *index);
                }
                sealer_queue.ask_all(task, applied.iter().map(|(log, _)| log.group));
            }
        }));
        true
    }

    /// Removes a group. First a tombstone is written to the journal. Then another one is written to the tables,
    /// together with the deletion of all rows. Then the files are deleted. After a crash in between, the removal
    /// continues because of the tombstone.
    pub(crate) fn remove_group(&self, id: RaftGroupId, done: Completion) {
        let log = {
            let mut groups = self.groups.lock();
            groups.removed.insert(id);
            groups.open(id)
        };
        log.set_removed();
        let (rows, clock) = (Arc::clone(&self.rows), Arc::clone(&self.clock));
        let sealer_queue = Arc::clone(&self.sealer_queue);
        self.journal.remove_group(
            id,
            Box::new(move |synced| {
                if synced.is_ok() {
                    rows.push(removal_rows(id, sealer_queue), clock.now());
                }
                done(synced);
            }),
        );
    }

    /// Resets a group: first in the journal, then its rows are deleted, then its pieces in the background. After a
    /// crash in between, the reset continues because of the stored life number.
    pub(crate) fn reset_group(&self, id: RaftGroupId, done: Completion) {
        let log = {
            let mut groups = self.groups.lock();
            let is_removed = groups.removed.contains(&id);
            (!is_removed).then(|| groups.open(id))
        };
        let Some(log) = log else {
            return self
                .journal
                .after_sync(Box::new(move |_| done(Err(StorageError::Removed(id)))));
        };
        let unsent = log.begin_life(|life| {
            self.damage.forget(id);
            let done = self.after_reset(Arc::clone(&log), life, done);
            self.journal.reset_group(id, life, done)
        });
        // The completion may take the lock that is held when a life begins, so it must run here.
        drop(unsent);
    }

    /// Called when the journal has synced a reset.
    fn after_reset(&self, log: Arc<SealedLog>, life: Life, done: Completion) -> Completion {
        let (rows, clock) = (Arc::clone(&self.rows), Arc::clone(&self.clock));
        let sealer_queue = Arc::clone(&self.sealer_queue);
        Box::new(move |synced| {
            if let Err(error) = synced {
                return done(Err(error));
            }
            let changes = reset_rows(log.group, life);
            let done: Completion = Box::new(move |written| {
                if written.is_ok() {
                    log.set_begun(life);
                    sealer_queue.ask(SealerTask::SweepReset, log.group);
                }
                done(written);
            });
            let done = Some(done);
            rows.push(RowWork { changes, done }, clock.now());
        })
    }

    /// Records an error if it means that stored entries of a group are damaged, unless the life in which it
    /// occurred has ended.
    pub(crate) fn note_damage(&self, log: &SealedLog, life: Life, error: &StorageError) {
        let Some(index) = error.damaged_entry() else {
            return;
        };
        let note = || self.damage.note(log.group, index, error);
        let alarm = log.in_life(|now| (now == life).then(note));
        if let Some(alarm) = alarm {
            alarm.raise(log.group, error);
        }
    }

    pub(crate) fn stalled_for(&self) -> Duration {
        self.journal
            .stalled_for()
            .max(self.rows.stalled_for(self.clock.now()))
    }

    pub(crate) fn sealing_trouble(&self) -> Option<SealingError> {
        self.sealing_failures.present(self.clock.now())
    }

    pub(crate) fn usage(&self) -> Usage {
        let (scrubbed_bytes, scrub_passes, scrub_pass_bytes) = self.scrub.read();
        let mut usage = Usage {
            scrubbed_bytes,
            scrub_passes,
            scrub_pass_bytes,
            journal_bytes: self.journal.bytes(),
            journal_spare_bytes: self.journal.spare_bytes(),
            disk_free_bytes: self.space.free_bytes(),
            journal_bytes_written: self.journal.bytes_written(),
            sealed_bytes_written: self.sealed_bytes_written.load(Ordering::Relaxed),
            rewritten_bytes: self.rewritten_bytes.load(Ordering::Relaxed),
            group_count: self.group_ids().len() as u64,
            damaged_group_count: self.damage.groups().len() as u64,
            damage_found_count: self.damage.found_count(),
            ..Usage::default()
        };
        for log in self.sealed_logs() {
            log.add_to(&mut usage);
        }
        self.catalog.lock().add_to(&mut usage);
        usage
    }

    /// The class for a run of this size.
    pub(crate) fn class_of(&self, group: RaftGroupId, bytes: u64) -> RunClass {
        let class = self.classes.lock().get(&group).copied().unwrap_or_default();
        if bytes < self.config.tiny_run_bytes() {
            class.for_tiny_runs()
        } else {
            class
        }
    }

    pub(crate) fn count_rewritten(&self, bytes: u64) {
        self.count_sealed(bytes);
        self.rewritten_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn count_sealed(&self, bytes: u64) {
        self.sealed_bytes_written
            .fetch_add(bytes, Ordering::Relaxed);
    }

    /// Reports a failure after which the node must stop.
    pub(crate) fn fail(&self, error: &StorageError) {
        self.failure.report(error);
    }
}

/// The changes in the tables for the removal of a group, and the next step when they are durable.
pub(crate) fn removal_rows(id: RaftGroupId, sealer_queue: Arc<SealerQueue>) -> RowWork {
    let everything = LogIndex::new(0)..LogIndex::new(u64::MAX);
    let changes = vec![
        Change::Put(
            RowFamily::System,
            keys::tombstone(id),
            values::encode_tombstone(),
        ),
        Change::DeleteRange(RowFamily::Rows, keys::rows_of(id)),
        Change::DeleteRange(RowFamily::System, keys::leftover_runs_of(id)),
        Change::DropLeftovers(id, everything),
        Change::Delete(RowFamily::System, keys::rows_life(id)),
        Change::Delete(RowFamily::System, keys::pieces_life(id)),
    ];
    let done: Completion = Box::new(move |written| {
        if written.is_ok() {
            sealer_queue.ask(SealerTask::DropRemoved, id);
        }
    });
    RowWork {
        changes,
        done: Some(done),
    }
}

/// Deletes the rows of all earlier lives, and stores that they are deleted.
pub(crate) fn reset_rows(id: RaftGroupId, life: Life) -> Vec<Change> {
    vec![
        Change::DeleteRange(RowFamily::Rows, keys::rows_of(id)),
        Change::Put(
            RowFamily::System,
            keys::rows_life(id),
            values::encode_life(life),
        ),
    ]
}

/// Deletes the pieces of all earlier lives from the tables, durably.
pub(crate) fn sweep_pieces(
    tables: &dyn Tables,
    id: RaftGroupId,
    life: Life,
) -> Result<(), TablesError> {
    // The files are deleted first, because the row states that they are gone.
    tables.drop_segments(id, LogIndex::new(u64::MAX))?;
    let everything = LogIndex::new(0)..LogIndex::new(u64::MAX);
    let changes = [
        Change::DeleteRange(RowFamily::System, keys::leftover_runs_of(id)),
        Change::DropLeftovers(id, everything),
        Change::Put(
            RowFamily::System,
            keys::pieces_life(id),
            values::encode_life(life),
        ),
    ];
    tables.write(&changes, Durability::Synced)
}
