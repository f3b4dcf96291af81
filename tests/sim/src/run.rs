//! One run: a cluster, its clients, and the faults.
//!
//! ```text
//!   safety    faults begin and end while clients work
//!   liveness  all faults have ended; within a timeout, everything must work again
//!   verdict   every replica is read, and the checker verifies the history
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_checker::history::{Action, FinalRead, NodeNumber, Offset as At, StoredLog};
use flotilla_checker::{Contract, Demand, Report, judge};
use flotilla_types::{NodeId, Offset, RaftGroupId};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::Receiver;
use tokio::time::{sleep, timeout};

use crate::calls::{Request, read_from};
use crate::clients::{self, ClientContext, named};
use crate::nemesis::Nemesis;
use crate::network::{Arrival, CLIENTS, Host, Network};
use crate::node::{COMPACTED, COORDINATOR, End, Node, PARTITIONS, SHORT_LIVED};
use crate::panics;
use crate::record::{Process, Record, seen};
use crate::time::Time;
use crate::trace::Trace;

pub(crate) const NODES: u64 = 3;
/// Maximum time until everything works again after the end of all faults. Milliseconds.
const RECOVERY_TIMEOUT_MS: u64 = 40_000;
/// Interval between checks of the invariants. Milliseconds.
const CHECK_INTERVAL_MS: u64 = 10;
const BACKGROUND_CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// An injected fault, in simulated time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fault {
    pub(crate) name: String,
    pub(crate) begun_ms: u64,
    pub(crate) ended_ms: u64,
}

/// The outcome of one seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) seed: u64,
    /// Violated properties, each with its evidence.
    pub(crate) broken: BTreeMap<String, String>,
    /// Unmet demands, which make the run inconclusive.
    pub(crate) unmet: Vec<String>,
    pub(crate) trace: u64,
    pub(crate) operations: usize,
    pub(crate) faults: Vec<Fault>,
    /// Number of observed leaderships in all groups.
    pub(crate) leaderships: usize,
    pub(crate) simulated_ms: u64,
}

type Tails = Arc<Mutex<BTreeMap<RaftGroupId, Offset>>>;

pub(crate) struct Run {
    pub(crate) time: Time,
    pub(crate) network: Network,
    pub(crate) nodes: Vec<Node>,
    pub(crate) rng: StdRng,
    pub(crate) record: Record,
    clients: Runtime,
    field: ClientContext,
    /// Kept so that the client machine continues to listen.
    _inbox: Receiver<Arrival>,
    trace: Trace,
    /// Leader by group and epoch.
    leaders: BTreeMap<(RaftGroupId, u64), NodeId>,
    /// Ends of the logs. Requested after all clients have stopped.
    tails: Option<Tails>,
    pub(crate) broken: BTreeMap<String, String>,
    pub(crate) faults: Vec<Fault>,
}

impl Run {
    pub(crate) fn new(seed: u64, trace: Trace) -> anyhow::Result<Self> {
        let mut rng = StdRng::seed_from_u64(seed);
        let time = Time::default();
        let network = Network::new(rng.random(), time.clone(), trace.clone());
        let record = Record::new(time.clone());
        let clients = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        let drops_deletions = seed.is_multiple_of(2);
        let nodes =
            (1..=NODES).map(|id| Node::new(id, network.clone(), time.clone(), drops_deletions));
        let mut run = Self {
            nodes: nodes.collect(),
            field: ClientContext::new(network.clone(), record.clone(), NODES, rng.random()),
            _inbox: network.open(CLIENTS),
            time,
            network,
            rng,
            record,
            clients,
            trace,
            leaders: BTreeMap::new(),
            tails: None,
            broken: BTreeMap::new(),
            faults: Vec::new(),
        };
        run.record.event(Action::RecordsDeleted {
            partition: named(SHORT_LIVED),
            below: At::new(u64::MAX),
        });
        run.record.event(Action::Compacted {
            partition: named(COMPACTED),
            drops_deletions,
        });
        for at in 0..run.nodes.len() {
            run.start(at);
        }
        Ok(run)
    }

    /// Injects faults for `faulty_ms`, ends all faults, and checks the history.
    pub(crate) fn execute(mut self, seed: u64, faulty_ms: u64) -> Outcome {
        let guard = self.clients.enter();
        clients::start(&self.field);
        drop(guard);
        let mut nemesis = Nemesis::new(&mut self.rng);
        while self.time.now_ms() < faulty_ms && self.broken.is_empty() {
            nemesis.act(&mut self);
            self.pass_ms();
        }
        nemesis.heal_all(&mut self);
        let healed_ms = self.time.now_ms();
        for fault in &mut self.faults {
            fault.ended_ms = fault.ended_ms.min(healed_ms);
        }
        self.record.event(Action::Healed);
        self.field.end();
        let report = self.recover_and_judge();
        for property in report.counts.keys() {
            let mut findings = report.findings.iter();
            let finding = findings.find(|finding| finding.property == *property);
            let what = finding.map(ToString::to_string).unwrap_or_default();
            self.broken.insert(property.to_string(), what);
        }
        Outcome {
            seed,
            unmet: report.unmet.iter().map(ToString::to_string).collect(),
            trace: self.trace.digest(),
            operations: self.record.len(),
            leaderships: self.leaders.len(),
            simulated_ms: self.time.now_ms(),
            broken: self.broken,
            faults: self.faults,
        }
    }

    pub(crate) fn break_promise(&mut self, name: &str, what: String) {
        self.trace
            .note(self.time.now_ms(), || format!("broken: {name}: {what}"));
        self.broken.entry(name.to_owned()).or_insert(what);
    }

    pub(crate) fn note_fault(&mut self, name: &str, until_ms: u64) {
        let begun_ms = self.time.now_ms();
        self.trace.note(begun_ms, || format!("fault: {name}"));
        let name = name.to_owned();
        self.record.event(Action::Fault { name: name.clone() });
        self.faults.push(Fault {
            name,
            begun_ms,
            ended_ms: until_ms,
        });
    }

    pub(crate) fn start(&mut self, at: usize) {
        if self.nodes[at].is_running() {
            return;
        }
        let peers: Vec<_> = self.nodes.iter().map(|node| node.id).collect();
        let started = self.nodes[at].start(&peers, &mut self.rng);
        self.trace
            .note(self.time.now_ms(), || format!("node {} starts", at + 1));
        if let Err(error) = started {
            self.break_promise(
                "start",
                format!("node {} does not start: {error:#}", at + 1),
            );
        }
    }

    pub(crate) fn end(&mut self, at: usize, end: End) {
        self.trace.note(self.time.now_ms(), || {
            format!("node {} ends: {end:?}", at + 1)
        });
        self.nodes[at].end(end, &mut self.rng);
    }

    pub(crate) fn pass_ms(&mut self) {
        self.time.pass_ms();
        self.network.deliver_due();
        // Simulated time.
        let millisecond = async { sleep(Duration::from_millis(1)).await };
        self.clients.block_on(millisecond);
        for node in &mut self.nodes {
            node.pass_ms();
        }
        if self.time.now_ms().is_multiple_of(CHECK_INTERVAL_MS) {
            self.look();
        }
    }

    /// Checks the invariants that must hold at any time.
    fn look(&mut self) {
        if let Some(panic) = panics::take() {
            self.break_promise("panic", panic);
        }
        let mut broken = Vec::new();
        for node in &self.nodes {
            let Some(raft) = node.raft() else { continue };
            for group in PARTITIONS {
                let Some(partition) = raft.partition(group) else {
                    continue;
                };
                if !partition.is_leader() {
                    continue;
                }
                let epoch = partition.leadership().epoch.get();
                let other = self.leaders.insert((group, epoch), node.id);
                if other.is_some_and(|other| other != node.id) {
                    let what = format!(
                        "nodes {other:?} and {} lead group {group} in {epoch}",
                        node.id
                    );
                    broken.push(what);
                }
            }
        }
        for what in broken {
            self.break_promise("one-leader", what);
        }
        for at in 0..self.nodes.len() {
            let failure = self.nodes[at].machine.failure.lock().take();
            let Some(reason) = failure.filter(|_| self.nodes[at].is_running()) else {
                continue;
            };
            if !self.nodes[at].is_doomed() {
                self.break_promise("stopped", format!("node {} stopped: {reason}", at + 1));
            }
        }
    }

    /// Sends a request to a node without waiting for the response.
    pub(crate) fn ask_in_background(&self, node: Host, request: Request) {
        let network = self.network.clone();
        let asking =
            async move { timeout(BACKGROUND_CALL_TIMEOUT, network.call(node, request)).await };
        self.clients.spawn(asking);
    }

    fn recover_and_judge(&mut self) -> Report {
        let harness = self.record.process();
        let since = self.time.now_ms();
        while self.broken.is_empty() && !self.has_recovered() {
            if self.time.now_ms() - since > RECOVERY_TIMEOUT_MS {
                let state = self.describe();
                self.break_promise("recovery", state);
            }
            self.pass_ms();
        }
        for group in PARTITIONS {
            for at in 0..self.nodes.len() {
                self.read_whole(&harness, at, group);
            }
        }
        self.compare_coordinators();
        let contract = Contract::new([
            Demand::AcknowledgedRecord,
            Demand::Read,
            Demand::FinalReads {
                replicas: self.nodes.len(),
            },
        ]);
        let history = self.record.history();
        judge(&history, &contract)
    }

    /// Whether every group has a confirmed leader, and all replicas have caught up with it.
    fn has_recovered(&mut self) -> bool {
        // Wait until the clients have finished their operations.
        if self.clients.metrics().num_alive_tasks() > 0 {
            return false;
        }
        let Some(tails) = self.tails.clone() else {
            self.tails = Some(self.probe());
            return false;
        };
        let tails = tails.lock();
        let progress_in = |group| common(self.nodes.iter().map(|node| progress(node, group)));
        PARTITIONS.into_iter().all(|group| {
            let starts = self.nodes.iter().map(|node| log_start(node, group));
            // A replica may be ahead of the reported end, because an abandoned request may still have been in transit.
            let tail = tails.get(&group).map(|tail| tail.get());
            let is_complete = self.nodes.iter().all(|node| has_all_records(node, group));
            tail.is_some() && progress_in(group) >= tail && common(starts).is_some() && is_complete
        }) && progress_in(COORDINATOR) > Some(0)
    }

    /// Requests the end of each log until a confirmed leader responds.
    fn probe(&self) -> Tails {
        let tails = Tails::default();
        let guard = self.clients.enter();
        for group in PARTITIONS {
            let (field, tails) = (self.field.fork(), Arc::clone(&tails));
            tokio::spawn(async move {
                let tail = clients::end_of(field, group).await;
                tails.lock().insert(group, tail);
            });
        }
        tokio::spawn(clients::wait_coordinated(self.field.fork()));
        drop(guard);
        tails
    }

    fn describe(&self) -> String {
        let groups = PARTITIONS.into_iter().chain([COORDINATOR]);
        let states = groups.map(|group| {
            let states = self.nodes.iter().map(|node| standing(node, group));
            format!("group {group}: {}", states.collect::<Vec<_>>().join(" "))
        });
        let clients = self.clients.metrics().num_alive_tasks();
        let states = states.collect::<Vec<_>>().join("; ");
        let tails = self.tails.as_ref().map(|tails| tails.lock().clone());
        format!("{clients} clients wait; ends of logs {tails:?}; {states}")
    }

    fn read_whole(&mut self, harness: &Process, at: usize, group: RaftGroupId) {
        let node = &self.nodes[at];
        let reading = harness.begin(FinalRead {
            node: NodeNumber::new(u32::try_from(at + 1).unwrap_or(u32::MAX)),
            partition: named(group),
        });
        let partition = node.raft().and_then(|raft| raft.partition(group));
        let Some(partition) = partition else {
            return reading.failed("the replica is not there");
        };
        let stored = node.enter(async move {
            let first = read_from(&partition, Offset::ZERO)
                .await
                .map_err(|error| error.to_string())?;
            let mut stored = StoredLog {
                log_start: At::new(first.log_start.get()),
                high_watermark: At::new(first.high_watermark.get()),
                records: first
                    .records
                    .iter()
                    .map(|(offset, value)| seen(*offset, value.as_deref()))
                    .collect(),
            };
            let mut next = first.next;
            while next < first.high_watermark {
                let read = read_from(&partition, next)
                    .await
                    .map_err(|error| error.to_string())?;
                stored.records.extend(
                    read.records
                        .iter()
                        .map(|(offset, value)| seen(*offset, value.as_deref())),
                );
                if read.next <= next {
                    return Err(format!("reading stands still at {next}"));
                }
                next = read.next;
            }
            Ok(stored)
        });
        match stored {
            Some(Ok(stored)) => reading.ok(stored),
            Some(Err(reason)) => reading.failed(&reason),
            None => reading.failed("the node does not run"),
        }
    }

    fn compare_coordinators(&mut self) {
        let states: Vec<_> = self
            .nodes
            .iter()
            .filter_map(|node| node.raft()?.coordinator(COORDINATOR))
            .map(|coordinator| coordinator.look(|state| format!("{state:?}")))
            .collect();
        if states.windows(2).any(|pair| pair[0] != pair[1]) && self.broken.is_empty() {
            self.break_promise("coordinator-equality", states.join("\n"));
        }
    }
}

/// Progress of a replica: its high watermark, or the last entry that a coordinator has applied since its start.
fn progress(node: &Node, group: RaftGroupId) -> Option<u64> {
    let raft = node.raft()?;
    if group == COORDINATOR {
        return Some(*raft.coordinator(group)?.watch().borrow());
    }
    Some(raft.partition(group)?.high_watermark().get())
}

fn log_start(node: &Node, group: RaftGroupId) -> Option<Offset> {
    Some(node.raft()?.partition(group)?.trimmed_to())
}

/// Whether the replica has all records that compaction has moved.
fn has_all_records(node: &Node, group: RaftGroupId) -> bool {
    let partition = node.raft().and_then(|raft| raft.partition(group));
    partition.is_some_and(|partition| !partition.lacks_records())
}

/// Returns the common value, if all values are equal.
fn common<T: PartialEq>(mut all: impl Iterator<Item = Option<T>>) -> Option<T> {
    let first = all.next()??;
    all.all(|other| other.as_ref() == Some(&first))
        .then_some(first)
}

/// Describes the state of a group on a node, for error messages.
fn standing(node: &Node, group: RaftGroupId) -> String {
    let at = progress(node, group);
    let partition = node.raft().and_then(|raft| raft.partition(group));
    let Some(partition) = partition else {
        return format!("{at:?}");
    };
    let leadership = partition.leadership();
    let behind = partition.progress().into_iter().map(|replica| {
        let voter = if replica.is_voter { "voter" } else { "learner" };
        format!("{} {voter} {:?}", replica.node, replica.entries_behind)
    });
    format!(
        "at {at:?} under {:?} in {} ({})",
        leadership.leader,
        leadership.epoch,
        behind.collect::<Vec<_>>().join(", ")
    )
}
