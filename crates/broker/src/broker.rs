//! The handle to a node's broker: start, services, state and shutdown.

use std::sync::Arc;

use flotilla_identity::{IssuersError, ScramKey};
use flotilla_protocol::{ApiError, HISTORY_PERIOD, history_topic, scheduled_topic};
use flotilla_state::metadata::Topic;
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_types::{CallerCredentials, ErrorCode, Principal, Timestamp};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use crate::cluster::NodeReporter;
use crate::config::BrokerConfig;
use crate::node::Node;
use crate::parts::BrokerParts;
use crate::serving::{self, Health};
use crate::topics::InternalTopic;
use crate::{
    agreed_time, audit, compaction, coordinators, joining, leader_balance, metadata, moves,
    reconcile, retention, services,
};

/// The broker of one node. Clones are handles to the same broker.
#[derive(Clone)]
pub struct Broker {
    node: Arc<Node>,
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
        let health = Health::default();
        let tasks = &node.tasks;
        tasks.spawn(reconcile::run(node.clone()));
        tasks.spawn(joining::run(node.clone()));
        tasks.spawn(agreed_time::run(node.clone()));
        tasks.spawn(retention::run(node.clone()));
        tasks.spawn(compaction::run(node.clone()));
        tasks.spawn(leader_balance::run(node.clone()));
        tasks.spawn(moves::run(node.clone()));
        tasks.spawn(metadata::keep_members(node.clone()));
        tasks.spawn(metadata::keep_format_level(node.clone()));
        tasks.spawn(metadata::keep_kafka_address(node.clone()));
        tasks.spawn(coordinators::run_maintenance(node.clone()));
        tasks.spawn(services::run_checks(node.clone()));
        tasks.spawn(services::store_traffic(node.clone()));
        tasks.spawn(audit::write(node.clone()));
        tasks.spawn(serving::report_health(node.clone(), health.clone()));
        Ok(Self { node, health })
    }

    /// The services for clients: those of `flotilla.v1`, health and reflection.
    pub fn public_routes(&self) -> Routes {
        serving::public_routes(&self.node, &self.health)
    }

    /// The services for the other interfaces of this process: the same as for clients, without a connection.
    pub fn local_routes(&self) -> Routes {
        serving::local_routes(&self.node)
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
        serving::peer_routes(&self.node)
    }

    /// Becomes true when the node is registered, has applied the cluster's metadata as of that time, and has
    /// opened its partitions. Until then it is not ready.
    pub fn joined(&self) -> watch::Receiver<bool> {
        self.node.joined.subscribe()
    }

    /// The cluster time.
    pub fn clock(&self) -> impl Fn() -> Timestamp + Send + Sync + use<> {
        let node = Arc::clone(&self.node);
        move || node.now_at_least()
    }

    /// The number of partitions of the topic with scheduled messages. 0 until the first message is scheduled.
    pub fn watch_schedule(&self) -> watch::Receiver<u32> {
        let mut state = self.node.watch_state();
        let (sender, receiver) = watch::channel(0);
        let stop = self.node.stop.clone();
        self.node
            .tasks
            .spawn(stop.run_until_cancelled_owned(async move {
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
        let _ = self.node.reporter.set(reporter);
    }

    /// Whether this node leads the metadata group, and a majority confirms it.
    pub fn leads_metadata(&self) -> bool {
        self.node
            .confirmed_metadata_leader()
            .is_some_and(|leader| leader.node_id == self.node.id.get())
    }

    /// Creates the topic for the history of the cluster if necessary.
    pub async fn require_history(&self) -> Result<(), ApiError> {
        self.node.refuse_early("the history").await?;
        let config = vec![
            ("retention_ms", HISTORY_PERIOD.as_millis().to_string()),
            ("max_record_bytes", RECORD_BYTES_MAX.to_string()),
        ];
        self.node
            .require_topics(&[InternalTopic {
                name: history_topic(),
                partitions: 1,
                config,
            }])
            .await
    }

    /// Becomes `Some` after a failure that requires the node to stop.
    pub fn failure(&self) -> watch::Receiver<Option<String>> {
        self.node.failure()
    }

    /// Stops accepting produce requests, completes those in progress within the configured time limit, and ends
    /// all loops and streams. Leadership is not transferred here, but by [`flotilla_raft::RaftNode::shutdown`].
    pub async fn shutdown(&self) {
        self.node.stop.cancel();
        self.node.tasks.close();
        let limit = self.node.config.shutdown_limit();
        if timeout(limit, self.node.tasks.wait()).await.is_err() {
            tracing::warn!(
                unfinished = self.node.tasks.len(),
                "the time limit for shutdown was reached with produce requests still in progress"
            );
        }
    }
}
