//! State that all services and background loops of a node share.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use flotilla_identity::IssuersError;
use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;
use flotilla_protocol::{ApiError, LeaderHint};
use flotilla_raft::{Leadership, Opaque, Partition, RaftNode};
use flotilla_state::limits::REPLICATION_FACTOR_DEFAULT;
use flotilla_state::metadata::MetadataState;
use flotilla_types::{ErrorCode, NodeId, Offset, Timestamp, TopicId};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::access::Authenticator;
use crate::agreed_time::AgreedTime;
use crate::audit::AuditLog;
use crate::cluster::NodeReporter;
use crate::config::BrokerConfig;
use crate::coordinators::Sessions;
use crate::errors;
use crate::jobs::Questions;
use crate::metadata::{LeadersElsewhere, ProducerIds};
use crate::meters::Meters;
use crate::parts::{BrokerParts, RecordRoom};
use crate::peers::Peers;
use crate::reconciled::Reconciled;
use crate::records::SchemasInForce;
use crate::scheduled::ScheduleLoad;
use crate::services::{Replies, SharedList, Traffic};

/// The broker of one node. All services and loops hold it in an `Arc`.
pub(crate) struct Node(Opaque<NodeParts>);

pub(crate) struct NodeParts {
    pub(crate) id: NodeId,
    pub(crate) config: BrokerConfig,
    pub(crate) raft: Arc<RaftNode>,
    pub(crate) metadata: flotilla_raft::Metadata,
    pub(crate) peers: Peers,
    pub(crate) meters: Meters,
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
    /// Limits the total size of produce requests. One permit is one byte.
    pub(crate) produce_room: Arc<Semaphore>,
    pub(crate) producer_ids: ProducerIds,
    pub(crate) leaders_elsewhere: LeadersElsewhere,
    pub(crate) schemas: SchemasInForce,
    pub(crate) sessions: Sessions,
    pub(crate) questions: Questions,
    pub(crate) schedule: ScheduleLoad,
    /// Authenticates callers. `None` if authentication is off.
    pub(crate) authenticator: Option<Authenticator>,
    pub(crate) agreed_time: AgreedTime,
    pub(crate) audit: Option<AuditLog>,
    pub(crate) service_list: SharedList,
    pub(crate) service_replies: Replies,
    pub(crate) service_traffic: Traffic,
    pub(crate) reporter: OnceLock<NodeReporter>,
    parts: BrokerParts,
    state: watch::Receiver<Arc<MetadataState>>,
    failure: watch::Sender<Option<String>>,
    round_robin: Mutex<u32>,
}

impl Deref for Node {
    type Target = NodeParts;

    fn deref(&self) -> &NodeParts {
        &self.0
    }
}

impl Node {
    pub(crate) fn new(
        config: BrokerConfig,
        parts: BrokerParts,
        stop: CancellationToken,
    ) -> Result<Self, IssuersError> {
        let authenticator = config
            .auth
            .clone()
            .map(|auth| {
                let (state, clock) = (parts.metadata.watch(), parts.clock.clone());
                Authenticator::start(auth, state, clock, &stop)
            })
            .transpose()?;
        let room = config.produce_bytes_in_flight_max;
        let room = room.clamp(GRPC_MESSAGE_BYTES_MAX, Semaphore::MAX_PERMITS);
        Ok(Self(Opaque::new(NodeParts {
            id: parts.raft.id(),
            raft: parts.raft.clone(),
            metadata: parts.metadata.clone(),
            peers: Peers::new(parts.raft.clone(), config.cluster),
            meters: Meters::new(),
            stop,
            tasks: TaskTracker::new(),
            reconciled: watch::channel(Reconciled::default()).0,
            registered: watch::channel(false).0,
            joined: watch::channel(false).0,
            produce_room: Arc::new(Semaphore::new(room)),
            producer_ids: ProducerIds::default(),
            leaders_elsewhere: LeadersElsewhere::default(),
            sessions: Sessions::default(),
            questions: Questions::default(),
            schedule: ScheduleLoad::default(),
            schemas: SchemasInForce::default(),
            state: parts.metadata.watch(),
            failure: watch::channel(None).0,
            round_robin: Mutex::new(0),
            authenticator,
            agreed_time: AgreedTime::default(),
            audit: config.has_audit_log.then(AuditLog::new),
            reporter: OnceLock::new(),
            service_list: SharedList::default(),
            service_replies: Replies::default(),
            service_traffic: Traffic::default(),
            config,
            parts,
        })))
    }

    /// The metadata that this node has applied.
    pub(crate) fn state(&self) -> Arc<MetadataState> {
        self.state.borrow().clone()
    }

    pub(crate) fn watch_state(&self) -> watch::Receiver<Arc<MetadataState>> {
        self.state.clone()
    }

    /// The cluster time, or the time of this node if the nodes do not agree.
    pub(crate) fn now(&self) -> Timestamp {
        self.agreed_time.correct(self.parts.clock.now())
    }

    /// The clock of this machine.
    pub(crate) fn own_time(&self) -> Timestamp {
        self.parts.clock.now()
    }

    /// The time for decisions that must not be early, such as the deletion of old records.
    pub(crate) fn now_at_least(&self) -> Timestamp {
        self.agreed_time.at_least(self.now())
    }

    /// The offset of the first record of the partition that can be read.
    pub(crate) async fn log_start(
        &self,
        partition: &Partition,
        topic: TopicId,
    ) -> Result<Offset, ApiError> {
        let log_start = partition.log_start(self.oldest_kept(topic)).await;
        log_start.map_err(errors::from_read)
    }

    /// Records of the topic that were appended before this time can no longer be read.
    fn oldest_kept(&self, topic: TopicId) -> Option<Timestamp> {
        if !self.agreed_time.is_agreed() {
            return None;
        }
        let retention_ms = self.state().topic(topic)?.config.retention_ms()?;
        Some(self.now_at_least().minus_millis(retention_ms))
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

    /// A counter to distribute records without a key.
    pub(crate) fn next_turn(&self) -> u32 {
        let mut turn = self.round_robin.lock();
        *turn = turn.wrapping_add(1);
        *turn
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
