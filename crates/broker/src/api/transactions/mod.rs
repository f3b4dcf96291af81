//! Transactions, on the leader of their coordinator. Their rules are in `flotilla_state::groups::transactions`.
//!
//! ```text
//!   Enlist ──► records, offsets ──► End: Decide ──► markers, concurrently ──► response
//!                                                             └──► Finish, with the next Enlist or in the background
//! ```
//!
//! The leader keeps in memory only since when it knows a transaction, and whether it has sent the markers. A new leader sends
//! them again.

mod calls;
mod confirmed;
mod hold;
mod led_id;
mod listing;
mod maintenance;
mod markers;
mod meters;
mod offsets;
mod participants;
mod progress;
mod refusal;
mod service;
mod subjects;

pub(crate) use hold::settled_verdict_count;
pub(crate) use maintenance::maintain;
pub(crate) use refusal::require_accepted;
pub(crate) use service::{FirstBatch, TransactionService, check_support};
pub(crate) use subjects::{ByGroup, read_id};
