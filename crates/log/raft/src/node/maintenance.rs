//! Periodic tasks: save state, purge logs, detect failures.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};

use super::probes::BrokenLinks;
use super::{RaftNode, storage_conditions};
use crate::replica::Replica;

/// Timeout for purging the log of one group.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// If a journal write takes longer than this, the disk hangs. Followers cannot detect it, because heartbeats
/// continue. Therefore the node must stop.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Idle groups rarely need maintenance, and may be thousands.
const ROUNDS_PER_IDLE_ROUND: u32 = 4;
/// A purge inside an interval reads the deleted entries and needs a sync, so deletions are collected for a while.
const ROUNDS_PER_PARTIAL_PURGE: u32 = 15;

impl RaftNode {
    /// Runs until the node is dropped. The disk is monitored by a separate task, because the other tasks may have
    /// to wait for it.
    pub(super) fn start_maintenance(self: &Arc<Self>) {
        self.repeat(|node| async move { node.watch_disk().await });
        let mut round = 0;
        self.repeat(move |node| {
            round = (round + 1) % ROUNDS_PER_IDLE_ROUND;
            async move { node.maintain_groups(round == 0).await }
        });
        let mut round = 0;
        self.repeat(move |node| {
            round = (round + 1) % ROUNDS_PER_PARTIAL_PURGE;
            async move {
                if round == 0 {
                    node.checkpoint_deleted().await;
                }
            }
        });
        let mut broken_links = BrokenLinks::default();
        self.repeat(move |node| {
            broken_links.check(&node);
            async move { node.check_reach().await }
        });
    }

    fn repeat<F>(self: &Arc<Self>, mut chore: impl FnMut(Arc<Self>) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send,
    {
        let weak = Arc::downgrade(self);
        let every = Duration::from_millis(self.config.save_interval_ms);
        self.spawn(async move {
            let mut ticks = interval(every);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                let Some(node) = weak.upgrade() else { return };
                chore(node).await;
            }
        });
    }

    async fn watch_disk(&self) {
        let stalled = self.storage.stalled_for();
        if stalled > STALL_TIMEOUT {
            self.fail(format!(
                "a journal write has not completed for {} s: the disk does not respond",
                stalled.as_secs()
            ));
        }
        self.storage
            .set_round_trip(self.timing.shortest_round_trip());
        storage_conditions::update(&self.storage, self.conditions());
        if !self.storage.damaged_groups().is_empty() {
            // A replica that serves with damage may have got enough peers to be rebuilt.
            self.damage.notify_one();
        }
        self.check_strained_disk().await;
        self.check_clock().await;
    }

    async fn checkpoint_deleted(&self) {
        for replica in self.groups.all() {
            if let Replica::Partition(partition) = &replica
                && let Err(error) = partition.cell().checkpoint_deleted().await
            {
                tracing::warn!(group = %partition.raft_group(), %error, "cannot purge deleted records; trying again later");
            }
        }
    }

    async fn maintain_groups(&self, includes_idle: bool) {
        while self.tasks.lock().try_join_next().is_some() {}
        let image_entries = self.config.image_entries;
        for replica in self
            .groups
            .select(|group| includes_idle || !group.is_quiet())
        {
            let group = replica.group();
            group.assert_exclusion_is_respected();
            self.end_exclusion(&replica).await;
            if let Some(failure) = group.failure() {
                if self.storage.damaged_groups().contains(&group.id) {
                    self.damage.notify_one();
                    continue;
                }
                self.fail(format!("raft group {} stopped: {failure}", group.id));
            }
            let due = match &replica {
                Replica::Metadata(metadata) => metadata.cell().image_due(image_entries),
                Replica::Coordinator(coordinator) => coordinator.cell().image_due(image_entries),
                Replica::Partition(partition) => {
                    partition.cell().save_if_due();
                    partition.purge_due()
                }
            };
            let Some(up_to) = due else { continue };
            if let Err(error) = group.compact(up_to, COMPACTION_TIMEOUT).await {
                tracing::warn!(group = %group.id, %error, "cannot purge the log; trying again later");
            } else if let Replica::Partition(partition) = &replica {
                let local_start = partition.cell().published().local_start;
                partition.cell().forget_purged(up_to, local_start);
            }
        }
    }
}
