//! The format level of the cluster. It determines the commands and fields that all nodes support, so that nodes of
//! two neighbouring releases can run in one cluster.

use crate::limits::NODE_REPLICAS_MAX;

/// The newest version of replicated commands, their outcomes and state images that this release can read. It writes
/// this version only when every node can read it. A release that adds a command, or a field that must not be lost,
/// has the next level.
///
/// Levels 0 to 3 are released and frozen. Any new command or field needs level 4.
///
/// | level | adds |
/// |---|---|
/// | 0 | everything before format levels existed |
/// | 1 | the founding ID of a cluster, initial offsets of groups, groups that are kept longer, clocks in pings, corrected clocks of partitions, references in schemas, groups of Kafka's clients |
/// | 2 | IDs of topics and producers that differ between clusters, transactions in several log entries, recoveries from a lost majority, appends of producers that a partition has forgotten, leader epochs of committed offsets, long names of groups, settings of topics that only Kafka has, zones, changed replication factors, chosen replicas, owners of subscriptions and connectors, rules for connectors, secrets and transactional ids, transactions of producers, rules that deny, users with passwords, settings of groups, quotas, creators of topics, forgotten message IDs, claims of scheduled messages, instances that await their first check, colons in the ids of instances, verifications of connectors, offsets, signals, kept slots and generations of connectors, later keys of subscriptions, unique ids of pushed messages, skips and canceled redrives of subscriptions, restores, records that are only in the archive |
/// | 3 | the writers of the archive, retired clusters, restored topics that stay in the archive, points as patches, the order of offset commits, the topic IDs and senders of scheduled messages, more than 4,000 replicas on a node, the level of the founding release, the schema registry, validation by it, rules for subjects |
/// | 4 | shared segments, table rows and idle expiry of partitions, more than 500,000 message IDs, snapshots inside an interval, the deletion of idle groups by name, more than 100 versions of the schema of a topic |
/// | 4, queues | saved leases, deferrals, started retries, early takeovers, `max_in_flight`, `save_expiring_unused`, `WatchQueue`, further settings of share groups, the times at which a topic got more partitions |
/// | 4, registry | metadata of schemas and settings, `key_subjects` and `value_subjects`, restores of the subjects that records name, restores without subjects |
/// | 4, filters | `on_filter_error`, the totals of subscriptions, filters with `double`, `int` or `message_type` |
/// | 4, keys | the rotation of API keys |
/// | 4, defaults | the defaults of the cluster for the settings of topics |
/// | 4, Kafka's security | ACLs as they were written, users with names that no key can have |
/// | 4, archive | absent nodes in placements, takeovers at the end of a restore, reports of promotions, topics that are closed for their deletion |
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FormatLevel(u32);

impl FormatLevel {
    /// The format level of this release.
    pub const CURRENT: Self = Self(4);

    pub const fn new(level: u32) -> Self {
        Self(level)
    }

    pub const fn get(self) -> u32 {
        self.0
    }

    /// The limit is applied with the commands, so all nodes must have the same.
    pub(super) const fn node_replicas_max(self) -> u32 {
        if self.0 >= 3 {
            NODE_REPLICAS_MAX
        } else {
            4_000
        }
    }
}

impl std::fmt::Display for FormatLevel {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(formatter)
    }
}
