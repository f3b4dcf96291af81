//! Wipes disks, or replaces them by old copies, while the other two are intact. Nothing may be lost, and every node must
//! be rebuilt. Other faults happen at the same time, even while the cluster is formed.

use rand::RngExt;
use rand::seq::IndexedRandom;

use super::{in_any_order, start_delay_ms, stop};
use crate::directory::Directory;
use crate::nemesis::Nemesis;
use crate::run::Run;

/// Time between two attempts to lose a disk. Milliseconds.
const GAP_MS: std::ops::Range<u64> = 50..900;
/// Time for which the cluster works between a copy and the loss of the disk. Milliseconds.
const AGING_MS: std::ops::Range<u64> = 300..1_800;
/// Time in which two nodes could elect leaders and acknowledge records. Milliseconds.
const ELECTION_MS: std::ops::Range<u64> = 2_000..3_000;
/// Time for which a node runs alone: longer than it waits for the others before it forms a cluster. Milliseconds.
const ALONE_MS: std::ops::Range<u64> = 1_050..1_500;
/// A rebuild is interrupted within this number of disk operations, and this number of milliseconds.
const REBUILD_OPERATIONS: u64 = 30;
const REBUILD_MS: u64 = 1_000;

struct Script<'a> {
    run: &'a mut Run,
    nemesis: Nemesis,
    end_ms: u64,
    /// The copies of each data directory, oldest first.
    copies: Vec<Vec<Directory>>,
}

pub(super) fn lose_disks(run: &mut Run, faulty_ms: u64) {
    let mut script = Script {
        nemesis: Nemesis::in_background(&mut run.rng),
        end_ms: faulty_ms,
        copies: run.nodes.iter().map(|_| Vec::new()).collect(),
        run,
    };
    script.start_in_any_order();
    while !script.is_over() {
        let gap = script.run.rng.random_range(GAP_MS);
        script.pass(gap);
        if let Some(victim) = script.choose_victim() {
            script.lose_disk(victim);
        }
    }
    script.nemesis.heal_all(script.run);
}

impl Script<'_> {
    fn is_over(&self) -> bool {
        self.run.time.now_ms() >= self.end_ms || !self.run.broken.is_empty()
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            if self.is_over() {
                return;
            }
            self.nemesis.act(self.run);
            self.run.pass_ms();
        }
    }

    /// Chooses a node without which a majority is intact. A node that is not rebuilt yet is sometimes copied, restarted
    /// or chosen again.
    fn choose_victim(&mut self) -> Option<usize> {
        let mut nodes = in_any_order(self.run);
        nodes.sort_by_key(|at| self.run.nodes[*at].is_intact());
        let (victim, others) = nodes.split_first()?;
        if self.is_over() || !others.iter().all(|at| self.run.nodes[*at].is_intact()) {
            return None;
        }
        if self.run.nodes[*victim].is_intact() {
            return Some(*victim);
        }
        match self.run.rng.random_range(0..8) {
            0 => return Some(*victim),
            1 => self.copy(*victim),
            2 => self.interrupt_rebuild(*victim),
            _ => {}
        }
        None
    }

    /// Stops a node at one of its next disk operations, and starts it again.
    fn interrupt_rebuild(&mut self, at: usize) {
        if !self.run.nodes[at].is_running() {
            return;
        }
        let last = self.run.nodes[at].doom(REBUILD_OPERATIONS, &mut self.run.rng);
        for _ in 0..REBUILD_MS {
            if self.run.nodes[at].directory.disk.operations() > last {
                break;
            }
            self.pass(1);
        }
        let now = self.run.time.now_ms();
        self.run.note_fault("interrupted-rebuild", now);
        stop(self.run, at);
        self.run.start(at);
    }

    fn copy(&mut self, at: usize) {
        let copy = self.run.nodes[at].directory.declared_copy();
        self.copies[at].push(copy);
    }

    fn lose_disk(&mut self, victim: usize) {
        let mut others = in_any_order(self.run);
        others.retain(|at| *at != victim);
        let (lagging, current) = (others[0], others[1]);
        if self.run.nodes[victim].is_intact() {
            self.copy(victim);
            if self.run.rng.random_bool(0.4) {
                return self.lose_disk_beside_lagging_node(victim, lagging, current);
            }
            let aging = self.run.rng.random_range(AGING_MS);
            self.pass(aging);
        }
        self.replace_disk(victim);
        match self.run.rng.random_range(0..3) {
            0 => {
                self.run.start(victim);
                self.interrupt_rebuild(victim);
            }
            1 => {
                stop(self.run, lagging);
                stop(self.run, current);
                self.run.start(victim);
                let alone = self.run.rng.random_range(ALONE_MS);
                self.pass(alone);
            }
            _ => {
                others.truncate(self.run.rng.random_range(0..=others.len()));
                for other in others {
                    stop(self.run, other);
                }
            }
        }
        self.start_in_any_order();
    }

    /// Only the victim and `current` have the last records. The victim then returns together with the node that lacks
    /// them, and these two must not act as a majority.
    fn lose_disk_beside_lagging_node(&mut self, victim: usize, lagging: usize, current: usize) {
        stop(self.run, lagging);
        let aging = self.run.rng.random_range(AGING_MS);
        self.pass(aging);
        self.replace_disk(victim);
        stop(self.run, current);
        self.run.start(lagging);
        self.run.start(victim);
        let election = self.run.rng.random_range(ELECTION_MS);
        self.pass(election);
        self.run.start(current);
    }

    fn replace_disk(&mut self, victim: usize) {
        stop(self.run, victim);
        let (copies, rng) = (&self.copies[victim], &mut self.run.rng);
        let copy = match rng.random_range(0..6) {
            0..3 => None,
            3..5 => copies.last(),
            _ => copies.choose(rng),
        };
        match copy {
            Some(copy) => self.run.restore(victim, copy),
            None => self.run.wipe(victim),
        }
    }

    fn start_in_any_order(&mut self) {
        let mut stopped = in_any_order(self.run);
        stopped.retain(|at| !self.run.nodes[*at].is_running());
        for (number, at) in stopped.into_iter().enumerate() {
            if number > 0 {
                let delay = start_delay_ms(&mut self.run.rng);
                self.pass(delay);
            }
            self.run.start(at);
        }
    }
}
