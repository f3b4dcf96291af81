//! Consumer groups in lists.

use flotilla_client::Timestamp;
use flotilla_client::admin::ListedGroup;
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
    /// The last offset commit or change of the members, in milliseconds since 1970 UTC. Absent if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    used_at_ms: Option<i64>,
}

impl From<&ListedGroup> for GroupLine {
    fn from(listed: &ListedGroup) -> Self {
        let ListedGroup {
            summary: group,
            name,
            ..
        } = listed;
        Self {
            group: group.group.to_string(),
            name: (name != group.group.as_str()).then(|| name.clone()),
            members: group.members,
            generation: group.generation.get(),
            used_at_ms: listed.used_at.map(Timestamp::as_millis),
        }
    }
}
