//! The keys of a subscription that decide when an endpoint counts as down. They need format level 2.

use crate::key_table::{Key, key_table};
use crate::subscription_values as values;

/// How a subscription reacts to refusals.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeliveryOptions {
    /// `outage_after`: number of different messages that the endpoint refuses in a row before it counts as down. 2 to
    /// 1,000, or `off`; default 10.
    pub outage_after: Option<u32>,
}

key_table! {
    DeliveryOptions:
    "outage_after" => outage_after = Some(10), values::OUTAGE_COUNT_OR_OFF;
}

impl DeliveryOptions {
    pub(crate) const TABLE: &[Key<Self>] = TABLE;
}
