//! A fault that lasts, but leaves a majority connected. Every partition must accept writes while it lasts, and no read may be
//! stale.

use flotilla_types::RaftGroupId;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::{leader_of, start_cluster, stop};
use crate::network::{Host, LinkFault};
use crate::node::{COORDINATOR, Node, PARTITIONS};
use crate::run::Run;

/// Maximum time from the beginning of a fault until all partitions accept writes again. Milliseconds.
const AVAILABLE_WITHIN_MS: u64 = 30_000;
/// Writes count only after this time, when the leases and connections from before the fault have ended. Milliseconds.
const SETTLING_MS: u64 = 7_000;
/// Pings and heartbeats are smaller, and most batches are larger. Bytes.
const PACKET_BYTES_MAX: std::ops::Range<usize> = 400..1_500;
const DELAY_MS: std::ops::RangeInclusive<u64> = 400..=2_000;
const SYNC_MS: std::ops::RangeInclusive<u64> = 400..=1_000;
/// Time in which the others replace a leader and acknowledge records, before it resigns. Milliseconds.
const REPLACEMENT_MS: std::ops::Range<u64> = 1_700..2_500;
/// Interval at which a starved node runs: longer than a lease. Milliseconds.
const BURST_INTERVAL_MS: std::ops::Range<u64> = 1_200..3_000;

type Injection = fn(&mut Run, usize);

const FAULTS: [(&str, Injection); 8] = [
    ("closed-port", close_port),
    ("large-packets-lost", lose_large_packets),
    ("slow-network", delay_all),
    ("slow-node", delay_one),
    ("slow-disks", slow_disks),
    ("cut-one-way", cut_outgoing),
    ("bridge", cut_one_link),
    ("late-responses", delay_responses),
];

pub(super) fn play(run: &mut Run) {
    let (name, inject) = FAULTS[run.seed() as usize % FAULTS.len()];
    play_with(run, name, inject);
}

pub(super) fn starve_leader(run: &mut Run) {
    play_with(run, "starved-node", starve);
}

fn play_with(run: &mut Run, name: &str, inject: Injection) {
    start_cluster(run);
    let group = *PARTITIONS
        .choose(&mut run.rng)
        .expect("invariant: there are partitions");
    let victim = leader_of(run, group).unwrap_or_default();
    let deadline_ms = run.time.now_ms() + AVAILABLE_WITHIN_MS;
    run.note_fault(name, deadline_ms);
    inject(run, victim);
    run.pass(SETTLING_MS);
    require_progress(run, deadline_ms);
    for node in &mut run.nodes {
        node.machine.set_sync_ms(0);
        node.end_starvation();
    }
    run.network.heal();
    for at in 0..run.nodes.len() {
        run.start(at);
    }
}

/// Each partition must commit further records, under a leader that a majority of the nodes can use.
fn require_progress(run: &mut Run, deadline_ms: u64) {
    let end = |run: &Run, group| {
        let replicas = run
            .nodes
            .iter()
            .filter_map(|node| node.raft()?.partition(group));
        replicas.map(|partition| partition.high_watermark()).max()
    };
    let mut waiting: Vec<_> = PARTITIONS.map(|group| (group, end(run, group))).into();
    while run.broken.is_empty() {
        waiting.retain(|(group, before)| {
            end(run, *group) <= *before || !has_usable_leader(run, *group)
        });
        if waiting.is_empty() && has_usable_leader(run, COORDINATOR) {
            return;
        }
        if run.time.now_ms() > deadline_ms {
            let what = format!(
                "no writes in {waiting:?} or the coordinator; {}",
                run.describe()
            );
            run.break_promise("availability", what);
        }
        run.pass(100);
    }
}

/// A starved leader does not count. It commits a few records in each burst, while most requests time out.
fn has_usable_leader(run: &Run, group: RaftGroupId) -> bool {
    let starved = run.nodes.iter().find(|node| node.is_starved());
    let starved = starved.map(|node| node.id);
    let leader = |node: &Node| node.raft()?.confirmed_leadership(group)?.leader;
    let leaders = run.nodes.iter().filter_map(leader);
    2 * leaders.filter(|leader| Some(*leader) != starved).count() > run.nodes.len()
}

/// The victim, and the other hosts.
fn hosts(run: &Run, victim: usize) -> (Host, Vec<Host>) {
    let one = run.nodes[victim].host();
    let all = run.nodes.iter().map(Node::host);
    (one, all.filter(|host| *host != one).collect())
}

fn disturb_both_ways(run: &Run, victim: usize, fault: LinkFault) {
    let (one, others) = hosts(run, victim);
    for other in others {
        run.network.disturb(one, other, fault);
        run.network.disturb(other, one, fault);
    }
}

fn close_port(run: &mut Run, victim: usize) {
    let (one, others) = hosts(run, victim);
    for other in others {
        run.network.disturb(other, one, LinkFault::ClosedPort);
    }
}

fn lose_large_packets(run: &mut Run, victim: usize) {
    let bytes_max = run.rng.random_range(PACKET_BYTES_MAX);
    disturb_both_ways(run, victim, LinkFault::LosesAbove(bytes_max));
}

fn delay_all(run: &mut Run, victim: usize) {
    let delay_ms = run.rng.random_range(DELAY_MS);
    for at in 0..run.nodes.len() {
        disturb_both_ways(run, at, LinkFault::Delay(delay_ms));
    }
    // An election needs four round trips after the others have noticed the loss.
    if delay_ms < 1_000 && run.rng.random_bool(0.5) {
        stop(run, victim);
    }
}

fn delay_one(run: &mut Run, victim: usize) {
    let delay_ms = run.rng.random_range(DELAY_MS);
    disturb_both_ways(run, victim, LinkFault::Delay(delay_ms));
}

fn slow_disks(run: &mut Run, victim: usize) {
    let sync_ms = run.rng.random_range(SYNC_MS);
    for node in &run.nodes {
        node.machine.set_sync_ms(sync_ms);
    }
    stop(run, victim);
}

fn starve(run: &mut Run, victim: usize) {
    let interval_ms = run.rng.random_range(BURST_INTERVAL_MS);
    run.nodes[victim].starve(interval_ms);
}

fn cut_outgoing(run: &mut Run, victim: usize) {
    let (one, others) = hosts(run, victim);
    for other in others {
        run.network.cut(one, other);
    }
}

fn cut_one_link(run: &mut Run, victim: usize) {
    let (one, others) = hosts(run, victim);
    run.network.cut(one, others[0]);
    run.network.cut(others[0], one);
}

/// A leader sends entries, and is replaced while the responses are delayed. They arrive when it has been asked for the end of its
/// log, and must not confirm that read.
fn delay_responses(run: &mut Run, victim: usize) {
    let (one, others) = hosts(run, victim);
    for other in &others {
        run.network.cut(*other, one);
    }
    run.pass(150);
    cut_outgoing(run, victim);
    let replacement_ms = run.rng.random_range(REPLACEMENT_MS);
    run.pass(replacement_ms);
    for other in others {
        run.network.disturb(other, one, LinkFault::ClosedPort);
        run.pass(100);
    }
}
