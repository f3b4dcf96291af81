//! Tells from the times of the rounds that this node was paused. It has then not read what its leaders have sent.

use std::time::Duration;

use tokio::time::Instant;

/// Rounds are at most one heartbeat interval apart. A gap of more than this many is a pause.
const PAUSE_HEARTBEATS: u32 = 2;
/// A leader that has lost its majority sends heartbeats again within one interval after the responses to its pings.
const CATCH_UP_HEARTBEATS: u32 = 2;

pub(super) struct RoundClock {
    heartbeat: Duration,
    last_round_at: Instant,
    caught_up_at: Instant,
}

impl RoundClock {
    pub(super) const fn new(now: Instant, heartbeat: Duration) -> Self {
        Self {
            heartbeat,
            last_round_at: now,
            caught_up_at: now,
        }
    }

    /// Returns the time by which the node hears every working leader after its last pause.
    pub(super) fn note_round(&mut self, now: Instant) -> Instant {
        if now - self.last_round_at > PAUSE_HEARTBEATS * self.heartbeat {
            self.caught_up_at = now + CATCH_UP_HEARTBEATS * self.heartbeat;
        }
        self.last_round_at = now;
        self.caught_up_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pause_gives_leaders_more_time() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut clock = RoundClock::new(start, Duration::from_millis(100));

        assert_eq!(clock.note_round(at(100)), start);
        assert_eq!(clock.note_round(at(290)), start);
        assert_eq!(clock.note_round(at(1_500)), at(1_700));
        assert_eq!(clock.note_round(at(1_600)), at(1_700));
    }
}
