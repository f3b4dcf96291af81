//! Both followers of a partition are paused for longer than the lease, again and again. Their leader has not failed, so they
//! must keep it: after an election, producers without idempotence may store records twice.

use std::ops::Range;

use flotilla_types::{LeaderEpoch, RaftGroupId};
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::{leader_of, start_cluster};
use crate::node::{Node, PARTITIONS};
use crate::run::Run;

const PAUSES: usize = 4;
/// Longer than a lease, and shorter than the time after which a leader resigns. Milliseconds.
const PAUSE_MS: Range<u64> = 800..2_000;
/// Enough for an election. Milliseconds.
const BETWEEN_PAUSES_MS: Range<u64> = 1_500..2_000;

pub(super) fn play(run: &mut Run) {
    start_cluster(run);
    for _ in 0..PAUSES {
        let group = *PARTITIONS
            .choose(&mut run.rng)
            .expect("invariant: there are partitions");
        let Some(leader) = leader_of(run, group) else {
            let what = format!("group {group} has no leader; {}", run.describe());
            return run.break_promise("availability", what);
        };
        let before = leaderships(&run.nodes[leader]);
        pause_all_but(run, leader);
        let between_ms = run.rng.random_range(BETWEEN_PAUSES_MS);
        run.pass(between_ms);
        if !run.broken.is_empty() {
            return;
        }
        let after = leaderships(&run.nodes[leader]);
        if let Some((lost, epoch)) = before.iter().find(|led| !after.contains(led)) {
            let node = run.nodes[leader].id;
            let what =
                format!("node {node} led group {lost} in {epoch} until its followers paused");
            return run.break_promise("stable-leader", what);
        }
    }
}

fn pause_all_but(run: &mut Run, leader: usize) {
    let pause_ms = run.rng.random_range(PAUSE_MS);
    run.note_fault("paused-followers", run.time.now_ms() + pause_ms);
    for (at, node) in run.nodes.iter_mut().enumerate() {
        if at != leader {
            node.pause();
        }
    }
    run.pass(pause_ms);
    for node in &mut run.nodes {
        node.resume();
    }
}

/// The partitions that the node leads, each with its epoch.
fn leaderships(node: &Node) -> Vec<(RaftGroupId, LeaderEpoch)> {
    let epoch = |group| Some((group, node.raft()?.partition(group)?.leadership().epoch));
    let led = PARTITIONS.into_iter().filter(|group| node.leads(*group));
    led.filter_map(epoch).collect()
}
