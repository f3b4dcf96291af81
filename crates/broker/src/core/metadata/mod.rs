//! Proposals to the metadata group, from any node.

mod announcing;
mod founding;
mod internal_topics;
mod later_formats;
mod placing;
mod propose;
pub(crate) mod saving;

pub(crate) use internal_topics::{InternalTopic, require_topics};
pub(crate) use later_formats::{OWNERS_LEVEL, PUSH_OPTIONS_LEVEL, leave_out_default_in_flight};
pub(crate) use placing::{
    await_zones_of_live_nodes, level_for_factors, on_running_nodes, with_chosen_factor,
};
pub(crate) use propose::{Accepted, Proposed, unexpected_response};
