//! Checks of the leases of queues. A queue is a subscription, so `lost-delivery` and `invented-delivery` also apply.

pub(super) mod key_order;
pub(super) mod last_attempt;
pub(super) mod lost_attempt;
pub(super) mod overlapping_leases;
pub(super) mod repeated_run;
pub(super) mod returned_message;
