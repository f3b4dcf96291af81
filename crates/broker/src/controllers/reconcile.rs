//! Applies the metadata to this node's partitions and connections.
//!
//! This loop opens the replicas that are placed on this node, deletes those that were deleted or moved away,
//! and updates the addresses of the other nodes. It makes no decisions and proposes no commands. Partitions are
//! opened only after this start of the node is registered, see [`joining`](crate::controllers::joining).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_raft::{GroupKind, GroupSpec};
use flotilla_state::metadata::{self, MetadataState, NodeDuty};
use flotilla_types::{ErrorChain, NodeId, RaftGroupId};
use futures::StreamExt;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::core::node::Node;

/// Number of partitions that are opened concurrently. Each may have to read its state from disk.
const OPENING_MAX: usize = 16;
/// Number of new partitions that elect their first leader concurrently. With thousands, the votes would arrive too late.
const ELECTING_MAX: usize = 96;
/// Within this time after a pass over all partitions, the next passes look only at those that have changed.
const FULL_PASS_INTERVAL: Duration = Duration::from_secs(10);

/// Number of replicas that are deleted concurrently. Other nodes must agree to each.
const DROPPING_MAX: usize = 16;
/// Delay between two attempts to drop replicas.
const DROP_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let mut reconciler = Reconciler {
        present: node.raft.stored_groups().into_iter().collect(),
        known_peers: BTreeMap::new(),
        lost_peers: BTreeSet::new(),
        last_left: None,
        done: Arc::default(),
        full_pass_at: Instant::now(),
        node: node.clone(),
    };
    let mut state = node.watch_state();
    let mut registered = node.registered.subscribe();
    let mut joined = node.joined.subscribe();
    loop {
        let current = state.borrow_and_update().clone();
        reconciler.begin_pass();
        reconciler.update_peers(&current);
        let may_open = *registered.borrow_and_update();
        if may_open {
            reconciler.apply(&current).await;
        }
        // Before the node has joined, its metadata may be outdated, and the replica may belong here after all.
        let may_drop = *joined.borrow_and_update();
        let dropping = reconciler.drop_moved(&current, may_drop);
        let Some(has_dropped) = node.stop.run_until_cancelled(dropping).await else {
            return;
        };
        let is_done = may_open && may_drop && has_dropped;
        reconciler.done = if is_done { current } else { Arc::default() };
        tokio::select! {
            () = node.stop.cancelled() => return,
            changed = state.changed() => {
                if changed.is_err() {
                    return;
                }
            }
            // The senders live in the node.
            _ = registered.changed() => {}
            _ = joined.changed() => {}
            () = tokio::time::sleep(DROP_RETRY_DELAY), if !has_dropped => {}
        }
    }
}

struct Reconciler {
    node: Arc<Node>,
    /// Raft groups that this node has opened or has data of.
    present: BTreeSet<RaftGroupId>,
    /// The node addresses that were applied last.
    known_peers: BTreeMap<NodeId, metadata::Node>,
    /// The nodes that a recovery has left out, and that were disconnected. The settings may still list them.
    lost_peers: BTreeSet<NodeId>,
    /// The replica whose deletion was tried last.
    last_left: Option<RaftGroupId>,
    /// Metadata that was applied completely. A pass looks only at the differences from it.
    done: Arc<MetadataState>,
    full_pass_at: Instant,
}

impl Reconciler {
    fn begin_pass(&mut self) {
        if self.full_pass_at.elapsed() >= FULL_PASS_INTERVAL {
            (self.done, self.full_pass_at) = (Arc::default(), Instant::now());
        }
    }

    async fn apply(&mut self, state: &MetadataState) {
        self.remove_deleted(state).await;
        if self.open_placed(state).await {
            let version = Some(state.version());
            self.node
                .reconciled
                .send_modify(|now| now.version = version);
        }
    }

    fn update_peers(&mut self, state: &MetadataState) {
        for peer in state.lost_nodes() {
            if self.lost_peers.insert(peer) {
                self.node.raft.disconnect_peer(peer);
            }
        }
        for peer in state.nodes() {
            if peer.id == self.node.id || self.known_peers.get(&peer.id) == Some(peer) {
                continue;
            }
            let raft = &self.node.raft;
            match peer.duty {
                NodeDuty::Removed => raft.forget_peer(peer.id),
                NodeDuty::Active | NodeDuty::Spare | NodeDuty::Draining => {
                    raft.set_peer(peer.id, &peer.addresses.peer, Some(peer.incarnation));
                }
            }
            self.known_peers.insert(peer.id, peer.clone());
        }
    }

    async fn remove_deleted(&mut self, state: &MetadataState) {
        if state.removed_group_count() == self.done.removed_group_count() {
            return;
        }
        let deleted = self
            .present
            .extract_if(.., |group| state.is_removed(*group));
        for group in deleted.collect::<Vec<_>>() {
            tracing::info!(%group, "deleting the data of a deleted partition");
            self.node.raft.remove_group(group).await;
        }
    }

    /// Returns false if replicas remain to be deleted.
    async fn drop_moved(&mut self, state: &MetadataState, may_drop: bool) -> bool {
        if !may_drop {
            return true;
        }
        let node = &self.node;
        let mut leaving: Vec<(_, Vec<_>)> = state
            .placements_changed_since(&self.done)
            .filter(|placed| {
                !placed.is_hosted_by(node.id) && self.present.contains(&placed.raft_group)
            })
            .map(|placed| (placed.raft_group, placed.hosts().collect()))
            .collect();
        leaving.sort_unstable();
        let leaving_count = leaving.len();
        // Replicas whose deletion is not confirmed yet must not delay the others.
        let tried = leaving.partition_point(|(group, _)| Some(*group) <= self.last_left);
        leaving.rotate_left(tried);
        leaving.truncate(DROPPING_MAX);
        self.last_left = leaving.last().map(|(group, _)| *group);
        let mut dropping = futures::stream::iter(leaving)
            .map(|(group, others)| async move {
                let is_dropped = node.raft.drop_replica(group, &others).await;
                is_dropped.then_some(group)
            })
            .buffer_unordered(DROPPING_MAX);
        let mut dropped = Vec::new();
        while let Some(group) = dropping.next().await {
            dropped.extend(group);
        }
        drop(dropping);
        let is_done = dropped.len() == leaving_count;
        for group in dropped {
            self.present.remove(&group);
        }
        is_done
    }

    /// Returns false if the node is stopping or has failed.
    async fn open_placed(&mut self, state: &MetadataState) -> bool {
        let node = &self.node;
        let changed = state.placements_changed_since(&self.done);
        let missing = changed.filter(|placed| {
            let group = placed.raft_group;
            placed.is_hosted_by(node.id)
                && !node.raft.has_opened(group)
                && !node.raft.is_parked(group)
        });
        let specs: Vec<_> = missing
            .map(|placed| GroupSpec {
                id: placed.raft_group,
                kind: if state.is_coordinator(placed.raft_group) {
                    GroupKind::Coordinator
                } else {
                    GroupKind::Partition
                },
                replicas: placed.replicas.clone(),
                is_new_member: !placed.replicas.contains(&node.id),
            })
            .collect();
        self.present.extend(specs.iter().map(|spec| spec.id));
        // Before the node has joined, it opens groups that have their leaders already.
        let are_new = *node.joined.borrow();
        let turns = &Semaphore::new(OPENING_MAX);
        let mut opening = futures::stream::iter(specs)
            .map(|spec| async move {
                let turn = turns.acquire().await;
                let opened = open(node, state, spec.clone()).await;
                drop(turn);
                node.reconciled.send_modify(|now| now.opened += 1);
                if opened && are_new {
                    node.raft.wait_first_leader(&spec).await;
                }
                opened
            })
            .buffer_unordered(ELECTING_MAX);
        while let Some(opened) = opening.next().await {
            if !opened || node.stop.is_cancelled() {
                return false;
            }
        }
        true
    }
}

/// If a replica cannot be opened, its data cannot be read. The node must then stop, and not continue as if it
/// had no replica.
async fn open(node: &Node, state: &MetadataState, spec: GroupSpec) -> bool {
    let group = spec.id;
    let opening = match state.restored_epoch(group) {
        Some(epoch) => node.raft.open_group_after(spec, epoch),
        None => node.raft.open_group(spec),
    };
    match opening.await {
        Ok(_) => true,
        Err(error) => {
            node.fail(format!(
                "cannot open raft group {group}: {}",
                ErrorChain(&error)
            ));
            false
        }
    }
}
