//! One request of each of Kafka's kinds, aimed at the things of the team bravo.

use std::fmt::Debug;

use kafka_protocol::messages as wire;
use kafka_protocol::protocol::Request;

use super::fixture::Reply;
use crate::kafka::operators::move_to_directory;
use crate::kafka::protocol::{Connection, batch, text, topic_name};
use crate::kafka::tools::{elect, quorum, reassign, set_password};
use crate::security::quotas::alter_user;

/// The type of a resource.
const TOPIC: i8 = 2;
/// In a filter of ACLs.
const ANY: i8 = 1;
/// The codes for a denied topic, group, cluster and transactional id.
const DENIALS: [i16; 4] = [29, 30, 31, 53];

/// A message with these fields.
macro_rules! with {
    ($message:ty; $($field:ident: $value:expr),*) => {{
        let mut message = <$message>::default();
        $(message.$field = $value;)*
        message
    }};
}

pub(super) async fn send(mut connection: Connection, kind: &str) -> Reply {
    let to = &mut connection;
    let mut reply = Box::pin(about_records(to, kind)).await;
    if reply.is_none() {
        reply = Box::pin(about_topics(to, kind)).await;
    }
    if reply.is_none() {
        reply = Box::pin(about_groups(to, kind)).await;
    }
    if reply.is_none() {
        reply = Box::pin(about_share_groups(to, kind)).await;
    }
    if reply.is_none() {
        reply = Box::pin(about_transactions(to, kind)).await;
    }
    if reply.is_none() {
        reply = Box::pin(about_cluster(to, kind)).await;
    }
    if reply.is_none() {
        reply = Box::pin(about_administration(to, kind)).await;
    }
    reply.unwrap_or_else(|| panic!("there is no request of kind {kind}"))
}

pub(super) async fn ask<Q: Request<Response: Debug>>(
    connection: &mut Connection,
    version: i16,
    request: Q,
) -> Reply {
    let response = connection.try_ask(version, &request).await;
    let text = format!("{response:?}");
    let is_denied = DENIALS
        .iter()
        .any(|code| text.contains(&format!("error_code: {code},")));
    Reply {
        has_failed: response.is_none() || is_denied,
        is_denied,
        text,
    }
}

pub(super) fn commit(group: &str, topic: &str) -> wire::OffsetCommitRequest {
    use wire::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topic = with!(OffsetCommitRequestTopic; name: topic_name(topic), partitions: partitions);
    with!(wire::OffsetCommitRequest; group_id: text(group).into(), topics: vec![topic])
}

fn orders() -> wire::TopicName {
    topic_name("bravo.orders")
}

fn billing() -> wire::GroupId {
    text("bravo.billing").into()
}

async fn about_records(to: &mut Connection, kind: &str) -> Option<Reply> {
    use wire::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
    use wire::fetch_request::{FetchPartition, FetchTopic};
    use wire::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
    use wire::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
    use wire::produce_request::{PartitionProduceData, TopicProduceData};
    Some(match kind {
        "Produce" => {
            let partition = with!(PartitionProduceData; records: Some(batch("1")));
            let topic = with!(TopicProduceData; name: orders(), partition_data: vec![partition]);
            let request =
                with!(wire::ProduceRequest; acks: -1, timeout_ms: 10_000, topic_data: vec![topic]);
            ask(to, 9, request).await
        }
        "Fetch" => {
            let topic =
                with!(FetchTopic; topic: orders(), partitions: vec![FetchPartition::default()]);
            ask(to, 12, with!(wire::FetchRequest; topics: vec![topic])).await
        }
        "ListOffsets" => {
            let topic = with!(ListOffsetsTopic; name: orders(), partitions: vec![ListOffsetsPartition::default()]);
            ask(to, 6, with!(wire::ListOffsetsRequest; topics: vec![topic])).await
        }
        "OffsetForLeaderEpoch" => {
            let partitions = vec![OffsetForLeaderPartition::default()];
            let topic = with!(OffsetForLeaderTopic; topic: orders(), partitions: partitions);
            ask(
                to,
                4,
                with!(wire::OffsetForLeaderEpochRequest; topics: vec![topic]),
            )
            .await
        }
        "DeleteRecords" => {
            let partition = with!(DeleteRecordsPartition; offset: 1);
            let topic = with!(DeleteRecordsTopic; name: orders(), partitions: vec![partition]);
            ask(
                to,
                2,
                with!(wire::DeleteRecordsRequest; topics: vec![topic], timeout_ms: 10_000),
            )
            .await
        }
        "InitProducerId" => {
            ask(
                to,
                4,
                with!(wire::InitProducerIdRequest; transactional_id: None),
            )
            .await
        }
        _ => return None,
    })
}

async fn about_topics(to: &mut Connection, kind: &str) -> Option<Reply> {
    use wire::create_partitions_request::CreatePartitionsTopic;
    use wire::create_topics_request::CreatableTopic;
    use wire::describe_configs_request::DescribeConfigsResource;
    use wire::{alter_configs_request as replace, incremental_alter_configs_request as alter};
    let (key, value) = (text("retention.ms"), Some(text("60000")));
    Some(match kind {
        "Metadata" => ask(to, 12, with!(wire::MetadataRequest; topics: None)).await,
        "DescribeTopicPartitions" => {
            ask(to, 0, wire::DescribeTopicPartitionsRequest::default()).await
        }
        "DescribeLogDirs" => ask(to, 4, with!(wire::DescribeLogDirsRequest; topics: None)).await,
        "AlterReplicaLogDirs" => ask(to, 2, move_to_directory("bravo.orders", "data")).await,
        "CreateTopics" => {
            let topic = with!(CreatableTopic; name: topic_name("bravo.other"), num_partitions: 1, replication_factor: 1);
            ask(to, 7, with!(wire::CreateTopicsRequest; topics: vec![topic])).await
        }
        "DeleteTopics" => {
            ask(
                to,
                5,
                with!(wire::DeleteTopicsRequest; topic_names: vec![orders()], timeout_ms: 10_000),
            )
            .await
        }
        "CreatePartitions" => {
            let topic = with!(CreatePartitionsTopic; name: orders(), count: 2, assignments: None);
            ask(
                to,
                3,
                with!(wire::CreatePartitionsRequest; topics: vec![topic], timeout_ms: 10_000),
            )
            .await
        }
        "DescribeConfigs" => {
            let resource =
                with!(DescribeConfigsResource; resource_type: TOPIC, resource_name: orders().0);
            ask(
                to,
                4,
                with!(wire::DescribeConfigsRequest; resources: vec![resource]),
            )
            .await
        }
        "AlterConfigs" => {
            let configs = vec![with!(replace::AlterableConfig; name: key, value: value)];
            let resource = with!(replace::AlterConfigsResource; resource_type: TOPIC, resource_name: orders().0, configs: configs);
            ask(
                to,
                2,
                with!(wire::AlterConfigsRequest; resources: vec![resource]),
            )
            .await
        }
        "IncrementalAlterConfigs" => {
            let configs = vec![with!(alter::AlterableConfig; name: key, value: value)];
            let resource = with!(alter::AlterConfigsResource; resource_type: TOPIC, resource_name: orders().0, configs: configs);
            ask(
                to,
                1,
                with!(wire::IncrementalAlterConfigsRequest; resources: vec![resource]),
            )
            .await
        }
        _ => return None,
    })
}

async fn about_groups(to: &mut Connection, kind: &str) -> Option<Reply> {
    use wire::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
    let member = text("one");
    Some(match kind {
        "FindCoordinator" => {
            ask(to, 3, with!(wire::FindCoordinatorRequest; key: billing().0)).await
        }
        "ListGroups" => ask(to, 4, wire::ListGroupsRequest::default()).await,
        "JoinGroup" => {
            let protocols = vec![
                with!(wire::join_group_request::JoinGroupRequestProtocol; name: text("range")),
            ];
            let request = with!(wire::JoinGroupRequest; group_id: billing(), protocol_type: text("consumer"), protocols: protocols);
            ask(to, 3, request.with_session_timeout_ms(10_000)).await
        }
        "SyncGroup" => {
            ask(
                to,
                3,
                with!(wire::SyncGroupRequest; group_id: billing(), member_id: member),
            )
            .await
        }
        "Heartbeat" => {
            ask(
                to,
                3,
                with!(wire::HeartbeatRequest; group_id: billing(), member_id: member),
            )
            .await
        }
        "LeaveGroup" => {
            ask(
                to,
                2,
                with!(wire::LeaveGroupRequest; group_id: billing(), member_id: member),
            )
            .await
        }
        "ConsumerGroupHeartbeat" => {
            ask(
                to,
                1,
                with!(wire::ConsumerGroupHeartbeatRequest; group_id: billing(), member_id: member),
            )
            .await
        }
        "DescribeGroups" => {
            ask(
                to,
                5,
                with!(wire::DescribeGroupsRequest; groups: vec![billing()]),
            )
            .await
        }
        "ConsumerGroupDescribe" => {
            ask(
                to,
                0,
                with!(wire::ConsumerGroupDescribeRequest; group_ids: vec![billing()]),
            )
            .await
        }
        "DeleteGroups" => {
            ask(
                to,
                2,
                with!(wire::DeleteGroupsRequest; groups_names: vec![billing()]),
            )
            .await
        }
        "OffsetCommit" => ask(to, 8, commit("bravo.billing", "bravo.orders")).await,
        "OffsetFetch" => {
            ask(
                to,
                7,
                with!(wire::OffsetFetchRequest; group_id: billing(), topics: None),
            )
            .await
        }
        "OffsetDelete" => {
            let partitions = vec![OffsetDeleteRequestPartition::default()];
            let topic = with!(OffsetDeleteRequestTopic; name: orders(), partitions: partitions);
            ask(
                to,
                0,
                with!(wire::OffsetDeleteRequest; group_id: billing(), topics: vec![topic]),
            )
            .await
        }
        _ => return None,
    })
}

async fn about_share_groups(to: &mut Connection, kind: &str) -> Option<Reply> {
    use wire::alter_share_group_offsets_request as alter;
    use wire::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
    use wire::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as Group;
    let group = wire::GroupId(text("bravo.workers"));
    let member = text("one");
    Some(match kind {
        "ShareGroupHeartbeat" => {
            let topics = Some(vec![orders()]);
            let request = with!(wire::ShareGroupHeartbeatRequest; group_id: group, member_id: member, subscribed_topic_names: topics);
            ask(to, 1, request).await
        }
        "ShareGroupDescribe" => {
            let request = with!(wire::ShareGroupDescribeRequest; group_ids: vec![group]);
            ask(to, 1, request).await
        }
        "ShareFetch" => {
            let request =
                with!(wire::ShareFetchRequest; group_id: Some(group), member_id: Some(member));
            ask(to, 1, request).await
        }
        "ShareAcknowledge" => {
            let request = with!(wire::ShareAcknowledgeRequest; group_id: Some(group), member_id: Some(member), share_session_epoch: 1);
            ask(to, 1, request).await
        }
        "DescribeShareGroupOffsets" => {
            let groups = vec![with!(Group; group_id: group, topics: None)];
            let request = with!(wire::DescribeShareGroupOffsetsRequest; groups: groups);
            ask(to, 0, request).await
        }
        "AlterShareGroupOffsets" => {
            let partitions = vec![alter::AlterShareGroupOffsetsRequestPartition::default()];
            let topic = with!(alter::AlterShareGroupOffsetsRequestTopic; topic_name: orders(), partitions: partitions);
            let request =
                with!(wire::AlterShareGroupOffsetsRequest; group_id: group, topics: vec![topic]);
            ask(to, 0, request).await
        }
        "DeleteShareGroupOffsets" => {
            let topic = with!(DeleteShareGroupOffsetsRequestTopic; topic_name: orders());
            let request =
                with!(wire::DeleteShareGroupOffsetsRequest; group_id: group, topics: vec![topic]);
            ask(to, 0, request).await
        }
        _ => return None,
    })
}

async fn about_transactions(to: &mut Connection, kind: &str) -> Option<Reply> {
    use wire::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
    use wire::describe_producers_request::TopicRequest;
    use wire::txn_offset_commit_request as offsets;
    use wire::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
    let id = wire::TransactionalId(text("bravo.writer"));
    Some(match kind {
        "AddPartitionsToTxn" => {
            let topic = with!(AddPartitionsToTxnTopic; name: orders(), partitions: vec![0]);
            let request = with!(wire::AddPartitionsToTxnRequest; v3_and_below_transactional_id: id, v3_and_below_topics: vec![topic]);
            ask(to, 3, request).await
        }
        "AddOffsetsToTxn" => {
            let request =
                with!(wire::AddOffsetsToTxnRequest; transactional_id: id, group_id: billing());
            ask(to, 3, request).await
        }
        "TxnOffsetCommit" => {
            let partitions = vec![offsets::TxnOffsetCommitRequestPartition::default()];
            let topic =
                with!(offsets::TxnOffsetCommitRequestTopic; name: orders(), partitions: partitions);
            let request = with!(wire::TxnOffsetCommitRequest; transactional_id: id, group_id: billing(), topics: vec![topic]);
            ask(to, 5, request).await
        }
        "EndTxn" => ask(to, 5, with!(wire::EndTxnRequest; transactional_id: id)).await,
        "DescribeTransactions" => {
            let request = with!(wire::DescribeTransactionsRequest; transactional_ids: vec![id]);
            ask(to, 0, request).await
        }
        "DescribeProducers" => {
            let topic = with!(TopicRequest; name: orders(), partition_indexes: vec![0]);
            let request = with!(wire::DescribeProducersRequest; topics: vec![topic]);
            ask(to, 0, request).await
        }
        "WriteTxnMarkers" => {
            let topic = with!(WritableTxnMarkerTopic; name: orders(), partition_indexes: vec![0]);
            let markers = vec![with!(WritableTxnMarker; topics: vec![topic])];
            ask(to, 1, with!(wire::WriteTxnMarkersRequest; markers: markers)).await
        }
        _ => return None,
    })
}

async fn about_cluster(to: &mut Connection, kind: &str) -> Option<Reply> {
    Some(match kind {
        "ApiVersions" => ask(to, 3, wire::ApiVersionsRequest::default()).await,
        "SaslHandshake" => {
            ask(
                to,
                1,
                with!(wire::SaslHandshakeRequest; mechanism: text("PLAIN")),
            )
            .await
        }
        "SaslAuthenticate" => ask(to, 2, wire::SaslAuthenticateRequest::default()).await,
        "DescribeCluster" => ask(to, 0, wire::DescribeClusterRequest::default()).await,
        "ListTransactions" => ask(to, 0, wire::ListTransactionsRequest::default()).await,
        "ListPartitionReassignments" => {
            ask(to, 0, wire::ListPartitionReassignmentsRequest::default()).await
        }
        "DescribeClientQuotas" => ask(to, 1, wire::DescribeClientQuotasRequest::default()).await,
        "AlterClientQuotas" => ask(to, 1, alter_user("bravo", "producer_byte_rate", 1.0)).await,
        "DescribeUserScramCredentials" => {
            ask(to, 0, wire::DescribeUserScramCredentialsRequest::default()).await
        }
        "DescribeAcls" => {
            let request = with!(wire::DescribeAclsRequest; resource_type_filter: ANY, pattern_type_filter: ANY);
            ask(to, 3, request.with_operation(ANY).with_permission_type(ANY)).await
        }
        "CreateAcls" => {
            let (literal, read, allow) = (3, 3, 3);
            let acl = with!(wire::create_acls_request::AclCreation; resource_type: TOPIC, resource_name: orders().0)
                .with_resource_pattern_type(literal)
                .with_principal(text("User:alpha"))
                .with_host(text("*"))
                .with_operation(read)
                .with_permission_type(allow);
            ask(to, 3, with!(wire::CreateAclsRequest; creations: vec![acl])).await
        }
        "DeleteAcls" => {
            let filter = with!(wire::delete_acls_request::DeleteAclsFilter; resource_type_filter: ANY, pattern_type_filter: ANY);
            let filters = vec![filter.with_operation(ANY).with_permission_type(ANY)];
            ask(to, 3, with!(wire::DeleteAclsRequest; filters: filters)).await
        }
        _ => return None,
    })
}

async fn about_administration(to: &mut Connection, kind: &str) -> Option<Reply> {
    Some(match kind {
        "AlterPartitionReassignments" => {
            ask(to, 1, reassign("bravo.orders", &[(0, Some(vec![1]))])).await
        }
        "ElectLeaders" => ask(to, 2, elect("bravo.orders")).await,
        "DescribeQuorum" => ask(to, 2, quorum()).await,
        "UpdateFeatures" => ask(to, 2, wire::UpdateFeaturesRequest::default()).await,
        "ListConfigResources" => ask(to, 1, wire::ListConfigResourcesRequest::default()).await,
        "AlterUserScramCredentials" => ask(to, 0, set_password("charlie", "secret", 4_096)).await,
        _ => return None,
    })
}
