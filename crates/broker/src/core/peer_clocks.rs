//! Compares the time of this node with the clocks that its peers have reported.

use std::time::Duration;

use flotilla_state::metadata::{FormatLevel, NodeDuty};
use flotilla_types::Timestamp;
use tokio::time::{Instant, sleep};

use super::node::Node;
use super::time::agreed::agree;

/// From this format level on, all nodes report their clocks.
pub(crate) const LEVEL: FormatLevel = FormatLevel::new(1);
/// Long enough for a ping and a comparison after a start.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The correction for a time that is `ahead_ms` ahead of this node's clock, if a majority agrees on the time.
pub(crate) fn correction_for(node: &Node, ahead_ms: i64) -> Option<i64> {
    let state = node.state();
    let others = node.raft.clocks_ahead().into_values();
    let others: Vec<i64> = others.map(|ms| ms.saturating_sub(ahead_ms)).collect();
    // The level is also this low while a node with an empty disk waits for the metadata.
    if state.format_level() < LEVEL {
        return agree(others.len() + 1, &others).or(Some(0));
    }
    let members = state.nodes().filter(|one| one.duty != NodeDuty::Removed);
    agree(members.count(), &others)
}

/// How many milliseconds the time of this node is ahead of the earliest clock of a peer, if it hears any.
pub(crate) fn lead_over_peers(node: &Node) -> Option<u64> {
    let ahead_ms = node.raft.clocks_ahead().into_values().min()?;
    let earliest_ms = node.own_time().as_millis().saturating_add(ahead_ms);
    Some(
        node.now()
            .as_millis()
            .saturating_sub(earliest_ms)
            .try_into()
            .unwrap_or(0),
    )
}

/// The cluster time, if a majority confirms it now.
pub(crate) async fn confirmed_time(node: &Node) -> Option<Timestamp> {
    let deadline = Instant::now() + CONFIRMATION_TIMEOUT;
    while Instant::now() < deadline {
        let own = node.own_time();
        let now = node.agreed_time.correct(own);
        let ahead_ms = now.as_millis().saturating_sub(own.as_millis());
        if correction_for(node, ahead_ms) == Some(0) && !node.agreed_time.has_just_jumped(now) {
            return Some(now);
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}
