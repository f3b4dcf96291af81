//! Transfers leadership away from a node whose disk is slow or has no space for records, whose clock is wrong, or that
//! reaches fewer nodes than the others.
//!
//! As a follower, a node with such a disk does not delay writes, because the other replicas are a majority without it. As a
//! leader it delays them, because it must write entries itself before it can continue, and producers wait for space
//! that other nodes have. Therefore the node transfers its leaderships. It reports its condition in its responses
//! to pings, and no leadership is transferred back until its disk has been fast enough for a while. If the disks of
//! all nodes have this problem, for example because they share one disk, leaderships stay where they are.

use std::time::Duration;

use flotilla_types::NodeId;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;

use super::RaftNode;
use super::peers::most_advanced;
use crate::disk_strain::strained_for;
use crate::group::Group;

/// If the disk has been slow or full for this long, the node transfers its leaderships.
const HANDOVER_DUE: Duration = Duration::from_secs(2);
/// Number of transfers at the same time. With thousands, the votes would arrive too late.
const HANDOVERS_MAX: usize = 64;
/// Timeout for a leadership transfer.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);

impl RaftNode {
    /// The peers that respond quickly, and have not reported that others should lead instead.
    pub fn able_peers(&self) -> Vec<NodeId> {
        let timeout = self.config.silence_timeout();
        self.peers_where(|link| {
            link.is_responding(timeout)
                && self.timing.round_trip(link.peer) < timeout / 2
                && !link.has_strained_disk()
        })
    }

    /// Transfers the leaderships of this node if its disk has been slow or full for a while.
    pub(super) async fn check_strained_disk(&self) {
        if strained_for(&self.storage) < HANDOVER_DUE {
            return;
        }
        let handed_over = self.transfer_to_healthy_peers().await;
        if handed_over > 0 {
            let slow_s = self.storage.slow_for().as_secs();
            let no_room_s = self.storage.no_room_for().as_secs();
            tracing::warn!(
                slow_s,
                no_room_s,
                handed_over,
                "the disk is slow or full: transferred partition leaderships to other nodes"
            );
        }
    }

    /// Transfers the leaderships of this node while the other nodes agree on a different time. See `Clocks`.
    pub(super) async fn check_clock(&self) {
        if !self.links.clocks.is_off() {
            return;
        }
        let handed_over = self.transfer_to_healthy_peers().await;
        if handed_over > 0 {
            tracing::warn!(
                handed_over,
                "the clock of this node is wrong: transferred partition leaderships to other nodes"
            );
        }
    }

    /// Transfers the leaderships of this node while the other nodes reach a node that it does not reach. See `BrokenLinks`.
    pub(super) async fn check_reach(&self) {
        if !self.links.reports.is_worse_off() {
            return;
        }
        let handed_over = self.transfer_to_healthy_peers().await;
        if handed_over > 0 {
            tracing::warn!(
                handed_over,
                "other nodes reach more of the cluster than this one: transferred partition leaderships to them"
            );
        }
    }

    /// Transfers each leadership that an able peer with all entries can take over. Returns the number of transfers.
    pub fn transfer_to_healthy_peers(&self) -> BoxFuture<'_, usize> {
        Box::pin(async move {
            let able = self.able_peers();
            let successor = |group: &Group| {
                let successor = most_advanced(group, &able);
                successor.filter(|successor| group.has_caught_up(*successor))
            };
            self.transfer_leaderships(successor, HANDOVER_TIMEOUT).await
        })
    }

    /// Transfers each leadership for which `successor` returns a node. Returns the number of transfers.
    pub(super) async fn transfer_leaderships(
        &self,
        successor: impl Fn(&Group) -> Option<NodeId>,
        timeout: Duration,
    ) -> usize {
        let mut replicas = self.groups.all().into_iter();
        let mut transfers = FuturesUnordered::new();
        let (mut moved, mut failed) = (0, 0);
        // After so many failures, the others would probably wait for their timeouts, too.
        while failed < HANDOVERS_MAX {
            while transfers.len() < HANDOVERS_MAX
                && let Some(replica) = replicas.next()
            {
                let group = replica.group().clone();
                if let Some(to) = group.leading_term().and_then(|_| successor(&group)) {
                    transfers.push(async move { group.transfer_leader(to, timeout).await });
                }
            }
            match transfers.next().await {
                Some(true) => moved += 1,
                Some(false) => failed += 1,
                None => break,
            }
        }
        moved
    }
}
