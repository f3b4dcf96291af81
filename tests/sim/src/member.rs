//! The part of the broker that makes a node a member of a cluster: it registers the start of the node, and maintains the
//! metadata group.
//!
//! It makes the calls of the server's `open_metadata` and of the broker's controllers `joining`, `metadata_members` and
//! `reconcile`, in the same order. All decisions about identity, admission and rebuilding are made by `flotilla-raft`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use flotilla_raft::{Metadata, ProposeError, RaftNode};
use flotilla_state::metadata::{
    FormatLevel, MetadataCommand, MetadataOutcome, MetadataRejection, MetadataState, NodeDuty,
};
use flotilla_types::{Defect, FoundingId, NodeAddresses, NodeId, TopicId, TopicName};
use tokio::time::{sleep, timeout};

use crate::calls::{MetadataRequest, Request, Response, of_propose_error, refused};
use crate::network::{Host, Network};

const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Interval between two steps of the leader, and the timeout for one.
const STEP_INTERVAL: Duration = Duration::from_millis(250);
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Member {
    raft: Arc<RaftNode>,
    metadata: Metadata,
    network: Network,
    /// The founding ID of a cluster that this process forms.
    founding: FoundingId,
}

impl Member {
    /// Opens the metadata group. With `restored.signal`, it first waits for a majority of the other nodes.
    pub(crate) async fn open(
        raft: Arc<RaftNode>,
        network: Network,
        nodes: &[NodeId],
        has_restored_signal: &AtomicBool,
        founding: FoundingId,
    ) -> anyhow::Result<Self> {
        raft.advertise(&raft.id().to_string());
        let others = nodes.iter().filter(|node| **node != raft.id());
        let others: Vec<_> = others.map(|node| (*node, node.to_string())).collect();
        if has_restored_signal.load(Ordering::Relaxed) {
            raft.give_up_outdated(&others, &[]).await?;
            has_restored_signal.store(false, Ordering::Relaxed);
        }
        let metadata = raft.open_metadata(nodes.to_vec()).await?;
        for (peer, address) in &others {
            raft.set_peer(*peer, address, None);
        }
        Ok(Self {
            raft,
            metadata,
            network,
            founding,
        })
    }

    pub(crate) fn state(&self) -> Arc<MetadataState> {
        self.metadata.watch().borrow().clone()
    }

    /// The only topic of the cluster. No other cluster has its ID.
    pub(crate) fn topic(&self) -> Option<TopicId> {
        self.state().topics().next().map(|topic| topic.id)
    }

    pub(crate) fn has_voters(&self, voters: &[NodeId]) -> bool {
        self.metadata.has_replicas(voters, &[])
    }

    pub(crate) fn describe(&self) -> String {
        let (version, voters) = (self.state().version(), self.metadata.voters());
        let leader = self.metadata.leadership().leader;
        format!("at {version} under {leader:?} of {voters:?}")
    }

    /// Registers this start, and waits for the topic. Only then may the other groups be opened.
    pub(crate) async fn join(&self) -> anyhow::Result<()> {
        let (version, founding) = self.register_until_accepted().await?;
        self.raft.admit(founding);
        let mut state = self.metadata.watch();
        state.wait_for(|state| state.version() >= version).await?;
        self.raft.note_registered(&self.metadata).await?;
        let has_topic = state.wait_for(|state| state.topics().next().is_some());
        has_topic.await?;
        Ok(())
    }

    /// Expects the registered starts in the greetings of the peers.
    pub(crate) async fn follow_peers(self: Arc<Self>) {
        let mut states = self.metadata.watch();
        let mut before = Arc::<MetadataState>::default();
        loop {
            let state = states.borrow_and_update().clone();
            for peer in state.nodes() {
                if peer.id != self.raft.id() && before.node(peer.id) != Some(peer) {
                    let (address, start) = (&peer.addresses.peer, peer.incarnation);
                    self.raft.set_peer(peer.id, address, Some(start));
                }
            }
            before = state;
            if states.changed().await.is_err() {
                return;
            }
        }
    }

    /// While this node leads, creates the topic with this number of groups, and adds the nodes that return.
    pub(crate) async fn lead(self: Arc<Self>, groups: u32) {
        loop {
            // Simulated time.
            sleep(STEP_INTERVAL).await;
            // The next step checks the result.
            let _ = timeout(STEP_TIMEOUT, self.take_step(groups)).await;
        }
    }

    /// Handles the request of a node, which belongs to the cluster `theirs`.
    pub(crate) async fn handle(
        &self,
        theirs: Option<FoundingId>,
        request: MetadataRequest,
    ) -> Response {
        let is_foreign = theirs
            .zip(self.raft.founding())
            .is_some_and(|(a, b)| a != b);
        if is_foreign && !Defect::ForeignClusterAccepted.is_planted() {
            return refused("the caller belongs to another cluster");
        }
        let handled = match request {
            MetadataRequest::Register(command) => self.register_here(&command).await,
            MetadataRequest::Version => self.settled_version().await,
        };
        handled.unwrap_or_else(|error| of_propose_error(&error))
    }

    async fn register_until_accepted(&self) -> anyhow::Result<(u64, Option<FoundingId>)> {
        loop {
            let is_admitted = self.raft.is_admitted().await;
            match self.register(is_admitted).await {
                Some(Response::Metadata { version, founding }) => return Ok((version, founding)),
                Some(Response::NotRegistered(rejection)) => {
                    let has_other_past = matches!(rejection, MetadataRejection::OtherPast { .. });
                    if has_other_past && !is_admitted {
                        self.raft.rejoin(&self.metadata).await?;
                    } else if has_other_past && self.raft.is_replacing() {
                        self.replace_registered_start().await?;
                    } else {
                        bail!("the cluster refuses this node: {rejection}");
                    }
                }
                Some(_) | None => {}
            }
            // Simulated time.
            sleep(RETRY_DELAY).await;
        }
    }

    async fn register(&self, is_admitted: bool) -> Option<Response> {
        let id = self.raft.id();
        let request = MetadataRequest::Register(Box::new(MetadataCommand::RegisterNode {
            id,
            lineage: self.raft.lineage(),
            addresses: NodeAddresses {
                client: id.to_string(),
                peer: id.to_string(),
            },
            duty_if_new: NodeDuty::Active,
            format_level: FormatLevel::CURRENT,
        }));
        if is_admitted {
            return self.ask(self.metadata.leadership().leader?, request).await;
        }
        // A node without metadata does not know the leader.
        for peer in self.raft.connected_peers() {
            let response = self.ask(peer, request.clone()).await;
            if let Some(Response::Metadata { .. } | Response::NotRegistered(_)) = response {
                return response;
            }
        }
        None
    }

    /// Does nothing until this node has received the current metadata, which names the registered start.
    async fn replace_registered_start(&self) -> std::io::Result<()> {
        let caught_up = timeout(CALL_TIMEOUT, self.catch_up()).await;
        let state = caught_up.ok().flatten();
        match state.and_then(|state| Some(state.node(self.raft.id())?.incarnation)) {
            Some(registered) => self.raft.replace_start(registered).await,
            None => Ok(()),
        }
    }

    async fn catch_up(&self) -> Option<Arc<MetadataState>> {
        let leader = self.metadata.leadership().leader?;
        let response = self.ask(leader, MetadataRequest::Version).await?;
        let Response::Metadata { version, .. } = response else {
            return None;
        };
        let mut states = self.metadata.watch();
        let state = states.wait_for(|state| state.version() >= version).await;
        state.ok().map(|state| state.clone())
    }

    /// Returns `None` if the node is not connected, or does not respond in time.
    async fn ask(&self, node: NodeId, request: MetadataRequest) -> Option<Response> {
        let (own, founding) = (self.raft.id(), self.raft.founding());
        if node == own {
            return timeout(CALL_TIMEOUT, self.handle(founding, request))
                .await
                .ok();
        }
        if !self.raft.connected_peers().contains(&node) {
            return None;
        }
        let (from, to) = (Host(own.get()), Host(node.get()));
        let request = Request::Metadata(founding, request);
        let call = self.network.call(from, to, None, request);
        timeout(CALL_TIMEOUT, call).await.ok()
    }

    async fn register_here(&self, command: &MetadataCommand) -> Result<Response, ProposeError> {
        // The founding ID is committed before any node registers.
        if self.state().founding().is_none() {
            self.metadata.wait_settled().await?;
        }
        if self.state().founding().is_none() {
            let found = MetadataCommand::RaiseFormatLevel {
                level: FormatLevel::CURRENT,
                founding: self.founding,
            };
            self.metadata.propose(&found).await?;
        }
        Ok(match self.metadata.propose(command).await? {
            MetadataOutcome::Rejected(rejection) => Response::NotRegistered(rejection),
            _ => self.version(),
        })
    }

    async fn settled_version(&self) -> Result<Response, ProposeError> {
        self.metadata.wait_settled().await?;
        self.metadata.confirm_leading().await?;
        Ok(self.version())
    }

    fn version(&self) -> Response {
        let state = self.state();
        Response::Metadata {
            version: state.version(),
            founding: state.founding(),
        }
    }

    async fn take_step(&self, groups: u32) -> anyhow::Result<()> {
        self.metadata.wait_settled().await?;
        let state = self.state();
        if state.nodes().len() > 0 && self.topic().is_none() {
            // The topic only reserves the IDs of the groups. Every node has a replica of each, whatever their placement.
            let create = MetadataCommand::CreateTopic {
                name: TopicName::parse("sim").context("invalid topic name")?,
                partitions: groups,
                replication_factor: 1,
                config: Vec::new(),
                is_internal: false,
            };
            self.metadata.propose(&create).await?;
        }
        let mut responsive = self.raft.responsive_peers();
        responsive.push(self.raft.id());
        let current = self.metadata.lasting_voters();
        let mut voters = state.wanted_metadata_voters(&current, &responsive);
        voters.sort_by_key(|node| (!current.contains(node), *node));
        if !self.has_voters(&voters) {
            self.metadata.move_replicas(&voters, &[]).await;
        }
        Ok(())
    }
}
