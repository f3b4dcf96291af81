//! Checks of the creation and deletion of topics.

pub(super) mod created_topic;
pub(super) mod deleted_topic;
mod topic_presence;
