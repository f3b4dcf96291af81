//! A node with the real storage and the real Raft groups, on a simulated disk. It has its own runtime, which ends
//! with the node.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use flotilla_config::{CleanupPolicy, TopicConfig};
use flotilla_raft::{CompactionPlan, GroupKind, GroupSpec, RaftConfig, RaftNode};
use flotilla_storage::{
    CrashStyle, Fault, MemoryTables, Seams, SimDisk, Storage, StorageConfig, TablesFactory,
    Threads, Worker,
};
use flotilla_types::{ClusterId, NodeId, RaftGroupId, Timestamp};
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::Receiver;
use tokio::time::sleep;

use crate::calls::handle;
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
const CLUSTER: ClusterId = ClusterId::new([7; 16]);

pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) machine: Arc<Machine>,
    network: Network,
    running: Option<Running>,
    /// Duration of the current pause, if the node is paused. Milliseconds.
    paused_ms: Option<u64>,
    is_doomed: bool,
}

/// State of a machine that survives its processes.
pub(crate) struct Machine {
    pub(crate) disk: SimDisk,
    pub(crate) tables: MemoryTables,
    /// Maximum duration of a disk write. Milliseconds.
    pub(crate) disk_ms_max: AtomicU64,
    /// Error of the wall clock. Milliseconds.
    pub(crate) clock_off_ms: AtomicI64,
    /// The reason, if the node stopped by itself.
    pub(crate) failure: Mutex<Option<String>>,
    /// Whether compaction removes old deletions.
    drops_deletions: bool,
    time: Time,
}

struct Running {
    runtime: Runtime,
    raft: Arc<RaftNode>,
}

impl Machine {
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
    pub(crate) fn new(id: u64, network: Network, time: Time, drops_deletions: bool) -> Self {
        let machine = Machine {
            disk: SimDisk::new(),
            tables: MemoryTables::new(),
            disk_ms_max: AtomicU64::new(2),
            clock_off_ms: AtomicI64::new(0),
            failure: Mutex::default(),
            drops_deletions,
            time,
        };
        Self {
            id: NodeId::new(id),
            machine: Arc::new(machine),
            network,
            running: None,
            paused_ms: None,
            is_doomed: false,
        }
    }

    pub(crate) const fn host(&self) -> Host {
        Host(self.id.get())
    }

    pub(crate) const fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(crate) fn raft(&self) -> Option<&Arc<RaftNode>> {
        self.running.as_ref().map(|running| &running.raft)
    }

    pub(crate) fn leads(&self, group: RaftGroupId) -> bool {
        let partition = self.raft().and_then(|raft| raft.partition(group));
        partition.is_some_and(|partition| partition.is_leader())
    }

    /// Whether the disk has failed or is about to fail.
    pub(crate) const fn is_doomed(&self) -> bool {
        self.is_doomed
    }

    /// Advances the time of the node by one millisecond.
    pub(crate) fn pass_ms(&mut self) {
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
        let seams = Seams {
            disk: Arc::new(self.machine.disk.clone()),
            tables: TablesFactory::memory(&self.machine.tables),
            clock: Arc::new(self.machine.time.clone()),
            threads: Threads::Stepped,
            journal_salt: rng.random(),
        };
        let storage = Storage::open(storage_config(), seams).context("storage does not open")?;
        let identity = storage.adopt_identity(CLUSTER, self.id);
        let identity = identity.context("the identity is not stored")?;
        let connector = SimConnector {
            network: self.network.clone(),
            from: self.host(),
        };
        let config = RaftConfig {
            birth_patience_ms: 1_000,
            image_entries: 30,
            ..RaftConfig::default()
        };
        let inbox = self.network.open(self.host());
        let machine = Arc::clone(&self.machine);
        let raft = runtime.block_on(async {
            let raft = RaftNode::start(config, storage.clone(), identity, Arc::new(connector));
            for peer in peers.iter().filter(|peer| **peer != self.id) {
                raft.set_peer(*peer, &peer.get().to_string(), None);
            }
            raft
        });
        runtime.spawn(step_storage(Arc::clone(&machine), storage, rng.random()));
        runtime.spawn(open_groups(
            Arc::clone(&raft),
            peers.to_vec(),
            Arc::clone(&machine),
        ));
        runtime.spawn(serve(Arc::clone(&raft), inbox, Arc::clone(&machine)));
        runtime.spawn(keep_retention(Arc::clone(&raft), Arc::clone(&machine)));
        runtime.spawn(keep_compacted(Arc::clone(&raft), Arc::clone(&machine)));
        runtime.spawn(watch_failure(Arc::clone(&raft), machine));
        self.running = Some(Running { runtime, raft });
        Ok(())
    }

    /// Injects a disk failure before or after one of the next four operations.
    pub(crate) fn doom(&mut self, rng: &mut StdRng) {
        let at = self.machine.disk.operations() + rng.random_range(0..4);
        let fault = if rng.random_bool(0.5) {
            Fault::StopBefore(at)
        } else {
            Fault::StopAfter(at)
        };
        self.machine.disk.inject(fault);
        self.is_doomed = true;
    }

    pub(crate) fn end(&mut self, end: End, rng: &mut StdRng) {
        match end {
            End::Kill => self.network.close(self.host()),
            End::PowerCut { .. } => self.network.power_off(self.host()),
        }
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
                let unsynced = self.machine.tables.unsynced_count();
                let seed = rng.random();
                (CrashStyle::Sectors { seed }, rng.random_range(0..=unsynced))
            }
        };
        self.machine.disk.crash(style);
        self.machine.tables.crash(kept);
    }
}

/// Uses small files and segments, so that little data fills many of them.
fn storage_config() -> StorageConfig {
    let mut config = StorageConfig::new("/data");
    config.journal_file_bytes = 64 << 10;
    config.journal_bytes_max = 256 << 10;
    config.journal_bytes_kept = 0;
    config.tail_cache_bytes = 32 << 10;
    config.segment_bytes_target = 32 << 10;
    config.segment_bytes_min = 4 << 10;
    config.disk_reserve_bytes = 0;
    config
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
        storage.step_worker(Worker::ALL.get(turn).copied().unwrap_or(Worker::Writer));
    }
}

async fn open_groups(raft: Arc<RaftNode>, replicas: Vec<NodeId>, machine: Arc<Machine>) {
    let specs = PARTITIONS
        .map(|id| (id, GroupKind::Partition))
        .into_iter()
        .chain([(COORDINATOR, GroupKind::Coordinator)]);
    for (number, (id, kind)) in specs.enumerate() {
        let mut replicas = replicas.clone();
        replicas.rotate_left(number % 3);
        let spec = GroupSpec {
            id,
            kind,
            replicas,
            is_new_member: false,
        };
        if let Err(error) = raft.open_group(spec).await {
            *machine.failure.lock() = Some(format!("group {id} does not open: {error:?}"));
            return;
        }
    }
}

async fn serve(raft: Arc<RaftNode>, mut inbox: Receiver<Arrival>, machine: Arc<Machine>) {
    let peers = raft.peer_server();
    while let Some(arrival) = inbox.recv().await {
        match arrival {
            Arrival::Connection(stream) => {
                let peers = peers.clone();
                tokio::spawn(async move { peers.serve(stream, None).await });
            }
            Arrival::Call(call) => {
                let (raft, now) = (Arc::clone(&raft), machine.now());
                tokio::spawn(async move {
                    let response = handle(&raft, call.request, now).await;
                    call.reply.respond(response);
                });
            }
        }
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
