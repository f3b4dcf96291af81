//! Queries the topics of a subscription: their properties, the lag, and records at given offsets.

mod blocked;
mod fetch;
mod lag;
mod lag_meter;
mod survey;
mod surveyor;

pub(crate) use self::blocked::Blocked;
pub(crate) use self::fetch::{fetch_again, first_appended_since, is_gone};
pub(crate) use self::lag::{Lag, LagHistory, Measured};
pub(crate) use self::lag_meter::LagMeter;
pub(crate) use self::survey::{Kept, Survey, known_offsets, offsets};
pub(crate) use self::surveyor::Surveyor;
