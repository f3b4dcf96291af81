//! The responses of `/v1/cluster`.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

/// The state of the cluster. Values that could not be found out are null.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ClusterBody {
    pub(super) cluster_id: String,
    /// The node that has examined the cluster.
    pub(super) answered_by: u64,
    pub(super) metadata_leader: Option<u64>,
    pub(super) taken_at_ms: i64,
    /// The worst first.
    pub(super) findings: Vec<ClusterFindingBody>,
    pub(super) nodes: Vec<NodeBody>,
    pub(super) partitions: PartitionCountsBody,
    /// By name, including internal topics.
    pub(super) topics: Vec<TopicSizeBody>,
    /// By group and topic.
    pub(super) lags: Vec<GroupLagBody>,
    pub(super) dead_letters: Vec<DeadLettersBody>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct DeadLettersBody {
    /// `subscription`, `service` or `scheduled`.
    pub(super) kind: &'static str,
    pub(super) name: String,
    pub(super) topic: String,
    /// Those that were not redriven.
    pub(super) waiting: Option<u64>,
}

/// A problem, and what helps.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ClusterFindingBody {
    /// `critical`, `warning` or `note`.
    pub(super) severity: &'static str,
    /// Never changes its meaning.
    pub(super) code: &'static str,
    pub(super) problem: String,
    /// Null if the problem concerns several things.
    pub(super) subject: Option<SubjectBody>,
    pub(super) remedies: Vec<RemedyBody>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SubjectBody {
    /// `node`, `topic`, `group`, `subscription`, `connector` or `service`.
    pub(super) kind: &'static str,
    pub(super) name: String,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct RemedyBody {
    pub(super) advice: String,
    /// Empty if no command can do it.
    pub(super) command: String,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct NodeBody {
    pub(super) id: u64,
    /// For clients of the gRPC API.
    pub(super) address: String,
    pub(super) up: bool,
    /// `active`, `spare` or `draining`.
    pub(super) duty: &'static str,
    /// Of partitions and of coordinators.
    pub(super) replicas: u32,
    /// Number of the partitions that it leads.
    pub(super) leaders: usize,
    pub(super) version: Option<String>,
    pub(super) uptime_ms: Option<u64>,
    pub(super) disk_bytes: Option<u64>,
    pub(super) disk_free_bytes: Option<u64>,
    /// The checks of `/health` that fail, with their details.
    pub(super) failed_checks: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PartitionCountsBody {
    pub(super) total: usize,
    pub(super) leaderless: usize,
    pub(super) under_replicated: usize,
    pub(super) moving: usize,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TopicSizeBody {
    pub(super) name: String,
    pub(super) partitions: usize,
    /// The offsets that can be read. A compacted topic has fewer records.
    pub(super) records: Option<u64>,
    /// Of one replica.
    pub(super) stored_bytes: Option<u64>,
    /// Of the oldest record.
    pub(super) age_ms: Option<u64>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct GroupLagBody {
    pub(super) group: String,
    pub(super) topic: String,
    pub(super) members: usize,
    pub(super) records: Option<u64>,
    /// The age of the oldest record that is not processed.
    pub(super) lag_ms: Option<u64>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PartitionsBody {
    pub(super) partitions: Vec<PartitionStatusBody>,
}

/// Values that only an unreachable node knows are null.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PartitionStatusBody {
    pub(super) topic: String,
    pub(super) partition: u32,
    pub(super) leader: Option<u64>,
    pub(super) log_start_offset: Option<u64>,
    pub(super) high_watermark: Option<u64>,
    pub(super) stored_bytes: Option<u64>,
    /// A replica is down or lags behind.
    pub(super) under_replicated: bool,
    pub(super) replicas: Vec<ReplicaBody>,
    /// The target nodes, if the partition is being moved.
    pub(super) moving_to: Vec<u64>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReplicaBody {
    pub(super) node: u64,
    /// Entries of the log that the replica has not confirmed.
    pub(super) lag_entries: Option<u64>,
}
