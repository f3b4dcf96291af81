//! What a survivor has, and what may be lost.

use std::ops::Range;
use std::slice;

use flotilla_state::groups::CoordinatorState;
use flotilla_state::metadata::{MetadataState, Partition};
use flotilla_state::recovery::{Loss, MovedOffset};
use flotilla_types::{
    GroupId, NodeId, Offset, PartitionId, PartitionIndex, RaftGroupId, TopicName,
};

use super::RecoveryError;
use super::inventory::{Inventory, Replica};
use super::marker::Marker;
use super::plan::{Plan, Quorums, lost_nodes};
use crate::machine::StoredRecords;

/// The view of one survivor. It assumes that the other survivors have the replicas that its metadata names.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    pub status: Status,
    pub node: NodeId,
    pub survivors: Vec<NodeId>,
    pub lost_nodes: Vec<NodeId>,
    pub metadata: GroupReport,
    /// Sorted by topic and index.
    pub partitions: Vec<PartitionReport>,
    pub coordinators: Vec<CoordinatorReport>,
    /// Empty if there are several survivors. Then their logs name the offsets when they start.
    pub moved_offsets: Vec<ReportedOffset>,
    /// Groups with data on this node that its metadata does not know. The data is deleted.
    pub unknown_groups: Vec<RaftGroupId>,
    /// The location of the archive that the cluster has last written.
    pub archive_location: Option<String>,
    /// The point of that archive from which lost partitions continue.
    pub archived_point: Option<u64>,
    pub warnings: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// Nothing was changed.
    Examined,
    /// The recovery is completed when all survivors start.
    Prepared,
    Recovered,
    /// An earlier call has recovered the directory, and nothing was changed.
    AlreadyRecovered,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupReport {
    pub raft_group: RaftGroupId,
    /// The survivors with a replica.
    pub replicas: Vec<NodeId>,
    pub has_majority: bool,
    pub loss: Loss,
    /// The number of entries on this node that are not known to be committed. They are kept.
    pub unconfirmed_entries: u64,
    /// This node has a replica that is damaged or lacks older records. It is deleted.
    pub is_unusable: bool,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PartitionReport {
    pub topic: TopicName,
    pub index: PartitionIndex,
    pub group: GroupReport,
    /// `None` if this node has no usable replica.
    pub records: Option<StoredRecords>,
    /// The offsets that the archive has.
    pub archived: Option<Range<Offset>>,
}

impl PartitionReport {
    /// The offsets that come back from the archive, because no survivor has a replica.
    pub fn restored(&self) -> Option<Range<Offset>> {
        let is_lost = self.group.replicas.is_empty();
        is_lost.then(|| self.archived.clone())?
    }
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CoordinatorReport {
    pub group: GroupReport,
    /// The consumer groups and the number of jobs in the replica on this node.
    pub consumer_groups: Vec<GroupId>,
    pub job_count: usize,
}

/// A committed offset that is moved back to the end of its partition.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReportedOffset {
    pub group: GroupId,
    pub topic: TopicName,
    pub partition: PartitionIndex,
    pub from: Offset,
    pub to: Offset,
}

impl Report {
    pub(super) fn new(marker: &Marker, own: &Inventory) -> Result<Self, RecoveryError> {
        let metadata = own.metadata()?;
        let survivors: Vec<_> = marker.survivors.iter().copied().collect();
        let report = |placed: &Partition| {
            let hosts: Vec<_> = placed.hosts().collect();
            GroupReport::new(placed.raft_group, &placed.replicas, &hosts, own, &survivors)
        };
        let mut partitions = Vec::new();
        for topic in metadata.topics() {
            for (index, placed) in (0..).map(PartitionIndex::new).zip(&topic.partitions) {
                let id = PartitionId {
                    topic: topic.id,
                    index,
                };
                let archived = own
                    .archived
                    .as_ref()
                    .and_then(|point| point.partitions.get(&id));
                let mut partition = PartitionReport {
                    topic: topic.name.clone(),
                    index,
                    group: report(placed),
                    records: (own.replicas.get(&placed.raft_group)).and_then(Replica::records),
                    archived: archived.map(|records| records.start..records.end),
                };
                if partition.restored().is_some() {
                    partition.group.loss = Loss::Tail;
                }
                partitions.push(partition);
            }
        }
        let mut coordinators = Vec::new();
        for placed in metadata.coordinators() {
            let replica = own.replicas.get(&placed.raft_group);
            let state = replica.map(Replica::coordinator).transpose()?;
            let state = state.unwrap_or_else(CoordinatorState::new);
            coordinators.push(CoordinatorReport {
                group: report(placed),
                consumer_groups: state.groups().map(|(id, _)| id.clone()).collect(),
                job_count: state.jobs().jobs().len(),
            });
        }
        let moved = match survivors.len() {
            1 => Plan::new(marker.founding, slice::from_ref(own))?.moved_offsets,
            _ => Vec::new(),
        };
        let unusable = own.unusable.iter().copied();
        let location = &metadata.archive_info().start.location;
        Ok(Self {
            status: Status::Examined,
            node: own.node,
            lost_nodes: lost_nodes(&metadata, own, |node| survivors.contains(node)),
            metadata: GroupReport::new(RaftGroupId::METADATA, &[], &survivors, own, &survivors),
            partitions,
            coordinators,
            moved_offsets: named(&moved, &metadata).collect(),
            unknown_groups: (unusable.filter(|id| metadata.placement(*id).is_none())).collect(),
            archive_location: (!location.is_empty()).then(|| location.clone()),
            archived_point: own.archived.as_ref().map(|point| point.number),
            warnings: Vec::new(),
            survivors,
        })
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &GroupReport> {
        let partitions = self.partitions.iter().map(|one| &one.group);
        let coordinators = self.coordinators.iter().map(|one| &one.group);
        partitions.chain(coordinators).chain([&self.metadata])
    }
}

impl GroupReport {
    /// `voters` and `hosts` are those of the placement.
    fn new(
        id: RaftGroupId,
        voters: &[NodeId],
        hosts: &[NodeId],
        own: &Inventory,
        survivors: &[NodeId],
    ) -> Self {
        let replica = own.replicas.get(&id);
        let holds = |node: &NodeId| match *node == own.node {
            true => replica.is_some(),
            false => hosts.contains(node),
        };
        let replicas: Vec<_> = survivors.iter().copied().filter(holds).collect();
        let is_unusable = own.unusable.contains(&id);
        let is_intact = |node| {
            let is_own_intact = replica.is_some_and(|replica| replica.is_intact);
            // The other survivors may come from the same snapshot.
            !own.is_outdated() && replicas.contains(&node) && (node != own.node || is_own_intact)
        };
        let quorums = Quorums::new(voters, replica);
        Self {
            raft_group: id,
            has_majority: quorums.has_majority(is_intact),
            loss: match replicas.is_empty() {
                true => Loss::Everything,
                false => quorums.loss(is_intact),
            },
            unconfirmed_entries: replica.map_or(0, |replica| {
                let committed = replica.committed.map_or(0, |id| id.index + 1);
                (replica.last.index + 1).saturating_sub(committed)
            }),
            is_unusable,
            replicas,
        }
    }
}

/// Logs the outcome of a recovery.
pub(super) fn log(plan: &Plan) {
    let metadata = &plan.metadata;
    let Some(recovery) = metadata.recoveries().last() else {
        return;
    };
    for (id, survived) in &recovery.partitions {
        if let (Loss::Everything, Some(topic)) = (survived.loss, metadata.topic(id.topic)) {
            tracing::warn!(topic = %topic.name, partition = %id.index, "no survivor has a replica of the partition: it begins again at offset 0");
        }
    }
    for moved in named(&plan.moved_offsets, metadata) {
        tracing::warn!(
            group = %moved.group,
            topic = %moved.topic,
            partition = %moved.partition,
            from = %moved.from,
            to = %moved.to,
            "a committed offset was ahead of the surviving records, and was moved back"
        );
    }
    tracing::warn!(
        survivors = ?recovery.survivors,
        lost_nodes = ?recovery.lost_nodes,
        lost_coordinators = recovery.lost_coordinators,
        "recovered from a lost majority: the survivors are a new cluster"
    );
}

fn named<'a>(
    moved: &'a [MovedOffset],
    metadata: &'a MetadataState,
) -> impl Iterator<Item = ReportedOffset> + 'a {
    moved.iter().filter_map(|moved| {
        Some(ReportedOffset {
            group: moved.group.clone(),
            topic: metadata.topic(moved.partition.topic)?.name.clone(),
            partition: moved.partition.index,
            from: moved.from,
            to: moved.to,
        })
    })
}
