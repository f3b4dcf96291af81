//! Sums over topics. They are cached, so that a command need not visit every topic.

use std::collections::BTreeMap;

use flotilla_types::{NodeId, SubjectName, TopicId};

use super::{MetadataState, Partition, Topic};
use crate::shared_map::Summary;

#[derive(Debug, Default)]
pub(super) struct Totals {
    /// Replicas that are moving count for their target.
    pub(super) replicas: BTreeMap<NodeId, u64>,
    pub(super) preferred_leaders: BTreeMap<NodeId, u64>,
    /// The size of all schema versions.
    pub(super) schema_bytes: usize,
    /// The topics whose settings list a subject. Only the summaries of chunks have them.
    pub(super) listing: BTreeMap<SubjectName, Vec<TopicId>>,
}

impl MetadataState {
    /// The number of replicas on each node that has any. Replicas that are moving count for their target.
    pub fn replica_counts(&self) -> BTreeMap<NodeId, u64> {
        self.totals().replicas
    }

    pub fn node_replicas_max(&self) -> u32 {
        self.format_level.node_replicas_max()
    }

    /// The size of the schemas of all topics and subjects.
    pub fn schema_bytes(&self) -> usize {
        self.totals().schema_bytes + self.subjects.bytes()
    }
}

impl Totals {
    /// The totals of all topics, and of the coordinators.
    pub(super) fn of<'a>(
        topics: impl Iterator<Item = &'a Self>,
        coordinators: &[Partition],
    ) -> Self {
        let mut totals = Self::default();
        for part in topics {
            add_counts(&mut totals.replicas, &part.replicas);
            add_counts(&mut totals.preferred_leaders, &part.preferred_leaders);
            totals.schema_bytes += part.schema_bytes;
        }
        totals.add_placements(coordinators);
        totals
    }

    fn add_placements(&mut self, placements: &[Partition]) {
        for wanted in placements.iter().map(Partition::wanted) {
            for node in wanted {
                *self.replicas.entry(*node).or_default() += 1;
            }
            if let Some(leader) = wanted.first() {
                *self.preferred_leaders.entry(*leader).or_default() += 1;
            }
        }
    }
}

impl Summary<Topic> for Totals {
    fn add(&mut self, topic: &Topic) {
        self.add_placements(&topic.partitions);
        self.schema_bytes += topic.schema_bytes();
        for name in topic.subjects.names() {
            self.listing.entry(name.clone()).or_default().push(topic.id);
        }
    }
}

fn add_counts(sums: &mut BTreeMap<NodeId, u64>, counts: &BTreeMap<NodeId, u64>) {
    for (node, count) in counts {
        *sums.entry(*node).or_default() += count;
    }
}
