//! Calls of [`Admin`] that only the interfaces and workers of a node make.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_types::{GroupId, NodeId, Offset, PartitionIndex, TopicName};

use crate::admin::{
    ConnectorDescription, ConnectorDetails, DetailedSubscription, History, HistoryQuery, KafkaNode,
    Owned, TopicDescription, TopicSummary,
};
use crate::administration::cluster::read_kafka_node;
use crate::administration::replicas::write_partition;
use crate::administration::topics::{read_result, read_topic};
use crate::administration::zones::read_partition;
use crate::core::Repeat;
use crate::{Admin, ClientError, PartitionName};

/// Timeout for a node in the same process.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Where a consumer in some zone should read, according to one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NearReplicas {
    /// For partitions that the node leads.
    pub nodes: BTreeMap<PartitionName, KafkaNode>,
    /// Partitions that the node follows without contact to a leader.
    pub cut_off: Vec<PartitionName>,
}

/// Whether the caller may perform an action on a resource, both in the form of a rule.
pub async fn may(admin: &Admin, action: &str, resource: &str) -> Result<bool, ClientError> {
    admin.may(action, resource).await
}

/// Like [`Admin::watch_connectors`], with the owners and the sealed secrets. Nodes are also told when the rights of an owner change.
pub async fn watch_owned_connectors(
    admin: &Admin,
    known_version: u64,
    wait: Duration,
) -> Result<(u64, Vec<Owned<ConnectorDescription, ConnectorDetails>>), ClientError> {
    admin
        .watch_owned_connectors(known_version, wait, true)
        .await
}

/// Like [`Admin::watch_subscriptions`], with the owners and the sealed secrets. Nodes are also told when the rights of an owner change.
pub async fn watch_owned_subscriptions(
    admin: &Admin,
    known_version: u64,
    wait: Duration,
) -> Result<(u64, Vec<DetailedSubscription>), ClientError> {
    admin
        .watch_owned_subscriptions(known_version, wait, true)
        .await
}

/// One element of the result of [`watch_owned_connectors`], from its message.
pub fn read_owned_connector(
    connector: v1::Connector,
) -> Result<Owned<ConnectorDescription, ConnectorDetails>, ClientError> {
    crate::administration::connectors::read_owned(connector)
}

/// One element of the result of [`watch_owned_subscriptions`], from its message.
pub fn read_owned_subscription(
    subscription: v1::PushSubscription,
) -> Result<DetailedSubscription, ClientError> {
    crate::administration::subscriptions::read_owned(subscription)
}

/// Like [`Admin::history`], with only the series that the caller of `viewer` may describe.
pub async fn history_for(
    admin: &Admin,
    query: &HistoryQuery,
    viewer: &Admin,
) -> Result<History, ClientError> {
    admin.read_history(query, Some(viewer)).await
}

/// All committed offsets of a group, sorted by topic and partition.
pub async fn committed_offsets(
    admin: &Admin,
    group: &GroupId,
) -> Result<v1::GetCommittedOffsetsResponse, ClientError> {
    let request = v1::GetCommittedOffsetsRequest {
        group_id: group.to_string(),
        topics: Vec::new(),
    };
    admin.core().call(Repeat::ReadOnly, request).await
}

/// A topic, and the keys of its configuration that were set.
pub async fn describe_topic_with_keys(
    admin: &Admin,
    name: &TopicName,
) -> Result<(TopicDescription, Vec<String>), ClientError> {
    let described = admin.descriptions(std::slice::from_ref(name)).await?.pop();
    let mut topic = read_result(described.and_then(|described| described.result))?;
    let keys = std::mem::take(&mut topic.explicit_keys);
    Ok((read_topic(Some(topic))?, keys))
}

/// Also lists the internal topics that the caller may describe.
pub async fn list_topics_with_internal(admin: &Admin) -> Result<Vec<TopicSummary>, ClientError> {
    admin
        .ask_for_topics(v1::ListTopicsRequest {
            include_internal: true,
        })
        .await
}

/// The replicas of partitions that a node has seen lag a moment ago.
pub async fn list_lagging_replicas(
    admin: &Admin,
) -> Result<BTreeSet<(PartitionName, NodeId)>, ClientError> {
    let request = v1::ListLaggingReplicasRequest {};
    let replicas = admin.core().call(Repeat::ReadOnly, request).await?.replicas;
    let replicas = replicas.into_iter().map(|replica| {
        let partition = replica
            .partition
            .ok_or_else(|| ClientError::missing("a partition"))?;
        Ok((read_partition(&partition)?, NodeId::new(replica.node_id)))
    });
    replicas.collect()
}

/// The id of the cluster, and all nodes with their zones.
pub async fn list_kafka_nodes_with_zones(
    admin: &Admin,
) -> Result<(String, Vec<(KafkaNode, Option<String>)>), ClientError> {
    let response = admin.ask_for_node_list().await?;
    let nodes = response.nodes.into_iter().map(|mut node| {
        let zone = Some(std::mem::take(&mut node.zone)).filter(|zone| !zone.is_empty());
        (read_kafka_node(node), zone)
    });
    Ok((response.cluster_id, nodes.collect()))
}

/// Asks the first node once.
pub async fn find_near_replicas(
    admin: &Admin,
    zone: &str,
    partitions: &[PartitionName],
) -> Result<NearReplicas, ClientError> {
    let request = v1::FindNearReplicasRequest {
        zone: zone.to_owned(),
        partitions: partitions.iter().map(write_partition).collect(),
    };
    let response = admin.core().attempt_nth(0, LOCAL_TIMEOUT, request).await?;
    let nodes = response.replicas.into_iter().filter_map(|near| {
        let name = read_partition(&near.partition?).ok()?;
        Some((name, read_kafka_node(near.node?)))
    });
    let cut_off = response.cut_off.iter().map(read_partition);
    Ok(NearReplicas {
        nodes: nodes.collect(),
        cut_off: cut_off.collect::<Result<_, _>>()?,
    })
}

/// When the records from `start` on were appended. All nodes must be upgraded.
pub async fn list_append_times(
    admin: &Admin,
    topic: &TopicName,
    partition: PartitionIndex,
    start: Offset,
) -> Result<v1::AppendTimes, ClientError> {
    let request = v1::FindRecordRequest {
        topic: topic.to_string(),
        partition: partition.get(),
        offset: start.get(),
        lists_append_times: true,
    };
    let response = admin.core().call(Repeat::ReadOnly, request).await?;
    response
        .append_times
        .ok_or_else(|| ClientError::missing("the append times"))
}
