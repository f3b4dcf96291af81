//! Validation of payloads: the compiled schema, the keywords that this crate checks itself, and the violations.

pub(crate) mod cost;
pub(crate) mod engine;
pub(crate) mod targets;
pub(crate) mod unique_items;
pub(crate) mod violation;
