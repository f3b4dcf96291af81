//! The kinds of runs. Each has its own faults.

mod majority;
mod minority;
mod partial;
mod paused_followers;

use std::fmt;

use clap::ValueEnum;
use flotilla_types::RaftGroupId;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use crate::clients::transactions::{self, TRANSACTIONAL};
use crate::clients::{self, ClientContext};
use crate::nemesis::Nemesis;
use crate::node::{End, Node};
use crate::record::Process;
use crate::replicas::{read_all_committed, read_whole};
use crate::run::Run;

/// Time for which the clients use the cluster after all nodes are back. Milliseconds.
const AFTERMATH_MS: u64 = 1_000;
/// Time for the first elections. Milliseconds.
const START_MS: std::ops::Range<u64> = 1_500..3_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Scenario {
    /// Faults of processes, power, disks, network and clocks. The nodes keep their disks, and have no metadata group.
    Crashes,
    /// One disk at a time is wiped or replaced by an old copy, and the nodes start in any order.
    LostMinority,
    /// The same happens to two or three disks at once.
    LostMajority,
    /// The faults of `crashes`, with transactions and conditional appends. Their messages are also repeated later.
    Transactions,
    /// One lasting fault of links or disks that leaves a majority connected. All partitions must accept writes meanwhile.
    PartialFailures,
    /// A leader gets 5 % of the time, in short bursts. The other nodes must replace it.
    StarvedLeader,
    /// Both followers of a partition are paused for longer than a lease. They must keep their leader.
    PausedFollowers,
}

impl Scenario {
    /// Whether a run of all scenarios tries this one with the seed.
    pub(crate) const fn is_tried_with(self, seed: u64) -> bool {
        match self {
            Self::Crashes => true,
            Self::LostMinority => seed.is_multiple_of(8),
            Self::LostMajority => seed.is_multiple_of(10),
            Self::Transactions => seed.is_multiple_of(25),
            Self::PartialFailures => seed.is_multiple_of(7),
            Self::StarvedLeader | Self::PausedFollowers => seed.is_multiple_of(30),
        }
    }

    /// Such a scenario needs a metadata group.
    pub(crate) const fn loses_disks(self) -> bool {
        matches!(self, Self::LostMinority | Self::LostMajority)
    }

    /// Starts the clients in the current runtime.
    pub(crate) fn start_clients(self, field: &ClientContext) {
        match self {
            Self::Transactions => transactions::start(field),
            _ => clients::start(field),
        }
    }

    /// Adds the records of a replica to the history.
    pub(crate) fn read_replica(self, harness: &Process, node: &Node, group: RaftGroupId) {
        if self == Self::Transactions && TRANSACTIONAL.contains(&group) {
            read_all_committed(harness, node, group);
        } else {
            read_whole(harness, node, group);
        }
    }

    /// Starts the nodes, injects the faults, and ends them.
    pub(crate) fn play(self, run: &mut Run, faulty_ms: u64) {
        match self {
            Self::Crashes => return crash(run, faulty_ms),
            Self::Transactions => {
                crash(run, faulty_ms);
                return run.pass(AFTERMATH_MS);
            }
            Self::PartialFailures => return partial::play(run),
            Self::StarvedLeader => return partial::starve_leader(run),
            Self::PausedFollowers => return paused_followers::play(run),
            Self::LostMinority => minority::lose_disks(run, faulty_ms),
            Self::LostMajority => majority::lose_disks(run),
        }
        run.wait_until_complete();
        run.pass(AFTERMATH_MS);
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value().ok_or(fmt::Error)?;
        formatter.write_str(value.get_name())
    }
}

fn crash(run: &mut Run, faulty_ms: u64) {
    for at in 0..run.nodes.len() {
        run.start(at);
    }
    run.start_clients(None);
    let mut nemesis = Nemesis::new(&mut run.rng);
    while run.time.now_ms() < faulty_ms && run.broken.is_empty() {
        nemesis.act(run);
        run.pass_ms();
    }
    nemesis.heal_all(run);
}

/// Starts all nodes and the clients, and waits for the first elections.
fn start_cluster(run: &mut Run) {
    for at in 0..run.nodes.len() {
        run.start(at);
    }
    run.start_clients(None);
    let start_ms = run.rng.random_range(START_MS);
    run.pass(start_ms);
}

fn leader_of(run: &Run, group: RaftGroupId) -> Option<usize> {
    run.nodes.iter().position(|node| node.leads(group))
}

fn in_any_order(run: &mut Run) -> Vec<usize> {
    let mut nodes: Vec<_> = (0..run.nodes.len()).collect();
    nodes.shuffle(&mut run.rng);
    nodes
}

/// The time between two starts: almost none, or about as long as the first nodes wait for the others. Milliseconds.
fn start_delay_ms(rng: &mut StdRng) -> u64 {
    match rng.random_range(0..4) {
        0 => rng.random_range(0..50),
        1 => rng.random_range(950..1_150),
        _ => rng.random_range(0..2_500),
    }
}

/// Kills a node, or cuts its power.
fn stop(run: &mut Run, at: usize) {
    let end = match run.rng.random_bool(0.5) {
        true => End::Kill,
        false => End::PowerCut {
            keeps_sectors: run.rng.random_bool(0.5),
        },
    };
    run.end(at, end);
}
