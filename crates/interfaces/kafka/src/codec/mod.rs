//! Kafka's wire format: frames, primitive types, API keys with their versions, and error codes.

pub(crate) mod apis;
pub(crate) mod errors;
pub(crate) mod frame;
mod large_request;
pub(crate) mod reader;
pub(crate) mod writer;
