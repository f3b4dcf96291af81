//! Keeps the [`ClusterView`] up to date. Metadata is requested when it is needed, by one task at a time.

mod request;
mod used_topics;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, ClusterOrigin, LeaderHint, v1};
use flotilla_types::{ErrorCode, NodeId, PartitionIndex, TopicId, TopicName};
use futures::future::BoxFuture;
use parking_lot::RwLock;
use tokio::time::{Instant, timeout_at};

use self::request::ask;
use self::used_topics::UsedTopics;
use crate::backoff::Backoff;
use crate::channels::{Channels, more_telling};
use crate::cluster_view::{ClusterView, TopicView};
use crate::deadline::share_of;
use crate::unreachable::Unreachable;
use crate::{ClientConfig, ClientError, Routing};

/// How long to retry if a topic or a partition is unknown. Nodes may not know it yet after its creation or after
/// their start.
pub(crate) const UNKNOWN_TOPIC_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a node that is reported as missing to show that it runs.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Metadata {
    config: ClientConfig,
    channels: Arc<Channels>,
    known: RwLock<Known>,
    /// Held by the task that requests metadata.
    asking: tokio::sync::Mutex<()>,
    topics: UsedTopics,
    unreachable: Unreachable,
}

/// The node to which requests for a partition are sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RequestTarget {
    pub(crate) address: String,
    /// Whether the node must refuse requests for partitions that it does not lead, instead of forwarding them.
    pub(crate) no_forward: bool,
}

#[derive(Clone, Debug, Default)]
struct Known {
    view: Arc<ClusterView>,
    version: Version,
    asked_at: Option<Instant>,
    /// The node that responded last.
    source: Option<String>,
    /// The node that reported no leader for a partition that was needed.
    ignorant: Option<String>,
    /// Nodes where a request failed that another node may be able to process, the latest last.
    failed: Vec<String>,
}

/// Increases with each response that was merged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Version(u64);

impl Metadata {
    pub(crate) fn new(config: ClientConfig, channels: Arc<Channels>) -> Self {
        Self {
            config,
            channels,
            known: RwLock::default(),
            asking: tokio::sync::Mutex::default(),
            topics: UsedTopics::default(),
            unreachable: Unreachable::default(),
        }
    }

    pub(crate) fn view(&self) -> Arc<ClusterView> {
        Arc::clone(&self.known.read().view)
    }

    pub(crate) fn version(&self) -> Version {
        self.known.read().version
    }

    /// Returns the number of partitions of a topic and which of them have a leader. Requests the metadata if it
    /// is not cached, until `deadline`.
    pub(crate) async fn topic(
        &self,
        topic: &TopicName,
        deadline: Instant,
    ) -> Result<Arc<TopicView>, ClientError> {
        match self.fresh_topic(topic) {
            Some(view) => Ok(view),
            None => self.topic_now(topic, deadline).await,
        }
    }

    /// Like [`topic`](Self::topic), but always requests the metadata: the topic may have more partitions now,
    /// or have been deleted and created again.
    pub(crate) fn topic_now<'a>(
        &'a self,
        topic: &'a TopicName,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Arc<TopicView>, ClientError>> {
        Box::pin(async move {
            let newly_used = self.topics.insert(topic);
            let view = self.ask_for_topic(topic, deadline).await;
            if newly_used && view.is_err() {
                self.topics.remove(topic);
            }
            view
        })
    }

    /// As [`topic`](Self::topic). If `partition` is not known, it may have been added a moment ago: asks for a short time
    /// until it is, and returns the topic without it otherwise.
    pub(crate) async fn topic_with(
        &self,
        topic: &TopicName,
        partition: Option<PartitionIndex>,
        deadline: Instant,
    ) -> Result<Arc<TopicView>, ClientError> {
        let mut view = self.topic(topic, deadline).await?;
        let started = Instant::now();
        let mut backoff = Backoff::new(&self.config);
        while partition.is_some_and(|partition| partition.get() >= view.partition_count()) {
            view = self.topic_now(topic, deadline).await?;
            let is_over = started.elapsed() >= UNKNOWN_TOPIC_TIMEOUT;
            if is_over || !backoff.pause_until(deadline).await {
                break;
            }
        }
        Ok(view)
    }

    /// Like [`topic`](Self::topic), but requests the metadata only once. If the node does not know the topic,
    /// this fails immediately, although the topic may have been created a moment ago.
    pub(crate) fn topic_at_once<'a>(
        &'a self,
        topic: &'a TopicName,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Arc<TopicView>, ClientError>> {
        Box::pin(async move {
            if let Some(view) = self.fresh_topic(topic) {
                return Ok(view);
            }
            let newly_used = self.topics.insert(topic);
            // Another task may have just sent a request, but for other topics.
            for _ in 0..2 {
                self.refresh(self.version(), deadline).await?;
                match self.view().topic(topic) {
                    Some(Ok(view)) => return Ok(Arc::clone(view)),
                    Some(Err(error)) => {
                        if newly_used {
                            self.topics.remove(topic);
                        }
                        return Err(error.clone().into());
                    }
                    None => {}
                }
            }
            Err(ClientError::missing("a topic"))
        })
    }

    /// The id of the topic with this name, if it is cached.
    pub(crate) fn topic_id(&self, topic: &TopicName) -> Option<TopicId> {
        let view = self.view();
        Some(view.topic(topic)?.as_ref().ok()?.id())
    }

    /// The node for requests for the partition, from cached metadata: the leader, or a node that forwards
    /// requests to it.
    pub(crate) fn route(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> Result<Option<RequestTarget>, ApiError> {
        let view = self.view();
        let leader = view.leader_address(topic, partition);
        if !matches!(leader, Ok(Some(_))) {
            // The topic may have expired here after its deletion, and exist again.
            self.topics.insert(topic);
        }
        let leader = leader?;
        let forwarding_node = match (self.config.routing, leader) {
            (Routing::ThroughBootstrap, _) => self.addresses().into_iter().next(),
            (Routing::ToLeaders, None) => {
                let missing = view.missing_majority(topic, partition);
                let what = format_args!("partition {partition} of topic {topic} has no leader");
                return missing.map_or(Ok(None), |missing| Err(missing.error(what)));
            }
            (Routing::ToLeaders, Some(leader)) => self.forwarding_node(leader),
        };
        let through = forwarding_node.map(|address| RequestTarget {
            address,
            no_forward: false,
        });
        Ok(through.or_else(|| {
            Some(RequestTarget {
                address: leader?.to_owned(),
                no_forward: true,
            })
        }))
    }

    /// Like [`route`](Self::route). Without a majority, the node that has reported this serves the read or forwards it.
    pub(crate) fn route_to_read(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> Result<Option<RequestTarget>, ApiError> {
        match self.route(topic, partition) {
            Err(error) if error.missing_majority().is_some() => {
                let source = self.known.read().source.clone();
                Ok(source.map(|address| RequestTarget {
                    address,
                    no_forward: false,
                }))
            }
            route => route,
        }
    }

    /// Whether the node at this address responds promptly and knows its cluster. One that waits with an empty disk does not.
    /// If there is no response, the node is marked as unreachable.
    pub(crate) fn responds<'a>(&'a self, address: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            if self.is_unreachable(address) {
                return false;
            }
            let asked = ask(&self.channels, address, &BTreeSet::new(), PROBE_TIMEOUT).await;
            if asked.is_err() {
                self.note_unreachable(address);
            }
            asked.is_ok_and(|response| !response.get_ref().nodes.is_empty())
        })
    }

    /// Marks the node at this address as unreachable. Until it can be reached again, requests for it are sent
    /// through other nodes.
    pub(crate) fn note_unreachable(&self, address: &str) {
        let (channels, timeout) = (Arc::clone(&self.channels), self.config.attempt_timeout);
        let node = address.to_owned();
        self.unreachable.add(address, move || {
            let (channels, node) = (Arc::clone(&channels), node.clone());
            async move {
                ask(&channels, &node, &BTreeSet::new(), timeout)
                    .await
                    .is_ok()
            }
        });
    }

    pub(crate) fn is_unreachable(&self, address: &str) -> bool {
        self.unreachable.contains(address)
    }

    /// Another node that can forward requests, if the one at this address is unreachable.
    fn forwarding_node(&self, address: &str) -> Option<String> {
        if !self.unreachable.contains(address) {
            return None;
        }
        let mut others = self.addresses().into_iter();
        others.find(|other| !self.unreachable.contains(other))
    }

    pub(crate) fn learn_leader(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        hint: &LeaderHint,
    ) -> bool {
        let mut known = self.known.write();
        Arc::make_mut(&mut known.view).learn_leader(topic, partition, hint)
    }

    /// Requests metadata from one node after the other, until one responds or `deadline` has passed. Does
    /// nothing if another task has refreshed the metadata since `seen`.
    pub(crate) async fn refresh(&self, seen: Version, deadline: Instant) -> Result<(), ApiError> {
        let Ok(_turn) = timeout_at(deadline, self.asking.lock()).await else {
            return Err(ApiError::new(ErrorCode::Timeout, "no node answers"));
        };
        if self.version() != seen {
            return Ok(());
        }
        self.ask_one_of(&self.addresses(), deadline).await
    }

    /// Refreshes the list of nodes in the background, if it is old. Otherwise a client that only makes calls
    /// would know no reachable node after all nodes were replaced.
    pub(crate) fn keep_fresh(self: &Arc<Self>) {
        let is_old = !self.known.read().is_fresh(self.config.metadata_age_max);
        let is_asking = self.asking.try_lock().is_err();
        if is_old && !is_asking && self.config.routing == Routing::ToLeaders {
            let (metadata, seen) = (Arc::clone(self), self.version());
            let deadline = Instant::now() + self.config.attempt_timeout;
            // If it fails, the next call tries again.
            tokio::spawn(async move { drop(metadata.refresh(seen, deadline).await) });
        }
    }

    /// Requests metadata after a failure at the node `failed`. The other nodes are asked first, because the
    /// problem of that node may also have made its metadata outdated. Without `failed`, no leader was known,
    /// and the node that reported this is asked last.
    pub(crate) async fn refresh_elsewhere(
        &self,
        failed: Option<&str>,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        {
            let mut known = self.known.write();
            match failed {
                Some(address) => known.note_failure(address),
                None => known.ignorant = known.source.clone(),
            }
        }
        self.refresh(self.version(), deadline).await
    }

    /// The address of the client port of this node.
    pub(crate) async fn node_address(
        &self,
        node: NodeId,
        deadline: Instant,
    ) -> Result<String, ApiError> {
        if let Some(address) = self.view().node_address(node) {
            return Ok(address.to_owned());
        }
        self.refresh(self.version(), deadline).await?;
        let address = self.view().node_address(node).map(str::to_owned);
        address.ok_or_else(|| {
            ApiError::new(ErrorCode::UnknownNode, format!("there is no node {node}"))
        })
    }

    /// Whether the node at this address leads any partition that this client uses, according to other nodes.
    /// True if they do not respond, or if requests are not sent to leaders.
    pub(crate) async fn still_leads(&self, address: &str, deadline: Instant) -> bool {
        if self.config.routing == Routing::ThroughBootstrap {
            return true;
        }
        let mut others = self.addresses();
        others.retain(|other| other != address);
        let seen = self.version();
        let Ok(_turn) = timeout_at(deadline, self.asking.lock()).await else {
            return true;
        };
        if self.version() != seen {
            return self.view().leads(address);
        }
        match self.ask_one_of(&others, deadline).await {
            Ok(()) => self.view().leads(address),
            Err(_) => true,
        }
    }

    /// Must only be called by the task that holds `asking`.
    async fn ask_one_of(&self, addresses: &[String], deadline: Instant) -> Result<(), ApiError> {
        let mut last = ApiError::new(ErrorCode::LeaderNotAvailable, "no node address is known");
        for (nth, address) in addresses.iter().enumerate() {
            if nth > 0 && Instant::now() >= deadline {
                break;
            }
            let topics = self.topics.names();
            let attempts = addresses.len() - nth;
            let timeout = share_of(deadline, attempts, self.config.attempt_timeout);
            match ask(&self.channels, address, &topics, timeout).await {
                Ok(response) => match self.take_in(response, &topics, address) {
                    Ok(()) => return Ok(()),
                    Err(error) => last = error,
                },
                Err(error) => {
                    // Otherwise each refresh would wait for a node that hangs, before it asks the one that has failed.
                    if error.code == ErrorCode::Timeout && self.view().has_lost_partitions() {
                        self.note_unreachable(address);
                    }
                    last = match nth {
                        0 => error,
                        _ => more_telling(last, error),
                    };
                }
            }
        }
        Err(last)
    }

    /// All node addresses in the order in which to try them.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let known = self.known.read();
        let candidates = known
            .source
            .iter()
            .map(String::as_str)
            .chain(self.known_nodes(&known.view))
            .chain(self.config.bootstrap.iter().map(String::as_str));
        let mut addresses: Vec<String> = Vec::new();
        for candidate in candidates {
            if !addresses.iter().any(|address| address == candidate) {
                addresses.push(candidate.to_owned());
            }
        }
        addresses.sort_by_key(|address| {
            let failed = known.failed.iter().position(|failed| failed == address);
            let is_ignorant = known.ignorant.as_ref() == Some(address);
            (self.unreachable.contains(address), failed, is_ignorant)
        });
        addresses
    }

    /// Makes this node the first one that calls try.
    pub(crate) fn prefer(&self, address: &str) {
        self.known.write().source = Some(address.to_owned());
    }

    /// The nodes to try in addition to the bootstrap nodes.
    fn known_nodes<'a>(&self, view: &'a ClusterView) -> impl Iterator<Item = &'a str> {
        let may_be_asked = self.config.routing == Routing::ToLeaders;
        let addresses = may_be_asked.then(|| view.node_addresses());
        addresses.into_iter().flatten()
    }

    /// The next use of a topic requests the metadata again.
    pub(crate) fn expire(&self) {
        self.known.write().asked_at = None;
    }

    /// The topic, if its cached metadata is recent.
    fn fresh_topic(&self, topic: &TopicName) -> Option<Arc<TopicView>> {
        let local_count = self
            .channels
            .local_counts
            .get()
            .and_then(|count_of| count_of(topic));
        let known = self.known.read();
        let is_fresh = known.is_fresh(self.config.metadata_age_max);
        match known.view.topic(topic) {
            Some(Ok(view)) if is_fresh && local_count <= Some(view.partition_count()) => {
                Some(Arc::clone(view))
            }
            _ => None,
        }
    }

    async fn ask_for_topic(
        &self,
        topic: &TopicName,
        deadline: Instant,
    ) -> Result<Arc<TopicView>, ClientError> {
        let started = Instant::now();
        let mut backoff = Backoff::new(&self.config);
        loop {
            let refreshed = self.refresh(self.version(), deadline).await;
            let error = match (self.view().topic(topic), refreshed) {
                (Some(Ok(view)), _) => return Ok(Arc::clone(view)),
                (_, Err(error)) => error,
                (Some(Err(error)), Ok(())) => error.clone(),
                (None, Ok(())) => ApiError::new(
                    ErrorCode::UnknownTopic,
                    format!("the node's response does not contain topic {topic}"),
                ),
            };
            let is_unknown = error.code == ErrorCode::UnknownTopic;
            let is_unconfirmed = error.missing_majority().is_some();
            if is_unconfirmed {
                let mut known = self.known.write();
                known.ignorant = known.source.clone();
            }
            let may_pass = if is_unknown || is_unconfirmed {
                started.elapsed() < UNKNOWN_TOPIC_TIMEOUT
            } else {
                error.code.is_retryable()
            };
            if !may_pass {
                return Err(error.into());
            }
            if !backoff.pause_until(deadline).await {
                return Err(if is_unknown {
                    error.into()
                } else {
                    ClientError::GaveUp {
                        waited: started.elapsed(),
                        definite: true,
                        last: error,
                    }
                });
            }
        }
    }

    fn take_in(
        &self,
        response: tonic::Response<v1::GetMetadataResponse>,
        topics: &BTreeSet<TopicName>,
        source: &str,
    ) -> Result<(), ApiError> {
        let mut known = self.known.write();
        let origin = ClusterOrigin::read(response.metadata().as_ref());
        let view = known.view.merge(response.into_inner(), topics)?;
        if let Some(origin) = origin {
            self.channels.expect_cluster(origin);
        }
        self.topics.expire(|topic| {
            matches!(view.topic(topic), Some(Err(error)) if error.code == ErrorCode::UnknownTopic)
        });
        known.failed.retain(|address| {
            self.config.bootstrap.contains(address)
                || view.node_addresses().any(|node| node == address)
        });
        known.view = Arc::new(view);
        known.version = Version(known.version.0 + 1);
        known.asked_at = Some(Instant::now());
        known.source = Some(source.to_owned());
        Ok(())
    }
}

impl Known {
    fn is_fresh(&self, age_max: Duration) -> bool {
        self.asked_at
            .is_some_and(|asked_at| asked_at.elapsed() < age_max)
    }

    fn note_failure(&mut self, address: &str) {
        self.failed.retain(|failed| failed != address);
        self.failed.push(address.to_owned());
    }
}
