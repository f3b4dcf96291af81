//! The clocks of the other nodes, measured with pings.
//!
//! A ping contains the time at which it was sent. The measured difference includes the transmission time. This
//! error is small compared with the clock errors that must be detected.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flotilla_types::{NodeId, Timestamp};
use parking_lot::Mutex;
use tokio::time::Instant;

/// Measurements older than this are ignored.
const MEMORY: Duration = Duration::from_secs(5);

/// Returns the time of day.
pub type WallClock = Box<dyn Fn() -> Timestamp + Send + Sync>;

/// The clock of this node, and its differences to the clocks of the peers.
#[derive(Default)]
pub(crate) struct Clocks {
    own: OnceLock<WallClock>,
    /// For each peer, how many milliseconds its clock is ahead of the clock of this node, and when this was
    /// measured.
    ahead: Mutex<BTreeMap<NodeId, (i64, Instant)>>,
    is_off: AtomicBool,
}

impl Clocks {
    /// Sets the clock whose time is sent in pings.
    pub(crate) fn set_own(&self, clock: WallClock) {
        // The clock is set once per node.
        let _ = self.own.set(clock);
    }

    /// The body of a ping. It is empty until the clock is set.
    pub(crate) fn ping(&self) -> Bytes {
        self.own.get().map_or_else(Bytes::new, |clock| {
            Bytes::copy_from_slice(&clock().as_millis().to_be_bytes())
        })
    }

    /// Records the time in a ping. Pings of earlier releases contain no time.
    pub(crate) fn on_ping(&self, peer: NodeId, body: &[u8]) {
        let theirs = body.try_into().map(i64::from_be_bytes);
        if let (Some(clock), Ok(theirs)) = (self.own.get(), theirs) {
            let ahead_ms = theirs.saturating_sub(clock().as_millis());
            self.ahead.lock().insert(peer, (ahead_ms, Instant::now()));
        }
    }

    /// How many milliseconds the clock of each peer is ahead of the clock of this node. Contains only recent
    /// measurements.
    pub(crate) fn ahead(&self) -> BTreeMap<NodeId, i64> {
        let mut ahead = self.ahead.lock();
        ahead.retain(|_, (_, heard_at)| heard_at.elapsed() < MEMORY);
        ahead.iter().map(|(peer, (ms, _))| (*peer, *ms)).collect()
    }

    /// Whether the other nodes agree on a different time than the clock of this node.
    pub(crate) fn is_off(&self) -> bool {
        self.is_off.load(Ordering::Relaxed)
    }

    pub(crate) fn set_off(&self, is_off: bool) {
        self.is_off.store(is_off, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId::new(2);

    fn clocks(now_ms: i64) -> Clocks {
        let clocks = Clocks::default();
        clocks.set_own(Box::new(move || Timestamp::from_millis(now_ms)));
        clocks
    }

    #[tokio::test(start_paused = true)]
    async fn ping_reports_the_clock_offset_until_it_expires() {
        let here = clocks(1_000);
        here.on_ping(PEER, &clocks(91_000).ping());
        assert_eq!(here.ahead(), BTreeMap::from([(PEER, 90_000)]));
        tokio::time::advance(MEMORY).await;
        assert!(here.ahead().is_empty());
    }

    #[test]
    fn ping_without_a_time_reports_no_clock_offset() {
        let here = clocks(1_000);
        here.on_ping(PEER, &Clocks::default().ping());
        assert!(here.ahead().is_empty());
    }
}
