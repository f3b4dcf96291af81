//! The `Subjects` service: the schema registry.
//!
//! ```text
//!   request ──► candidate ──► lookup ──► compatibility ──► command with the revision that was compared
//!               parsed, with  is it a    with the versions  after a conflict, all steps are repeated
//!               references    version?   of the subject
//! ```

mod candidate;
mod changes;
mod compatibility;
mod lookup;
mod messages;
mod metadata;
mod reads;
mod registration;
mod rights;
mod service;

pub(crate) use service::SubjectService;
