//! The zones of nodes, and the groups that survive fewer failures than they should.

use std::collections::BTreeMap;

use flotilla_protocol::v1::placement_risk::Subject;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{NodeId, PartitionIndex, TopicName};

use super::cluster::read_nodes;
use super::{Admin, MoveSubject};
use crate::core::Repeat;
use crate::{ClientError, PartitionName};

/// The weak points of the placement of replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PlacementRisks {
    /// The metadata group, then partitions by topic and index, then coordinators.
    pub groups: Vec<GroupRisk>,
    /// Nodes without a zone are absent.
    pub zones: BTreeMap<NodeId, String>,
}

/// A group with too few replicas, or with too many in one zone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupRisk {
    /// `None` for the metadata group.
    pub subject: Option<MoveSubject>,
    /// Whether it is a partition of an internal topic.
    pub is_internal: bool,
    /// The voters, without replicas that are still being copied.
    pub replicas: Vec<NodeId>,
    /// The number of replicas that the group should have.
    pub replication_factor: u32,
    /// It has one replica, although the cluster has three or more active nodes.
    pub is_single: bool,
    /// The zones without which it has no majority. Empty if all active nodes are in one zone.
    pub critical_zones: Vec<String>,
    /// Whether the active nodes allow fewer of its replicas in one zone.
    pub can_spread: bool,
    pub is_moving: bool,
}

impl Admin {
    /// The zone of each node that has one.
    pub async fn list_zones(&self) -> Result<BTreeMap<NodeId, String>, ClientError> {
        Ok(read_zones(&self.ask_for_node_list().await?.nodes))
    }

    /// `None` if the node that responded runs an earlier release.
    pub async fn list_placement_risks(&self) -> Result<Option<PlacementRisks>, ClientError> {
        let request = v1::ListPlacementRisksRequest {};
        let Some(response) = self
            .core
            .call_if_supported(Repeat::ReadOnly, request)
            .await?
        else {
            return Ok(None);
        };
        let groups = response.risks.into_iter().map(read_risk);
        Ok(Some(PlacementRisks {
            groups: groups.collect::<Result<_, _>>()?,
            zones: read_zones(&response.nodes),
        }))
    }
}

fn read_zones(nodes: &[v1::Node]) -> BTreeMap<NodeId, String> {
    let zoned = nodes.iter().filter(|node| !node.zone.is_empty());
    zoned
        .map(|node| (NodeId::new(node.id), node.zone.clone()))
        .collect()
}

pub(crate) fn read_partition(name: &v1::TopicPartition) -> Result<PartitionName, ApiError> {
    let topic = TopicName::parse(&name.topic)?;
    Ok(PartitionName::new(topic, PartitionIndex::new(name.index)))
}

fn read_risk(risk: v1::PlacementRisk) -> Result<GroupRisk, ApiError> {
    let subject = match &risk.subject {
        Some(Subject::Partition(name)) => {
            let name = read_partition(name)?;
            Some(MoveSubject::Partition(name.topic, name.partition))
        }
        Some(Subject::Coordinator(number)) => Some(MoveSubject::Coordinator(*number)),
        None => None,
    };
    Ok(GroupRisk {
        subject,
        is_internal: risk.is_internal,
        replicas: read_nodes(&risk.replicas),
        replication_factor: risk.replication_factor,
        is_single: risk.is_single,
        critical_zones: risk.critical_zones,
        can_spread: risk.can_spread,
        is_moving: risk.is_moving,
    })
}
