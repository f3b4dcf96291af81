//! Compacts the partitions that this node leads, one after the other: of all records with the same key, only the newest
//! one is kept. The same runs bring archived records back to the disks, and repair [damage](super::damage).

use std::collections::HashSet;
use std::sync::Arc;

use flotilla_config::TopicConfig;
use flotilla_raft::{CompactionError, CompactionPlan, Partition};
use flotilla_state::metadata::FormatLevel;
use flotilla_types::{ErrorChain, PartitionId, RaftGroupId};
use metrics::{Counter, Gauge, Unit, counter, describe_counter, describe_gauge, gauge};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::damage;
use crate::controllers::retention::{STEP_TIMEOUT, led_partitions};
use crate::core::archive::{numbers, owner_of};
use crate::core::node::Node;
use crate::core::parts::RecordRoom;

/// From this format level on all nodes read the commands of the compaction.
const LEVEL: FormatLevel = FormatLevel::new(1);

const RUNS: &str = "flotilla_broker_compactions_total";
const LAST_RUN: &str = "flotilla_broker_compaction_last_run_timestamp_seconds";
const REMOVED_BYTES: &str = "flotilla_broker_compaction_removed_bytes_total";
const COMPACTED_BYTES: &str = "flotilla_broker_compacted_topics_bytes";
const NEW_BYTES: &str = "flotilla_broker_compacted_topics_new_bytes";

#[derive(Debug, thiserror::Error)]
enum RewriteError {
    #[error("the disk has no room for the records, or the archive cannot be read")]
    NoRoom,
    #[error(transparent)]
    Run(#[from] CompactionError),
}

struct Compactor {
    node: Arc<Node>,
    runs: Counter,
    last_run: Gauge,
    removed_bytes: Counter,
    compacted_bytes: Gauge,
    new_bytes: Gauge,
    /// Partitions whose compaction lacks disk space. This was logged.
    without_room: HashSet<RaftGroupId>,
}

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let mut compactor = Compactor::new(node);
    let stop = compactor.node.stop.clone();
    let mut ticks = interval(compactor.node.config.retention_check());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        stop.run_until_cancelled(compactor.check_all()).await;
    }
}

impl Compactor {
    fn new(node: Arc<Node>) -> Self {
        describe_counter!(RUNS, "Compactions of partitions that have ended");
        describe_gauge!(
            LAST_RUN,
            Unit::Seconds,
            "When this node has last compacted a partition, or 0"
        );
        describe_counter!(
            REMOVED_BYTES,
            Unit::Bytes,
            "Bytes by which compaction has made partitions smaller"
        );
        describe_gauge!(
            COMPACTED_BYTES,
            Unit::Bytes,
            "Size of the compacted partitions that this node leads"
        );
        describe_gauge!(
            NEW_BYTES,
            Unit::Bytes,
            "The part of these partitions that was added since their last compaction"
        );
        Self {
            node,
            runs: counter!(RUNS),
            last_run: gauge!(LAST_RUN),
            removed_bytes: counter!(REMOVED_BYTES),
            compacted_bytes: gauge!(COMPACTED_BYTES),
            new_bytes: gauge!(NEW_BYTES),
            without_room: HashSet::new(),
        }
    }

    async fn check_all(&mut self) {
        if self.node.state().format_level() < LEVEL {
            return;
        }
        self.without_room
            .retain(|group| self.node.raft.has_opened(*group));
        let mut partitions = led_partitions(&self.node);
        for (id, partition, config) in &partitions {
            if self.is_to_load(*id, partition) {
                self.load(*id, partition).await;
            } else if self.is_to_repair(*id, partition).await {
                self.repair(*id, partition, config).await;
            }
        }
        partitions.retain(|(_, _, config)| config.cleanup_policy.compacts());
        for (id, partition, _) in &partitions {
            // It may have changed while another partition was compacted.
            let state = self.node.state();
            let config = state.topic(id.topic).map(|topic| topic.config);
            if let Some(config) = config
                && partition.needs_compaction(self.node.now_at_least(), &config)
            {
                self.compact(*id, partition, &config).await;
            }
        }
        let sizes = partitions
            .iter()
            .map(|(_, partition, _)| partition.cleanable());
        let (new, all) = sizes.fold((0, 0), |(new, all), size| {
            (new + size.new_bytes, all + size.bytes)
        });
        self.new_bytes.set(new as f64);
        self.compacted_bytes.set(all as f64);
    }

    /// Whether an operator wants the records back that are only in the archive.
    fn is_to_load(&self, id: PartitionId, partition: &Partition) -> bool {
        let state = self.node.state();
        if !state.archive_info().loads.contains(&id.topic.get()) {
            return false;
        }
        let is_tiered = state
            .topic(id.topic)
            .is_none_or(|topic| topic.local_retention().is_some());
        partition.is_loading() || (!is_tiered && !partition.offloaded().is_empty())
    }

    /// Whether a replica has damaged entries whose records can all be read elsewhere, or were given up. That replica reports others.
    async fn is_to_repair(&self, id: PartitionId, partition: &Partition) -> bool {
        let state = self.node.state();
        let Some(entry) = damage::unrepaired_entry(&state, id, partition) else {
            // Retention may have ended the damage during the run, which would keep the partition from being tiered.
            let compacts = state
                .topic(id.topic)
                .is_some_and(|topic| topic.config.cleanup_policy.compacts());
            return partition.is_loading() && !compacts;
        };
        !damage::is_repaired_by_offload(&state, id, partition)
            && partition.read_copies_of(entry).await.is_ok()
    }

    /// Any run writes all records again, and lets the damaged entries be purged.
    async fn repair(&mut self, id: PartitionId, partition: &Partition, config: &TopicConfig) {
        if config.cleanup_policy.compacts() {
            return self.compact(id, partition, config).await;
        }
        if let Err(error) = self.rewrite(id, partition).await {
            tracing::warn!(group = %partition.raft_group(), error = %ErrorChain(&error), "the repair of a partition has not ended");
        }
    }

    /// Writes all records again, including those that are only in the archive.
    async fn rewrite(
        &mut self,
        id: PartitionId,
        partition: &Partition,
    ) -> Result<(), RewriteError> {
        if !self.has_room(id, partition).await {
            return Err(RewriteError::NoRoom);
        }
        let mut room = self.node.watch_room();
        tokio::select! {
            loaded = partition.load_offloaded(self.node.now_at_least()) => Ok(loaded?),
            _ = room.wait_for(|room| *room == RecordRoom::DiskFull) => Err(RewriteError::NoRoom),
        }
    }

    async fn load(&mut self, id: PartitionId, partition: &Partition) {
        let Err(error) = self.rewrite(id, partition).await else {
            return;
        };
        let problem = ErrorChain(&error);
        let message = format!("archived records are not brought back to the disks: {problem}");
        let reported_for = 2 * self.node.config.retention_check();
        self.node
            .raft
            .conditions()
            .raise_for("tiering-stopped", "load", message, reported_for);
    }

    async fn compact(&mut self, id: PartitionId, partition: &Partition, config: &TopicConfig) {
        let group = partition.raft_group();
        if !self.has_room(id, partition).await {
            return;
        }
        self.delete_expired(id, partition, config).await;
        let plan = CompactionPlan {
            now: self.node.now_at_least(),
            deletion_time: self.node.deletion_time().get(),
            memory_bytes: self.node.config.compaction_memory_bytes,
        };
        let mut room = self.node.watch_room();
        let is_full = room.wait_for(|room| *room == RecordRoom::DiskFull);
        let compacted = tokio::select! {
            compacted = partition.compact(config, plan) => compacted,
            // The run continues when there is space again.
            _ = is_full => return,
        };
        match compacted {
            Ok(()) => {
                let last = partition.compacted();
                let removed = last.map_or(0, |last| last.removed_bytes());
                self.runs.increment(1);
                self.last_run
                    .set(self.node.now().as_millis() as f64 / 1_000.0);
                self.removed_bytes.increment(removed);
                tracing::info!(%group, topic = %id.topic, partition = %id.index, removed_bytes = removed, "compacted a partition");
            }
            // If this node is no longer the leader, the new leader continues.
            Err(error) => {
                tracing::debug!(%group, error = %ErrorChain(&error), "a compaction has not ended")
            }
        }
    }

    /// Whether there is space for everything that the compaction may leave. The old log is deleted only when it has ended.
    async fn has_room(&mut self, id: PartitionId, partition: &Partition) -> bool {
        let Some(archived_bytes) = self.archived_bytes(id, partition).await else {
            return false;
        };
        let needed_bytes = partition.compaction_bytes_left() + archived_bytes;
        let is_free = self.node.room() == RecordRoom::Free;
        let group = partition.raft_group();
        if is_free && self.node.raft.has_room_for(needed_bytes) {
            self.without_room.remove(&group);
            return true;
        }
        if self.without_room.insert(group) {
            tracing::warn!(%group, needed_bytes, "a partition is not compacted, because that may need more disk space than there is: free some, or move partitions to other nodes");
        }
        false
    }

    /// The size of the records that the compaction brings back to the disks. `None` if the archive cannot be read, which tiering
    /// reports.
    async fn archived_bytes(&self, id: PartitionId, partition: &Partition) -> Option<u64> {
        let offloaded = numbers(&partition.offloaded());
        if offloaded.is_empty() {
            return Some(0);
        }
        let owner = owner_of(&self.node.state());
        let bytes = self
            .node
            .archive
            .as_ref()?
            .reader
            .bytes(&owner, id, offloaded);
        timeout(STEP_TIMEOUT, bytes).await.ok()?.ok()
    }

    /// Deletes records that are too old to be read, also those between two checkpoints. The compaction would copy them.
    async fn delete_expired(&self, id: PartitionId, partition: &Partition, config: &TopicConfig) {
        if config.retention_ms().is_none() {
            return;
        }
        if let Ok(log_start) = self.node.log_start(partition, id.topic).await
            && log_start > partition.first_offset()
            && let deletion = partition.delete_records(log_start, self.node.now())
            && let Ok(Err(error)) = timeout(STEP_TIMEOUT, deletion).await
        {
            tracing::debug!(group = %partition.raft_group(), %error, "cannot delete old records");
        }
    }
}
