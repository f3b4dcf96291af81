//! The `Metadata` service: nodes, topics, partition leaders and producer ids.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use flotilla_protocol::limits::TOPICS_PER_REQUEST_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Leadership;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataState, NodeDuty, Partition, Topic};
use flotilla_types::{ErrorCode, LeaderEpoch, ProducerId, RaftGroupId, TopicName};

use super::producer_ids::ProducerIds;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{errors, majority};
use crate::limits::REPEATED_PARTITIONS_MAX;

pub(crate) struct MetadataService {
    node: Arc<Node>,
    producer_ids: ProducerIds,
}

/// The known leaders: from this node's replicas and, for other partitions, from other nodes.
pub(crate) struct Leaders {
    elsewhere: BTreeMap<RaftGroupId, Leadership>,
}

impl MetadataService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            producer_ids: ProducerIds::default(),
        }
    }

    /// Returns an id that was never used before.
    pub(crate) async fn next_producer_id(&self) -> Result<ProducerId, ApiError> {
        Box::pin(self.producer_ids.next(&self.node)).await
    }

    async fn topics(
        &self,
        names: &[String],
        origin: &Origin,
    ) -> Result<Vec<v1::TopicMetadata>, ApiError> {
        let found = find_topics(&self.node, names, origin).await?;
        let known: Vec<_> = found
            .iter()
            .filter_map(|(_, found)| found.as_ref().ok())
            .collect();
        let leaders = find_leaders(&self.node, &known, origin).await;
        let topics = found.into_iter().map(|(name, found)| match found {
            Ok(topic) => v1::TopicMetadata {
                id: topic.id.get(),
                name,
                error: None,
                has_schema: !topic.schemas.is_empty() || topic.validation.is_on(),
                partitions: partition_messages(&self.node, &topic, &leaders),
            },
            Err(error) => v1::TopicMetadata {
                name,
                error: Some(error.into()),
                ..v1::TopicMetadata::default()
            },
        });
        Ok(topics.collect())
    }
}

impl ApiService for MetadataService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::GetMetadataRequest {
    type Service = MetadataService;
    type Route = Local;

    /// A client connects with this call, also to ask why the node waits.
    fn serves_unregistered(&self) -> bool {
        self.nodes_only
    }

    /// `Describe` on each topic. Every caller gets the nodes.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::GetMetadataRequest {
    async fn handle(
        self,
        service: &MetadataService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        majority::note_if_missing(&service.node, RaftGroupId::METADATA, &origin);
        let topics = match self.nodes_only {
            true if self.topics.is_empty() => Vec::new(),
            true => return Err(nodes_only_with_topics()),
            false => service.topics(&self.topics, &origin).await?,
        };
        Ok(v1::GetMetadataResponse {
            cluster_id: service.node.peers.cluster().to_string(),
            nodes: node_messages(&service.node),
            topics,
        })
    }
}

impl Call for v1::AllocateProducerIdRequest {
    type Service = MetadataService;
    type Route = Local;

    const CHECKS_CLUSTER: bool = false;

    fn access(&self) -> Access<'_> {
        Access::Anyone
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::AllocateProducerIdRequest {
    async fn handle(
        self,
        service: &MetadataService,
        _: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        let id = service.next_producer_id().await?;
        Ok(v1::AllocateProducerIdResponse {
            producer_id: id.get(),
            // A new id has no earlier instance to fence.
            producer_epoch: 0,
        })
    }
}

fn nodes_only_with_topics() -> ApiError {
    let message = "`topics` and `nodes_only` cannot be combined: remove one of them";
    ApiError::new(ErrorCode::InvalidArgument, message)
}

/// Returns the topics with these names, or an error for each, in the same order. Without names, returns all
/// topics that the caller may describe, sorted by name.
pub(crate) async fn find_topics(
    node: &Node,
    names: &[String],
    origin: &Origin,
) -> Result<Vec<(String, Result<Topic, ApiError>)>, ApiError> {
    if names.len() > TOPICS_PER_REQUEST_MAX {
        let message = format!(
            "the request names {} topics: request at most {TOPICS_PER_REQUEST_MAX} at a time",
            names.len()
        );
        return Err(ApiError::new(ErrorCode::InvalidArgument, message));
    }
    if names.is_empty() {
        let state = node.state();
        let sees = |topic: &&Topic| node.sees(origin, Resource::Topic(topic.name.as_str()));
        // A node without a replica learns the leaders from this list, also those of internal topics.
        let is_listed = |topic: &&Topic| !topic.is_internal || origin.local_only();
        let topics = state.topics().filter(is_listed).filter(sees).cloned();
        return Ok(topics
            .map(|topic| (topic.name.as_str().to_owned(), Ok(topic)))
            .collect());
    }
    refuse_repeats(node, names, origin)?;
    let find_all = |state: &MetadataState| {
        let find = |text: &String| (text.clone(), find_topic(node, state, text, origin));
        names.iter().map(find).collect::<Vec<_>>()
    };
    let found = find_all(&node.state());
    if !found.iter().any(|(_, found)| is_unknown(found)) {
        return Ok(found);
    }
    // They may have been created a moment ago through another node.
    match node.catch_up().await {
        Ok(()) => Ok(find_all(&node.state())),
        Err(error) => Ok(found
            .into_iter()
            .map(|(name, found)| match &found {
                Err(unknown) if is_unknown(&found) => {
                    (name, Err(majority::unconfirmed(unknown, error.clone())))
                }
                _ => (name, found),
            })
            .collect()),
    }
}

/// Each name gets its own entry, so repeated names could make a response of hundreds of megabytes.
fn refuse_repeats(node: &Node, names: &[String], origin: &Origin) -> Result<(), ApiError> {
    let (state, mut seen) = (node.state(), HashSet::new());
    let repeated = names.iter().filter(|name| !seen.insert(*name));
    let repeated = repeated.filter_map(|name| find_topic(node, &state, name, origin).ok());
    let mut partitions = 0;
    for topic in repeated {
        partitions += topic.partition_count();
        if partitions > REPEATED_PARTITIONS_MAX {
            return Err(errors::invalid(format!(
                "the request repeats topics with more than {REPEATED_PARTITIONS_MAX} partitions in all, which is the \
                 limit: name {} once",
                topic.name
            )));
        }
    }
    Ok(())
}

fn find_topic(
    node: &Node,
    state: &MetadataState,
    text: &str,
    origin: &Origin,
) -> Result<Topic, ApiError> {
    let name = TopicName::parse(text)?;
    node.allow(origin, AccessAction::Describe, Resource::Topic(text))?;
    let topic = state.topic_named(&name).cloned();
    topic.ok_or_else(|| node.explain_unknown(errors::unknown_topic(&name)))
}

/// Returns the known leaders of the partitions of these topics.
pub(crate) async fn find_leaders(node: &Node, topics: &[&Topic], origin: &Origin) -> Leaders {
    let mut groups = topics.iter().flat_map(|topic| topic.raft_groups());
    let all_here = groups.all(|group| leadership_here(node, group).is_some());
    let elsewhere = if all_here || origin.local_only() {
        BTreeMap::new()
    } else {
        node.leaders_elsewhere().await
    };
    Leaders { elsewhere }
}

/// Who leads the group, if that is known.
pub(crate) fn known_leader(
    node: &Node,
    group: RaftGroupId,
    leaders: &Leaders,
) -> Option<v1::PartitionLeader> {
    majority::require(node, group).ok()?;
    let elsewhere = || leaders.elsewhere.get(&group).copied();
    let leadership = leadership_here(node, group).or_else(elsewhere)?;
    Some(v1::PartitionLeader {
        node_id: leadership.leader?.get(),
        leader_epoch: leadership.epoch.get(),
    })
}

/// The leader that this node's replica knows. A new replica that has not received a leader yet is ignored.
fn leadership_here(node: &Node, group: RaftGroupId) -> Option<Leadership> {
    let leadership = node.raft.partition(group)?.leadership();
    (leadership.epoch > LeaderEpoch::new(0)).then_some(leadership)
}

pub(crate) fn partition_messages(
    node: &Node,
    topic: &Topic,
    leaders: &Leaders,
) -> Vec<v1::PartitionMetadata> {
    let partitions = topic.partitions.iter().zip(0..);
    partitions
        .map(|(partition, index)| {
            let leader = known_leader(node, partition.raft_group, leaders);
            partition_message(node, index, partition, leader)
        })
        .collect()
}

fn is_unknown(found: &Result<Topic, ApiError>) -> bool {
    matches!(found, Err(error) if error.code == ErrorCode::UnknownTopic)
}

fn partition_message(
    node: &Node,
    index: u32,
    partition: &Partition,
    leader: Option<v1::PartitionLeader>,
) -> v1::PartitionMetadata {
    let missing = majority::missing(node, partition.raft_group).filter(|_| leader.is_none());
    let missing = missing.into_iter().flat_map(|missing| missing.nodes);
    v1::PartitionMetadata {
        index,
        missing_node_ids: missing.map(|node| node.get()).collect(),
        leader,
        replicas: partition.replicas.iter().map(|node| node.get()).collect(),
    }
}

/// All nodes except removed ones, and whether this node has a connection to them.
pub(crate) fn node_messages(node: &Node) -> Vec<v1::Node> {
    let mut connected = node.raft.connected_peers();
    // Without a majority, a node that waits for its data cannot serve clients.
    if let Some(missing) = majority::missing(node, RaftGroupId::METADATA) {
        connected.retain(|peer| !missing.nodes.contains(peer));
    }
    let state = node.state();
    let members = state
        .nodes()
        .filter(|known| known.duty != NodeDuty::Removed);
    let nodes = members.map(|known| v1::Node {
        id: known.id.get(),
        client_address: known.addresses.client.clone(),
        peer_address: known.addresses.peer.clone(),
        alive: known.id == node.id || connected.contains(&known.id),
        kafka_address: known.kafka_address.clone().unwrap_or_default(),
        kafka_external_address: known.kafka_external_address.clone().unwrap_or_default(),
        zone: state
            .zones()
            .of(known.id)
            .map(ToString::to_string)
            .unwrap_or_default(),
    });
    nodes.collect()
}
