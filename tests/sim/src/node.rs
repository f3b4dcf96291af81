//! A node with the real storage and the real Raft groups, on a simulated disk. It has its own runtime, which ends
//! with the node.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context;
use flotilla_config::{CleanupPolicy, TopicConfig};
use flotilla_raft::{CompactionPlan, GroupKind, GroupSpec, RaftConfig, RaftNode};
use flotilla_state::limits::PRODUCER_EXPIRY_MS;
use flotilla_state::partition::IdleLimits;
use flotilla_storage::{CrashStyle, Fault, Storage, Worker};
use flotilla_types::{ClusterId, FoundingId, NodeId, RaftGroupId, Timestamp};
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::Receiver;
use tokio::time::sleep;

use crate::calls::{Call, Request, handle, refused};
use crate::clients::producers::WINDOW_MS;
use crate::damage::Damage;
use crate::directory::Directory;
use crate::member::Member;
use crate::network::{Arrival, Host, Network, SimConnector};
use crate::time::Time;

pub(crate) const COORDINATOR: RaftGroupId = RaftGroupId::new(1);
pub(crate) const PARTITIONS: [RaftGroupId; 4] = [SHORT_LIVED, SHARED[0], SHARED[1], COMPACTED];
/// A partition with a short retention time.
pub(crate) const SHORT_LIVED: RaftGroupId = RaftGroupId::new(2);
/// The partitions that a consumer group shares.
pub(crate) const SHARED: [RaftGroupId; 2] = [RaftGroupId::new(3), RaftGroupId::new(4)];
/// A partition that keeps the newest record of each key.
pub(crate) const COMPACTED: RaftGroupId = RaftGroupId::new(5);

/// The wall clock at the start of a run. Milliseconds since 1970.
const EPOCH_MS: i64 = 1_750_000_000_000;
const RETENTION_PERIOD: Duration = Duration::from_millis(700);
const COMPACTION_PERIOD: Duration = Duration::from_millis(900);
/// Memory for fewer keys than there are, so that some runs clean only a part of the log. Bytes.
const COMPACTION_MEMORY: usize = 600;
/// How long deletions are kept if they are removed at all. Milliseconds.
const DELETIONS_MS: u64 = 3_000;
/// Longer than any difference between clocks. Milliseconds.
const FOREVER_MS: u64 = 365 * 24 * 3_600_000;
/// The share of the time in which a starved node runs.
const STARVED_PERCENT: u64 = 5;
const CLUSTER: ClusterId = ClusterId::new([7; 16]);

pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) machine: Arc<Machine>,
    pub(crate) directory: Directory,
    network: Network,
    /// Whether the node registers with a metadata group before it opens the other groups.
    has_metadata: bool,
    is_intact: bool,
    running: Option<Running>,
    /// Duration of the current pause, if the node is paused. Milliseconds.
    paused_ms: Option<u64>,
    /// Interval at which the node runs, if it is starved. Milliseconds.
    burst_interval_ms: Option<u64>,
    is_doomed: bool,
    /// By the processes that have ended.
    rewritten_bytes: u64,
}

/// State of a machine that survives its processes.
pub(crate) struct Machine {
    /// Maximum duration of a disk write. Milliseconds.
    pub(crate) disk_ms_max: AtomicU64,
    /// Minimum duration of a write to the journal. Milliseconds.
    sync_ms: AtomicU64,
    /// Error of the wall clock. Milliseconds.
    pub(crate) clock_off_ms: AtomicI64,
    /// The reason, if the node stopped by itself.
    pub(crate) failure: Mutex<Option<String>>,
    pub(crate) damage: Mutex<Damage>,
    /// The time from which storage may write shared segments. Milliseconds.
    shares_from_ms: u64,
    /// Whether compaction removes old deletions.
    drops_deletions: bool,
    time: Time,
}

struct Running {
    runtime: Runtime,
    process: Arc<Process>,
    storage: Storage,
}

/// The state that the tasks of one start share.
struct Process {
    raft: Arc<RaftNode>,
    machine: Arc<Machine>,
    network: Network,
    nodes: Vec<NodeId>,
    /// Set when the metadata group is open.
    member: OnceLock<Arc<Member>>,
    /// Whether all other groups are open or parked.
    has_opened: AtomicBool,
}

impl Machine {
    pub(crate) fn set_sync_ms(&self, sync_ms: u64) {
        self.sync_ms.store(sync_ms, Ordering::Relaxed);
    }

    pub(crate) fn now(&self) -> Timestamp {
        let passed = i64::try_from(self.time.now_ms()).unwrap_or(i64::MAX);
        Timestamp::from_millis(EPOCH_MS + passed + self.clock_off_ms.load(Ordering::Relaxed))
    }
}

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Kill,
    /// Unsynced data is lost: all of it, or a random part if `keeps_sectors` is set.
    PowerCut {
        keeps_sectors: bool,
    },
}

impl Node {
    pub(crate) fn new(
        id: u64,
        network: Network,
        time: Time,
        drops_deletions: bool,
        has_metadata: bool,
        shares_from_ms: u64,
    ) -> Self {
        let machine = Machine {
            disk_ms_max: AtomicU64::new(2),
            sync_ms: AtomicU64::new(0),
            clock_off_ms: AtomicI64::new(0),
            failure: Mutex::default(),
            damage: Mutex::default(),
            shares_from_ms,
            drops_deletions,
            time,
        };
        Self {
            id: NodeId::new(id),
            machine: Arc::new(machine),
            directory: Directory::default(),
            network,
            has_metadata,
            is_intact: false,
            running: None,
            paused_ms: None,
            burst_interval_ms: None,
            is_doomed: false,
            rewritten_bytes: 0,
        }
    }

    pub(crate) const fn host(&self) -> Host {
        Host(self.id.get())
    }

    pub(crate) const fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(crate) fn raft(&self) -> Option<&Arc<RaftNode>> {
        self.running.as_ref().map(|running| &running.process.raft)
    }

    pub(crate) fn storage(&self) -> Option<&Storage> {
        self.running.as_ref().map(|running| &running.storage)
    }

    pub(crate) fn rewritten_bytes(&self) -> u64 {
        let usage = self.storage().map(Storage::usage).unwrap_or_default();
        self.rewritten_bytes + usage.rewritten_bytes
    }

    pub(crate) fn member(&self) -> Option<&Arc<Member>> {
        self.running.as_ref()?.process.member.get()
    }

    /// Whether the node has become a voter of every group since it got its data directory.
    pub(crate) const fn is_intact(&self) -> bool {
        self.is_intact
    }

    pub(crate) fn check_intact(&mut self) {
        let process = self.running.as_ref().map(|running| &running.process);
        self.is_intact = self.is_intact || process.is_some_and(|process| process.is_voter());
    }

    pub(crate) fn replace_directory(&mut self, directory: Directory) {
        assert!(!self.is_running(), "only a stopped node gets another disk");
        (self.directory, self.is_intact) = (directory, false);
    }

    pub(crate) fn leads(&self, group: RaftGroupId) -> bool {
        let partition = self.raft().and_then(|raft| raft.partition(group));
        partition.is_some_and(|partition| partition.is_leader())
    }

    /// Whether the disk has failed or is about to fail.
    pub(crate) fn is_doomed(&self) -> bool {
        self.is_doomed || self.directory.tables.is_stopped()
    }

    /// Advances the time of the node by one millisecond.
    pub(crate) fn pass_ms(&mut self) {
        if let Some(interval_ms) = self.burst_interval_ms {
            let burst_ms = interval_ms * STARVED_PERCENT / 100;
            if self.machine.time.now_ms() % interval_ms < burst_ms {
                self.resume();
            } else {
                self.pause();
            }
        }
        match (&mut self.paused_ms, &self.running) {
            (Some(ms), _) => *ms += 1,
            (None, Some(running)) => {
                // Simulated time, as everywhere here.
                let millisecond = async { sleep(Duration::from_millis(1)).await };
                running.runtime.block_on(millisecond);
            }
            (None, None) => {}
        }
    }

    /// Pauses the process, while time continues for the other nodes.
    pub(crate) fn pause(&mut self) {
        if self.running.is_some() && self.paused_ms.is_none() {
            self.paused_ms = Some(0);
        }
    }

    pub(crate) fn resume(&mut self) {
        let paused_ms = self.paused_ms.take();
        if let (Some(ms), Some(running)) = (paused_ms, &self.running) {
            let passed = async move { tokio::time::advance(Duration::from_millis(ms)).await };
            running.runtime.block_on(passed);
        }
    }

    /// Pauses the process, except for a short burst in each interval.
    pub(crate) const fn starve(&mut self, interval_ms: u64) {
        self.burst_interval_ms = Some(interval_ms);
    }

    pub(crate) const fn is_starved(&self) -> bool {
        self.burst_interval_ms.is_some()
    }

    pub(crate) fn end_starvation(&mut self) {
        self.burst_interval_ms = None;
        self.resume();
    }

    /// Runs a future in the runtime of the node. It must not wait for time to pass.
    pub(crate) fn enter<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        Some(self.running.as_ref()?.runtime.block_on(work))
    }

    /// Starts the process. Errors are those that a real node would log.
    pub(crate) fn start(&mut self, peers: &[NodeId], rng: &mut StdRng) -> anyhow::Result<()> {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        self.is_doomed = false;
        *self.machine.failure.lock() = None;
        let storage = self.directory.open(&self.machine.time, rng.random());
        let storage = storage.context("storage does not open")?;
        let machine = Arc::clone(&self.machine);
        storage.on_damage(Box::new(move |group, error| {
            machine.damage.lock().on_found(group, error);
        }));
        let identity = storage.adopt_identity(CLUSTER, self.id);
        let identity = identity.context("the identity is not stored")?;
        let connector = SimConnector {
            network: self.network.clone(),
            from: self.host(),
        };
        let config = RaftConfig {
            birth_patience_ms: 1_000,
            image_entries: 30,
            // Groups must become idle in the short pauses of a run.
            ..RaftConfig::default()
        };
        let machine = Arc::clone(&self.machine);
        let raft = runtime.block_on(async {
            RaftNode::start(config, storage.clone(), identity, Arc::new(connector))
        });
        runtime.spawn(step_storage(
            Arc::clone(&machine),
            storage.clone(),
            rng.random(),
        ));
        let process = Arc::new(Process {
            raft: Arc::clone(&raft),
            machine: Arc::clone(&machine),
            network: self.network.clone(),
            nodes: peers.to_vec(),
            member: OnceLock::new(),
            has_opened: AtomicBool::new(false),
        });
        // The machine is on, but the process does not listen yet.
        self.network.close(self.host());
        let signal = Arc::clone(&self.directory.has_restored_signal);
        let founding = FoundingId::new(rng.random());
        let (started, has_metadata) = (Arc::clone(&process), self.has_metadata);
        runtime.spawn(async move {
            let opened = match has_metadata {
                true => started.join_cluster(&signal, founding).await,
                false => started.serve_fixed_groups().await,
            };
            if let Err(error) = opened {
                *started.machine.failure.lock() = Some(format!("{error:#}"));
            }
        });
        runtime.spawn(keep_retention(Arc::clone(&raft), Arc::clone(&machine)));
        runtime.spawn(keep_compacted(Arc::clone(&raft), Arc::clone(&machine)));
        runtime.spawn(watch_failure(Arc::clone(&raft), machine));
        self.running = Some(Running {
            runtime,
            process,
            storage,
        });
        Ok(())
    }

    /// Injects a disk failure before or after one of the next `operations`. Returns the number of that operation.
    pub(crate) fn doom(&mut self, operations: u64, rng: &mut StdRng) -> u64 {
        let at = self.directory.disk.operations() + rng.random_range(0..operations);
        let fault = if rng.random_bool(0.5) {
            Fault::StopBefore(at)
        } else {
            Fault::StopAfter(at)
        };
        self.directory.disk.inject(fault);
        self.is_doomed = true;
        at
    }

    pub(crate) fn end(&mut self, end: End, rng: &mut StdRng) {
        match end {
            End::Kill => self.network.close(self.host()),
            End::PowerCut { .. } => self.network.power_off(self.host()),
        }
        self.rewritten_bytes = self.rewritten_bytes();
        self.running = None;
        self.paused_ms = None;
        let (style, kept) = match end {
            End::Kill => (CrashStyle::Process, usize::MAX),
            End::PowerCut {
                keeps_sectors: false,
            } => (CrashStyle::Unsynced, 0),
            End::PowerCut {
                keeps_sectors: true,
            } => {
                let unsynced = self.directory.tables.unsynced_count();
                let seed = rng.random();
                (CrashStyle::Sectors { seed }, rng.random_range(0..=unsynced))
            }
        };
        self.directory.disk.crash(style);
        self.directory.tables.crash(kept);
    }
}

impl Process {
    async fn serve_fixed_groups(self: &Arc<Self>) -> anyhow::Result<()> {
        for peer in self.nodes.iter().filter(|peer| **peer != self.raft.id()) {
            self.raft.set_peer(*peer, &peer.to_string(), None);
        }
        self.listen();
        self.open_groups().await
    }

    async fn join_cluster(
        self: &Arc<Self>,
        has_restored_signal: &AtomicBool,
        founding: FoundingId,
    ) -> anyhow::Result<()> {
        let (raft, network) = (Arc::clone(&self.raft), self.network.clone());
        let member = Member::open(raft, network, &self.nodes, has_restored_signal, founding);
        let member = Arc::new(member.await?);
        let member = self.member.get_or_init(|| member);
        self.listen();
        tokio::spawn(Arc::clone(member).follow_peers());
        // The coordinator has the first ID.
        tokio::spawn(Arc::clone(member).lead(COMPACTED.get()));
        member.join().await?;
        self.open_groups().await
    }

    async fn open_groups(&self) -> anyhow::Result<()> {
        let specs = PARTITIONS
            .map(|id| (id, GroupKind::Partition))
            .into_iter()
            .chain([(COORDINATOR, GroupKind::Coordinator)]);
        for (number, (id, kind)) in specs.enumerate() {
            let mut replicas = self.nodes.clone();
            replicas.rotate_left(number % 3);
            let spec = GroupSpec {
                id,
                kind,
                replicas,
                is_new_member: false,
            };
            let opened = self.raft.open_group(spec).await;
            opened.with_context(|| format!("group {id} does not open"))?;
        }
        self.has_opened.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn is_voter(&self) -> bool {
        let member = self.member.get();
        self.has_opened.load(Ordering::Relaxed)
            && self.raft.parked_replicas().is_empty()
            && member.is_none_or(|member| member.has_voters(&self.nodes))
    }

    fn listen(self: &Arc<Self>) {
        let inbox = self.network.open(Host(self.raft.id().get()));
        tokio::spawn(Arc::clone(self).serve(inbox));
    }

    async fn serve(self: Arc<Self>, mut inbox: Receiver<Arrival>) {
        let peers = self.raft.peer_server();
        while let Some(arrival) = inbox.recv().await {
            match arrival {
                Arrival::Connection(stream) => {
                    let peers = peers.clone();
                    tokio::spawn(async move { peers.serve(stream, None).await });
                }
                Arrival::Call(call) => {
                    tokio::spawn(Arc::clone(&self).respond(*call));
                }
            }
        }
    }

    async fn respond(self: Arc<Self>, call: Call) {
        let response = match (call.request, self.member.get()) {
            (Request::Metadata(theirs, request), Some(member)) => {
                member.handle(theirs, request).await
            }
            (_, Some(member)) if member.topic() != call.topic => refused("unknown topic"),
            (request, _) => handle(&self.raft, request, self.machine.now()).await,
        };
        call.reply.respond(response);
    }
}

/// Steps the storage workers at random intervals of up to `disk_ms_max`.
async fn step_storage(machine: Arc<Machine>, storage: Storage, seed: u64) {
    let mut rng = <StdRng as rand::SeedableRng>::seed_from_u64(seed);
    loop {
        let most = machine.disk_ms_max.load(Ordering::Relaxed);
        let pause = Duration::from_millis(rng.random_range(0..=most).max(1));
        // Simulated time.
        sleep(pause).await;
        let turn = rng.random_range(0..Worker::ALL.len() * 2);
        let worker = Worker::ALL.get(turn).copied().unwrap_or(Worker::Writer);
        let sync_ms = machine.sync_ms.load(Ordering::Relaxed);
        if worker == Worker::Writer && sync_ms > 0 {
            // Simulated time.
            sleep(Duration::from_millis(sync_ms)).await;
        }
        if machine.time.now_ms() >= machine.shares_from_ms {
            storage.enable_shared_segments();
        }
        storage.step_worker(worker);
    }
}

/// Applies retention periodically while this node leads the partition, as the broker does.
async fn keep_retention(raft: Arc<RaftNode>, machine: Arc<Machine>) {
    let config = TopicConfig {
        retention_ms: Some(6_000),
        ..TopicConfig::default()
    };
    loop {
        // Simulated time.
        sleep(RETENTION_PERIOD).await;
        if let Some(partition) = raft.partition(SHORT_LIVED)
            && partition.is_leader()
        {
            // Errors are ignored: the next run deletes what is still due.
            let _ = partition.retain(machine.now(), &config).await;
            let _ = partition
                .delete_expired(config.retention_ms, machine.now(), 0)
                .await;
        }
        for partition in PARTITIONS
            .into_iter()
            .filter_map(|group| raft.partition(group))
        {
            if partition.is_leader() && partition.needs_upgrade() {
                let limits = IdleLimits {
                    message_id_ms: WINDOW_MS,
                    producer_ms: PRODUCER_EXPIRY_MS,
                };
                let _ = partition.forget_idle(limits, partition.clock()).await;
            }
        }
    }
}

/// Compacts the partition periodically while this node leads it, as the broker does.
async fn keep_compacted(raft: Arc<RaftNode>, machine: Arc<Machine>) {
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        min_cleanable_thousandths: 100,
        delete_retention_ms: if machine.drops_deletions {
            DELETIONS_MS
        } else {
            FOREVER_MS
        },
        ..TopicConfig::default()
    };
    loop {
        // Simulated time.
        sleep(COMPACTION_PERIOD).await;
        let now = machine.now();
        if let Some(partition) = raft.partition(COMPACTED)
            && partition.is_leader()
            && partition.needs_compaction(now, &config)
        {
            let plan = CompactionPlan {
                now,
                deletion_time: now,
                memory_bytes: COMPACTION_MEMORY,
            };
            // Errors are ignored: the next run, or the next leader, continues.
            let _ = partition.compact(&config, plan).await;
        }
    }
}

async fn watch_failure(raft: Arc<RaftNode>, machine: Arc<Machine>) {
    let mut failure = raft.failure();
    if let Ok(reason) = failure.wait_for(Option::is_some).await {
        machine.failure.lock().clone_from(&reason);
    }
}
