//! The stored progress of a subscription.

pub(crate) mod body;
pub(crate) mod failing;
pub(crate) mod ledger;
pub(crate) mod letters;
pub(crate) mod redrive_body;
