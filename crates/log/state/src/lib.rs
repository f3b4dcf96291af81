//! The replicated state machines. All replicas compute the same state from the same log.
//!
//! The interface is `apply(command) -> (outcome, changes)`. This crate uses no clock, no randomness, no I/O and no
//! async runtime, and does not depend on Raft or on storage. The time is a parameter. The caller executes the
//! returned changes. `apply` never fails: a command that is not valid in the current state changes nothing and is
//! rejected in the outcome, in the same way on every replica.
//!
//! Commands and state images start with a format byte. Structured data is encoded as CBOR with numbered fields. The
//! meaning of a number never changes.

pub mod access;
mod decode_error;
pub mod groups;
mod image_parts;
pub mod limits;
pub mod metadata;
pub mod partition;
pub mod recovery;
mod shared_map;
pub mod transaction;
mod wire;

pub use decode_error::DecodeError;
pub use image_parts::ImagePart;
