//! Moves the replicas of the partitions that this node leads to the nodes that the metadata specifies, a few at
//! a time.
//!
//! The loop keeps no state about a move. In each round, it compares the members of the raft group with the
//! metadata, and takes the next step. It therefore does not matter which leader took the last step. When the
//! members match, the loop reports this to the metadata group. Only then do other nodes delete their old
//! replicas.
//!
//! Groups whose members differ from the placement are corrected in the same way even if no move is planned,
//! because a move may have been cancelled halfway.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_raft::MoveStep;
use flotilla_state::metadata::{MetadataCommand, MetadataState};
use flotilla_types::{NodeId, RaftGroupId};
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::controllers::led::Led;
use crate::core::node::Node;

/// Delay between two steps of a move.
const STEP_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which the loop checks for new moves of partitions that this node leads.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the members of raft groups without a planned move are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Timeout for one step.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the metadata group to record that a move is finished.
const FINISH_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a move without progress makes room for another one.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let mut state = node.watch_state();
    let mut joined = node.joined.subscribe();
    // Before the node has joined, its metadata may be outdated.
    tokio::select! {
        () = node.stop.cancelled() => return,
        // The sender lives in the node.
        _ = joined.wait_for(|joined| *joined) => {}
    }
    let mut slots = MoveSlots::new(node.config.moves_max);
    let mut checked = Instant::now();
    loop {
        let checks_all = checked.elapsed() >= CHECK_INTERVAL;
        if checks_all {
            checked = Instant::now();
        }
        let current = state.borrow_and_update().clone();
        let moves = due(&node, &current, checks_all || slots.is_busy());
        let interval = if moves.is_empty() {
            POLL_INTERVAL
        } else {
            STEP_INTERVAL
        };
        tokio::select! {
            () = node.stop.cancelled() => return,
            () = advance(&node, &moves, &mut slots) => {}
        }
        tokio::select! {
            () = node.stop.cancelled() => return,
            () = sleep(interval) => {}
            changed = state.changed(), if moves.is_empty() => {
                if changed.is_err() {
                    return;
                }
            }
        }
    }
}

/// A raft group that this node leads and whose members differ from the metadata.
struct Move {
    group: RaftGroupId,
    led: Led,
    /// The first one is preferred to lead.
    wanted: Vec<NodeId>,
    /// The new nodes that get the leadership only if no other one can.
    arriving: Vec<NodeId>,
    /// Whether the metadata contains this move, and must be updated when it is finished.
    is_planned: bool,
}

fn due(node: &Node, state: &MetadataState, with_unplanned: bool) -> Vec<Move> {
    let due = state.placements().filter_map(|placed| {
        let is_planned = placed.moving_to.is_some();
        if !is_planned && !with_unplanned {
            return None;
        }
        let led = Led::here(node, placed.raft_group)?;
        if !is_planned && led.has_replicas(&placed.replicas) {
            return None;
        }
        // A new replica can take over from a leader that leaves only while both vote. If they share a zone, the group would
        // depend on that zone in the meantime.
        let new = placed
            .hosts()
            .filter(|host| !placed.replicas.contains(host));
        Some(Move {
            arriving: new
                .filter(|host| state.zones().of(*host).is_some())
                .collect(),
            group: placed.raft_group,
            led,
            wanted: placed.wanted().to_vec(),
            is_planned,
        })
    });
    due.collect()
}

async fn advance(node: &Node, moves: &[Move], slots: &mut MoveSlots) {
    let groups = with_room(node, moves);
    let chosen = slots.choose(&groups, Instant::now());
    let chosen = moves.iter().filter(|one| chosen.contains(&one.group));
    let able = &node.raft.able_peers();
    let steps = chosen.map(|one| async move {
        // A node that is receiving replicas has no capacity for producers, so other nodes are preferred as
        // leaders.
        let mut wanted = one.wanted.clone();
        wanted.sort_by_key(|peer| (one.arriving.contains(peer), !able.contains(peer)));
        let step = timeout(STEP_TIMEOUT, one.led.move_replicas(&wanted))
            .await
            .unwrap_or(MoveStep::NotLeader);
        if step == MoveStep::Done && one.is_planned {
            finish(node, one).await;
        }
        (one.group, step)
    });
    for (group, step) in join_all(steps).await {
        if let MoveStep::Moving { entries_behind } = step {
            slots.note(group, entries_behind, Instant::now());
        }
    }
}

/// The disk space that copies from this node may take on each peer. Other leaders may copy to it at the same time, and get an
/// equal share.
fn space_shares(node: &Node) -> BTreeMap<NodeId, u64> {
    let (state, reports) = (node.state(), node.raft.peer_reports());
    let share = |id: NodeId, spare_bytes: u64| {
        let placements = state.placements();
        let arriving = placements
            .filter(|placed| placed.wanted().contains(&id) && !placed.replicas.contains(&id));
        spare_bytes / arriving.take(reports.len()).count().max(1) as u64
    };
    let peers = reports.iter();
    peers
        .map(|(id, report)| (*id, share(*id, report.spare_bytes)))
        .collect()
}

/// The groups whose moves may continue. A copy begins only if it fits on its node, beside the others from this node.
fn with_room(node: &Node, moves: &[Move]) -> Vec<RaftGroupId> {
    if moves.is_empty() {
        return Vec::new();
    }
    let mut spare = space_shares(node);
    let mut groups = Vec::new();
    for one in moves {
        let bytes = one.led.stored_bytes();
        let progress = one.led.progress();
        let member = |id: NodeId| progress.iter().find(|replica| replica.node == id);
        let is_short = |id: &&NodeId| {
            member(**id).is_none() && spare.get(id).is_some_and(|spare| *spare < bytes)
        };
        if let Some(id) = one.wanted.iter().find(is_short) {
            let message = format!(
                "replicas wait to move to node {id}, which lacks disk space: raft group {} needs {} MiB",
                one.group,
                bytes.div_ceil(1 << 20)
            );
            let conditions = node.raft.conditions();
            conditions.raise_for(
                "move-blocked",
                &format!("node {id}"),
                message,
                2 * CHECK_INTERVAL,
            );
            continue;
        }
        let copying = one
            .wanted
            .iter()
            .filter(|id| !member(**id).is_some_and(|replica| replica.is_voter));
        for id in copying {
            spare
                .entry(*id)
                .and_modify(|spare| *spare = spare.saturating_sub(bytes));
        }
        groups.push(one.group);
    }
    groups
}

async fn finish(node: &Node, one: &Move) {
    let command = MetadataCommand::FinishMove {
        raft_group: one.group,
        replicas: one.wanted.clone(),
    };
    match node
        .propose(&command, Instant::now() + FINISH_TIMEOUT)
        .await
    {
        Ok(_) => tracing::info!(group = %one.group, replicas = ?one.wanted, "replicas have moved"),
        // It is repeated in the next round.
        Err(error) => {
            tracing::debug!(group = %one.group, %error, "cannot finish a replica move yet")
        }
    }
}

/// Selects the moves that may proceed. Moves without progress make room for others.
struct MoveSlots {
    max: usize,
    taken: BTreeMap<RaftGroupId, Slot>,
    /// Moves that were suspended because they made no progress, with the time.
    suspended: BTreeMap<RaftGroupId, Instant>,
}

struct Slot {
    /// Time of the last progress.
    advanced: Instant,
    /// The smallest lag of the slowest new replica so far, in log entries.
    entries_behind: Option<u64>,
}

impl MoveSlots {
    const fn new(max: usize) -> Self {
        Self {
            max,
            taken: BTreeMap::new(),
            suspended: BTreeMap::new(),
        }
    }

    fn is_busy(&self) -> bool {
        !self.taken.is_empty()
    }

    fn choose(&mut self, due: &[RaftGroupId], now: Instant) -> Vec<RaftGroupId> {
        self.taken.retain(|group, _| due.contains(group));
        self.suspended.retain(|group, _| due.contains(group));
        let mut waiting: Vec<_> = due
            .iter()
            .filter(|group| !self.taken.contains_key(group))
            .map(|group| (self.suspended.get(group).copied(), *group))
            .collect();
        waiting.sort_unstable();
        if !waiting.is_empty() {
            let stuck = |slot: &Slot| now.duration_since(slot.advanced) >= STALL_TIMEOUT;
            let stuck = self.taken.extract_if(.., |_, slot| stuck(slot));
            self.suspended.extend(stuck.map(|(group, _)| (group, now)));
        }
        let room = self.max.saturating_sub(self.taken.len());
        for (_, group) in waiting.into_iter().take(room) {
            self.suspended.remove(&group);
            let slot = Slot {
                advanced: now,
                entries_behind: None,
            };
            self.taken.insert(group, slot);
        }
        self.taken.keys().copied().collect()
    }

    fn note(&mut self, group: RaftGroupId, entries_behind: Option<u64>, now: Instant) {
        let (Some(slot), Some(entries)) = (self.taken.get_mut(&group), entries_behind) else {
            return;
        };
        if slot.entries_behind.is_none_or(|least| entries < least) {
            slot.entries_behind = Some(entries);
            slot.advanced = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn groups(ids: &[u32]) -> Vec<RaftGroupId> {
        ids.iter().map(|id| RaftGroupId::new(*id)).collect()
    }

    #[test]
    fn concurrent_moves_are_limited() {
        let mut slots = MoveSlots::new(2);
        let now = Instant::now();
        assert_eq!(slots.choose(&groups(&[5, 3, 9]), now), groups(&[3, 5]));
        assert_eq!(slots.choose(&groups(&[9, 1, 5]), now), groups(&[1, 5]));
        assert_eq!(slots.choose(&groups(&[9]), now), groups(&[9]));
        assert_eq!(slots.choose(&[], now), []);
        assert!(!slots.is_busy());
    }

    #[test]
    fn stalled_move_yields_to_waiting_moves() {
        let mut slots = MoveSlots::new(1);
        let due = groups(&[1, 2, 3]);
        let start = Instant::now();
        assert_eq!(slots.choose(&due, start), groups(&[1]));
        slots.note(due[0], Some(100), start + STALL_TIMEOUT / 2);
        assert_eq!(slots.choose(&due, start + STALL_TIMEOUT), groups(&[1]));
        slots.note(due[0], Some(100), start + STALL_TIMEOUT);
        slots.note(due[0], None, start + STALL_TIMEOUT);
        assert_eq!(slots.choose(&due, start + 2 * STALL_TIMEOUT), groups(&[2]));
        assert_eq!(slots.choose(&due, start + 3 * STALL_TIMEOUT), groups(&[3]));
        assert_eq!(slots.choose(&due, start + 4 * STALL_TIMEOUT), groups(&[1]));
        assert_eq!(
            slots.choose(&due[..1], start + 9 * STALL_TIMEOUT),
            groups(&[1])
        );
    }
}
