//! `flotilla import kafka`: moves topics from Kafka with their offsets, settings, groups, ACLs and quotas.
//!
//! ```text
//!   check ──► copy ─────────────► finish ─────────────────────────► verify
//!             into hidden topics  ends, rules, quotas, names, groups
//! ```
//!
//! An import is a restore from another source, so no topic is visible before it is complete. The ends of the hidden partitions
//! are its progress. A file has what the cluster cannot store: the identity of the source, and its offsets at the finish.
//!
//! This crate never writes to the source. It prints nothing, and depends on no part of a node.

mod check;
mod comparison;
mod copy;
mod error;
mod finding;
mod finish;
mod groups;
mod import;
mod limits;
mod observer;
mod partition;
mod plan;
mod records;
mod request;
mod selection;
mod source;
mod state;
mod target;
mod verify;

pub use check::{CheckReport, check};
pub use copy::{CopyOptions, copy};
pub use error::ImportError;
pub use finding::{Finding, Level};
pub use finish::{FinishOptions, FinishReport, finish};
pub use import::{Import, cancel};
pub use observer::{Observer, Progress};
pub use request::ImportRequest;
pub use selection::Selection;
#[doc(hidden)]
pub use source::read_any_response;
pub use source::{PropertiesError, SourceError};
pub use target::Target;
pub use verify::{Depth, VerifyReport, verify};
