//! The open messages of a subscription.

pub(crate) mod messages;
pub(crate) mod queue;
