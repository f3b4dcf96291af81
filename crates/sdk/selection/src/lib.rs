//! Decides which records a subscription selects, and in which form it delivers them.
//!
//! The node that delivers uses a [`Decider`]. The same code tries a new filter on recent records ([`Trial`]), and a [`SchemaChecker`]
//! compares the fields that a filter reads with the schemas of its topic.
//!
//! Records and schemas are read through the public client, with its rights. This crate does not depend on the broker.

mod decider;
mod decision;
#[cfg(test)]
mod decision_test;
mod evaluation;
#[cfg(test)]
mod evolution_test;
mod key_subject;
pub mod limits;
mod mismatch;
mod rules;
mod schema_check;
mod topic_subjects;
mod trial;

pub use decider::{BATCH_RECORDS_MAX, Decider};
pub use decision::{Decision, PartError};
pub use evaluation::{evaluate_in_background, facts, parse_filter};
pub use mismatch::{Change, Mismatch};
pub use rules::{Rules, redrive_decoding};
pub use schema_check::{SchemaCheck, SchemaChecker};
pub use trial::{RecordCounts, Trial};
