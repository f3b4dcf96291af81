//! The scrub: slowly reads all stored data, so that damage is found while other replicas can still repair it.
//!
//! A start of the node first completes the pass that was interrupted, if there is one, and then begins a new one. Data
//! in the page cache is checked there. Data that was not read for a long time, where damage remains unnoticed, is read
//! from the disk.
//!
//! Damage to the stored entries of a group is reported for this group. Damage to the journal stops the node.

mod bookmark;
mod pass;

use std::sync::Arc;
use std::time::Duration;

use self::bookmark::Bookmark;
use self::pass::Pass;
use crate::engine::Engine;

/// Pause after the tables could not be read at all.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Interval at which the thread checks whether it must stop.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct Scrub {
    engine: Arc<Engine>,
    /// `None` between two passes.
    pass: Option<Pass>,
    bookmark: Bookmark,
    /// The earliest time for the start of the next pass.
    next_pass: Duration,
    /// When the current pass should be complete.
    deadline: Duration,
    /// The time of the next read.
    next_read: Duration,
}

impl Scrub {
    pub(crate) fn new(engine: Arc<Engine>) -> Self {
        let bookmark = Bookmark::load(&engine);
        let interrupted = bookmark.position();
        Self {
            pass: interrupted.map(|position| Pass::resume(&engine, position)),
            deadline: engine
                .clock
                .now()
                .saturating_add(engine.config.scrub_interval),
            engine,
            bookmark,
            next_pass: Duration::ZERO,
            next_read: Duration::ZERO,
        }
    }

    /// Runs until the store is closed, unless the scrub is turned off.
    pub(crate) fn run(mut self) {
        let engine = Arc::clone(&self.engine);
        while engine.config.scrub_bytes_per_second > 0 && !engine.sealer_queue.is_stopped() {
            if !self.run_once() {
                let wait = self.next_read.saturating_sub(engine.clock.now());
                engine.sealer_queue.pause(wait.min(POLL_INTERVAL));
            }
        }
    }

    /// Reads the next part if it is due. Returns false if it is not due.
    pub(crate) fn run_once(&mut self) -> bool {
        let rate = self.engine.config.scrub_bytes_per_second;
        let now = self.engine.clock.now();
        if rate == 0 || now < self.next_read {
            return false;
        }
        let Some(pass) = &mut self.pass else {
            self.engine.scrub.begin_pass();
            self.pass = Some(Pass::begin(&self.engine));
            self.next_pass = now.saturating_add(self.engine.config.scrub_interval);
            self.deadline = self.next_pass;
            return true;
        };
        let overdue = metrics::gauge!("flotilla_storage_scrub_overdue_seconds");
        overdue.set(now.saturating_sub(self.deadline));
        match pass.advance(&self.engine) {
            Ok(Some(bytes)) => {
                self.engine.scrub.count(bytes);
                self.bookmark.advance(&self.engine, pass.position(), bytes);
                let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(rate);
                let pause = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
                self.next_read = now.saturating_add(pause);
            }
            Ok(None) => {
                self.engine.scrub.end_pass();
                overdue.set(0);
                self.pass = None;
                self.bookmark.remove(&self.engine);
                self.next_read = self.next_pass;
                tracing::info!("the scrub has ended a pass");
            }
            // Fatal errors were already reported where they occurred.
            Err(error) => {
                tracing::warn!(error = %error.chain(), "the scrub cannot read stored data; trying again later");
                self.next_read = now.saturating_add(RETRY_DELAY);
            }
        }
        true
    }
}
