//! Tests with several nodes in one process, with real storage and real connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use flotilla_batch::BatchProducer;
use flotilla_batch::{BatchBuilder, Compression, RecordBatch};
use flotilla_config::TopicConfig;
use flotilla_net::Source;
use flotilla_storage::{MonotonicClock, RealClock, Seams, Storage, StorageConfig};
use flotilla_types::{
    ClusterId, LogIndex, NodeId, Offset, ProducerEpoch, ProducerId, RaftGroupId, Sequence,
    Timestamp,
};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;

use crate::{GroupKind, GroupSpec, Opened, Partition, RaftConfig, RaftNode, TcpConnector};

pub(crate) const GROUP: RaftGroupId = RaftGroupId::new(1);
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
pub(crate) const BOOTSTRAP_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) struct Cluster {
    config: RaftConfig,
    directories: Vec<TempDir>,
    addresses: Vec<SocketAddr>,
    /// Whether nodes know the addresses of the others when they start.
    tells_addresses: bool,
    clocks: Vec<Arc<DiskClock>>,
    /// The node that starts without disk space for records.
    full: Option<usize>,
    pub(crate) nodes: Vec<Option<Running>>,
}

/// The clock with which storage measures the duration of its writes.
#[derive(Debug)]
struct DiskClock {
    real: RealClock,
    is_slow: AtomicBool,
    added_ms: AtomicU64,
}

impl DiskClock {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            real: RealClock::new(),
            is_slow: AtomicBool::new(false),
            added_ms: AtomicU64::new(0),
        })
    }
}

impl MonotonicClock for DiskClock {
    fn now(&self) -> Duration {
        let step = 300 * u64::from(self.is_slow.load(Ordering::Relaxed));
        let added = self.added_ms.fetch_add(step, Ordering::Relaxed) + step;
        self.real.now() + Duration::from_millis(added)
    }
}

pub(crate) struct Running {
    pub(crate) node: Arc<RaftNode>,
    storage: Storage,
    server: JoinHandle<()>,
}

/// Opens the group as a new one, on the first three nodes.
pub(crate) fn spec() -> GroupSpec {
    GroupSpec {
        id: GROUP,
        kind: GroupKind::Partition,
        replicas: (1..=3).map(NodeId::new).collect(),
        is_new_member: false,
    }
}

impl Cluster {
    async fn start() -> Self {
        Self::start_nodes(3).await
    }

    pub(crate) async fn start_nodes(count: usize) -> Self {
        Self::start_with(count, RaftConfig::default()).await
    }

    pub(crate) async fn start_with(count: usize, config: RaftConfig) -> Self {
        show_logs();
        let mut cluster = Self {
            config: RaftConfig {
                birth_patience_ms: BOOTSTRAP_TIMEOUT.as_millis() as u64,
                ..config
            },
            directories: (0..count).map(|_| TempDir::new().unwrap()).collect(),
            addresses: Vec::new(),
            tells_addresses: true,
            clocks: (0..count).map(|_| DiskClock::new()).collect(),
            full: None,
            nodes: Vec::new(),
        };
        let mut listeners = Vec::new();
        for _ in 0..count {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            cluster.addresses.push(listener.local_addr().unwrap());
            listeners.push(listener);
        }
        for (at, listener) in listeners.into_iter().enumerate() {
            let running = cluster.run(at, listener);
            let id = running.node.id();
            if spec().replicas.contains(&id) {
                let opened = running.node.open_group(spec()).await.unwrap();
                assert_eq!(opened, Opened::Serving);
            }
            cluster.nodes.push(Some(running));
        }
        cluster
    }

    fn run(&self, at: usize, listener: TcpListener) -> Running {
        let mut config = StorageConfig::new(self.directories[at].path());
        config.journal_file_bytes = 4 << 20;
        config.segment_bytes_target = 1 << 20;
        // A follower that catches up then reads most entries from disk.
        config.tail_cache_bytes = 1 << 20;
        if self.full == Some(at) {
            config.disk_reserve_bytes = u64::MAX;
        }
        let seams = Seams {
            clock: self.clocks[at].clone(),
            ..Seams::real()
        };
        let storage = Storage::open(config, seams).unwrap();
        let identity = storage
            .adopt_identity(ClusterId::new([7; 16]), NodeId::new(at as u64 + 1))
            .unwrap();
        let connector = Arc::new(TcpConnector::new(Source::Any, None));
        let node = RaftNode::start(self.config.clone(), storage.clone(), identity, connector);
        let told = self.addresses.iter().filter(|_| self.tells_addresses);
        for (peer, address) in told.enumerate() {
            node.set_peer(NodeId::new(peer as u64 + 1), &address.to_string(), None);
        }
        let peers = node.peer_server();
        let server = tokio::spawn(async move {
            let mut links = JoinSet::new();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let peers = peers.clone();
                links.spawn(async move { peers.serve(stream, None).await });
            }
        });
        Running {
            node,
            storage,
            server,
        }
    }

    /// Stops a node without a leadership transfer and without notice to the others.
    pub(crate) async fn stop(&mut self, at: usize) {
        let running = self.nodes[at].take().unwrap();
        running.server.abort();
        running.node.shutdown(Duration::ZERO).await;
        let storage = running.storage.clone();
        tokio::task::spawn_blocking(move || storage.close())
            .await
            .unwrap();
    }

    /// Starts a node again, with its replica if it has one.
    pub(crate) async fn restart(&mut self, at: usize) {
        let listener = TcpListener::bind(self.addresses[at]).await.unwrap();
        let running = self.run(at, listener);
        if running.node.stored_groups().contains(&GROUP) {
            running.node.open_group(spec()).await.unwrap();
        }
        self.nodes[at] = Some(running);
    }

    pub(crate) fn node(&self, at: usize) -> &Arc<RaftNode> {
        &self.nodes[at].as_ref().unwrap().node
    }

    pub(crate) fn partition(&self, at: usize) -> Partition {
        self.node(at).partition(GROUP).unwrap()
    }

    /// Waits for a leader and returns its node.
    pub(crate) async fn leader(&self) -> usize {
        let running = self.nodes.iter().flatten();
        let mut partitions = running.filter_map(|running| running.node.partition(GROUP));
        let watching = partitions.next().unwrap();
        let running = |node: NodeId| self.nodes[node.get() as usize - 1].is_some();
        let leadership =
            watching.wait_leadership(|leadership| leadership.leader.is_some_and(running));
        let leadership = timeout(TIMEOUT, leadership).await.unwrap().unwrap();
        leadership.leader.unwrap().get() as usize - 1
    }

    /// Appends on the current leader and retries until the append is acknowledged.
    pub(crate) async fn append(&self, batch: &RecordBatch) -> Offset {
        self.append_at(batch, now()).await
    }

    async fn append_at(&self, batch: &RecordBatch, time: Timestamp) -> Offset {
        let appending = async {
            loop {
                let partition = self.partition(self.leader().await);
                let outcome = match partition.submit(batch, time).await {
                    Ok(ticket) => ticket.wait().await,
                    Err(error) => Err(error),
                };
                match outcome {
                    Ok(appended) => return appended.base_offset,
                    Err(error) => tracing::info!(%error, "appending again"),
                }
                tokio::task::yield_now().await;
            }
        };
        timeout(TIMEOUT, appending).await.unwrap()
    }

    pub(crate) async fn assert_holds(&self, at: usize, from: u64, end: u64) {
        let partition = self.partition(at);
        let caught_up = partition.wait_readable(Offset::new(end - 1));
        timeout(TIMEOUT, caught_up).await.unwrap();
        let mut next = Offset::new(from);
        let mut cursor = None;
        while next.get() < end {
            let read = partition
                .read(next, cursor, 1 << 20, Offset::ZERO)
                .await
                .unwrap();
            for bytes in read.batches {
                let batch = RecordBatch::parse(bytes).unwrap();
                assert_eq!(batch.base_offset(), next);
                let records = batch.records().unwrap();
                assert_eq!(
                    records[0].value.as_deref(),
                    Some(value(next.get()).as_slice())
                );
                next = batch.end_offset();
            }
            cursor = read.cursor;
        }
        assert_eq!(next.get(), end);
    }
}

/// Prints the logs of a failed test if `RUST_LOG` is set.
pub(crate) fn show_logs() {
    // An earlier test may have initialized it.
    let _ = tracing_subscriber::fmt()
        .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
        .with_test_writer()
        .try_init();
}

pub(crate) fn now() -> Timestamp {
    let since_epoch = std::time::UNIX_EPOCH.elapsed().unwrap();
    Timestamp::from_millis(since_epoch.as_millis() as i64)
}

fn value(number: u64) -> Vec<u8> {
    let mut value = number.to_be_bytes().to_vec();
    value.resize(64 << 10, number as u8);
    value
}

pub(crate) fn batch(number: u64) -> RecordBatch {
    let mut builder = BatchBuilder::new(Compression::None);
    builder
        .push(now(), None, Some(&value(number)), &[])
        .unwrap();
    let producer = BatchProducer {
        id: ProducerId::new(9),
        epoch: ProducerEpoch::new(0),
        base_sequence: Sequence::new(number as u32),
    };
    builder.build(Some(producer)).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_continues_at_the_next_offset() {
    let mut cluster = Cluster::start().await;
    for number in 0..20 {
        assert_eq!(cluster.append(&batch(number)).await, Offset::new(number));
    }
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    for number in 20..40 {
        assert_eq!(cluster.append(&batch(number)).await, Offset::new(number));
    }
    cluster.restart(leader).await;
    for at in 0..3 {
        cluster.assert_holds(at, 0, 40).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_batch_keeps_its_offset_across_leaders() {
    let mut cluster = Cluster::start().await;
    for number in 0..3 {
        cluster.append(&batch(number)).await;
    }
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    assert_eq!(cluster.append(&batch(2)).await, Offset::new(2));
    assert_eq!(cluster.append(&batch(3)).await, Offset::new(3));
}

/// A follower with a slow disk does not delay writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_slow_disk_transfers_its_leaderships() {
    let cluster = Cluster::start().await;
    cluster.append(&batch(0)).await;
    let slow = cluster.leader().await;
    let watching = cluster.node((slow + 1) % 3).clone();
    let is_able = || {
        watching
            .able_peers()
            .contains(&NodeId::new(slow as u64 + 1))
    };
    assert!(is_able());
    cluster.clocks[slow].is_slow.store(true, Ordering::Relaxed);
    let appending = async {
        let mut numbers = 1..;
        while cluster.leader().await == slow || is_able() {
            let number = numbers.next().unwrap();
            assert_eq!(cluster.append(&batch(number)).await, Offset::new(number));
        }
    };
    timeout(TIMEOUT, appending).await.unwrap();
}

/// Other nodes have space for the records of producers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_full_disk_transfers_its_leaderships() {
    let mut cluster = Cluster::start().await;
    cluster.append(&batch(0)).await;
    let full = (cluster.leader().await + 1) % 3;
    cluster.stop(full).await;
    cluster.full = Some(full);
    cluster.restart(full).await;
    cluster.assert_holds(full, 0, 1).await;

    let leader = cluster.leader().await;
    let (watching, to) = (cluster.node(leader), NodeId::new(full as u64 + 1));
    let connected = async {
        while !watching.connected_peers().contains(&to) {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, connected).await.unwrap();
    let leading = watching.partition(GROUP).unwrap();
    assert!(leading.transfer_leader(to, TIMEOUT).await);
    let is_able = || watching.able_peers().contains(&to);
    let handed_over = async {
        let mut numbers = 1..;
        while cluster.leader().await == full || is_able() {
            let number = numbers.next().unwrap();
            assert_eq!(cluster.append(&batch(number)).await, Offset::new(number));
        }
    };
    timeout(TIMEOUT, handed_over).await.unwrap();
}

/// After all founding nodes were replaced, no node has the address of another one in its configuration.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_addresses_survive_a_restart_of_all_nodes() {
    let mut cluster = Cluster::start().await;
    cluster.append(&batch(0)).await;
    for at in 0..3 {
        cluster.stop(at).await;
    }
    cluster.tells_addresses = false;
    for at in 0..3 {
        cluster.restart(at).await;
        cluster.node(at).open_metadata(Vec::new()).await.unwrap();
    }
    assert_eq!(cluster.append(&batch(1)).await, Offset::new(1));
    for at in 0..3 {
        cluster.assert_holds(at, 0, 2).await;
    }
}

/// A snapshot of the latest state would make the follower skip retained records.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_behind_the_log_start_receives_all_retained_records() {
    let mut cluster = Cluster::start().await;
    cluster.append(&batch(0)).await;
    let leader = cluster.leader().await;
    let away = (leader + 1) % 3;
    cluster.stop(away).await;
    // Three checkpoint intervals of 32 MiB, of which retention by size keeps the newest two.
    let records = 3 * (32 << 20) / (64 << 10) + 200;
    for number in 1..records {
        cluster.append(&batch(number)).await;
    }
    let mut config = TopicConfig::default();
    config.set("retention_bytes", "41943040").unwrap();
    let partition = cluster.partition(leader);
    while partition.retain(now(), &config).await.unwrap() {}
    let log_start = partition.trimmed_to();
    assert!(log_start > Offset::ZERO);
    let group = partition.group().clone();
    let purged = async {
        while group.log.bounds().last_purged.is_none() {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, purged).await.unwrap();

    cluster.restart(away).await;
    cluster.assert_holds(away, log_start.get(), records).await;
    let behind = cluster
        .partition(away)
        .read(Offset::ZERO, None, 1, Offset::ZERO)
        .await;
    assert!(matches!(behind, Err(crate::ReadError::OutOfRange { .. })));
}

/// A checkpoint at a new purge point replaces the previous one, and the log is purged a little later.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_restarts_after_stopping_before_its_log_was_purged() {
    let (mut cluster, leader, _) = compacted_cluster().await;
    let partition = cluster.partition(leader);
    let group = partition.group().clone();
    let purged = async {
        while group.log.bounds().last_purged.is_none() {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, purged).await.unwrap();

    cluster.append(&batch(1)).await;
    let point = retire(&partition, 2).await;
    group.raft.trigger().snapshot().await.unwrap();
    let metrics = group.raft.wait(Some(TIMEOUT));
    let is_taken = metrics.metrics(
        |metrics| metrics.snapshot.is_some_and(|id| id.index >= point.get()),
        "a checkpoint at the new purge point",
    );
    is_taken.await.unwrap();
    assert!(group.log.bounds().last_purged.unwrap().index < point);
    cluster.stop(leader).await;
    cluster.restart(leader).await;
    assert_eq!(cluster.append(&batch(2)).await, Offset::new(2));
    cluster.assert_holds(leader, 2, 3).await;
}

/// Three nodes whose logs are purged only on command, their leader, and the entry up to which the leader has purged
/// its own log: past the first batch.
pub(crate) async fn compacted_cluster() -> (Cluster, usize, LogIndex) {
    let config = RaftConfig {
        save_interval_ms: 3_600_000,
        ..RaftConfig::default()
    };
    let cluster = Cluster::start_with(3, config).await;
    cluster.append(&batch(0)).await;
    let leader = cluster.leader().await;
    let partition = cluster.partition(leader);
    let point = retire(&partition, 1).await;
    partition.group().compact(point, TIMEOUT).await.unwrap();
    (cluster, leader, point)
}

/// Deletes the records before `end` and returns the entry up to which the log may then be purged.
pub(crate) async fn retire(partition: &Partition, end: u64) -> LogIndex {
    let end = Offset::new(end);
    partition.delete_records(end, now()).await.unwrap();
    let config = TopicConfig::default();
    while partition.retain(now(), &config).await.unwrap() {}
    partition.purge_due().unwrap()
}

/// The clock of the leader jumps back by a year between two batches, and is later corrected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_that_is_set_back_loses_nothing() {
    const YEAR_MS: i64 = 365 * 24 * 60 * 60 * 1_000;
    let cluster = Cluster::start().await;
    cluster.append(&batch(0)).await;
    let partition = cluster.partition(cluster.leader().await);
    let year_ago = Timestamp::from_millis(now().as_millis() - YEAR_MS);
    let ticket = partition.submit(&batch(1), year_ago).await.unwrap();
    let appended = timeout(TIMEOUT, ticket.wait()).await.unwrap().unwrap();
    assert_eq!(appended.base_offset, Offset::new(1));
    assert_eq!(cluster.append(&batch(2)).await, Offset::new(2));

    // The default retention is one week. With either clock, no record is older than that.
    for clock in [year_ago, now()] {
        while (partition.retain(clock, &TopicConfig::default()).await).unwrap() {}
        assert_eq!(partition.trimmed_to(), Offset::ZERO);
    }
    for at in 0..3 {
        cluster.assert_holds(at, 0, 3).await;
    }
}

/// A leader whose clock was ahead by a year has written. The next one sets the partition's clock right.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_that_is_ahead_of_time_can_be_set_back() {
    const YEAR_MS: i64 = 365 * 24 * 60 * 60 * 1_000;
    let cluster = Cluster::start().await;
    let in_a_year = Timestamp::from_millis(now().as_millis() + YEAR_MS);
    cluster.append_at(&batch(0), in_a_year).await;
    cluster.append(&batch(1)).await;
    let partition = cluster.partition(cluster.leader().await);
    assert_eq!(partition.clock(), in_a_year);

    let right = now();
    partition.set_clock_back(right).await.unwrap();
    assert_eq!(partition.clock(), right);
    cluster.append(&batch(2)).await;
    assert!((right..in_a_year).contains(&partition.clock()));
    for at in 0..3 {
        cluster.assert_holds(at, 0, 3).await;
    }
}

/// When a node starts, its metadata lists partitions that it has already removed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_was_removed_is_not_opened_again() {
    let cluster = Cluster::start().await;
    cluster.append(&batch(0)).await;
    let node = cluster.nodes[0].as_ref().unwrap().node.clone();
    node.remove_group(GROUP).await;
    let opened = node.open_group(spec()).await.unwrap();
    assert_eq!(opened, Opened::Removed);
    assert!(node.partition(GROUP).is_none());
}

/// The batch that was the oldest at the last check may be gone at the next one, and its position purged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_start_is_found_after_all_was_deleted_and_purged() {
    let cluster = Cluster::start().await;
    for number in 0..5 {
        cluster.append(&batch(number)).await;
    }
    let leader = cluster.leader().await;
    let partition = cluster.partition(leader);
    let hour_ago = Some(now().minus_millis(3_600_000));
    assert_eq!(partition.log_start(hour_ago).await.unwrap(), Offset::ZERO);
    let end = Offset::new(5);
    partition.delete_records(end, now()).await.unwrap();
    assert_eq!(partition.log_start(hour_ago).await.unwrap(), end);
    let config = TopicConfig::default();
    while partition.retain(now(), &config).await.unwrap() {}
    let group = partition.group().clone();
    let purged = async {
        while group.log.bounds().last_purged.is_none() {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, purged).await.unwrap();
    assert_eq!(cluster.append(&batch(5)).await, end);
    assert_eq!(partition.log_start(hour_ago).await.unwrap(), end);
    let read = partition.read(end, None, 1 << 20, end).await.unwrap();
    assert_eq!(read.next_offset, Offset::new(6));

    // A later bound hides the record, and an earlier one shows it again.
    let in_an_hour = Some(Timestamp::from_millis(now().as_millis() + 3_600_000));
    let hidden = partition.log_start(in_an_hour).await.unwrap();
    assert_eq!(hidden, Offset::new(6));
    assert_eq!(partition.log_start(hour_ago).await.unwrap(), end);
}

/// A reader at the end of the log has the position of the next entry. This entry can be purged together with the deleted
/// records before it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_at_the_end_continues_after_all_was_deleted_and_purged() {
    let cluster = Cluster::start().await;
    for number in 0..5 {
        cluster.append(&batch(number)).await;
    }
    let partition = cluster.partition(cluster.leader().await);
    let end = Offset::new(5);
    let read = partition.read(Offset::ZERO, None, 1 << 20, Offset::ZERO);
    let read = read.await.unwrap();
    assert_eq!(read.next_offset, end);
    partition.delete_records(end, now()).await.unwrap();
    let config = TopicConfig::default();
    while partition.retain(now(), &config).await.unwrap() {}
    let group = partition.group().clone();
    let purged = async {
        while group.log.bounds().last_purged.is_none() {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, purged).await.unwrap();
    assert_eq!(cluster.append(&batch(5)).await, end);
    let read = partition.read(end, read.cursor, 1 << 20, end);
    assert_eq!(read.await.unwrap().next_offset, Offset::new(6));
}
