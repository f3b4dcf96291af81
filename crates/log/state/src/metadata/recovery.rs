//! Makes the metadata that of a new cluster, which consists of the survivors of a lost majority.
//!
//! This is not a command. Every survivor computes the same state while it is stopped, and stores it as an image.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_types::{
    FoundingId, Incarnation, LeaderEpoch, NodeId, ProducerId, RaftGroupId, TopicId,
};

use super::{FormatLevel, MetadataState, NodeDuty};
use crate::recovery::{Recovery, jump};

/// The differences between a cluster and the one that its survivors form.
#[derive(Clone, Debug)]
pub struct Succession {
    /// The topics whose records are to come back from the archive to the disks.
    pub loads: Vec<TopicId>,
    pub recovery: Recovery,
    pub founding: FoundingId,
    /// The latest start of each survivor. The metadata may not contain it yet.
    pub starts: BTreeMap<NodeId, Incarnation>,
    /// The replicas of each partition and coordinator.
    pub replicas: BTreeMap<RaftGroupId, Vec<NodeId>>,
}

impl MetadataState {
    /// The recoveries from a lost majority, oldest first.
    pub fn recoveries(&self) -> &[Arc<Recovery>] {
        &self.recoveries
    }

    /// The number of the latest recovery, or 0.
    pub fn last_recovery(&self) -> u32 {
        self.recoveries.last().map_or(0, |last| last.number)
    }

    /// The nodes that a recovery has left out, and whose IDs no node has now.
    pub fn lost_nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        let lost = self.recoveries.iter().flat_map(|one| &one.lost_nodes);
        lost.copied().filter(|node| !self.nodes.contains_key(node))
    }

    /// Topics keep their replication factor, even if they have fewer replicas now.
    pub fn recover(&mut self, succession: Succession) {
        self.first_founding = self.first_founding.or(self.founding);
        self.founding = Some(succession.founding);
        // All survivors run this release.
        self.format_level = FormatLevel::CURRENT;
        // Lost nodes are forgotten, not removed, so that machines with empty disks can join under their IDs.
        let lost = &succession.recovery.lost_nodes;
        self.nodes.retain(|id, _| !lost.contains(id));
        Arc::make_mut(&mut self.zones).forget(lost.iter().copied());
        for (id, start) in &succession.starts {
            if let Some(node) = self.nodes.get_mut(id) {
                (node.incarnation, node.duty) = (*start, NodeDuty::Active);
            }
        }
        let partitions = self.topics.values_mut().flat_map(|one| &mut one.partitions);
        for placed in partitions.chain(&mut self.coordinators) {
            if let Some(replicas) = succession.replicas.get(&placed.raft_group) {
                placed.replicas.clone_from(replicas);
                placed.moving_to = None;
            }
        }
        let info = Arc::make_mut(&mut self.archive_info);
        // Offsets and indexes are assigned again. Readers and the scrub find the damage that is left.
        info.repairs = None;
        info.loads
            .extend(succession.loads.iter().map(|topic| topic.get()));
        info.loads.sort_unstable();
        info.loads.dedup();
        self.skip_unknown_ids(succession.recovery.number);
        for earlier in &mut self.recoveries {
            let partitions = &mut Arc::make_mut(earlier).partitions;
            partitions.retain(|id, _| self.topics.contains_key(&id.topic));
        }
        self.recoveries.push(Arc::new(succession.recovery));
    }

    /// The skipped topics and Raft groups count as deleted. A survivor therefore deletes its replica of such a group, and
    /// no new topic gets it.
    pub(super) fn skip_unknown_ids(&mut self, recovery: u32) {
        let (mut topic, mut producer) = (self.next_topic.get(), self.next_producer.get());
        for counter in [
            &mut topic,
            &mut producer,
            &mut self.version,
            &mut self.topics_version,
            &mut self.placement_version,
            &mut self.access_version,
            &mut Arc::make_mut(&mut self.work).version,
        ] {
            jump(counter, recovery);
        }
        (self.next_topic, self.next_producer) = (TopicId::new(topic), ProducerId::new(producer));
        // These IDs have 32 bits, like leader epochs in Kafka's protocol.
        let group = u32::try_from(LeaderEpoch::after_recovery(recovery).get());
        let group = RaftGroupId::new(group.unwrap_or(u32::MAX));
        self.next_raft_group = self.next_raft_group.max(group);
    }
}
