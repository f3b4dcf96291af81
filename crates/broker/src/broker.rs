//! The handle to a node's broker: start, services, state and shutdown.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_identity::{IssuersError, ScramKey};
use flotilla_local::{LocalBroker, LocalQueues};
use flotilla_net::Role;
use flotilla_protocol::{ApiError, HISTORY_PERIOD, history_topic, scheduled_topic};
use flotilla_quota::Account;
use flotilla_state::metadata::{ArchiveStanding, Topic};
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_types::{
    CallerCredentials, ErrorCode, NodeId, Principal, RaftGroupId, Timestamp, TopicName,
};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use crate::api::cluster::{NodeReporter, confirmed_metadata_leader};
use crate::api::{Api, backups, services, transactions};
use crate::controllers::{
    audit_writer, clocks, compaction, coordinators, damage, format_level, joining, kafka_address,
    leader_balance, metadata_members, moves, open_transactions, reconcile, retention,
    storage_layout, takeover, upkeep, zone,
};
use crate::core::audit::AuditLog;
use crate::core::config::BrokerConfig;
use crate::core::copies::NodeCopies;
use crate::core::memory::role_of;
use crate::core::metadata::{InternalTopic, require_topics};
use crate::core::node::Node;
use crate::core::parts::BrokerParts;
use crate::core::takeover::TakeoverChecker;
use crate::local::LocalInterface;
use crate::metric_subject::MetricSubject;
use crate::serving::{self, Health};

/// The broker of one node. Clones are handles to the same broker.
#[derive(Clone)]
pub struct Broker {
    node: Arc<Node>,
    api: Arc<Api>,
    audit_log: Option<Arc<AuditLog>>,
    health: Health,
}

impl Broker {
    /// Starts to join the cluster and to open this node's partitions. Other nodes must be able to reach the
    /// services of [`Self::peer_routes`] soon, because joining depends on them.
    ///
    /// Fails if the settings of a token issuer are invalid.
    ///
    /// Cancelling `stop` stops the broker: see [`Self::shutdown`].
    pub fn start(
        config: BrokerConfig,
        parts: BrokerParts,
        stop: CancellationToken,
    ) -> Result<Self, IssuersError> {
        let clock = parts.clock.clone();
        parts.raft.show_clock(Box::new(move || clock.now()));
        let node = Arc::new(Node::new(config, parts, stop)?);
        NodeCopies::install(&node);
        let api = Arc::new(Api::new(node.clone()));
        let has_audit_log = node.config.has_audit_log;
        let audit_log = has_audit_log.then(|| Arc::new(AuditLog::new(node.clone())));
        let health = Health::default();
        node.spawn_loop(reconcile::run(node.clone()));
        node.spawn_loop(joining::run(node.clone()));
        node.spawn_loop(clocks::run(node.clone()));
        node.spawn_loop(crate::controllers::deletion_clock::run(node.clone()));
        node.spawn_loop(retention::run(node.clone(), api.jobs.clone()));
        node.spawn_loop(compaction::run(node.clone()));
        node.spawn_loop(damage::run(node.clone()));
        node.spawn_loop(takeover::run(node.clone()));
        node.spawn_loop(open_transactions::run(
            node.clone(),
            api.transactions.clone(),
        ));
        node.spawn_loop(crate::controllers::archive::run(api.clone()));
        node.spawn_loop(leader_balance::run(node.clone()));
        node.spawn_loop(crate::controllers::lagging::run(node.clone()));
        node.spawn_loop(moves::run(node.clone()));
        node.spawn_loop(crate::controllers::quotas::run(
            node.clone(),
            api.jobs.clone(),
        ));
        node.spawn_loop(crate::controllers::capacity::run(api.clone()));
        node.spawn_loop(upkeep::run(node.clone()));
        node.spawn_loop(zone::run(node.clone()));
        node.spawn_loop(metadata_members::run(node.clone()));
        node.spawn_loop(format_level::run(node.clone()));
        node.spawn_loop(storage_layout::run(node.clone()));
        node.spawn_loop(kafka_address::run(node.clone()));
        node.spawn_loop(coordinators::run(node.clone(), api.sessions.clone()));
        node.spawn_loop(transactions::maintain(api.transactions.clone()));
        node.spawn_loop(services::run_checks(api.registry.clone()));
        node.spawn_loop(services::run_failover(api.registry.clone()));
        node.spawn_loop(services::store_traffic(api.messaging.clone()));
        if let Some(log) = audit_log.clone() {
            node.spawn_loop(audit_writer::run(node.clone(), log, api.produce.clone()));
        }
        node.spawn_loop(serving::report_health(node.clone(), health.clone()));
        Ok(Self {
            node,
            api,
            audit_log,
            health,
        })
    }

    /// The services for clients: those of `flotilla.v1`, health and reflection.
    pub fn public_routes(&self) -> Routes {
        serving::public_routes(&self.api, self.audit_log.as_ref(), &self.health)
    }

    /// The services for the workers of this process: the same as for clients, without a connection and without quotas on rates.
    pub fn local_routes(&self) -> Routes {
        serving::local_routes(&self.api, self.audit_log.as_ref())
    }

    /// Like [`Self::local_routes`], for the other interfaces of this process. Their calls count against quotas.
    pub fn interface_routes(&self) -> Routes {
        serving::interface_routes(&self.api, self.audit_log.as_ref())
    }

    /// Appends and reads for Kafka's port, without gRPC.
    pub fn local_interface(&self) -> Arc<dyn LocalBroker> {
        let api = Arc::clone(&self.api);
        Arc::new(LocalInterface { api })
    }

    /// Where the queues that this node delivers get the calls of their workers.
    pub fn local_queues(&self) -> LocalQueues {
        self.api.queues.local.clone()
    }

    /// What a principal uses on this node, with its quotas.
    pub fn account_of(&self, principal: &Principal) -> Arc<Account> {
        crate::core::quotas::account_of(&self.node, principal)
    }

    /// Authenticates a caller by its credentials.
    pub async fn identify(
        &self,
        credentials: CallerCredentials<'_>,
    ) -> Result<Principal, ApiError> {
        match &self.node.authenticator {
            Some(authenticator) => Ok(authenticator.identify(credentials).await?.0),
            None => Ok(Principal::anonymous()),
        }
    }

    /// The time until a token expires. `None` if it does not, or if it is not valid.
    pub async fn time_left(&self, token: &str) -> Option<Duration> {
        self.node.authenticator.as_ref()?.time_left(token).await
    }

    /// Whether an ACL of the caller names this address.
    pub fn has_rules_for(&self, caller: &Principal, address: IpAddr) -> bool {
        self.node
            .state()
            .access_rules()
            .acls()
            .name_address(caller, address)
    }

    /// Whether the caller may use the reserves of connections and memory.
    pub fn role_of(&self, caller: &Principal) -> Role {
        role_of(&self.node, caller)
    }

    /// What SCRAM needs to check the API key with this name, and the principal of this key.
    pub fn scram_key(&self, name: &str) -> Result<(Principal, ScramKey), ApiError> {
        let authenticator = self.node.authenticator.as_ref().ok_or_else(|| {
            let message = "auth.enabled is off, so this node checks no keys: connect without SASL";
            ApiError::new(ErrorCode::Unauthenticated, message)
        })?;
        authenticator.scram_key(name)
    }

    /// The services for other nodes: the same as for clients, for forwarded calls, and the internal calls
    /// between nodes.
    pub fn peer_routes(&self) -> Routes {
        serving::peer_routes(&self.api)
    }

    /// Becomes true when the node is registered, has applied the cluster's metadata as of that time, and has
    /// opened its partitions. Until then it is not ready.
    pub fn joined(&self) -> watch::Receiver<bool> {
        self.node.joined.subscribe()
    }

    /// The replicas of the cluster that were not current a moment ago, by group and node. `None` until the node has joined.
    pub fn lagging_replicas(&self) -> watch::Receiver<Option<BTreeSet<(RaftGroupId, NodeId)>>> {
        self.node.lagging.subscribe()
    }

    /// The cluster time.
    pub fn clock(&self) -> impl Fn() -> Timestamp + Send + Sync + use<> {
        let node = Arc::clone(&self.node);
        move || node.now_at_least()
    }

    /// The time by which records are deleted. It ignores recent jumps of the clocks.
    pub fn deletion_clock(&self) -> impl Fn() -> Timestamp + Send + Sync + use<> {
        let node = Arc::clone(&self.node);
        move || node.deletion_time().get()
    }

    /// Runs the workers whenever the cluster allows it, until `stop` is cancelled.
    pub async fn run_workers<F: Future<Output = ()>>(
        &self,
        workers: impl Fn(CancellationToken) -> F,
        stop: &CancellationToken,
    ) {
        let allowed = || self.until_standing(ArchiveStanding::runs_workers);
        while !stop.is_cancelled() && stop.run_until_cancelled(allowed()).await.is_some() {
            let running = stop.child_token();
            let _cancelling = running.clone().drop_guard();
            let ending = async {
                self.until_standing(|standing| !standing.runs_workers())
                    .await;
                tracing::warn!(
                    "the cluster hands over or is retired: stopping deliveries, schedules and capture"
                );
                running.cancel();
                // From then on they cannot save their progress, so they are not waited for.
                self.until_standing(|standing| !standing.accepts_writes())
                    .await;
            };
            self.node.runs_workers.store(true, Ordering::Relaxed);
            tokio::select! {
                () = workers(running.clone()) => {}
                () = ending => {}
            }
            self.node.runs_workers.store(false, Ordering::Relaxed);
        }
    }

    async fn until_standing(&self, holds: fn(ArchiveStanding) -> bool) {
        let mut state = self.node.watch_state();
        // The sender lives in the node.
        let _ = state.wait_for(|state| holds(state.standing())).await;
    }

    /// Tells whether the cluster is a standby.
    pub fn standby_test(&self) -> impl Fn() -> bool + Send + Sync + use<> {
        let node = Arc::clone(&self.node);
        move || node.is_standby()
    }

    /// Tells why the cluster is not the primary.
    pub fn primary_test(&self) -> impl Fn() -> Option<&'static str> + Send + Sync + use<> {
        let node = Arc::clone(&self.node);
        move || node.why_not_primary()
    }

    /// Reads whether another cluster has taken the archive over while this node was stopped. Call it before the ports open.
    pub async fn look_for_successor(&self) {
        if let Some(archive) = &self.node.archive {
            Box::pin(archive.successor.look_for(&archive.store)).await;
        }
    }

    /// Sets how this node finds out whether it could take over. Only the first call has an effect.
    pub fn check_takeover_with(&self, checker: TakeoverChecker) {
        self.node.takeover.checker.get_or_init(|| checker);
        self.node.takeover.wanted.notify_one();
    }

    /// Tells whether the cluster was formed by a release with format level 3 or a later one.
    pub fn new_defaults_test(&self) -> impl Fn() -> bool + Send + Sync + use<> {
        let node = Arc::clone(&self.node);
        move || node.state().has_defaults_of_level_3()
    }

    /// Tells the current number of partitions of a topic.
    pub fn partition_counts(&self) -> impl Fn(&TopicName) -> Option<u32> + Send + Sync + use<> {
        let state = self.node.watch_state();
        move |name: &TopicName| state.borrow().topic_named(name).map(Topic::partition_count)
    }

    /// The number of partitions of the topic with scheduled messages. 0 until the first message is scheduled.
    pub fn watch_schedule(&self) -> watch::Receiver<u32> {
        let mut state = self.node.watch_state();
        let (sender, receiver) = watch::channel(0);
        let stop = self.node.stop.clone();
        self.node
            .spawn_loop(stop.run_until_cancelled_owned(async move {
                loop {
                    let topic = state
                        .borrow_and_update()
                        .topic_named(&scheduled_topic())
                        .map(Topic::partition_count);
                    if let Some(partitions) = topic {
                        sender.send_replace(partitions);
                        return sender.closed().await;
                    }
                    if state.changed().await.is_err() {
                        return;
                    }
                }
            }));
        receiver
    }

    /// Sets how this node describes itself to operators. Only the first call has an effect.
    pub fn report_with(&self, reporter: NodeReporter) {
        self.api.cluster.report_with(reporter);
    }

    /// Drops the handles to their series, which makes room for other topics.
    pub fn release_metrics_of_deleted_topics(&self) {
        let state = self.node.state();
        self.node
            .meters
            .retain_topics(|topic| state.topic_named(topic).is_some());
    }

    /// Whether this node must keep the series with this name in their label.
    pub fn has_metric_subject(&self, subject: MetricSubject, name: &str) -> bool {
        subject.exists(&self.node, name)
    }

    /// Whether this node leads the metadata group, and a majority confirms it.
    pub fn leads_metadata(&self) -> bool {
        confirmed_metadata_leader(&self.node)
            .is_some_and(|leader| leader.node_id == self.node.id.get())
    }

    /// Creates the topic for the history of the cluster if necessary.
    pub async fn require_history(&self) -> Result<(), ApiError> {
        self.node.require_support("the history").await?;
        let config = vec![
            ("retention_ms", HISTORY_PERIOD.as_millis().to_string()),
            ("max_record_bytes", RECORD_BYTES_MAX.to_string()),
        ];
        require_topics(
            &self.node,
            &[InternalTopic {
                name: history_topic(),
                partitions: 1,
                config,
            }],
        )
        .await
    }

    /// Becomes `Some` after a failure that requires the node to stop.
    pub fn failure(&self) -> watch::Receiver<Option<String>> {
        self.node.failure()
    }

    /// Lets other nodes that stop know that they cannot count on this one.
    pub fn announce_stop(&self) {
        if let Some(archive) = &self.node.archive {
            archive.last_stop.is_stopping.store(true, Ordering::Relaxed);
        }
    }

    /// After [`Self::announce_stop`]: if no majority remains, closes all nodes for records and waits for a recovery point.
    pub async fn save_last_point(&self) {
        Box::pin(backups::save_last_point(&self.api.backups)).await;
    }

    /// Stops accepting produce requests, completes those in progress within the configured timeout, and ends
    /// all loops and streams. Leadership is not transferred here, but by [`flotilla_raft::RaftNode::shutdown`].
    pub async fn shutdown(&self) {
        self.node.stop.cancel();
        self.node.tasks.close();
        let shutdown_timeout = self.node.config.shutdown_timeout();
        if timeout(shutdown_timeout, self.node.tasks.wait())
            .await
            .is_err()
        {
            tracing::warn!(
                unfinished = self.node.tasks.len(),
                "the time limit for shutdown was reached with produce requests still in progress"
            );
        }
    }
}
