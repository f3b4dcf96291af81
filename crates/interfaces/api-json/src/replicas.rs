//! Changes of the placement of replicas, and moves in progress.

use flotilla_client::admin::{MoveStatus, ReplicaChange};
use flotilla_client::{MoveSubject, PlacementMove};
use serde::Serialize;
use utoipa::ToSchema;

/// The changes that were decided or, in a dry run, would be made. The replicas move afterwards.
#[derive(Debug, Serialize, ToSchema)]
pub struct PlacementChangeBody {
    /// False after a dry run.
    applied: bool,
    placement_version: u64,
    duties: Vec<DutyChangeBody>,
    moves: Vec<MoveBody>,
    /// Topics whose replication factor changes, or no longer grows with the cluster.
    replication_factors: Vec<FactorChangeBody>,
    /// Risks of the resulting placement, for people to read.
    warnings: Vec<String>,
}

#[derive(Debug, Serialize, ToSchema)]
struct DutyChangeBody {
    node: u64,
    before: &'static str,
    after: &'static str,
}

#[derive(Debug, Serialize, ToSchema)]
struct FactorChangeBody {
    topic: String,
    before: u32,
    after: u32,
}

/// The move of a partition or a coordinator. The preferred leader is the first node.
#[derive(Debug, Serialize, ToSchema)]
pub struct MoveBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    partition: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    coordinator: Option<u32>,
    raft_group: u32,
    from: Vec<u64>,
    to: Vec<u64>,
    /// In a list of moves: the log entries that the new replicas lack together, once they are being copied.
    #[serde(skip_serializing_if = "Option::is_none")]
    lag_entries: Option<u64>,
    /// In a list of moves: the size of one replica, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    stored_bytes: Option<u64>,
}

/// The moves in progress.
#[derive(Debug, Serialize, ToSchema)]
pub struct MovesBody {
    moves: Vec<MoveBody>,
}

impl PlacementChangeBody {
    pub fn new(change: &ReplicaChange, applied: bool) -> Self {
        let duties = change.placement.duties.iter().map(|one| DutyChangeBody {
            node: one.node.get(),
            before: one.before.as_str(),
            after: one.after.as_str(),
        });
        let factors = change.factors.iter().map(|one| FactorChangeBody {
            topic: one.topic.to_string(),
            before: one.before,
            after: one.after,
        });
        Self {
            applied,
            placement_version: change.placement.placement_version,
            duties: duties.collect(),
            moves: change.placement.moves.iter().map(MoveBody::from).collect(),
            replication_factors: factors.collect(),
            warnings: change.warnings.clone(),
        }
    }
}

impl From<&PlacementMove> for MoveBody {
    fn from(one: &PlacementMove) -> Self {
        let (topic, partition, coordinator) = match &one.subject {
            MoveSubject::Partition(topic, index) => {
                (Some(topic.to_string()), Some(index.get()), None)
            }
            MoveSubject::Coordinator(number) => (None, None, Some(*number)),
        };
        Self {
            topic,
            partition,
            coordinator,
            raft_group: one.raft_group.get(),
            from: one.from.iter().map(|node| node.get()).collect(),
            to: one.to.iter().map(|node| node.get()).collect(),
            lag_entries: None,
            stored_bytes: None,
        }
    }
}

impl MovesBody {
    pub fn new(moves: &[MoveStatus]) -> Self {
        let moves = moves.iter().map(|status| MoveBody {
            lag_entries: status.lag_entries,
            stored_bytes: status.stored_bytes,
            ..MoveBody::from(&status.placement)
        });
        Self {
            moves: moves.collect(),
        }
    }
}
