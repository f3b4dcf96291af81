//! Queries the topics of a subscription.

pub(crate) mod lag;
pub(crate) mod survey;
