//! The sealer: moves entries that never change again out of the journal, and gives the space of deleted entries back.
//!
//! ```text
//!   a group has a large run ──(journal sync)──► a segment of its own
//!   journal over its limit  ──(journal sync)──► a round: the runs of many groups in a few shared segments
//!   purge, removal, reset   ──(journal sync)──► dead files are deleted, partly dead ones are rewritten
//! ```
//!
//! A run is durable in its new location, and listed there, before the old one releases it. After a crash at any
//! point, each entry is in one location or, with the same bytes, in two. One thread does all of this in steps, so only
//! a reset can change the pieces of a group during a step.
//!
//! A failure here never stops the node, because no data is lost if sealing fails: the sealer logs the failure,
//! pauses and tries again. Only damage to the journal is fatal.

mod cleaning;
mod erasure;
mod housekeeping;
mod leftover_collector;
mod pacer;
mod pending;
mod release;
mod rewrite_plan;
mod rewriter;
mod round;
mod run;
mod segment_builder;
mod separate;
mod shared;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use self::erasure::Erasure;
use self::housekeeping::Housekeeping;
use self::leftover_collector::LeftoverCollector;
use self::pacer::Pacer;
use self::release::Release;
use self::rewriter::Rewriter;
use self::round::Round;
use crate::engine::Engine;
use crate::error::StorageError;
use crate::sealer_queue::SealerTask;
use crate::stored::write_version;
use crate::tables::values::SHARED_FORMAT_VERSION;

/// Interval at which the sealer checks for work if it is not notified.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Pause after a failure, such as a full disk.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Sealer {
    engine: Arc<Engine>,
    layout: Layout,
    pacer: Pacer,
    round: Round,
    release: Release,
    rewriter: Rewriter,
    collector: LeftoverCollector,
    erasure: Erasure,
    housekeeping: Housekeeping,
}

/// How new runs are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    /// As releases up to 0.3.0 can read them.
    Separate,
    Shared,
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
        // Before the store is handed out, only the version of the directory can have set this.
        let layout = if engine.may_share_segments.load(Ordering::Relaxed) {
            Layout::Shared
        } else {
            Layout::Separate
        };
        Self {
            layout,
            pacer: Pacer::default(),
            round: Round::Idle,
            release: Release::Due,
            rewriter: Rewriter::default(),
            collector: LeftoverCollector::new(&engine),
            erasure: Erasure::load(&engine),
            housekeeping: Housekeeping::new(&engine),
            engine,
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
                Outcome::Idle => sealer_queue.wait(self.pacer.idle_time(&engine, POLL_INTERVAL)),
                Outcome::Failed => sealer_queue.pause(RETRY_DELAY),
            }
        }
    }

    /// Does a limited amount of each kind of work, about one file. Returns true if there may be more.
    pub(crate) fn seal_once(&mut self) -> bool {
        self.step() == Outcome::Worked
    }

    fn step(&mut self) -> Outcome {
        if self.housekeeping.run_if_due(&self.engine) {
            self.release.set_due();
        }
        let worked = self.work();
        if worked.is_ok() {
            // The failed operation was repeated: it stays queued until it succeeds.
            self.engine.sealing_failures.end();
        }
        match worked {
            Ok(true) => Outcome::Worked,
            Ok(false) => Outcome::Idle,
            Err(error) => {
                self.on_failure(&error);
                Outcome::Failed
            }
        }
    }

    fn work(&mut self) -> Result<bool, StorageError> {
        let changed = self.change_tables();
        // Journal files are recycled even if the tables accept no writes, as on a full disk: this frees space.
        let released = self.release_journal_files()?;
        self.housekeeping.prepare_spare(&self.engine);
        Ok(changed? || released)
    }

    /// Space is freed first. If purged data could not be deleted, no new segment may be written after it.
    fn change_tables(&mut self) -> Result<bool, StorageError> {
        let mut worked = cleaning::clean(&self.engine, &mut self.collector)?;
        if worked {
            self.release.set_due();
        }
        if self.pacer.allows_rewriting(&self.engine) {
            if self.layout == Layout::Shared {
                worked |= self.rewriter.step(&self.engine, &mut self.pacer);
            }
            worked |= self.collector.step(&self.engine, &mut self.pacer);
        }
        self.update_layout()?;
        worked |= self.ask_for_large_runs();
        worked |= self.seal_large_run()?;
        worked |= self.advance_round()?;
        Ok(worked)
    }

    fn update_layout(&mut self) -> Result<(), StorageError> {
        if self.layout == Layout::Separate && self.engine.may_share_segments.load(Ordering::Relaxed)
        {
            run::check_room(&self.engine, 0)?;
            write_version(self.engine.tables.as_ref(), SHARED_FORMAT_VERSION)?;
            self.layout = Layout::Shared;
        }
        Ok(())
    }

    /// Groups that may have a large run. The journal must first sync the entries that they have applied.
    fn ask_for_large_runs(&self) -> bool {
        let engine = &self.engine;
        if engine.journal.bytes() <= engine.config.journal_bytes_kept {
            return false;
        }
        let due = engine.sealer_queue.take_all(SealerTask::Seal);
        let logs = due.into_iter().filter_map(|id| engine.sealed_log(id));
        engine.ask_after_sync(SealerTask::SealNow, logs.collect())
    }

    fn seal_large_run(&mut self) -> Result<bool, StorageError> {
        let engine = &self.engine;
        let Some(id) = engine.sealer_queue.take_one(SealerTask::SealNow) else {
            return Ok(false);
        };
        let Some(log) = engine.sealed_log(id) else {
            return Ok(true);
        };
        let sealed = match self.layout {
            Layout::Separate => separate::seal_large_run(engine, &mut self.pacer, &log),
            Layout::Shared => shared::seal_large_run(engine, &mut self.pacer, &log),
        };
        // A failed run is tried again. After a success, the group may have another run.
        if !matches!(sealed, Ok(false)) {
            engine.sealer_queue.ask(SealerTask::SealNow, id);
        }
        if sealed? {
            self.release.set_due();
        }
        Ok(true)
    }

    fn advance_round(&mut self) -> Result<bool, StorageError> {
        let engine = &self.engine;
        if !engine.sealer_queue.is_waiting(SealerTask::MakeRoom) {
            let kept_from = self.erasure.first_kept_file(engine);
            return Ok(self
                .round
                .begin_if_needed(engine, &mut self.release, kept_from));
        }
        let has_sealed = match self.layout {
            Layout::Separate => separate::seal_part_of_round(engine, &mut self.pacer)?,
            Layout::Shared => {
                shared::seal_part_of_round(engine, &mut self.pacer, &mut self.rewriter)?
            }
        };
        if has_sealed {
            self.round = Round::Sealing;
        }
        if !engine.sealer_queue.is_waiting(SealerTask::MakeRoom) {
            self.round.end(engine.clock.now());
        }
        self.release.set_due();
        Ok(true)
    }

    fn release_journal_files(&mut self) -> Result<bool, StorageError> {
        let engine = &self.engine;
        let mut worked = self.release.recycle(engine)?;
        if !self.release.is_in_progress() {
            worked |= self
                .erasure
                .step(engine, &mut self.rewriter, &mut self.collector);
        }
        let kept_from = self.erasure.first_kept_file(engine);
        worked |= self
            .release
            .request_if_due(engine, || self.round.copy_bytes_max(engine, kept_from));
        Ok(worked)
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
}
