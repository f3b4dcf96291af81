//! Timing of the Raft groups and of the connections between nodes.

use std::time::Duration;

/// Configuration of the Raft groups of one node. All nodes of a cluster should have the same values.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// Interval between the heartbeats of a leader. Milliseconds; default 150.
    pub heartbeat_ms: u64,
    /// Minimum of the random election timeout. Milliseconds; default 450.
    pub election_min_ms: u64,
    /// Maximum of the random election timeout, and the time for which followers refuse to vote for another
    /// candidate after the last message of their leader. Milliseconds; default 750.
    pub election_max_ms: u64,
    /// How long the other replicas wait for the preferred leader to initialize a new group before they do it
    /// themselves. Milliseconds; default 3,000.
    pub birth_patience_ms: u64,
    /// Time for which the only founding node waits before it forms a cluster. It may have lost its disk, and the nodes that
    /// joined it later connect within this time. Milliseconds; default 0.
    pub lone_founder_wait_ms: u64,
    /// Timeout of a replication request. Milliseconds; default 5,000.
    pub replication_timeout_ms: u64,
    /// Interval at which changed state is passed to storage. Milliseconds; default 1,000.
    pub save_interval_ms: u64,
    /// Number of log entries of the metadata group or a coordinator after which they are replaced by a snapshot.
    /// Default 1,000.
    pub image_entries: u64,
    /// How long a group must have no activity before its timers are stopped. Milliseconds; default 250. `None`
    /// keeps all timers running.
    pub quiesce_after_ms: Option<u64>,
    /// A limited number of partitions that are written again within this time stay active for this long after each write.
    /// Milliseconds; default 5,000.
    pub stay_active_ms: u64,
    /// Maximum rate, for all groups together, at which this node reads entries from disk and sends them to
    /// followers that catch up. While the node is overloaded, the rate falls to as little as a sixth. It is never
    /// less than twice the rate at which the node receives new data. Bytes per second; 0 means no limit; default
    /// 33,554,432.
    pub catch_up_bytes_per_second: u64,
}

impl Default for RaftConfig {
    fn default() -> Self {
        Self {
            heartbeat_ms: 150,
            election_min_ms: 450,
            election_max_ms: 750,
            birth_patience_ms: 3_000,
            lone_founder_wait_ms: 0,
            replication_timeout_ms: 5_000,
            save_interval_ms: 1_000,
            image_entries: 1_000,
            quiesce_after_ms: Some(250),
            stay_active_ms: 5_000,
            catch_up_bytes_per_second: 32 << 20,
        }
    }
}

/// An invalid combination of timing settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid raft configuration: {reason}")]
pub struct RaftConfigError {
    pub reason: String,
}

impl RaftConfig {
    /// How long a leader may receive no response from a majority before it is no longer reported as the leader.
    /// After an election timeout, its followers are free to elect another one.
    pub(crate) fn leadership_doubt(&self) -> Duration {
        Duration::from_millis(2 * self.election_max_ms)
    }

    /// Interval between pings to another node.
    pub(crate) fn ping_interval(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms)
    }

    /// How long a node may take to respond to a ping before the followers of the groups that it leads start to check
    /// whether it still leads them.
    pub(crate) fn silence_timeout(&self) -> Duration {
        Duration::from_millis(self.election_max_ms)
    }

    /// A leader waits for the response to a heartbeat for as long as that can renew its lease. Otherwise, it would refuse
    /// all proposals if responses are slow, while its heartbeats prevent the election of another leader.
    pub(crate) fn heartbeat_timeout(&self) -> Duration {
        Duration::from_millis(self.election_max_ms)
    }

    pub(crate) fn quiesce_after(&self) -> Option<Duration> {
        self.quiesce_after_ms.map(Duration::from_millis)
    }

    pub(crate) fn replication_timeout(&self) -> Duration {
        Duration::from_millis(self.replication_timeout_ms)
    }

    /// The configuration of openraft. `name` identifies the group in its messages.
    pub(crate) fn to_openraft(&self, name: &str) -> Result<openraft::Config, RaftConfigError> {
        let config = openraft::Config {
            cluster_name: name.to_owned(),
            heartbeat_interval: self.heartbeat_ms,
            // A follower that has just acknowledged records needs no additional heartbeat.
            heartbeat_min_interval: Some(self.heartbeat_ms / 2),
            election_timeout_min: self.election_min_ms,
            election_timeout_max: self.election_max_ms,
            enable_pre_vote: Some(true),
            // A restarted leader must win an election before it continues: applied state is not synced.
            enable_leader_restore: Some(false),
            // Heartbeats need not stop when the leader loses its quorum. A node sends no heartbeats to a node that
            // does not respond to pings, so no follower stays with a leader that cannot hear it. The leader of an idle
            // group, whose lease has expired, must be able to send heartbeats again.
            quorum_loss_probe_interval: None,
            // Snapshots are checkpoints at the purge point. Only this crate knows when there is a new one.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            purge_batch_size: 1,
            install_snapshot_timeout: 10_000,
            max_payload_entries: 1_024,
            max_append_entries: Some(4_096),
            replication_lag_threshold: 100,
            log_stage_capacity: Some(1),
            api_channel_size: Some(4_096),
            backoff: "50ms 100ms 200ms 400ms 1s 1s 1s 1s".to_owned(),
            ..openraft::Config::default()
        };
        config.validate().map_err(|error| RaftConfigError {
            reason: error.to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid_and_invalid_settings_are_refused() {
        assert!(RaftConfig::default().to_openraft("test").is_ok());
        let upside_down = RaftConfig {
            election_min_ms: 900,
            ..RaftConfig::default()
        };
        assert!(upside_down.to_openraft("test").is_err());
    }
}
