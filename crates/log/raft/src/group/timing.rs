//! The timeouts between nodes. They grow with the measured round trips and writes, so that slow links, slow disks and overloaded
//! nodes make a cluster slow, but do not stop it.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_types::NodeId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::config::RaftConfig;

/// After the round trips have become shorter, the estimate halves within this time.
const HALF_LIFE: Duration = Duration::from_secs(2);
/// A delay counts when all responses of this long have it.
const WINDOW: Duration = Duration::from_millis(300);
/// A peer that has been silent for this long, plus two round trips, has no round trip.
const MEMORY: Duration = Duration::from_secs(2);
/// A disk that is slower than this hangs, and nobody waits for it.
const WRITE_DELAY_MAX: Duration = Duration::from_secs(5);

/// Shared by all groups of a node.
pub(crate) struct Timing {
    pub(crate) config: RaftConfig,
    round_trips: Mutex<BTreeMap<NodeId, RoundTrip>>,
    /// Of this node, and of the peers that have just reported. Empty if no disk is slow.
    write_delays: Mutex<BTreeMap<NodeId, Duration>>,
}

struct RoundTrip {
    /// When the current window of responses began, and its shortest round trip.
    window: (Instant, Duration),
    estimate: Duration,
    measured_at: Instant,
    /// Since when the peer has never been silent for long enough to replace a leader on this node.
    steady_since: Instant,
}

impl Timing {
    pub(crate) fn new(config: RaftConfig) -> Self {
        Self {
            config,
            round_trips: Mutex::default(),
            write_delays: Mutex::default(),
        }
    }

    /// Records the response to a ping. Only the shortest round trip of each window counts: after a pause of either node, many late
    /// responses arrive together, and the next one is on time.
    pub(crate) fn note_response(&self, peer: NodeId, sent_at: Instant) {
        let now = Instant::now();
        let sample = now - sent_at;
        let mut round_trips = self.round_trips.lock();
        let known = round_trips.entry(peer).or_insert(RoundTrip {
            window: (now, sample),
            estimate: Duration::ZERO,
            measured_at: now,
            steady_since: now,
        });
        if now - known.measured_at >= self.config.silence_timeout() {
            known.steady_since = now;
        }
        let (begun_at, shortest) = known.window;
        let shortest = shortest.min(sample);
        known.measured_at = now;
        if now - begun_at < WINDOW {
            known.window = (begun_at, shortest);
            return;
        }
        let half_lives = (now - begun_at).div_duration_f64(HALF_LIFE);
        let decayed = known.estimate.mul_f64(0.5_f64.powf(half_lives));
        known.estimate = decayed.max(shortest);
        known.window = (now, sample);
    }

    /// Whether a peer responds to pings, and has done so without a pause since that time.
    pub(crate) fn is_steady_since(&self, peer: NodeId, time: Instant) -> bool {
        let round_trips = self.round_trips.lock();
        round_trips.get(&peer).is_some_and(|known| {
            known.steady_since <= time
                && known.measured_at.elapsed() < self.config.silence_timeout() / 2
        })
    }

    /// The round trip to a peer. Zero if it does not respond.
    pub(crate) fn round_trip(&self, peer: NodeId) -> Duration {
        let round_trips = self.round_trips.lock();
        let known = round_trips.get(&peer);
        known.and_then(RoundTrip::current).unwrap_or_default()
    }

    /// The round trip to the nearest peer. Zero if none responds.
    pub(crate) fn shortest_round_trip(&self) -> Duration {
        let round_trips = self.round_trips.lock();
        let known = round_trips.values().filter_map(RoundTrip::current);
        known.min().unwrap_or_default()
    }

    /// The time in which this node gets responses from a majority of these voters. One slow node does not add to it, so the
    /// others replace it if it leads.
    pub(crate) fn majority_round_trip(&self, voters: &[NodeId]) -> Duration {
        let round_trips = self.round_trips.lock();
        let mut known: Vec<_> = voters
            .iter()
            .filter_map(|voter| round_trips.get(voter)?.current())
            .collect();
        known.sort_unstable();
        known.truncate(voters.len() / 2);
        known.last().copied().unwrap_or_default()
    }

    pub(crate) fn set_write_delays(&self, delays: impl Iterator<Item = (NodeId, Duration)>) {
        let mut delays: BTreeMap<_, _> = delays.collect();
        if delays.values().all(Duration::is_zero) {
            delays.clear();
        }
        *self.write_delays.lock() = delays;
    }

    /// By how much slow disks delay a write to a majority of these voters. One slow disk does not, if the others are a majority.
    pub(crate) fn majority_write_delay(&self, voters: &[NodeId]) -> Duration {
        let delays = self.write_delays.lock();
        let known = voters.iter().filter_map(|voter| delays.get(voter));
        let mut known: Vec<_> = known.copied().collect();
        known.sort_unstable();
        let needed = known.get(voters.len() / 2).copied();
        needed.unwrap_or_default().min(WRITE_DELAY_MAX)
    }

    /// The timeout of an exchange with any peer, which may include connecting and replication. `usual` suits a fast network.
    pub(crate) fn extend(&self, usual: Duration) -> Duration {
        let round_trips = self.round_trips.lock();
        let longest = round_trips.values().filter_map(RoundTrip::current).max();
        usual + 4 * longest.unwrap_or_default()
    }
}

impl RoundTrip {
    fn current(&self) -> Option<Duration> {
        let is_recent = self.measured_at.elapsed() < MEMORY + 2 * self.estimate;
        is_recent.then_some(self.estimate)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const VOTERS: [NodeId; 3] = [NodeId::new(1), NodeId::new(2), NodeId::new(3)];
    const SECOND: Duration = Duration::from_secs(1);

    async fn ping(timing: &Timing, peers: &[NodeId], round_trip: Duration) {
        let sent_at = Instant::now();
        advance(round_trip).await;
        for peer in peers {
            timing.note_response(*peer, sent_at);
        }
    }

    #[test]
    fn slow_disk_counts_only_if_the_majority_needs_it() {
        let delay_with = |seconds: &[u32]| {
            let timing = Timing::new(RaftConfig::default());
            let delays = seconds.iter().map(|seconds| *seconds * SECOND);
            timing.set_write_delays(VOTERS.into_iter().zip(delays));
            timing.majority_write_delay(&VOTERS)
        };
        assert_eq!(delay_with(&[0, 0, 3]), Duration::ZERO);
        assert_eq!(delay_with(&[0, 2, 3]), 2 * SECOND);
        assert_eq!(delay_with(&[0, 3]), 3 * SECOND);
    }

    #[tokio::test(start_paused = true)]
    async fn estimate_follows_lasting_delays_but_not_a_pause() {
        let timing = Timing::new(RaftConfig::default());
        ping(&timing, &VOTERS[1..], 4 * SECOND).await;
        assert_eq!(timing.majority_round_trip(&VOTERS), Duration::ZERO);
        ping(&timing, &VOTERS[1..], SECOND).await;
        assert_eq!(timing.majority_round_trip(&VOTERS), SECOND);
        assert_eq!(timing.extend(SECOND), 5 * SECOND);
        for _ in 0..200 {
            ping(&timing, &VOTERS[1..], SECOND / 10).await;
        }
        assert_eq!(timing.majority_round_trip(&VOTERS), SECOND / 10);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_node_counts_only_if_the_majority_needs_it() {
        let timing = Timing::new(RaftConfig::default());
        for _ in 0..3 {
            ping(&timing, &[VOTERS[1]], SECOND).await;
            ping(&timing, &[VOTERS[2]], Duration::ZERO).await;
        }
        assert_eq!(timing.majority_round_trip(&VOTERS), Duration::ZERO);
        for _ in 0..3 {
            ping(&timing, &[VOTERS[1]], SECOND).await;
        }
        assert_eq!(timing.majority_round_trip(&VOTERS), SECOND);
    }
}
