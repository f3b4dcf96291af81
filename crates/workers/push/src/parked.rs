//! When a subscription is parked because it has stopped nodes, and its state then.

use std::time::Duration;

use flotilla_client::{Decoding, JobOwnership, NodeId};
use flotilla_protocol::v1::SubscriptionState;
use flotilla_protocol::v1::subscription_state::Phase;
use flotilla_worker::Clock;

use crate::context::OwnedSubscription;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Nearly all stops of nodes have other causes, and a parked queue fails the calls of all its workers.
const QUEUE_EXTRA_STOPS: u32 = 3;

/// A queue without a filter or a schema only copies bytes, as a fetch does.
pub(crate) fn may_stop_nodes(subscription: &OwnedSubscription) -> bool {
    let delivery = &subscription.details.delivery;
    !delivery.is_queue()
        || delivery.decode != Decoding::None
        || subscription.work.config.filter.is_some()
}

pub(crate) fn extra_stops(subscription: &OwnedSubscription) -> u32 {
    if subscription.details.delivery.is_queue() {
        QUEUE_EXTRA_STOPS
    } else {
        0
    }
}

/// Reports until it is dropped. Neither the progress nor a message is read, so the lag is not known.
pub(crate) async fn report(ownership: &JobOwnership, node: NodeId, clock: &Clock, reason: &str) {
    let detail = format!(
        "{reason}; its lag is not measured: change or delete it, or pause and resume it to try at once"
    );
    loop {
        let state = SubscriptionState {
            node: node.get(),
            phase: Phase::Failing.into(),
            detail: detail.clone(),
            reported_at_ms: clock().as_millis(),
            lag_incomplete: true,
            ..SubscriptionState::default()
        };
        ownership.report(state.to_bytes());
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
}
