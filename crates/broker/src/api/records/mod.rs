//! Produce and fetch.
//!
//! ```text
//!   ProduceStream ── intake ──┬── pipeline of partition 0 ── submit here, or a stream to the leader
//!                             └── pipeline of partition 1 ── ...
//!   Fetch ── start (asks the leader for the end of the log) ── reader of this node's replica
//! ```
//!
//! A pipeline preserves the order of the requests of one stream for one partition. There is no order between
//! different streams.

mod answer;
mod arrival;
mod fence;
mod fetch;
mod fetch_request;
mod fetch_route;
mod forward;
mod gaps;
mod intake;
mod list_offsets;
mod own_records;
mod payload;
mod pipeline;
mod plain_answers;
mod produce;
mod reader;
mod submission;
mod validation;

pub(crate) use fetch::FetchService;
pub(crate) use fetch_route::FetchRoute;
pub(crate) use own_records::ReadUntil;
pub(crate) use payload::record_bytes;
pub(crate) use produce::{ProduceService, produce_one};
pub(crate) use submission::refuse_record;
pub(crate) use validation::SchemasInForce;
