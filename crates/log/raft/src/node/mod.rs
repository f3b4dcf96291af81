//! All Raft groups of one node, its connections to other nodes, and periodic maintenance.

mod admission;
mod allowance;
mod bootstrap;
mod campaign;
mod departure;
mod exclusion_rows;
mod handover;
mod identity;
mod maintenance;
mod pauses;
mod peers;
mod pings;
mod probes;
mod progress_watch;
mod quiesce;
mod rebuild;
mod replacement;
mod replication;
mod round_clock;
mod storage_conditions;
mod storage_layout;
mod timer;
mod timers;
mod vacancy;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use flotilla_net::essential;
use flotilla_state::metadata::FormatLevel;
use flotilla_storage::{Storage, StorageError};
use flotilla_types::{Lineage, NodeId, RaftGroupId};
use futures::future::BoxFuture;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use self::peers::most_advanced;
use self::rebuild::Parked;
pub(crate) use self::rebuild::{Stage, decode_stage};
use self::replacement::Replacement;
pub use self::replication::{LedGroup, ReplicaState};
use crate::archive::{Archive, Copies};
use crate::blocking::blocking;
use crate::config::{RaftConfig, RaftConfigError};
use crate::group::{Activated, Election, Exclusion, Group, GroupParts, Tenure, Timing};
use crate::limits::VOTERS_MIN;
use crate::log_store::{GroupCommit, LogStore, Pace};
use crate::machine::{CoordinatorCell, Machine, PartitionCell, Raft, StateMachine, TableMemory};
use crate::partition::Partition;
use crate::peer::{Connector, Credentials, Links, NetworkFactory, OutgoingSnapshots, PeerServer};
use crate::replica::{Coordinator, GroupTable, Replica};

/// Timeout for stopping the groups. With a full disk they would wait for space.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a group cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenGroupError {
    #[error(transparent)]
    Config(#[from] RaftConfigError),
    #[error("raft group {group} cannot be read from storage")]
    Storage {
        group: RaftGroupId,
        source: StorageError,
    },
    #[error("raft group {group} cannot be recovered: {reason}")]
    Recovery { group: RaftGroupId, reason: String },
}

/// The kind of a group other than the metadata group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupKind {
    Partition,
    Coordinator,
}

/// A group to open, with its voters. The first replica is the preferred leader.
#[derive(Clone, Debug)]
pub struct GroupSpec {
    pub id: RaftGroupId,
    pub kind: GroupKind,
    pub replicas: Vec<NodeId>,
    /// The group already exists on the given replicas, and this node gets an additional replica.
    pub is_new_member: bool,
}

/// The state of a replica after it was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opened {
    Serving,
    /// The data of the replica is damaged. It is being rebuilt from the other replicas.
    Parked,
    /// The group was permanently removed. The caller does not know this yet.
    Removed,
}

/// Whether a replica without any data of its group may initialize the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bootstrap {
    Allowed,
    /// The group exists on other nodes. This replica is new or was emptied.
    Forbidden,
}

/// The Raft groups of one node.
pub struct RaftNode {
    this: Weak<Self>,
    node: NodeId,
    config: RaftConfig,
    timing: Arc<Timing>,
    storage: Storage,
    groups: Arc<GroupTable>,
    activated: Arc<Activated>,
    links: Arc<Links>,
    credentials: Arc<Credentials>,
    tasks: Mutex<JoinSet<()>>,
    parked: Parked,
    /// Present if the data directory has taken the place of an earlier one.
    replacement: Mutex<Option<Replacement>>,
    /// Whether the cluster has registered this start.
    has_registered: AtomicBool,
    /// The stored peer addresses of the other nodes.
    noted_addresses: Mutex<BTreeMap<NodeId, String>>,
    /// Held while a replica is emptied or removed.
    emptying: tokio::sync::Mutex<()>,
    group_commit: Arc<GroupCommit>,
    catch_up: Pace,
    /// Held while a large snapshot is sent.
    snapshot_turn: Arc<tokio::sync::Mutex<()>>,
    table_memory: Arc<TableMemory>,
    archive: OnceLock<Arc<dyn Archive>>,
    copies: OnceLock<Arc<dyn Copies>>,
    /// Notified when storage has found damaged replicas.
    damage: Arc<Notify>,
    failure: watch::Sender<Option<String>>,
    closing: CancellationToken,
}

impl RaftNode {
    /// Whether the disk has space for this many bytes, beside what is reserved.
    pub fn has_room_for(&self, bytes: u64) -> bool {
        self.storage.has_room_for(bytes)
    }

    /// Starts the node without any groups. The storage must already have its node identity.
    pub fn start(
        config: RaftConfig,
        storage: Storage,
        identity: flotilla_storage::Identity,
        connector: Arc<dyn Connector>,
    ) -> Arc<Self> {
        let credentials = Arc::new(Credentials::new(
            identity.cluster,
            identity.node,
            identity.lineage,
        ));
        let (failure, _) = watch::channel(None);
        let node = Arc::new_cyclic(|this| Self {
            this: this.clone(),
            timing: Arc::new(Timing::new(config.clone())),
            node: identity.node,
            group_commit: Arc::default(),
            archive: OnceLock::new(),
            copies: OnceLock::new(),
            snapshot_turn: Arc::default(),
            table_memory: Arc::new(TableMemory::new(config.deduplication_memory_bytes)),
            catch_up: Pace::new(config.catch_up_bytes_per_second),
            config,
            groups: Arc::default(),
            activated: Arc::default(),
            links: Arc::new(Links::new(credentials.clone(), connector)),
            credentials,
            tasks: Mutex::default(),
            parked: Parked::default(),
            replacement: Mutex::default(),
            has_registered: AtomicBool::new(false),
            noted_addresses: Mutex::default(),
            emptying: tokio::sync::Mutex::default(),
            damage: Arc::default(),
            failure,
            closing: CancellationToken::new(),
            storage,
        });
        let committing = node.group_commit.start(node.storage.clone());
        node.spawn(committing);
        node.watch_storage();
        node.watch_damage();
        node.stop_on_rejection();
        node.start_timers();
        node.follow_announcements();
        node.start_quiescing();
        node.start_maintenance();
        node
    }

    pub fn id(&self) -> NodeId {
        self.node
    }

    pub fn table_memory(&self) -> &TableMemory {
        &self.table_memory
    }

    /// Sets the archive for the partitions that are opened from now on. Only the first call has an effect.
    pub fn read_archive_from(&self, archive: Arc<dyn Archive>) {
        self.archive.get_or_init(|| archive);
    }

    /// The same for the other copies of damaged records.
    pub fn read_copies_from(&self, copies: Arc<dyn Copies>) {
        self.copies.get_or_init(|| copies);
    }

    /// The server for connections from other nodes.
    pub fn peer_server(&self) -> PeerServer {
        PeerServer {
            groups: self.groups.clone(),
            links: self.links.clone(),
            credentials: self.credentials.clone(),
            storage: self.storage.clone(),
            silence_timeout: self.config.silence_timeout(),
            closing: self.closing.clone(),
        }
    }

    /// The starts of this node that the cluster may know.
    pub fn lineage(&self) -> Lineage {
        self.credentials.lineage()
    }

    /// The newest format of replicated commands that a peer can read. `None` until the peer has connected.
    pub fn format_level(&self, peer: NodeId) -> Option<FormatLevel> {
        self.credentials.format_level(peer)
    }

    /// Becomes `Some` after a failure that requires the node to stop.
    pub fn failure(&self) -> watch::Receiver<Option<String>> {
        self.failure.subscribe()
    }

    /// Opens the replica of a group on this node. A damaged replica is parked if its peers can rebuild it, or if it
    /// cannot be opened. This is not an error, because the other groups continue to serve.
    pub fn open_group(
        self: &Arc<Self>,
        spec: GroupSpec,
    ) -> BoxFuture<'_, Result<Opened, OpenGroupError>> {
        Box::pin(async move {
            // When a node starts, it applies its metadata again, and finds groups whose data it has already
            // deleted.
            if self.storage.is_removed(spec.id) {
                return Ok(Opened::Removed);
            }
            let mut stored = self.stored_stage(spec.id).await?;
            if stored.is_none() && self.has_lost_replica(spec.id).await? {
                stored = Some(Stage::Outdated);
            }
            if spec.is_new_member && stored.is_none() {
                self.store_newcomer(spec.id).await?;
            }
            let bootstrap = match stored {
                None if spec.is_new_member => Bootstrap::Forbidden,
                None => Bootstrap::Allowed,
                Some(Stage::Newcomer | Stage::Rebuilding) => Bootstrap::Forbidden,
                Some(Stage::Parked | Stage::Outdated) => {
                    self.resume_rebuild(spec, Stage::Parked);
                    return Ok(Opened::Parked);
                }
            };
            if spec.kind == GroupKind::Partition && spec.replicas.len() < VOTERS_MIN {
                self.storage.accept_lost_segments(spec.id);
            }
            match self.open_replica(&spec, bootstrap).await {
                Ok(()) => {
                    let is_whole = stored != Some(Stage::Rebuilding);
                    if !is_whole {
                        self.resume_rebuild(spec, Stage::Rebuilding);
                    }
                    // The replica may have been found damaged in the meantime.
                    self.damage.notify_one();
                    Ok(if is_whole {
                        Opened::Serving
                    } else {
                        Opened::Parked
                    })
                }
                Err(_) if self.storage.damaged_groups().contains(&spec.id) => {
                    let before = self.parked.set(spec.id, Some(Stage::Parked));
                    self.park(spec, before).await;
                    Ok(Opened::Parked)
                }
                Err(error) => Err(error),
            }
        })
    }

    async fn open_replica(
        &self,
        spec: &GroupSpec,
        bootstrap: Bootstrap,
    ) -> Result<(), OpenGroupError> {
        let log = self.open_log(spec.id)?;
        let opened = log.clone();
        let (group, replica) = match spec.kind {
            GroupKind::Partition => {
                let cell = PartitionCell::open(opened).await;
                let mut cell = recovered(spec.id, Ok(cell))?;
                cell.archive = self.archive.get().cloned();
                cell.copies = self.copies.get().cloned();
                cell.charge_to(self.table_memory.clone());
                let cell = Arc::new(cell);
                let group = self.build(log, Machine::Partition(cell.clone())).await?;
                let partition = Partition::new(group.clone(), cell, self.table_memory.clone());
                (group, Replica::Partition(partition))
            }
            GroupKind::Coordinator => {
                let cell = blocking(move || CoordinatorCell::open(opened));
                let cell = Arc::new(recovered(spec.id, cell.await)?);
                let group = self.build(log, Machine::Coordinator(cell.clone())).await?;
                let coordinator = Coordinator::new(group.clone(), cell);
                (group, Replica::Coordinator(coordinator))
            }
        };
        self.groups.insert(spec.id, replica);
        if bootstrap == Bootstrap::Allowed {
            self.bootstrap_group(group, spec.replicas.clone());
        }
        Ok(())
    }

    /// The replica of a partition on this node, if there is one that can be used.
    pub fn partition(&self, id: RaftGroupId) -> Option<Partition> {
        if self.is_parked(id) {
            return None;
        }
        match self.groups.get(id)? {
            Replica::Partition(partition) => Some(partition),
            Replica::Metadata(_) | Replica::Coordinator(_) => None,
        }
    }

    /// The replica of a coordinator on this node, if there is one that can be used.
    pub fn coordinator(&self, id: RaftGroupId) -> Option<Coordinator> {
        if self.is_parked(id) {
            return None;
        }
        match self.groups.get(id)? {
            Replica::Coordinator(coordinator) => Some(coordinator),
            Replica::Metadata(_) | Replica::Partition(_) => None,
        }
    }

    /// Whether this node has opened its replica of a group.
    pub fn has_opened(&self, id: RaftGroupId) -> bool {
        self.groups.get(id).is_some()
    }

    /// Whether the replica on this node is damaged, lost or outdated, and not rebuilt yet.
    pub fn is_parked(&self, id: RaftGroupId) -> bool {
        self.parked.contains(id)
    }

    /// The replicas on this node that are damaged, lost or outdated, and not rebuilt yet.
    pub fn parked_replicas(&self) -> Vec<RaftGroupId> {
        self.parked.ids()
    }

    /// The groups with damaged entries on this node, including those that serve.
    pub fn damaged_replicas(&self) -> Vec<RaftGroupId> {
        self.storage.damaged_groups()
    }

    /// The groups in storage, except the metadata group.
    pub fn stored_groups(&self) -> Vec<RaftGroupId> {
        let groups = self.storage.groups().into_iter();
        groups.filter(|id| *id != RaftGroupId::METADATA).collect()
    }

    /// Stops a group and deletes its data permanently.
    pub fn remove_group(&self, id: RaftGroupId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _turn = self.emptying.lock().await;
            if let Some(replica) = self.groups.remove(id) {
                // An error means that the group has already stopped.
                let _ = replica.group().raft.shutdown().await;
                if let Replica::Partition(partition) = &replica {
                    partition.cell().release_memory();
                }
            }
            self.forget_parked(id).await;
            let done = Box::new(move |result: Result<(), StorageError>| {
                if let Err(error) = result {
                    tracing::error!(group = %id, %error, "cannot delete the data of a removed group");
                }
            });
            self.storage.remove_group(id, done);
        })
    }

    fn open_log(&self, id: RaftGroupId) -> Result<flotilla_storage::GroupLog, OpenGroupError> {
        let log = self.storage.group(id);
        log.map_err(|source| OpenGroupError::Storage { group: id, source })
    }

    async fn build(
        &self,
        log: flotilla_storage::GroupLog,
        machine: Machine,
    ) -> Result<Group, OpenGroupError> {
        let id = log.id();
        let excluded_by = self.stored_exclusion(id).await?;
        let config = self.config.to_openraft(&format!("raft group {id}"))?;
        let store = LogStore::new(
            log.clone(),
            self.group_commit.clone(),
            self.catch_up.for_group(),
            Arc::new(machine.clone()),
        );
        let network = NetworkFactory::new(
            id,
            self.links.clone(),
            self.credentials.clone(),
            &self.config,
            OutgoingSnapshots::new(&machine, self.snapshot_turn.clone()),
            store.barrier.clone(),
        );
        let append_times = store.append_times.clone();
        let raft = Raft::new(
            self.node.get(),
            Arc::new(config),
            network,
            store,
            StateMachine::new(machine),
        );
        let raft = raft.await.map_err(|error| OpenGroupError::Recovery {
            group: id,
            reason: error.to_string(),
        })?;
        let parts = GroupParts {
            id,
            node: self.node,
            raft,
            log,
            append_times,
            quiescence: Arc::default(),
            activated: self.activated.clone(),
            timing: self.timing.clone(),
            election: Election::new(),
            tenure: Tenure::default(),
            leaving: Arc::default(),
            exclusion: Arc::new(Exclusion::new(excluded_by)),
        };
        Ok(parts.into())
    }

    /// Runs a task until the shutdown. Its panic stops the node.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.lock().spawn(essential(task));
    }

    fn watch_storage(&self) {
        let failure = self.failure.clone();
        self.storage.on_failure(Box::new(move |error| {
            failure.send_replace(Some(format!("storage failed: {}", error.chain())));
        }));
    }

    /// Stops the node when a peer reports that this node has lost its votes and entries. Such a node must not vote
    /// or acknowledge.
    fn stop_on_rejection(&self) {
        let failure = self.failure.clone();
        let mut rejection = self.credentials.watch_rejection();
        self.spawn(async move {
            if let Ok(reason) = rejection.wait_for(Option::is_some).await {
                failure.send_replace(reason.clone());
            }
        });
    }

    fn fail(&self, reason: String) {
        self.failure.send_if_modified(|current| {
            let first = current.is_none();
            if first {
                *current = Some(reason);
            }
            first
        });
    }

    /// Transfers all leaderships, stops all groups and saves their state. Storage stays open.
    pub fn shutdown(&self, handover_timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (able, connected) = (self.able_peers(), self.connected_peers());
            let successor = |group: &Group| {
                most_advanced(group, &able).or_else(|| most_advanced(group, &connected))
            };
            self.transfer_leaderships(successor, handover_timeout).await;
            let replicas = self.groups.all();
            // An error means that the group has already stopped.
            let stopping = replicas
                .iter()
                .map(|replica| replica.group().raft.shutdown());
            if timeout(STOP_TIMEOUT, join_all(stopping)).await.is_err() {
                tracing::warn!(
                    "some raft groups did not stop in time because they wait for the disk; shutting down without them"
                );
            }
            for replica in &replicas {
                replica.save();
            }
            self.closing.cancel();
            self.tasks.lock().abort_all();
            self.links.close();
        })
    }
}

fn recovered<T>(
    group: RaftGroupId,
    opened: Result<std::io::Result<T>, tokio::task::JoinError>,
) -> Result<T, OpenGroupError> {
    let reason = match opened {
        Ok(Ok(cell)) => return Ok(cell),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    Err(OpenGroupError::Recovery { group, reason })
}
