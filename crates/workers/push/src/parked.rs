//! The state of a subscription that is parked, because it has stopped nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::{SubscriptionPhase, SubscriptionState};
use flotilla_client::{JobOwnership, NodeId};
use flotilla_worker::Clock;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Reports until it is dropped. Neither the progress nor a message is read, so the lag is not known.
pub(crate) async fn report(ownership: &JobOwnership, node: NodeId, clock: &Clock, reason: &str) {
    let detail = format!(
        "{reason}; its lag is not measured: change or delete it, or pause and resume it to try at once"
    );
    loop {
        let state = SubscriptionState {
            node,
            phase: SubscriptionPhase::Failing,
            detail: detail.clone(),
            reported_at: clock(),
            lag_messages: 0,
            lag: Duration::ZERO,
            caught_up_in: None,
            waiting_for_retry: 0,
            in_flight: 0,
            window: 0,
            delivered: 0,
            refused: 0,
            dead_lettered: 0,
            last_attempts: Vec::new(),
            redrive: None,
            held_dead_letters: 0,
            answers: Vec::new(),
            saved_before: BTreeMap::new(),
            redriven: Vec::new(),
        };
        ownership.report(state.to_report());
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
}
