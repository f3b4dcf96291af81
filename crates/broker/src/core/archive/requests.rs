//! Requests for a recovery point, to the writer on this node.

use std::collections::BTreeSet;

use flotilla_protocol::internal::v1::SavePointResponse;
use flotilla_types::TopicId;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// Connects the writer on this node with those who wait for it.
pub(crate) struct PointRequests {
    wanted: Notify,
    /// When the last round that has ended began, and whether it has written a recovery point.
    ended: watch::Sender<(Instant, SavePointResponse)>,
    /// When the round of the last recovery point began, and the topics of which that point has all records.
    saved: watch::Sender<(Instant, BTreeSet<TopicId>)>,
}

impl PointRequests {
    pub(super) fn new() -> Self {
        Self {
            wanted: Notify::new(),
            ended: watch::Sender::new((Instant::now(), SavePointResponse::default())),
            saved: watch::Sender::new((Instant::now(), BTreeSet::new())),
        }
    }

    /// Makes the next round begin at once.
    pub(crate) fn hurry(&self) {
        self.wanted.notify_one();
    }

    /// Waits for a round that begins from now on. Returns whether it has written a recovery point.
    pub(crate) async fn next_round(&self) -> SavePointResponse {
        let asked_at = Instant::now();
        self.hurry();
        let mut ended = self.ended.subscribe();
        let round = ended.wait_for(|(begun_at, _)| *begun_at >= asked_at).await;
        round.map(|round| round.1.clone()).unwrap_or_default()
    }

    /// Waits for a recovery point with all records that these topics had at this time.
    pub(crate) async fn until_saved(&self, topics: &BTreeSet<TopicId>, since: Instant) {
        self.hurry();
        let mut saved = self.saved.subscribe();
        // The sender is a field.
        let _ = saved
            .wait_for(|(begun_at, whole)| *begun_at >= since && whole.is_superset(topics))
            .await;
    }

    pub(crate) fn note_saved(&self, begun_at: Instant, whole_topics: BTreeSet<TopicId>) {
        self.saved.send_replace((begun_at, whole_topics));
    }

    pub(crate) async fn until_wanted(&self) {
        self.wanted.notified().await;
    }

    pub(crate) fn note_round(&self, begun_at: Instant, outcome: SavePointResponse) {
        self.ended.send_replace((begun_at, outcome));
    }
}
