//! One run: a cluster, its clients, and the faults.
//!
//! ```text
//!   safety    faults begin and end while clients work
//!   liveness  all faults have ended; within a timeout, everything must work again
//!   verdict   every replica is read, and the checker verifies the history
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_checker::history::{Action, Offset as At};
use flotilla_checker::{Contract, Demand, Property, Report, judge};
use flotilla_types::{FoundingId, NodeId, Offset, RaftGroupId, TopicId};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::Receiver;
use tokio::time::{sleep, timeout};

use crate::calls::Request;
use crate::clients::{self, ClientContext, named};
use crate::directory::Directory;
use crate::network::{Arrival, CLIENTS, Host, Network};
use crate::node::{COMPACTED, COORDINATOR, End, Node, PARTITIONS, SHORT_LIVED};
use crate::panics;
use crate::record::Record;
use crate::replicas::{self, common, has_all_records, log_start, progress};
use crate::scenario::Scenario;
use crate::time::Time;
use crate::trace::Trace;

pub(crate) const NODES: u64 = 3;
/// Maximum time until everything works again after the end of all faults. Milliseconds.
const RECOVERY_TIMEOUT_MS: u64 = 40_000;
/// Time after which a transaction that is still open on a replica hangs. Milliseconds.
const MARKER_TIMEOUT_MS: u64 = 3_000;
/// Interval between checks of the invariants. Milliseconds.
const CHECK_INTERVAL_MS: u64 = 10;
const BACKGROUND_CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Time after which a node that has stopped is started again. Milliseconds.
const RESTART_DELAY_MS: u64 = 800;
/// With one in this many seeds, the nodes begin with the files of format level 3.
const UPGRADE_ONE_IN: u64 = 3;
/// The time at which such a node changes to shared segments. Milliseconds.
const UPGRADE_MS: std::ops::Range<u64> = 3_000..18_000;
/// Part of the refusal of an empty node that starts while its previous process still seems to respond.
const SECOND_PROCESS: &str = "another process with the node ID";
/// Part of the refusal of a node by a peer that knows another data directory of it.
const OTHER_PAST: &str = "was wiped or is an old copy";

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
    pub(crate) rewritten_bytes: u64,
}

type Tails = Arc<Mutex<BTreeMap<RaftGroupId, Offset>>>;

pub(crate) struct Run {
    seed: u64,
    scenario: Scenario,
    drops_deletions: bool,
    pub(crate) time: Time,
    pub(crate) network: Network,
    pub(crate) nodes: Vec<Node>,
    pub(crate) rng: StdRng,
    /// The history of the current cluster.
    pub(crate) record: Record,
    /// The histories of earlier clusters, by their topic.
    lost_clusters: BTreeMap<TopicId, Record>,
    pub(crate) may_form_cluster: bool,
    /// The nodes that a survivor may stop, because it meets them while they form a new cluster.
    pub(crate) may_be_refused: BTreeSet<usize>,
    /// The time at which a node that has stopped by itself is started again. Milliseconds.
    restarts: BTreeMap<usize, u64>,
    clients: Runtime,
    field: ClientContext,
    /// Kept so that the client machine continues to listen.
    _inbox: Receiver<Arrival>,
    trace: Trace,
    /// Leader by cluster, group and epoch.
    leaders: BTreeMap<(Option<FoundingId>, RaftGroupId, u64), NodeId>,
    /// Ends of the logs. Requested after all clients have stopped.
    tails: Option<Tails>,
    pub(crate) broken: BTreeMap<String, String>,
    pub(crate) faults: Vec<Fault>,
}

impl Run {
    pub(crate) fn new(seed: u64, scenario: Scenario, trace: Trace) -> anyhow::Result<Self> {
        let mut rng = StdRng::seed_from_u64(seed);
        let time = Time::default();
        let network = Network::new(rng.random(), time.clone(), trace.clone());
        let record = Record::new(time.clone());
        let drops_deletions = seed.is_multiple_of(2);
        let has_metadata = scenario.loses_disks();
        let node = |id| {
            let shares_from_ms = if seed.is_multiple_of(UPGRADE_ONE_IN) {
                rng.random_range(UPGRADE_MS)
            } else {
                0
            };
            Node::new(
                id,
                network.clone(),
                time.clone(),
                drops_deletions,
                has_metadata,
                shares_from_ms,
            )
        };
        Ok(Self {
            nodes: (1..=NODES).map(node).collect(),
            field: ClientContext::new(network.clone(), record.clone(), NODES, None, 0),
            _inbox: network.open(CLIENTS),
            seed,
            scenario,
            drops_deletions,
            time,
            network,
            rng,
            record,
            lost_clusters: BTreeMap::new(),
            may_form_cluster: true,
            may_be_refused: BTreeSet::new(),
            restarts: BTreeMap::new(),
            clients: client_runtime()?,
            trace,
            leaders: BTreeMap::new(),
            tails: None,
            broken: BTreeMap::new(),
            faults: Vec::new(),
        })
    }

    /// Injects faults for `faulty_ms`, ends all faults, and checks the history.
    pub(crate) fn execute(&mut self, faulty_ms: u64) -> Outcome {
        self.scenario.play(self, faulty_ms);
        let healed_ms = self.time.now_ms();
        for fault in &mut self.faults {
            fault.ended_ms = fault.ended_ms.min(healed_ms);
        }
        self.record.event(Action::Healed);
        self.field.end();
        let report = self.recover_and_judge();
        self.note_findings(&report);
        self.note_unexpected_damage();
        let mut operations = self.record.len();
        for record in std::mem::take(&mut self.lost_clusters).into_values() {
            let mut report = judge(&record.history(), &Contract::default());
            // The last records are lost with the majority, and no replica is read in the end.
            report.counts.remove(&Property::Unseen);
            self.note_findings(&report);
            operations += record.len();
        }
        Outcome {
            seed: self.seed,
            unmet: report.unmet.iter().map(ToString::to_string).collect(),
            trace: self.trace.digest(),
            operations,
            leaderships: self.leaders.len(),
            simulated_ms: self.time.now_ms(),
            rewritten_bytes: self.nodes.iter().map(Node::rewritten_bytes).sum(),
            broken: self.broken.clone(),
            faults: self.faults.clone(),
        }
    }

    fn note_unexpected_damage(&mut self) {
        let found = self.nodes.iter().find_map(|node| {
            let damage = node.machine.damage.lock().unexpected.take()?;
            Some(format!("node {}: {damage}", node.id))
        });
        if let Some(what) = found {
            self.break_promise("unexpected-damage", what);
        }
    }

    fn note_findings(&mut self, report: &Report) {
        for property in report.counts.keys() {
            let mut findings = report.findings.iter();
            let finding = findings.find(|finding| finding.property == *property);
            let what = finding.map(ToString::to_string).unwrap_or_default();
            self.broken.insert(property.to_string(), what);
        }
    }

    pub(crate) const fn seed(&self) -> u64 {
        self.seed
    }

    /// The topic that the clients use. It identifies their cluster.
    pub(crate) const fn topic(&self) -> Option<TopicId> {
        self.field.topic()
    }

    /// Starts the clients of a cluster. They replace those of a lost one, and have their own history.
    pub(crate) fn start_clients(&mut self, topic: Option<TopicId>) {
        if let Some(lost) = self.topic() {
            self.drop_clients();
            let record = self.record.successor();
            self.lost_clusters
                .insert(lost, std::mem::replace(&mut self.record, record));
        }
        self.record.event(Action::RecordsDeleted {
            partition: named(SHORT_LIVED),
            below: At::new(u64::MAX),
        });
        self.record.event(Action::Compacted {
            partition: named(COMPACTED),
            drops_deletions: self.drops_deletions,
        });
        let (network, record) = (self.network.clone(), self.record.clone());
        self.field = ClientContext::new(network, record, NODES, topic, self.rng.random());
        let _guard = self.clients.enter();
        self.scenario.start_clients(&self.field);
    }

    /// Ends the clients at once. Their calls in progress enter the history without an outcome.
    fn drop_clients(&mut self) {
        self.clients = client_runtime().expect("invariant: the first runtime was built");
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
        self.restarts.remove(&at);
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
        self.restarts.remove(&at);
        self.nodes[at].end(end, &mut self.rng);
    }

    /// Gives a stopped node an empty disk.
    pub(crate) fn wipe(&mut self, at: usize) {
        self.note_fault("wiped-disk", self.time.now_ms());
        self.nodes[at].replace_directory(Directory::default());
    }

    /// Gives a stopped node an old copy of its directory, with `restored.signal`.
    pub(crate) fn restore(&mut self, at: usize, copy: &Directory) {
        self.note_fault("old-copy", self.time.now_ms());
        self.nodes[at].replace_directory(copy.declared_copy());
    }

    /// Lets time pass, unless a guarantee is violated.
    pub(crate) fn pass(&mut self, ms: u64) {
        let until = self.time.now_ms() + ms;
        while self.time.now_ms() < until && self.broken.is_empty() {
            self.pass_ms();
        }
    }

    /// Waits until all nodes are voters in all groups of the cluster that the clients use.
    pub(crate) fn wait_until_complete(&mut self) {
        self.wait_until(|run| {
            run.nodes.iter().all(|node| {
                let topic = node.member().and_then(|member| member.topic());
                node.is_intact() && topic == run.topic()
            })
        });
    }

    fn wait_until(&mut self, mut is_reached: impl FnMut(&mut Self) -> bool) {
        let since = self.time.now_ms();
        while self.broken.is_empty() && !is_reached(self) {
            if self.time.now_ms() - since > RECOVERY_TIMEOUT_MS {
                let state = self.describe();
                self.break_promise("recovery", state);
            }
            self.pass_ms();
        }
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
                let other = self
                    .leaders
                    .insert((raft.founding(), group, epoch), node.id);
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
            self.nodes[at].check_intact();
            self.look_for_new_cluster(at);
            self.supervise(at);
        }
    }

    fn look_for_new_cluster(&mut self, at: usize) {
        let Some(topic) = self.nodes[at].member().and_then(|member| member.topic()) else {
            return;
        };
        if self.topic() == Some(topic) || self.lost_clusters.contains_key(&topic) {
            return;
        }
        if std::mem::take(&mut self.may_form_cluster) {
            self.start_clients(Some(topic));
        } else {
            let what = format!("node {} is in a new cluster beside the old one", at + 1);
            self.break_promise("second-cluster", what);
        }
    }

    /// Restarts a node that has stopped for an expected reason, as a service manager does.
    fn supervise(&mut self, at: usize) {
        let now = self.time.now_ms();
        if self.restarts.get(&at).is_some_and(|due| *due <= now) {
            self.start(at);
        }
        let node = &self.nodes[at];
        let failure = node.machine.failure.lock().take();
        let Some(reason) = failure.filter(|_| node.is_running() && !node.is_doomed()) else {
            return;
        };
        let is_refused = self.may_be_refused.contains(&at) && reason.contains(OTHER_PAST);
        if is_refused || reason.contains(SECOND_PROCESS) {
            self.end(at, End::Kill);
            self.restarts.insert(at, now + RESTART_DELAY_MS);
        } else {
            self.break_promise("stopped", format!("node {} stopped: {reason}", at + 1));
        }
    }

    /// Sends a request to a node without waiting for the response.
    pub(crate) fn ask_in_background(&self, node: Host, request: Request) {
        let (network, topic) = (self.network.clone(), self.topic());
        self.clients.spawn(async move {
            let call = network.call(CLIENTS, node, topic, request);
            timeout(BACKGROUND_CALL_TIMEOUT, call).await
        });
    }

    fn recover_and_judge(&mut self) -> Report {
        let harness = self.record.process();
        // A marker has no offset, so a follower may lack it although it has all records.
        let mut marker_wait_ms = 0..MARKER_TIMEOUT_MS;
        self.wait_until(|run| {
            let is_open = run.nodes.iter().any(replicas::has_open_transactions);
            run.has_recovered() && (!is_open || marker_wait_ms.next().is_none())
        });
        self.drop_clients();
        for group in PARTITIONS {
            for node in &self.nodes {
                self.scenario.read_replica(&harness, node, group);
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
        judge(&self.record.history(), &contract)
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
        let metadata = |node: &Node| Some(node.member().map(|member| member.state()));
        let progress_in = |group| common(self.nodes.iter().map(|node| progress(node, group)));
        PARTITIONS.into_iter().all(|group| {
            let starts = self.nodes.iter().map(|node| log_start(node, group));
            // A replica may be ahead of the reported end, because an abandoned request may still have been in transit.
            let tail = tails.get(&group).map(|tail| tail.get());
            let is_complete = self.nodes.iter().all(|node| has_all_records(node, group));
            tail.is_some() && progress_in(group) >= tail && common(starts).is_some() && is_complete
        }) && progress_in(COORDINATOR) > Some(0)
            && common(self.nodes.iter().map(metadata)).is_some()
            && self
                .nodes
                .iter()
                .filter_map(Node::storage)
                .all(|storage| storage.damaged_groups().is_empty())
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

    pub(crate) fn describe(&self) -> String {
        let groups = PARTITIONS.into_iter().chain([COORDINATOR]);
        let states = groups.map(|group| {
            let states = self
                .nodes
                .iter()
                .map(|node| replicas::standing(node, group));
            format!("group {group}: {}", states.collect::<Vec<_>>().join(" "))
        });
        let clients = self.clients.metrics().num_alive_tasks();
        let states = states.collect::<Vec<_>>().join("; ");
        let tails = self.tails.as_ref().map(|tails| tails.lock().clone());
        let nodes: Vec<_> = self.nodes.iter().map(replicas::membership).collect();
        let nodes = nodes.join("; ");
        format!("{clients} clients wait; ends of logs {tails:?}; {nodes}; {states}")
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

fn client_runtime() -> std::io::Result<Runtime> {
    Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
}
