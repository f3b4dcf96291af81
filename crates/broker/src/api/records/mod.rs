//! Produce and fetch.
//!
//! ```text
//!   ProduceStream ── intake ──┬── dispatch ──┬── pipeline of partition 0 ── submit here, or a stream to the leader
//!   Kafka's port ── appender ─┘              └── pipeline of partition 1 ── ...
//!   Fetch ── start (asks the leader for the end of the log) ── reader of this node's replica
//! ```
//!
//! A pipeline preserves the order of the requests of one stream for one partition. There is no order between
//! different streams.

mod appending;
mod arrival;
mod fence;
mod fetch;
mod fetch_request;
mod forward;
mod gaps;
mod intake;
mod list_offsets;
mod lost_position;
mod own_records;
mod paced;
mod payload;
mod pipeline;
mod plain_responses;
mod produce;
mod reader;
mod relay;
mod response;
mod retry_gate;
mod seconds_warning;
mod subject_validation;
mod submission;
pub(crate) mod surplus_limit;
mod unknown_producer;
mod unvalidated;
mod validation;

pub(crate) use appending::LocalAppender;
pub(crate) use fetch::{FetchService, FetchStream};
pub(crate) use list_offsets::{Wanted, list_offsets, offset_at_leader};
pub(crate) use own_records::{ReadUntil, read_own, read_own_for};
pub(crate) use payload::{check_record_bytes, record_bytes};
pub(crate) use produce::{ProduceService, ProduceStream};
