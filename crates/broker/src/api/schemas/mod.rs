//! Validation and registration of topic schemas.
//!
//! The metadata group stores schemas as text and does not interpret them. Therefore, a node validates a schema
//! before it is proposed. The proposal names the version that the schema was compared with, and has no effect
//! if there is a later version.

mod judge;
mod service;

pub(crate) use judge::{Judgement, judge};
pub(crate) use service::SchemaService;
