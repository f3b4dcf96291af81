//! The simulated time and the randomness of one run.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::time::Duration;

use flotilla_client::Timestamp;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;

/// The cluster time at which a run starts.
pub(super) const START_MS: i64 = 1_700_000_000_000;
/// No fault begins after this time, and all workers accept their messages.
pub(super) const FAULTS_END_MS: u64 = 15_000;

#[derive(Clone, Copy)]
pub(super) struct Timeline {
    seed: u64,
    started: Instant,
}

impl Timeline {
    pub(super) fn start(seed: u64) -> Self {
        let started = Instant::now();
        Self { seed, started }
    }

    pub(super) fn now_ms(self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    pub(super) fn timestamp(self) -> Timestamp {
        Timestamp::from_millis(START_MS + self.now_ms() as i64)
    }

    pub(super) fn has_faults(self) -> bool {
        self.now_ms() < FAULTS_END_MS
    }

    /// The numbers depend on the seed, the purpose and the time, but not on the order of the tasks within a millisecond.
    pub(super) fn random(self, purpose: impl Hash) -> SmallRng {
        let mut hasher = DefaultHasher::new();
        (self.seed, purpose, self.now_ms()).hash(&mut hasher);
        SmallRng::seed_from_u64(hasher.finish())
    }

    /// Waits for a few milliseconds. While there are faults, one call in ten waits for a time in `slow_ms`.
    pub(super) async fn latency(self, purpose: impl Hash, slow_ms: Range<u64>) {
        let mut random = self.random(purpose);
        let is_slow = self.has_faults() && random.random_bool(0.1);
        wait_ms(random.random_range(if is_slow { slow_ms } else { 1..15 })).await;
    }
}

pub(super) async fn wait_ms(ms: u64) {
    // The clock is paused, so this takes no real time.
    tokio::time::sleep(Duration::from_millis(ms)).await;
}
