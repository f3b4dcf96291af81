//! The keys of a subscription that decide how its messages are delivered. `outage_after` needs format level 2.
//! `on_filter_error`, `save_expiring_unused` and the `max_in_flight` of a queue need level 4, and the others level 3.

use flotilla_types::GroupId;

use crate::key_table::{BOOLEAN, Key, key_table};
use crate::subscription_values as values;
use crate::{Decoding, DeliveryMode, FilterErrorPolicy};

/// How a subscription delivers, and how it reacts to refusals.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeliveryOptions {
    /// `decode`: `none`, `filter` to decode records for the filter, or `body` to deliver JSON too; default `none`.
    pub decode: Decoding,
    /// `delivery`: `push` to an endpoint, or `pull` for a queue; default `push`.
    pub mode: DeliveryMode,
    /// `max_in_flight` of a queue: messages that its workers hold at a time. 1 to 16,384, or `off`; default `off`.
    pub max_in_flight: Option<u32>,
    /// `on_filter_error`: `skip` or `dead-letter`, for messages for which the filter fails; default `skip`.
    pub on_filter_error: FilterErrorPolicy,
    /// `outage_after`: number of different messages that the endpoint refuses in a row before it counts as down. 2 to
    /// 1,000, or `off`; default 10.
    pub outage_after: Option<u32>,
    /// `save_expiring_unused`: whether a queue that has never leased a message stores expiring messages as dead letters.
    /// `true` or `false`; default `true`.
    pub saves_expiring_unused: bool,
    /// `share_group`: the share group whose Kafka consumers receive from this queue, or `off`; default `off`.
    pub share_group: Option<GroupId>,
}

key_table! {
    DeliveryOptions:
    DeliveryOptions::DECODE_KEY => decode = Decoding::None, values::DECODING;
    DeliveryOptions::MODE_KEY => mode = DeliveryMode::Push, values::DELIVERY_MODE;
    DeliveryOptions::ON_FILTER_ERROR_KEY => on_filter_error = FilterErrorPolicy::Skip, values::FILTER_ERROR_POLICY;
    "outage_after" => outage_after = Some(10), values::OUTAGE_COUNT_OR_OFF;
    DeliveryOptions::STORED_IN_FLIGHT_KEY => max_in_flight = None, values::LEASE_COUNT_OR_OFF;
    DeliveryOptions::SAVE_EXPIRING_UNUSED_KEY => saves_expiring_unused = true, BOOLEAN;
    DeliveryOptions::SHARE_GROUP_KEY => share_group = None, values::GROUP_OR_OFF;
}

impl DeliveryOptions {
    pub const DECODE_KEY: &str = "decode";
    pub const MODE_KEY: &str = "delivery";
    pub const ON_FILTER_ERROR_KEY: &str = "on_filter_error";
    pub const SAVE_EXPIRING_UNUSED_KEY: &str = "save_expiring_unused";
    pub const SHARE_GROUP_KEY: &str = "share_group";
    /// The `max_in_flight` of a queue is stored under this key, which users do not see. Under its own name, every queue stores
    /// the default for endpoints, because earlier releases require that.
    pub const STORED_IN_FLIGHT_KEY: &str = "queue_max_in_flight";
    pub(crate) const TABLE: &[Key<Self>] = TABLE;

    /// Whether workers receive the messages, instead of an endpoint.
    pub fn is_queue(&self) -> bool {
        self.mode == DeliveryMode::Pull
    }
}
