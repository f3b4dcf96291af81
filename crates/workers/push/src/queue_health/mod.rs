//! Detects expiring leases and stalls of a queue, and has the metrics of its status.

mod expiries;
mod gauges;
mod stalls;

pub(crate) use self::expiries::Expiries;
pub(crate) use self::gauges::{QueueGauges, UNKNOWN, describe_metrics};
pub(crate) use self::stalls::{Stall, Stalls};
