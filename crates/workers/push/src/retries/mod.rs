//! Retries.

pub(crate) mod delay;
