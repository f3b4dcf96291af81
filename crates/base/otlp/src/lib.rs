//! Distributed tracing: the spans of records, sent to a collector with OTLP over HTTP.
//!
//! ```text
//!   span of the publisher, in the header `traceparent` of the record
//!    ├── produce ── replicate        on the leader of the partition
//!    ├── consume                     on the node that sends the record to a reader
//!    └── deliver ── (the endpoint)   on the node that pushes it
//! ```
//!
//! Only records whose `traceparent` is marked as sampled have spans, so publishers decide what is traced. Batches are searched
//! and spans are sent in the background. Work beyond the limits is dropped and counted: nothing waits for the collector.
//!
//! This crate does not know how records are stored or delivered.

mod batch;
mod exporter;
mod otlp;
mod span;
mod tracer;

pub use batch::Produced;
pub use exporter::{Exporter, TracingConfig};
pub use span::{Operation, Span};
pub use tracer::Tracer;
