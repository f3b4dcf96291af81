//! Logs that this node was paused or got too little processor time. Its peers see only that it is late.

use std::time::Duration;

use tokio::time::Instant;

/// The delays of this long are added up, and logged at most once.
const WINDOW: Duration = Duration::from_secs(10);
/// A single delay of this length is a pause.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// A node is starved if the delays of a window add up to this.
const STARVED_MIN: Duration = Duration::from_secs(5);

pub(super) struct Pauses {
    begun_at: Instant,
    total: Duration,
    is_logged: bool,
}

impl Pauses {
    pub(super) fn new() -> Self {
        Self {
            begun_at: Instant::now(),
            total: Duration::ZERO,
            is_logged: false,
        }
    }

    /// Records by how much a timer was late.
    pub(super) fn note_delay(&mut self, delay: Duration) {
        if self.begun_at.elapsed() > WINDOW {
            *self = Self::new();
        }
        self.total += delay;
        if self.is_logged || (delay < PAUSE_MIN && self.total < STARVED_MIN) {
            return;
        }
        self.is_logged = true;
        tracing::warn!(
            delay_ms = delay.as_millis() as u64,
            recent_delays_ms = self.total.as_millis() as u64,
            "this node was paused or gets too little processor time, so others may replace its leaders: check its CPU limit, \
             swapping, and the load of the machine"
        );
    }
}
