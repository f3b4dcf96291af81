//! Pauses the sealer, so that producers and consumers have priority.
//!
//! The replicas of a partition reach the size limit of their journals at the same time. Without pauses inside a segment, all
//! of them would then use a core and the disk for as long as the segment takes, and every record would wait.

use std::time::Duration;

use crate::engine::Engine;
use crate::health::write_pressure::WritePressure;

/// Inside a segment, the sealer works at least this long between two pauses.
const BURST_MIN: Duration = Duration::from_millis(1);
/// Maximum pause inside a segment. The tables cannot be reopened, and no journal file is released, before its end.
const DELAY_MAX: Duration = Duration::from_millis(10);
/// How many times longer than the work a pause inside a segment is, while the journal is far from its limit.
const RELAXED_RATIO: u32 = 3;
/// The average rate of rewriting, unless the disk is almost full.
const REWRITE_BYTES_PER_SECOND: u64 = 64 << 20;

/// Never pauses before [`Pacer::begin`] was called, so a stepped sealer does not wait.
#[derive(Default)]
pub(super) struct Pacer {
    working_since: Option<Duration>,
    next_rewrite: Duration,
}

impl Pacer {
    pub(super) fn begin(&mut self, engine: &Engine) {
        self.working_since = Some(engine.clock.now());
    }

    /// Called after each part of a segment.
    pub(super) fn pause_in_segment(&mut self, engine: &Engine) {
        let worked = self.worked(engine);
        if worked >= BURST_MIN && engine.pressure.present() == WritePressure::None {
            engine
                .sealer_queue
                .pause((worked * pause_ratio(engine)).min(DELAY_MAX));
            self.begin(engine);
        }
    }

    /// Pauses as long as the sealer has worked since its last pause, unless it must hurry.
    pub(super) fn pause_after_step(&self, engine: &Engine) {
        if pause_ratio(engine) > 0 {
            engine.sealer_queue.pause(self.worked(engine));
        }
    }

    /// Rewriting keeps to its rate and waits while producers wait for the sealer, unless they wait for its space.
    pub(super) fn allows_rewriting(&self, engine: &Engine) -> bool {
        let is_due = engine.clock.now() >= self.next_rewrite;
        engine.space.missing_bytes() > 0
            || (is_due && engine.pressure.present() == WritePressure::None)
    }

    pub(super) fn count_rewrite(&mut self, started: Duration, bytes: u64) {
        let millis = bytes * 1_000 / REWRITE_BYTES_PER_SECOND;
        self.next_rewrite = started + Duration::from_millis(millis);
    }

    /// How long a sealer without work waits.
    pub(super) fn idle_time(&self, engine: &Engine, longest: Duration) -> Duration {
        let until_rewrite = self.next_rewrite.checked_sub(engine.clock.now());
        until_rewrite.map_or(longest, |time| time.min(longest))
    }

    fn worked(&self, engine: &Engine) -> Duration {
        let since = self.working_since;
        since.map_or(Duration::ZERO, |since| {
            engine.clock.now().saturating_sub(since)
        })
    }
}

/// The pauses become shorter while the journal grows, and end well below its limit.
fn pause_ratio(engine: &Engine) -> u32 {
    let kept = engine.config.journal_bytes_kept;
    let hurry = kept.midpoint(engine.config.journal_bytes_max);
    let bytes = engine.journal.bytes();
    if bytes >= hurry {
        0
    } else if bytes >= kept.midpoint(hurry) {
        1
    } else {
        RELAXED_RATIO
    }
}
