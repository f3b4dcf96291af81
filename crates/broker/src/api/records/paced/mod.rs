//! Slows down the produce requests and fetch responses of a principal that exceeds a quota.

mod fetch;
mod produce;

pub(super) use fetch::PacedFetch;
pub(super) use produce::{admit_call, await_turn, throttle_ms, written_bytes};
