//! Pings one peer. A ping does not wait for the previous one, so a slow link has late responses, but no silence.

use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_types::NodeId;
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::RaftNode;
use crate::group::Timing;
use crate::peer::{Attendance, Links, PeerLink};
use crate::replica::GroupTable;

/// Longer than a connection survives without a response.
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(12);

/// Runs until the link is removed.
pub(super) async fn keep_pinging(
    link: Weak<PeerLink>,
    links: Arc<Links>,
    groups: Arc<GroupTable>,
    timing: Arc<Timing>,
) {
    let config = &timing.config;
    let mut ticks = interval(config.ping_interval());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut attendance = Attendance::new(config.leadership_doubt());
    let mut pending = FuturesOrdered::new();
    let mut was_responding = false;
    loop {
        let response = tokio::select! {
            biased;
            Some(response) = pending.next() => Some(response),
            _ = ticks.tick() => None,
        };
        let Some(link) = link.upgrade() else { return };
        if let Some((sent_at, response)) = response {
            if let Ok(body) = response
                && let Some(has_metadata) = link.on_ping_response(body, sent_at)
            {
                was_responding = true;
                timing.note_response(link.peer, sent_at);
                attendance.note(link.peer, Some(has_metadata), &links.absences);
            }
            continue;
        }
        let sent_at = Instant::now();
        if let Ok(response) = link.control.ping(links.clocks.ping()).await {
            pending.push_back(async move { (sent_at, response.within(PING_TIMEOUT).await) });
        }
        let silence = link.reached_at().elapsed();
        if silence >= config.silence_timeout() || !link.is_up() {
            attendance.note(link.peer, None, &links.absences);
        }
        let timeout = config.silence_timeout() + 2 * timing.round_trip(link.peer);
        if was_responding && silence >= timeout {
            was_responding = false;
            tracing::debug!(peer = %link.peer, "a node does not respond to pings");
            on_silent(link.peer, &groups);
        }
    }
}

/// Called when a peer does not respond. It may have lost its leaderships, so its idle groups check this themselves.
pub(super) fn on_silent(peer: NodeId, groups: &GroupTable) {
    for replica in groups.all() {
        let group = replica.group();
        if group.is_quiet() && group.leadership().leader == Some(peer) {
            group.check_timers_now();
        }
    }
}

/// Returns when the leases of all leaders on the peer have ended.
pub(super) async fn until_silent(node: &RaftNode, peer: NodeId) {
    let timeout = node.config.silence_timeout() + node.config.ping_interval();
    let silence = || node.links.get(peer).and_then(|link| link.silent_for());
    loop {
        let left = timeout.saturating_sub(silence().unwrap_or_default());
        if !left.is_zero() {
            sleep(left).await;
            continue;
        }
        // This node may have been stalled, and have a response that it has not read yet.
        sleep(node.config.ping_interval()).await;
        if silence() >= Some(timeout) {
            return;
        }
    }
}
