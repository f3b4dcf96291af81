//! Chooses the faults and their times from the seed of the run.

use std::sync::atomic::Ordering;

use flotilla_types::NodeId;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use crate::calls::Request;
use crate::damage;
use crate::network::Host;
use crate::node::{End, Node, PARTITIONS, SHARED};
use crate::run::{NODES, Run};

/// Time between two faults, and duration of a fault. Milliseconds.
const GAP_MS: std::ops::Range<u64> = 100..2_500;
const BACKGROUND_GAP_MS: std::ops::Range<u64> = 500..7_000;
const LASTS_MS: std::ops::Range<u64> = 50..4_000;
/// Time between the failure of a disk and the power cut of its node. Milliseconds.
const DOOM_MS: std::ops::Range<u64> = 1..15;
/// Duration of a pause of followers: longer than the lease of their leader. Milliseconds.
const SLOW_FOLLOWERS_MS: std::ops::Range<u64> = 800..1_400;
const HOUR_MS: i64 = 3_600_000;
/// The operations of the tables that succeed between the beginning of a rewrite and a power cut. The last ones delete old files.
const REWRITE_OPERATIONS: std::ops::Range<u64> = 0..7;
pub(crate) const POWER_CUT_IN_REWRITE: &str = "power-cut-in-rewrite";

/// A scheduled action: the beginning or the end of a fault.
#[derive(Clone, Copy, Debug)]
enum Action {
    End(usize, End),
    Start(usize),
    Resume(usize),
    Isolate(usize),
    Heal,
    Calm(usize),
    Inject,
}

pub(crate) struct Nemesis {
    /// Scheduled actions by due time in milliseconds. The second number preserves the order of actions with the same
    /// due time.
    actions: std::collections::BTreeMap<(u64, u64), Action>,
    count: u64,
    /// The only node whose files are damaged, because the guarantee only covers a minority of replicas.
    rotten: Option<usize>,
    is_background: bool,
}

impl Nemesis {
    pub(crate) fn new(rng: &mut StdRng) -> Self {
        // Leave time for the first elections.
        Self::starting_at(rng.random_range(1_000..4_000))
    }

    /// Injects fewer faults beside those of a scenario that loses disks, and destroys no data itself.
    pub(crate) fn in_background(rng: &mut StdRng) -> Self {
        Self {
            is_background: true,
            ..Self::starting_at(rng.random_range(0..BACKGROUND_GAP_MS.end))
        }
    }

    fn starting_at(first_ms: u64) -> Self {
        let mut nemesis = Self {
            actions: std::collections::BTreeMap::new(),
            count: 0,
            rotten: None,
            is_background: false,
        };
        nemesis.plan(first_ms, Action::Inject);
        nemesis
    }

    fn plan(&mut self, at_ms: u64, action: Action) {
        self.count += 1;
        self.actions.insert((at_ms, self.count), action);
    }

    pub(crate) fn act(&mut self, run: &mut Run) {
        let now = run.time.now_ms();
        self.cut_power_in_rewrites(run, now);
        while let Some(entry) = self.actions.first_entry() {
            if entry.key().0 > now {
                return;
            }
            let action = entry.remove();
            self.execute(run, action, now);
        }
    }

    fn execute(&mut self, run: &mut Run, action: Action, now: u64) {
        match action {
            Action::End(at, end) => {
                if run.nodes[at].is_running() {
                    run.end(at, end);
                }
            }
            Action::Start(at) => run.start(at),
            Action::Resume(at) => run.nodes[at].resume(),
            Action::Isolate(at) => isolate(run, run.nodes[at].host()),
            Action::Heal => run.network.heal(),
            Action::Calm(at) => run.nodes[at]
                .machine
                .disk_ms_max
                .store(2, Ordering::Relaxed),
            Action::Inject => {
                self.inject(run, now);
                if !self.is_background {
                    self.disturb_rewriting(run, now);
                }
                let gap = run.rng.random_range(match self.is_background {
                    true => BACKGROUND_GAP_MS,
                    false => GAP_MS,
                });
                self.plan(now + gap, Action::Inject);
            }
        }
    }

    fn inject(&mut self, run: &mut Run, now: u64) {
        let lasts = run.rng.random_range(LASTS_MS);
        let until = now + lasts;
        match run.rng.random_range(0..17) {
            16 => self.slow_followers(run, now),
            15 if self.is_background => {}
            15 => self.lose_segment(run, until),
            14 => self.cut_power_of_a_voter(run, now),
            0..=2 => self.kill(run, now, until),
            3..=4 => self.cut_power(run, now, until),
            5 => self.cut_power_of_all(run, now, until),
            6 => self.pause_then_cut_power(run, now),
            7 => self.pause(run, until),
            8..=9 => self.cut_links(run, until),
            10 => {
                run.note_fault("delay", until);
                let delay = run.rng.random_range(20..150);
                run.network.set_delay_ms_max(delay);
                self.plan(until, Action::Heal);
            }
            11 => {
                run.note_fault("slow-disk", until);
                let at = run.rng.random_range(0..run.nodes.len());
                let slow = run.rng.random_range(40..600);
                run.nodes[at]
                    .machine
                    .disk_ms_max
                    .store(slow, Ordering::Relaxed);
                self.plan(until, Action::Calm(at));
            }
            12 => {
                run.note_fault("clock-jump", now);
                let at = run.rng.random_range(0..run.nodes.len());
                let off = run.rng.random_range(-HOUR_MS..HOUR_MS);
                run.nodes[at]
                    .machine
                    .clock_off_ms
                    .store(off, Ordering::Relaxed);
            }
            _ => hand_over(run),
        }
    }

    fn kill(&mut self, run: &mut Run, now: u64, until: u64) {
        let at = run.rng.random_range(0..run.nodes.len());
        if run.nodes[at].is_running() {
            run.note_fault("kill", until);
        }
        self.plan(now, Action::End(at, End::Kill));
        self.plan(until, Action::Start(at));
    }

    fn cut_power(&mut self, run: &mut Run, now: u64, until: u64) {
        let count = run.rng.random_range(1..run.nodes.len());
        let mut victims: Vec<_> = (0..run.nodes.len()).collect();
        victims.shuffle(&mut run.rng);
        victims.truncate(count);
        if victims.iter().any(|at| run.nodes[*at].is_running()) {
            run.note_fault("power-cut", until);
        }
        for at in victims {
            self.cut_power_of(run, at, now, until);
        }
    }

    fn cut_power_of_all(&mut self, run: &mut Run, now: u64, until: u64) {
        run.note_fault("power-cut-of-all", until);
        for at in 0..run.nodes.len() {
            self.cut_power_of(run, at, now, until);
        }
    }

    fn cut_power_of(&mut self, run: &mut Run, at: usize, now: u64, until: u64) {
        if !run.nodes[at].is_running() {
            return;
        }
        let keeps_sectors = run.rng.random_bool(0.5);
        let mut due = now;
        if run.rng.random_bool(0.5) {
            run.nodes[at].doom(4, &mut run.rng);
            due += run.rng.random_range(DOOM_MS);
        }
        self.plan(due, Action::End(at, End::PowerCut { keeps_sectors }));
        self.plan(until.max(due + 1), Action::Start(at));
    }

    /// Pauses one node, cuts the power of another one and kills the third. The first two nodes then form the majority.
    fn pause_then_cut_power(&mut self, run: &mut Run, now: u64) {
        let mut nodes: Vec<_> = (0..run.nodes.len()).collect();
        nodes.shuffle(&mut run.rng);
        let (sleeper, victim, other) = (nodes[0], nodes[1], nodes[2]);
        run.nodes[sleeper].pause();
        let cut = now + run.rng.random_range(1_500..3_500);
        run.note_fault("pause-then-power-cut", cut + 4_000);
        let end = End::PowerCut {
            keeps_sectors: false,
        };
        self.plan(cut, Action::End(victim, end));
        self.plan(cut, Action::End(other, End::Kill));
        self.plan(cut + 1, Action::Resume(sleeper));
        self.plan(cut + 50, Action::Start(victim));
        self.plan(cut + 4_000, Action::Start(other));
    }

    /// Kills a leader. A voter with a slow disk elects the third node, and then loses power. After its restart, the
    /// voter forms a majority with the old leader, while the third node is isolated.
    fn cut_power_of_a_voter(&mut self, run: &mut Run, now: u64) {
        let group = PARTITIONS[run.rng.random_range(0..PARTITIONS.len())];
        let Some(leader) = run.nodes.iter().position(|node| node.leads(group)) else {
            return;
        };
        let mut others: Vec<_> = (0..run.nodes.len()).filter(|at| *at != leader).collect();
        others.shuffle(&mut run.rng);
        let (voter, elected) = (others[0], others[1]);
        run.nodes[voter]
            .machine
            .disk_ms_max
            .store(1_500, Ordering::Relaxed);
        run.end(leader, End::Kill);
        let cut = now + run.rng.random_range(20..1_200);
        run.note_fault("voter-power-cut", cut + 3_000);
        let end = End::PowerCut {
            keeps_sectors: false,
        };
        self.plan(cut, Action::Isolate(elected));
        self.plan(cut, Action::End(voter, end));
        self.plan(cut + 1, Action::Calm(voter));
        self.plan(cut + 2, Action::Start(voter));
        self.plan(cut + 2, Action::Start(leader));
        self.plan(cut + 3_000, Action::Heal);
    }

    fn rotten_node(&mut self, run: &mut Run) -> usize {
        *self
            .rotten
            .get_or_insert_with(|| run.rng.random_range(0..run.nodes.len()))
    }

    /// Kills a node and deletes one of its segments.
    fn lose_segment(&mut self, run: &mut Run, until: u64) {
        let at = self.rotten_node(run);
        if !run.nodes[at].is_running() {
            return;
        }
        run.end(at, End::Kill);
        let Node {
            machine, directory, ..
        } = &run.nodes[at];
        if machine
            .damage
            .lock()
            .lose_segment(&directory.tables, &mut run.rng)
        {
            run.note_fault("lost-segment", until);
        }
        self.plan(until, Action::Start(at));
    }

    /// These faults take effect later, so they come in addition to the others.
    fn disturb_rewriting(&mut self, run: &mut Run, now: u64) {
        if run.rng.random_ratio(1, 6) {
            let at = run.rng.random_range(0..run.nodes.len());
            let operations = run.rng.random_range(REWRITE_OPERATIONS);
            run.nodes[at]
                .directory
                .tables
                .stop_in_next_rewrite(operations);
        }
        if run.rng.random_ratio(1, 12) {
            let at = self.rotten_node(run);
            let Node {
                machine, directory, ..
            } = &run.nodes[at];
            if machine
                .damage
                .lock()
                .flip_bit(&directory.tables, &mut run.rng)
            {
                run.note_fault("flipped-bit", now);
            }
        }
    }

    /// Cuts the power of the nodes whose tables have just stopped.
    fn cut_power_in_rewrites(&mut self, run: &mut Run, now: u64) {
        for at in 0..run.nodes.len() {
            if run.nodes[at].directory.tables.is_stopped() {
                let until = now + run.rng.random_range(LASTS_MS) / 4;
                run.note_fault(POWER_CUT_IN_REWRITE, until);
                let keeps_sectors = run.rng.random_bool(0.5);
                run.end(at, End::PowerCut { keeps_sectors });
                self.plan(until, Action::Start(at));
            }
        }
    }

    fn pause(&mut self, run: &mut Run, until: u64) {
        let at = run.rng.random_range(0..run.nodes.len());
        if run.nodes[at].is_running() {
            run.note_fault("pause", until);
        }
        run.nodes[at].pause();
        self.plan(until, Action::Resume(at));
    }

    /// Pauses all followers of a partition with a pipelined producer. The leader refuses batches for a moment, and
    /// usually remains the leader.
    fn slow_followers(&mut self, run: &mut Run, now: u64) {
        let group = SHARED[run.rng.random_range(0..SHARED.len())];
        let Some(leader) = run.nodes.iter().position(|node| node.leads(group)) else {
            return;
        };
        let until = now + run.rng.random_range(SLOW_FOLLOWERS_MS);
        run.note_fault("slow-followers", until);
        for at in (0..run.nodes.len()).filter(|at| *at != leader) {
            run.nodes[at].pause();
            self.plan(until, Action::Resume(at));
        }
    }

    fn cut_links(&mut self, run: &mut Run, until: u64) {
        let one = Host(run.rng.random_range(1..=NODES));
        let others: Vec<_> = (1..=NODES).map(Host).filter(|host| *host != one).collect();
        match run.rng.random_range(0..4) {
            0 => {
                run.note_fault("isolate", until);
                isolate(run, one);
            }
            1 => {
                run.note_fault("cut-outgoing", until);
                for other in others {
                    run.network.cut(one, other);
                }
            }
            2 => {
                run.note_fault("cut-one-way", until);
                run.network.cut(one, others[0]);
            }
            _ => {
                run.note_fault("bridge", until);
                run.network.cut(others[0], others[1]);
                run.network.cut(others[1], others[0]);
            }
        }
        self.plan(until, Action::Heal);
    }

    /// Ends all faults, and starts the nodes that are down.
    pub(crate) fn heal_all(self, run: &mut Run) {
        run.network.heal();
        for at in 0..run.nodes.len() {
            run.nodes[at].directory.tables.cancel_faults();
            run.nodes[at].resume();
            run.nodes[at]
                .machine
                .disk_ms_max
                .store(2, Ordering::Relaxed);
            if run.nodes[at].is_doomed() && run.nodes[at].is_running() {
                run.end(
                    at,
                    End::PowerCut {
                        keeps_sectors: true,
                    },
                );
            }
            run.start(at);
            reveal_flipped_bits(run, at);
        }
    }
}

/// Lets a node find its damage before the final reads. The restart empties its caches.
fn reveal_flipped_bits(run: &mut Run, at: usize) {
    let flipped = run.nodes[at].machine.damage.lock().take_flipped();
    if flipped.is_empty() {
        return;
    }
    run.end(at, End::Kill);
    run.start(at);
    let node = &run.nodes[at];
    if let Some(storage) = node.storage() {
        node.enter(async { damage::scrub(storage, &flipped) });
    }
}

pub(crate) fn isolate(run: &Run, one: Host) {
    let others = run.nodes.iter().map(|node| node.host());
    for other in others.filter(|host| *host != one) {
        run.network.cut(one, other);
        run.network.cut(other, one);
    }
}

fn hand_over(run: &mut Run) {
    let group = PARTITIONS[run.rng.random_range(0..PARTITIONS.len())];
    let leader = run.nodes.iter().find(|node| node.leads(group));
    let Some(leader) = leader.map(|node| node.id) else {
        return;
    };
    let to = NodeId::new(run.rng.random_range(1..=NODES));
    if to != leader {
        run.note_fault("hand-over", run.time.now_ms());
        run.ask_in_background(Host(leader.get()), Request::HandOver(group, to));
    }
}
