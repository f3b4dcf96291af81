//! Checks of scheduled messages.

pub(super) mod canceled_message;
pub(super) mod scheduled_early;
pub(super) mod scheduled_once;
