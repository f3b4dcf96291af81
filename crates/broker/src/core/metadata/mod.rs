//! Proposals to the metadata group, from any node.

mod internal_topics;
mod later_formats;
mod propose;

pub(crate) use internal_topics::{InternalTopic, require_topics};
pub(crate) use propose::{Accepted, Proposed, unexpected_response};
