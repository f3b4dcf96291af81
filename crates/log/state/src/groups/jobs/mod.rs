//! The jobs of a coordinator. A job is work that only one process at a time may do.
//!
//! ```text
//!            Acquire                         Release, ExpireOwner
//!   no owner ─────────► owner, token 5 ───────────────────────► no owner ──► owner, token 9
//! ```
//!
//! Invariants:
//! 1. A job has at most one owner, and every ownership has a different token.
//! 2. The tokens of one job increase, even if the job was deleted in between.
//!
//! In this module, a token is a counter value. Together with the number of the coordinator, it becomes a
//! [`FencingToken`](flotilla_types::FencingToken). The session timeout of an owner is checked outside of this
//! module.

mod apply;
mod command;
mod image;
mod job;
mod outcome;

#[cfg(test)]
mod apply_test;
#[cfg(test)]
pub(super) mod model_test;

pub use command::JobCommand;
pub(super) use command::JobCommandBody;
pub(super) use image::JobsImage;
pub use job::{Job, JobOwner, Jobs};
pub use outcome::{JobOutcome, JobRejection};
