//! Consumer groups in lists.

use flotilla_client::GroupSummary;
use serde::Serialize;
use utoipa::ToSchema;

#[derive(Debug, Serialize, ToSchema)]
pub struct GroupLine {
    group: String,
    #[schema(minimum = 0)]
    members: u32,
    /// Version of the assignment of partitions. It increases with each rebalance.
    #[schema(minimum = 0)]
    generation: u64,
}

impl From<&GroupSummary> for GroupLine {
    fn from(group: &GroupSummary) -> Self {
        Self {
            group: group.group.to_string(),
            members: group.members,
            generation: group.generation.get(),
        }
    }
}
