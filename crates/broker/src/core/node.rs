//! State that all services and background loops of a node share. The state of a single service is not here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use flotilla_identity::IssuersError;
use flotilla_local::LeaderPins;
use flotilla_net::essential;
use flotilla_protocol::{ApiError, LeaderHint};
use flotilla_raft::{Leadership, Partition, RaftNode};
use flotilla_state::limits::REPLICATION_FACTOR_DEFAULT;
use flotilla_state::metadata::{self, MetadataState};
use flotilla_types::{ErrorCode, NodeId, Offset, RaftGroupId, Timestamp, TopicId, TopicName};
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::core::archive::NodeArchive;
use crate::core::auth::Authenticator;
use crate::core::config::BrokerConfig;
use crate::core::errors;
use crate::core::leaders_elsewhere::LeadersElsewhere;
use crate::core::meters::Meters;
use crate::core::parts::{BrokerParts, RecordRoom};
use crate::core::peers::Peers;
use crate::core::takeover::Takeover;
use crate::core::time::agreed::AgreedTime;
use crate::core::time::deletion::{DeletionClock, DeletionTime};
use crate::core::topic_searches::TopicSearches;
use crate::core::usage::Usage;

/// The broker of one node. All services and loops hold it in an `Arc`.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) config: BrokerConfig,
    pub(crate) raft: Arc<RaftNode>,
    pub(crate) metadata: flotilla_raft::Metadata,
    pub(crate) peers: Peers,
    pub(crate) meters: Meters,
    pub(crate) leader_pins: LeaderPins,
    pub(crate) usage: Usage,
    pub(crate) started: Instant,
    /// Ends every loop and every stream that follows a log, and stops the node from accepting produce requests.
    pub(crate) stop: CancellationToken,
    /// All running tasks. They must end before the node closes its partitions.
    pub(crate) tasks: TaskTracker,
    /// How much of the metadata this node has applied to its partitions.
    pub(crate) reconciled: watch::Sender<Reconciled>,
    /// Whether this start of the node is registered with the cluster.
    pub(crate) registered: watch::Sender<bool>,
    /// Whether the node is registered and has applied the metadata as of that time.
    pub(crate) joined: watch::Sender<bool>,
    /// The replicas of the cluster that were not current a moment ago. `None` until the node has joined and looked.
    pub(crate) lagging: watch::Sender<Option<BTreeSet<(RaftGroupId, NodeId)>>>,
    leaders_elsewhere: LeadersElsewhere,
    /// Authenticates callers. `None` if authentication is off.
    pub(crate) authenticator: Option<Authenticator>,
    pub(crate) agreed_time: AgreedTime,
    pub(crate) deletion_clock: DeletionClock,
    pub(crate) archive: Option<Arc<NodeArchive>>,
    pub(crate) topic_searches: TopicSearches,
    pub(crate) takeover: Takeover,
    /// Whether deliveries, schedules and capture run on this node.
    pub(crate) runs_workers: AtomicBool,
    parts: BrokerParts,
    state: watch::Receiver<Arc<MetadataState>>,
    failure: watch::Sender<Option<String>>,
}

impl Node {
    pub(crate) fn new(
        config: BrokerConfig,
        parts: BrokerParts,
        stop: CancellationToken,
    ) -> Result<Self, IssuersError> {
        let registered = watch::channel(false).0;
        let authenticator = config
            .auth
            .clone()
            .map(|auth| {
                let (state, clock) = (parts.metadata.watch(), parts.clock.clone());
                Authenticator::start(auth, state, registered.subscribe(), clock, &stop)
            })
            .transpose()?;
        Ok(Self {
            id: parts.raft.id(),
            raft: parts.raft.clone(),
            metadata: parts.metadata.clone(),
            peers: Peers::new(parts.raft.clone(), config.cluster),
            meters: Meters::new(),
            leader_pins: LeaderPins::default(),
            usage: Usage::default(),
            started: Instant::now(),
            stop,
            tasks: TaskTracker::new(),
            reconciled: watch::channel(Reconciled::default()).0,
            registered,
            joined: watch::channel(false).0,
            lagging: watch::channel(None).0,
            leaders_elsewhere: LeadersElsewhere::default(),
            state: parts.metadata.watch(),
            failure: watch::channel(None).0,
            authenticator,
            archive: config
                .archive
                .as_ref()
                .map(|archive| NodeArchive::install(archive, &parts)),
            agreed_time: AgreedTime::default(),
            deletion_clock: DeletionClock::default(),
            runs_workers: AtomicBool::new(false),
            topic_searches: TopicSearches::default(),
            takeover: Takeover::default(),
            config,
            parts,
        })
    }

    /// The metadata that this node has applied.
    pub(crate) fn state(&self) -> Arc<MetadataState> {
        self.state.borrow().clone()
    }

    pub(crate) fn watch_state(&self) -> watch::Receiver<Arc<MetadataState>> {
        self.state.clone()
    }

    /// The cluster time. While the nodes do not agree, it continues with the clock of this node, but without its jumps.
    pub(crate) fn now(&self) -> Timestamp {
        self.agreed_time.correct(self.parts.clock.now())
    }

    /// The clock of this machine.
    pub(crate) fn own_time(&self) -> Timestamp {
        self.parts.clock.now()
    }

    /// The time for decisions that must not be early.
    pub(crate) fn now_at_least(&self) -> Timestamp {
        self.agreed_time.at_least(self.now())
    }

    /// The time by which the age of data is measured before it is deleted.
    pub(crate) fn deletion_time(&self) -> DeletionTime {
        self.deletion_clock.time(self.now_at_least())
    }

    /// The offset of the first record of the partition that can be read.
    pub(crate) async fn log_start(
        &self,
        partition: &Partition,
        topic: TopicId,
    ) -> Result<Offset, ApiError> {
        let log_start = partition
            .log_start(self.oldest_kept(partition, topic))
            .await;
        log_start.map_err(errors::from_read)
    }

    /// Whether partitions remember and delete exactly what has expired. Before the node has joined, its settings may be outdated.
    pub(crate) fn is_expiry_final(&self) -> bool {
        const LEVEL: u32 = 4;
        let has_joined = *self.joined.borrow();
        has_joined && self.state().format_level().get() >= LEVEL
    }

    /// Records of the topic that were appended before this time can no longer be read.
    fn oldest_kept(&self, partition: &Partition, topic: TopicId) -> Option<Timestamp> {
        if !self.agreed_time.is_agreed() {
            return None;
        }
        let retention_ms = self.state().topic(topic)?.config.retention_ms();
        let now = self.deletion_time().get();
        if !self.is_expiry_final() {
            return Some(now.minus_millis(retention_ms?));
        }
        partition.oldest_kept(retention_ms, now)
    }

    pub(crate) fn room(&self) -> RecordRoom {
        *self.parts.room.borrow()
    }

    pub(crate) fn watch_room(&self) -> watch::Receiver<RecordRoom> {
        self.parts.room.clone()
    }

    /// The default replication factor. Nodes that have not registered yet are counted, so that topics that are
    /// created while the cluster starts do not permanently get fewer replicas.
    pub(crate) fn default_replication_factor(&self) -> u32 {
        let state = self.state();
        let voters = self.metadata.voters().into_iter();
        let on_their_way = voters.filter(|voter| state.node(*voter).is_none());
        let node_count = state.active_nodes().count() + on_their_way.count();
        node_count.clamp(1, REPLICATION_FACTOR_DEFAULT as usize) as u32
    }

    /// This node, and those that are connected to it.
    pub(crate) fn live_nodes(&self) -> BTreeSet<NodeId> {
        let peers = self.raft.connected_peers().into_iter();
        peers.chain([self.id]).collect()
    }

    /// Returns the leaders of the raft groups of other nodes, as far as these are reachable.
    pub(crate) fn leaders_elsewhere(&self) -> BoxFuture<'_, BTreeMap<RaftGroupId, Leadership>> {
        self.leaders_elsewhere
            .get(&self.raft, &self.peers, &self.state)
    }

    /// Asks the nodes of these partitions of a topic for their leaders, even if the last result is recent.
    pub(crate) fn ask_for_leaders<'a>(
        &'a self,
        topic: &'a TopicName,
        partitions: &[&metadata::Partition],
    ) -> BoxFuture<'a, BTreeMap<RaftGroupId, Leadership>> {
        let mut nodes = self.raft.responsive_peers();
        nodes.retain(|node| partitions.iter().any(|placed| placed.is_hosted_by(*node)));
        self.leaders_elsewhere
            .refresh(topic, nodes, &self.raft, &self.peers, &self.state)
    }

    /// The client address of a leader.
    pub(crate) fn leader_hint(&self, leadership: Leadership) -> Option<LeaderHint> {
        let leader = leadership.leader?;
        let client_address = self.state().node(leader)?.addresses.client.clone();
        Some(LeaderHint {
            node: leader,
            client_address,
            leader_epoch: leadership.epoch,
        })
    }

    pub(crate) fn refuse_when_stopping(&self) -> Result<(), ApiError> {
        if self.stop.is_cancelled() {
            return Err(shutting_down());
        }
        Ok(())
    }

    /// Runs a background loop. Nothing would take over its work, so its panic stops the node.
    pub(crate) fn spawn_loop<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) {
        self.tasks.spawn(essential(task));
    }

    /// Reports a failure that requires the node to stop. Only the first one is kept.
    pub(crate) fn fail(&self, reason: String) {
        tracing::error!(%reason, "the node must stop");
        self.failure.send_if_modified(|current| {
            let first = current.is_none();
            if first {
                *current = Some(reason);
            }
            first
        });
    }

    pub(crate) fn failure(&self) -> watch::Receiver<Option<String>> {
        self.failure.subscribe()
    }
}

pub(crate) fn shutting_down() -> ApiError {
    ApiError::new(
        ErrorCode::ShuttingDown,
        "the node is shutting down: retry the request on another node",
    )
}

/// How much of the metadata a node has applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reconciled {
    /// Version of the metadata that is fully applied. `None` before the first.
    pub(crate) version: Option<u64>,
    /// Number of partitions that were opened so far. A change wakes the tasks that wait for a partition.
    pub(crate) opened: u64,
}
