//! Requests for a recovery point, to the writer on this node.

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// Connects the writer on this node with those who wait for it.
pub(crate) struct PointRequests {
    wanted: Notify,
    /// When the last round that has ended began, and whether it has written a recovery point.
    ended: watch::Sender<(Instant, bool)>,
}

impl PointRequests {
    pub(super) fn new() -> Self {
        Self {
            wanted: Notify::new(),
            ended: watch::Sender::new((Instant::now(), false)),
        }
    }

    /// Makes the next round begin at once.
    pub(crate) fn hurry(&self) {
        self.wanted.notify_one();
    }

    /// Waits for a round that begins from now on. Returns whether it has written a recovery point.
    pub(crate) async fn next_round(&self) -> bool {
        let asked_at = Instant::now();
        self.hurry();
        let mut ended = self.ended.subscribe();
        let round = ended.wait_for(|(begun_at, _)| *begun_at >= asked_at).await;
        round.is_ok_and(|round| round.1)
    }

    pub(crate) async fn until_wanted(&self) {
        self.wanted.notified().await;
    }

    pub(crate) fn note_round(&self, begun_at: Instant, is_saved: bool) {
        self.ended.send_replace((begun_at, is_saved));
    }
}
