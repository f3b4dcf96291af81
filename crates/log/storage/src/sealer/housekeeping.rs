//! The periodic work of the sealer's thread: spare journal files, measurements and metrics.

use std::time::Duration;

use flotilla_types::ErrorChain;

use crate::engine::Engine;
use crate::health::dead_space::DeadSpace;

/// Interval at which the free space is measured and statistics are published.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which unneeded spare journal files are deleted.
const SPARES_INTERVAL: Duration = Duration::from_secs(10);
/// Interval at which a journal with its own directory is marked as belonging to the data directory.
const STAMP_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Housekeeping {
    next_report: Duration,
    next_look_at_spares: Duration,
    next_stamp: Duration,
    /// Failed attempts in a row to allocate a spare journal file.
    failed_allocations: u64,
}

impl Housekeeping {
    pub(super) fn new(engine: &Engine) -> Self {
        Self {
            next_report: Duration::ZERO,
            next_look_at_spares: engine.clock.now() + SPARES_INTERVAL,
            next_stamp: engine.clock.now() + STAMP_INTERVAL,
            failed_allocations: 0,
        }
    }

    /// Returns whether it was due.
    pub(super) fn run_if_due(&mut self, engine: &Engine) -> bool {
        let now = engine.clock.now();
        if now < self.next_report {
            return false;
        }
        self.next_report = now + REPORT_INTERVAL;
        engine.recent_reads.expire(now);
        engine.space.look();
        self.release_spares(engine, now);
        engine.space.restore_ballast();
        engine.pressure.observe_journal(engine.journal.bytes());
        engine.pressure.observe_index(engine.journal.index_bytes());
        if now >= self.next_stamp {
            self.next_stamp = now + STAMP_INTERVAL;
            if let Err(error) = engine.volumes.renew() {
                tracing::warn!(%error, "cannot mark the journal as belonging to the data directory; trying again later");
            }
        }
        report(engine);
        true
    }

    /// Without a spare file, the writer allocates its next file itself. So this may fail on a full disk.
    pub(super) fn prepare_spare(&mut self, engine: &Engine) {
        let Err(error) = engine.journal.prepare_spare() else {
            self.failed_allocations = 0;
            return;
        };
        self.failed_allocations += 1;
        if self.failed_allocations == 1 {
            tracing::warn!(error = %error.chain(), "cannot allocate a spare journal file; trying again later");
        }
    }

    /// Deletes spare journal files: as many as needed to reach the reserve of free disk space, and those that are
    /// not used.
    fn release_spares(&mut self, engine: &Engine, now: Duration) {
        let mut given = engine
            .journal
            .free_spares(engine.space.missing_journal_bytes());
        if given.is_ok() && now >= self.next_look_at_spares {
            self.next_look_at_spares = now + SPARES_INTERVAL;
            given = engine.journal.shrink_spares();
        }
        match engine.journal.free_deleted_spares().and(given) {
            Ok(0) => {}
            Ok(_) => engine.space.look(),
            Err(error) => {
                tracing::warn!(error = %error.chain(), "cannot delete a spare journal file")
            }
        }
    }
}

fn report(engine: &Engine) {
    let usage = engine.usage();
    usage.publish();
    match engine.tables.leftover_file_bytes() {
        Ok(file_bytes) => {
            let space = DeadSpace::new(&usage, file_bytes);
            metrics::gauge!("flotilla_storage_dead_bytes").set(space.dead_bytes as f64);
            *engine.dead_space.lock() = space;
        }
        Err(error) => {
            tracing::warn!(error = %ErrorChain(&error), "cannot measure the dead space in shared files");
        }
    }
    metrics::gauge!("flotilla_storage_erasure_overdue_seconds").set(*engine.erasure_delay.lock());
    metrics::gauge!("flotilla_storage_stalled_seconds").set(engine.stalled_for());
    metrics::gauge!("flotilla_storage_slow_seconds").set(engine.journal.slow_for());
    let failing_for = engine
        .sealing_trouble()
        .map_or(Duration::ZERO, |trouble| trouble.failing_for);
    metrics::gauge!("flotilla_storage_sealing_failing_seconds").set(failing_for);
}
