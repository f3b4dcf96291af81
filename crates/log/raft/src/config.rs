//! Timing of the Raft groups and of the connections between nodes.

use std::time::Duration;

/// Longer than any process runs. Milliseconds.
const NEVER_MS: u64 = 10 * 365 * 24 * 3_600_000;

/// Configuration of the Raft groups of one node. All nodes of a cluster should have the same values.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// Interval between the pings of a node, and between the checks whether a group needs a heartbeat. Milliseconds; default 150.
    pub heartbeat_ms: u64,
    /// How long a replica that knows no leader waits for one before it stands for election. Milliseconds; default 450.
    pub election_min_ms: u64,
    /// The lease of a leader on a fast network: how long followers keep it after its last message. Two round trips are added.
    /// Milliseconds; default 750.
    pub election_max_ms: u64,
    /// How long the other replicas wait for the preferred leader to initialize a new group before they do it
    /// themselves. Milliseconds; default 3,000.
    pub birth_patience_ms: u64,
    /// Time for which the only founding node waits before it forms a cluster. It may have lost its disk, and the nodes that
    /// joined it later connect within this time. Milliseconds; default 0.
    pub lone_founder_wait_ms: u64,
    /// The first timeout of a replication request, and the time after which a leader whose entries are not committed resigns.
    /// Both double when they expire. Milliseconds; default 5,000.
    pub replication_timeout_ms: u64,
    /// Interval at which changed state is passed to storage, unless it is large. Milliseconds; default 1,000.
    pub save_interval_ms: u64,
    /// Minimum number of log entries of the metadata group or a coordinator after which they are replaced by a snapshot.
    /// Default 1,000.
    pub image_entries: u64,
    /// How long a group must have no activity before its timers are stopped. Milliseconds; default 250. `None`
    /// keeps all timers running.
    pub quiesce_after_ms: Option<u64>,
    /// Maximum rate, for all groups together, at which this node reads entries from disk and sends them to
    /// followers that catch up. While the node is overloaded, the rate falls to as little as a sixth. It is never
    /// less than twice the rate at which the node receives new data. Bytes per second; 0 means no limit; default
    /// 33,554,432.
    pub catch_up_bytes_per_second: u64,
    /// Memory for the message IDs of all replicas, and half as much for their producers. Bytes; default 2 GiB.
    pub deduplication_memory_bytes: usize,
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
            catch_up_bytes_per_second: 32 << 20,
            deduplication_memory_bytes: 2 << 30,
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
    /// How long a node may be silent before it counts for no majority.
    pub(crate) fn leadership_doubt(&self) -> Duration {
        Duration::from_millis(2 * self.election_max_ms)
    }

    /// Interval between pings to another node.
    pub(crate) fn ping_interval(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms)
    }

    /// A leader that a majority has answered within this time sends no heartbeat. A group that is rarely written becomes idle first.
    pub(crate) fn heartbeat_pause(&self) -> Duration {
        // The next check must come well within the lease.
        let spare = self.silence_timeout().saturating_sub(self.ping_interval());
        (2 * self.ping_interval()).min(spare / 2)
    }

    /// How long a node may take to respond to a ping before the followers of the groups that it leads start to check
    /// whether it still leads them.
    pub(crate) fn silence_timeout(&self) -> Duration {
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
        if self.election_min_ms >= self.election_max_ms {
            let reason = format!(
                "election_min_ms ({}) must be less than election_max_ms ({})",
                self.election_min_ms, self.election_max_ms
            );
            return Err(RaftConfigError { reason });
        }
        let config = openraft::Config {
            cluster_name: name.to_owned(),
            heartbeat_interval: self.heartbeat_ms,
            // A follower that has just acknowledged records needs no additional heartbeat.
            heartbeat_min_interval: Some(self.heartbeat_ms / 2),
            election_timeout_min: self.election_min_ms,
            // The timers of the node send the heartbeats and start the elections, and `group` has the leases.
            election_timeout_max: NEVER_MS,
            enable_tick: false,
            enable_elect: false,
            // A restarted leader must win an election before it continues: applied state is not synced.
            enable_leader_restore: Some(false),
            // Snapshots are checkpoints at the purge point. Only this crate knows when there is a new one.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            purge_batch_size: 1,
            max_payload_entries: 1_024,
            max_append_entries: Some(4_096),
            replication_lag_threshold: 100,
            log_stage_capacity: Some(1),
            api_channel_size: Some(4_096),
            // A queued command names a range of the log, which is read in parts when it is applied.
            enable_unbounded_state_machine_buffer: Some(false),
            backoff: Some("50ms 100ms 200ms 400ms 1s 1s 1s 1s".to_owned()),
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
