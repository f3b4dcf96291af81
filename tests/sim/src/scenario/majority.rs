//! Wipes two or three disks at once, or replaces them by old copies, and starts the nodes in any order.
//!
//! Two empty nodes may form a new cluster, unless they meet the old one. No directory with data of the old cluster may
//! change, and the clients of the new cluster must not read its records. In the end, the operator gives up the old data,
//! and all nodes must become one cluster.

use rand::RngExt;

use super::{in_any_order, start_delay_ms, stop};
use crate::directory::Logs;
use crate::nemesis::isolate;
use crate::node::End;
use crate::run::Run;

/// Time for which the first cluster works before the copies are taken, and after that. Milliseconds.
const WORK_MS: std::ops::Range<u64> = 200..1_200;
/// After this time, the survivor has received and written everything that the lost nodes sent. Milliseconds.
const SETTLING_MS: u64 = 1_500;
/// Time in which nodes that have met could merge. Milliseconds.
const MEETING_MS: std::ops::Range<u64> = 1_500..2_500;

/// What happens to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Wiped,
    Restored,
    Stopped,
    Isolated,
    /// The node runs and is reachable all the time.
    Untouched,
}

pub(super) fn lose_disks(run: &mut Run) {
    for at in in_any_order(run) {
        run.start(at);
        let delay = start_delay_ms(&mut run.rng);
        run.pass(delay / 2);
    }
    run.wait_until_complete();
    let first_topic = run.topic();
    let fates = choose_fates(run);
    strike(run, &fates);
    run.pass(SETTLING_MS);
    let kept = fates.iter().filter(|(_, fate)| *fate != Fate::Wiped);
    let kept: Vec<_> = kept.map(|(at, _)| (*at, logs_of(run, *at))).collect();
    let is_met = fates.iter().any(|(_, fate)| *fate == Fate::Untouched);
    run.may_form_cluster = kept.len() < 2 && !is_met;

    bring_back(run, fates);
    for (at, before) in &kept {
        let logs = logs_of(run, *at).zip(before.as_ref());
        if let Some(change) = logs.and_then(|(now, before)| now.change_since(before)) {
            run.break_promise("survivor-changed", format!("node {}: {change}", at + 1));
        }
    }
    if !run.broken.is_empty() {
        return;
    }
    let given_up = if run.topic() == first_topic {
        run.may_form_cluster = true;
        in_any_order(run)
    } else {
        kept.into_iter().map(|(at, _)| at).collect()
    };
    for at in given_up {
        stop(run, at);
        run.wipe(at);
    }
    for at in in_any_order(run) {
        run.start(at);
    }
}

/// The possible survivor comes last.
fn choose_fates(run: &mut Run) -> Vec<(usize, Fate)> {
    let nodes = in_any_order(run);
    let mut lost = || match run.rng.random_bool(0.8) {
        true => Fate::Wiped,
        false => Fate::Restored,
    };
    let mut fates = [lost(), lost(), lost()];
    match run.rng.random_range(0..8) {
        0..3 => fates[2] = Fate::Stopped,
        3..5 => fates[2] = Fate::Isolated,
        5 => fates[2] = Fate::Untouched,
        _ => {}
    }
    nodes.into_iter().zip(fates).collect()
}

fn strike(run: &mut Run, fates: &[(usize, Fate)]) {
    let work = run.rng.random_range(WORK_MS);
    run.pass(work);
    let nodes = run.nodes.iter();
    let copies: Vec<_> = nodes.map(|node| node.directory.declared_copy()).collect();
    let work = run.rng.random_range(WORK_MS);
    run.pass(work);
    run.note_fault("lost-majority", run.time.now_ms());
    for &(at, fate) in fates {
        match fate {
            Fate::Wiped => {
                stop(run, at);
                run.wipe(at);
                run.may_be_refused.insert(at);
            }
            Fate::Restored => {
                stop(run, at);
                run.restore(at, &copies[at]);
            }
            Fate::Stopped => stop(run, at),
            Fate::Isolated | Fate::Untouched => {}
        }
    }
}

/// Starts or reconnects the nodes one after the other, and then restarts one of them.
fn bring_back(run: &mut Run, mut fates: Vec<(usize, Fate)>) {
    if let Some((at, _)) = fates.iter().find(|(_, fate)| *fate == Fate::Isolated) {
        isolate(run, run.nodes[*at].host());
    }
    // A new cluster is formed only if the survivor comes last.
    if run.rng.random_bool(0.3) {
        let turn = run.rng.random_range(1..fates.len());
        fates.rotate_left(turn);
    }
    for (number, &(at, fate)) in fates.iter().enumerate() {
        let delay = start_delay_ms(&mut run.rng);
        let is_late = number + 1 == fates.len() && run.rng.random_bool(0.6);
        run.pass(if is_late { delay + 2_000 } else { delay / 2 });
        match fate {
            Fate::Isolated => run.network.heal(),
            _ => run.start(at),
        }
    }
    let meeting = run.rng.random_range(MEETING_MS);
    run.pass(meeting);
    let (at, fate) = fates[run.rng.random_range(0..fates.len())];
    if fate != Fate::Untouched {
        run.end(at, End::Kill);
        run.start(at);
        run.pass(meeting);
    }
}

fn logs_of(run: &mut Run, at: usize) -> Option<Logs> {
    let logs = run.nodes[at].directory.logs(&run.time);
    let unreadable = |error| format!("the directory of node {} cannot be read: {error:#}", at + 1);
    logs.map_err(|error| run.break_promise("survivor-changed", unreadable(error)))
        .ok()
}
