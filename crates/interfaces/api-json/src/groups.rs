//! Consumer groups in lists.

use flotilla_client::GroupSummary;
use serde::Serialize;
use utoipa::ToSchema;

#[derive(Debug, Serialize, ToSchema)]
pub struct GroupLine {
    group: String,
    /// The id that Kafka's clients use, if `group` is an escaped or shortened form of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[schema(minimum = 0)]
    members: u32,
    /// Version of the assignment of partitions. It increases with each rebalance.
    #[schema(minimum = 0)]
    generation: u64,
}

impl From<&(GroupSummary, String)> for GroupLine {
    fn from(named: &(GroupSummary, String)) -> Self {
        let (group, name) = named;
        Self {
            group: group.group.to_string(),
            name: (name != group.group.as_str()).then(|| name.clone()),
            members: group.members,
            generation: group.generation.get(),
        }
    }
}
