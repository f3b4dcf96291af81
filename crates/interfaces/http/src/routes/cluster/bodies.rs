//! The responses of `/v1/cluster`.

use std::collections::BTreeMap;

use flotilla_api_json::{ClusterFindingBody, ReplicaBody};
use serde::Serialize;
use utoipa::ToSchema;

/// The state of the cluster. Values that could not be found out are null.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ClusterBody {
    pub(crate) cluster_id: String,
    /// The node that has examined the cluster.
    pub(crate) answered_by: u64,
    pub(crate) metadata_leader: Option<u64>,
    pub(crate) taken_at_ms: i64,
    /// The worst first.
    pub(crate) findings: Vec<ClusterFindingBody>,
    pub(crate) nodes: Vec<NodeBody>,
    pub(crate) partitions: PartitionCountsBody,
    /// By name, including internal topics.
    pub(crate) topics: Vec<TopicSizeBody>,
    /// By group and topic.
    pub(crate) lags: Vec<GroupLagBody>,
    pub(crate) dead_letters: Vec<DeadLettersBody>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct DeadLettersBody {
    /// `subscription`, `service` or `scheduled`.
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    pub(crate) topic: String,
    /// Those that were not redriven.
    pub(crate) waiting: Option<u64>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct NodeBody {
    pub(crate) id: u64,
    /// For clients of the gRPC API.
    pub(crate) address: String,
    pub(crate) up: bool,
    /// `active`, `spare` or `draining`.
    pub(crate) duty: &'static str,
    /// The setting `node.zone`. Null if the node has none.
    pub(crate) zone: Option<String>,
    /// Of partitions and of coordinators.
    pub(crate) replicas: u32,
    /// Number of the partitions that it leads.
    pub(crate) leaders: usize,
    pub(crate) version: Option<String>,
    pub(crate) uptime_ms: Option<u64>,
    pub(crate) disk_bytes: Option<u64>,
    pub(crate) disk_free_bytes: Option<u64>,
    /// The checks of `/health` that fail, with their details.
    pub(crate) failed_checks: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PartitionCountsBody {
    pub(crate) total: usize,
    pub(crate) leaderless: usize,
    pub(crate) under_replicated: usize,
    pub(crate) moving: usize,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TopicSizeBody {
    pub(crate) name: String,
    pub(crate) partitions: usize,
    /// The offsets that can be read. A compacted topic has fewer records.
    pub(crate) records: Option<u64>,
    /// Of one replica.
    pub(crate) stored_bytes: Option<u64>,
    /// Of the oldest record.
    pub(crate) age_ms: Option<u64>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct GroupLagBody {
    pub(crate) group: String,
    pub(crate) topic: String,
    pub(crate) members: usize,
    pub(crate) records: Option<u64>,
    /// The time since the oldest record that is not processed was appended.
    pub(crate) lag_ms: Option<u64>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PartitionsBody {
    pub(crate) partitions: Vec<PartitionStatusBody>,
}

/// Values that only an unreachable node knows are null.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PartitionStatusBody {
    pub(crate) topic: String,
    pub(crate) partition: u32,
    pub(crate) leader: Option<u64>,
    pub(crate) log_start_offset: Option<u64>,
    pub(crate) high_watermark: Option<u64>,
    pub(crate) stored_bytes: Option<u64>,
    /// A replica is down or lags behind.
    pub(crate) under_replicated: bool,
    pub(crate) replicas: Vec<ReplicaBody>,
    /// The target nodes, if the partition is being moved.
    pub(crate) moving_to: Vec<u64>,
}
