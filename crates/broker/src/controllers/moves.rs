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

/// Pause between two steps of a move.
const STEP_PAUSE: Duration = Duration::from_millis(100);
/// Interval at which the loop checks for new moves of partitions that this node leads.
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// Interval at which the members of raft groups without a planned move are checked.
const CHECK_PAUSE: Duration = Duration::from_secs(5);
/// Time limit for one step.
const STEP_LIMIT: Duration = Duration::from_secs(5);
/// Time limit for the metadata group to record that a move is finished.
const FINISH_LIMIT: Duration = Duration::from_secs(5);
/// Time after which a move without progress makes room for another one.
const TURN: Duration = Duration::from_secs(10);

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
    let mut turns = Turns::new(node.config.moves_max);
    let mut checked = Instant::now();
    loop {
        let checks_all = checked.elapsed() >= CHECK_PAUSE;
        if checks_all {
            checked = Instant::now();
        }
        let current = state.borrow_and_update().clone();
        let moves = due(&node, &current, checks_all || turns.is_busy());
        let pause = if moves.is_empty() {
            LOOK_PAUSE
        } else {
            STEP_PAUSE
        };
        tokio::select! {
            () = node.stop.cancelled() => return,
            () = advance(&node, &moves, &mut turns) => {}
        }
        tokio::select! {
            () = node.stop.cancelled() => return,
            () = sleep(pause) => {}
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
        Some(Move {
            group: placed.raft_group,
            led,
            wanted: placed.wanted().to_vec(),
            is_planned,
        })
    });
    due.collect()
}

async fn advance(node: &Node, moves: &[Move], turns: &mut Turns) {
    let groups: Vec<_> = moves.iter().map(|one| one.group).collect();
    let chosen = turns.choose(&groups, Instant::now());
    let chosen = moves.iter().filter(|one| chosen.contains(&one.group));
    let able = &node.raft.able_peers();
    let steps = chosen.map(|one| async move {
        // A node that is receiving replicas has no capacity for producers, so other nodes are preferred as
        // leaders.
        let mut wanted = one.wanted.clone();
        wanted.sort_by_key(|peer| !able.contains(peer));
        let step = timeout(STEP_LIMIT, one.led.move_replicas(&wanted))
            .await
            .unwrap_or(MoveStep::NotLeader);
        if step == MoveStep::Done && one.is_planned {
            finish(node, one).await;
        }
        (one.group, step)
    });
    for (group, step) in join_all(steps).await {
        if let MoveStep::Moving { entries_behind } = step {
            turns.note(group, entries_behind, Instant::now());
        }
    }
}

async fn finish(node: &Node, one: &Move) {
    let command = MetadataCommand::FinishMove {
        raft_group: one.group,
        replicas: one.wanted.clone(),
    };
    match node.propose(&command, Instant::now() + FINISH_LIMIT).await {
        Ok(_) => tracing::info!(group = %one.group, replicas = ?one.wanted, "replicas have moved"),
        // It is repeated in the next round.
        Err(error) => {
            tracing::debug!(group = %one.group, %error, "cannot finish a replica move yet")
        }
    }
}

/// Selects the moves that may proceed. Moves without progress make room for others.
struct Turns {
    max: usize,
    taken: BTreeMap<RaftGroupId, Turn>,
    /// Moves that were suspended because they made no progress, with the time.
    set_aside: BTreeMap<RaftGroupId, Instant>,
}

struct Turn {
    /// Time of the last progress.
    advanced: Instant,
    /// The smallest lag of the slowest new replica so far, in log entries.
    entries_behind: Option<u64>,
}

impl Turns {
    const fn new(max: usize) -> Self {
        Self {
            max,
            taken: BTreeMap::new(),
            set_aside: BTreeMap::new(),
        }
    }

    fn is_busy(&self) -> bool {
        !self.taken.is_empty()
    }

    fn choose(&mut self, due: &[RaftGroupId], now: Instant) -> Vec<RaftGroupId> {
        self.taken.retain(|group, _| due.contains(group));
        self.set_aside.retain(|group, _| due.contains(group));
        let mut waiting: Vec<_> = due
            .iter()
            .filter(|group| !self.taken.contains_key(group))
            .map(|group| (self.set_aside.get(group).copied(), *group))
            .collect();
        waiting.sort_unstable();
        if !waiting.is_empty() {
            let stuck = |turn: &Turn| now.duration_since(turn.advanced) >= TURN;
            let stuck = self.taken.extract_if(.., |_, turn| stuck(turn));
            self.set_aside.extend(stuck.map(|(group, _)| (group, now)));
        }
        let room = self.max.saturating_sub(self.taken.len());
        for (_, group) in waiting.into_iter().take(room) {
            self.set_aside.remove(&group);
            let turn = Turn {
                advanced: now,
                entries_behind: None,
            };
            self.taken.insert(group, turn);
        }
        self.taken.keys().copied().collect()
    }

    fn note(&mut self, group: RaftGroupId, entries_behind: Option<u64>, now: Instant) {
        let (Some(turn), Some(entries)) = (self.taken.get_mut(&group), entries_behind) else {
            return;
        };
        if turn.entries_behind.is_none_or(|least| entries < least) {
            turn.entries_behind = Some(entries);
            turn.advanced = now;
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
    fn only_some_move_at_a_time_and_those_that_are_done_make_room() {
        let mut turns = Turns::new(2);
        let now = Instant::now();
        assert_eq!(turns.choose(&groups(&[5, 3, 9]), now), groups(&[3, 5]));
        assert_eq!(turns.choose(&groups(&[9, 1, 5]), now), groups(&[1, 5]));
        assert_eq!(turns.choose(&groups(&[9]), now), groups(&[9]));
        assert_eq!(turns.choose(&[], now), []);
        assert!(!turns.is_busy());
    }

    #[test]
    fn who_gets_no_further_waits_for_all_others() {
        let mut turns = Turns::new(1);
        let due = groups(&[1, 2, 3]);
        let start = Instant::now();
        assert_eq!(turns.choose(&due, start), groups(&[1]));
        turns.note(due[0], Some(100), start + TURN / 2);
        assert_eq!(turns.choose(&due, start + TURN), groups(&[1]));
        turns.note(due[0], Some(100), start + TURN);
        turns.note(due[0], None, start + TURN);
        assert_eq!(turns.choose(&due, start + 2 * TURN), groups(&[2]));
        assert_eq!(turns.choose(&due, start + 3 * TURN), groups(&[3]));
        assert_eq!(turns.choose(&due, start + 4 * TURN), groups(&[1]));
        assert_eq!(turns.choose(&due[..1], start + 9 * TURN), groups(&[1]));
    }
}
