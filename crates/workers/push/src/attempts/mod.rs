//! Delivery attempts.

pub(crate) mod traced_attempt;
