//! Reads messages.

pub(crate) mod reader;
pub(crate) mod refetches;
