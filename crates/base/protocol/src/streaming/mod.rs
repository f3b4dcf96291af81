//! Streams of large messages: fetch responses and produce requests.
//!
//! The gRPC library encodes and decodes in one buffer for each stream, which keeps the size of its largest message until the
//! stream ends. A node has a produce stream for each partition of each Kafka producer, so these buffers would take more
//! memory than the requests in progress. Here, each large message has a buffer of its own.

mod fetch;
mod messages;
mod produce_call;
mod produce_route;

pub use fetch::{FetchResponses, fetch_request, fetch_response, receive_fetch};
pub use messages::{MessagePart, MessageParts};
pub use produce_call::call_produce_stream;
pub use produce_route::serve_produce_stream;

/// One byte of flags, and a length of four bytes.
const PREFIX_BYTES: usize = 5;
