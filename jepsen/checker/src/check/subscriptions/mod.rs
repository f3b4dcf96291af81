//! Checks of the deliveries of subscriptions.

pub(super) mod invented_delivery;
pub(super) mod lost_delivery;
pub(super) mod repeated_delivery;
