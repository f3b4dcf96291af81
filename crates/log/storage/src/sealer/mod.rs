//! The sealer: moves entries that never change again out of the journal, and deletes purged data.
//!
//! ```text
//!   allow_sealing ──► due ──(journal sync)──► ready ──► segment, when a run is large or complete
//!   journal over its limit ──(journal sync)──► pressed ──► segment from 1 MiB, else leftovers
//!   purge ──(journal sync)──► files and rows deleted
//! ```
//!
//! A run is durable in its new location, and listed there, before the journal releases it. After a crash at any
//! point, each entry is in one location or, with the same bytes, in two.
//!
//! A failure here never stops the node, because no data is lost if sealing fails: the sealer logs the failure,
//! pauses and tries again. Only damage to the journal is fatal.

mod cleaning;
mod leftovers;
mod pacer;
mod pressure;
mod release;
mod reseal;
mod run;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_types::{LogIndex, RaftGroupId};

use crate::engine::Engine;
use crate::error::StorageError;
use crate::sealer::leftovers::LeftoverBatch;
use crate::sealer::pacer::Pacer;
use crate::sealer::release::Release;
use crate::sealer::run::{Demand, Gathered};
use crate::sealer_queue::SealerTask;

/// Interval at which the sealer checks for work if it is not notified.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Interval at which the free space is measured and statistics are published.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which unneeded spare journal files are deleted.
const SPARES_INTERVAL: Duration = Duration::from_secs(10);
/// Pause after a failure, such as a full disk.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Sealer {
    engine: Arc<Engine>,
    pacer: Pacer,
    batch: LeftoverBatch,
    /// Leftover runs, by group and first index, that have become large enough for a segment.
    reseal: BTreeSet<(RaftGroupId, LogIndex)>,
    /// Bytes of leftovers that were deleted since the last compaction.
    dropped_leftover_bytes: u64,
    last_report: Option<Duration>,
    last_look_at_spares: Duration,
    /// No spare journal file could be allocated.
    lacks_spare: bool,
    /// A request to the writer of the journal that is not completed yet.
    release: Option<Release>,
    /// Entries have left the journal, or some time has passed, since files were last requested.
    may_release: bool,
    /// Groups were asked to release entries. They do so after the next sync of the journal.
    asked_for_room: bool,
    /// Whether the groups that were asked have released anything.
    made_room: bool,
    /// The last attempt to free journal space had no effect. There is no new attempt before this time.
    no_room_until: Option<Duration>,
}

/// The result of one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Worked,
    Idle,
    Failed,
}

impl Sealer {
    pub(crate) fn new(engine: Arc<Engine>) -> Self {
        Self {
            last_look_at_spares: engine.clock.now(),
            lacks_spare: false,
            engine,
            pacer: Pacer::default(),
            batch: LeftoverBatch::default(),
            reseal: BTreeSet::new(),
            dropped_leftover_bytes: 0,
            last_report: None,
            release: None,
            may_release: true,
            asked_for_room: false,
            made_room: false,
            no_room_until: None,
        }
    }

    /// Runs until the sealer is stopped.
    pub(crate) fn run(mut self) {
        let engine = Arc::clone(&self.engine);
        let sealer_queue = &engine.sealer_queue;
        while !sealer_queue.is_stopped() {
            self.pacer.begin(&engine);
            match self.step() {
                Outcome::Worked => self.pacer.pause_after_step(&engine),
                Outcome::Idle => sealer_queue.wait(POLL_INTERVAL),
                Outcome::Failed => sealer_queue.pause(RETRY_DELAY),
            }
        }
    }

    /// Does a limited amount of work: one segment, or one batch of leftovers. Returns true if there may be more.
    pub(crate) fn seal_once(&mut self) -> bool {
        self.step() == Outcome::Worked
    }

    fn step(&mut self) -> Outcome {
        self.report_periodically();
        let worked = self.work();
        if worked.is_ok() {
            // The failed operation was repeated: it stays queued until it succeeds.
            self.engine.sealing_failures.end();
        }
        match worked {
            Ok(true) => Outcome::Worked,
            Ok(false) => Outcome::Idle,
            Err(error) => {
                self.batch.clear();
                self.on_failure(&error);
                Outcome::Failed
            }
        }
    }

    fn work(&mut self) -> Result<bool, StorageError> {
        let cleaned = self.clean();
        // If purged data could not be deleted, no new segment may be written after it.
        let sealed = match cleaned {
            Ok(_) => self.seal(),
            Err(_) => Ok(false),
        };
        // Journal files are recycled even if the tables accept no writes, as on a full disk: this frees space.
        let mut worked = self.release_files()?;
        self.prepare_spare();
        worked |= cleaned?;
        worked |= sealed?;
        worked |= self.reseal_one()?;
        worked |= self.compact_leftovers()?;
        Ok(worked)
    }

    fn seal(&mut self) -> Result<bool, StorageError> {
        let mut worked = self.ask_for_due();
        worked |= self.seal_ready()?;
        worked |= self.make_room()?;
        Ok(worked)
    }

    /// Groups that may have a large run. The journal must first sync the entries that they have applied.
    fn ask_for_due(&self) -> bool {
        if self.engine.journal.bytes() <= self.engine.config.journal_bytes_kept {
            return false;
        }
        let due = self
            .engine
            .sealer_queue
            .take_all(SealerTask::Seal)
            .into_iter();
        let logs = due.filter_map(|id| self.engine.sealed_log(id)).collect();
        self.engine.ask_after_sync(SealerTask::SealNow, logs)
    }

    /// Seals one run of the next group whose run is large or complete.
    fn seal_ready(&mut self) -> Result<bool, StorageError> {
        let sealer_queue = Arc::clone(&self.engine.sealer_queue);
        let Some(id) = sealer_queue.take_one(SealerTask::SealNow) else {
            return Ok(false);
        };
        let Some(log) = self.engine.sealed_log(id) else {
            return Ok(true);
        };
        let sealed = self.gather(&log, Demand::Worthwhile).and_then(|gathered| {
            let Some(gathered) = gathered else {
                return Ok(false);
            };
            match gathered {
                Gathered::Large(run) => self.write_segment(&log, run)?,
                Gathered::Small(run) => {
                    self.add_leftovers(&log, &run)?;
                    self.finish_leftovers()?;
                }
            }
            Ok(true)
        });
        // A failed run is tried again. After a success, the group may have another run.
        if !matches!(sealed, Ok(false)) {
            sealer_queue.ask(SealerTask::SealNow, id);
        }
        sealed.map(|_| true)
    }

    /// Without a spare file, the writer allocates its next file itself. So this may fail on a full disk.
    fn prepare_spare(&mut self) {
        let prepared = self.engine.journal.prepare_spare();
        let lacked_spare = std::mem::replace(&mut self.lacks_spare, prepared.is_err());
        if let Err(error) = prepared
            && !lacked_spare
        {
            tracing::warn!(
                error = %error.chain(),
                "cannot allocate a spare journal file; trying again later"
            );
        }
    }

    /// Deletes spare journal files: as many as needed to reach the reserve of free disk space, and those that are
    /// not used.
    fn release_spares(&mut self, now: Duration) {
        let Engine { journal, space, .. } = &*self.engine;
        let mut given = journal.free_spares(space.missing_bytes());
        if given.is_ok() && now >= self.last_look_at_spares + SPARES_INTERVAL {
            self.last_look_at_spares = now;
            given = journal.shrink_spares();
        }
        match given {
            Ok(0) => {}
            Ok(_) => space.look(),
            Err(error) => {
                tracing::warn!(error = %error.chain(), "cannot delete a spare journal file");
            }
        }
    }

    fn on_failure(&self, error: &StorageError) {
        metrics::counter!("flotilla_storage_seal_failures_total").increment(1);
        match error {
            StorageError::Journal(_) | StorageError::Corrupt(_) => self.engine.fail(error),
            StorageError::Closed => {}
            _ => {
                let now = self.engine.clock.now();
                if self.engine.sealing_failures.note(error, now) {
                    tracing::warn!(error = %error.chain(), "cannot move log entries from the journal to segments; trying again");
                }
            }
        }
    }

    fn report_periodically(&mut self) {
        let now = self.engine.clock.now();
        if self
            .last_report
            .is_some_and(|last| now < last + REPORT_INTERVAL)
        {
            return;
        }
        self.last_report = Some(now);
        self.may_release = true;
        self.engine.recent_reads.expire(now);
        self.engine.space.look();
        self.release_spares(now);
        self.engine.space.restore_ballast();
        let journal = &self.engine.journal;
        self.engine.pressure.observe_journal(journal.bytes());
        self.engine.pressure.observe_index(journal.index_bytes());
        let usage = self.engine.usage();
        usage.publish();
        self.measure_dead_space(&usage);
        let stalled = self.engine.stalled_for();
        metrics::gauge!("flotilla_storage_stalled_seconds").set(stalled.as_secs_f64());
        let slow = self.engine.journal.slow_for();
        metrics::gauge!("flotilla_storage_slow_seconds").set(slow.as_secs_f64());
        let failing_for = self.engine.sealing_trouble();
        let failing_for = failing_for.map_or(Duration::ZERO, |sealing_failures| {
            sealing_failures.failing_for
        });
        metrics::gauge!("flotilla_storage_sealing_failing_seconds").set(failing_for.as_secs_f64());
    }
}
