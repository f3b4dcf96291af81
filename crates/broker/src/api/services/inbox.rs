//! The topics of a service: its inbox and its dead letters. They are created when the first message is sent or expected.

use std::time::Duration;

use flotilla_protocol::limits::INBOX_PARTITIONS;
use flotilla_protocol::services::{
    INSTANCES_PARTITION, dead_letter_topic, inbox_group, inbox_topic, instance_group,
};
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_state::metadata::{MetadataCommand, Topic};
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_types::{
    ErrorCode, GroupId, InstanceId, Offset, PartitionIndex, ServiceType, TopicName,
};
use tokio::time::Instant;

use super::message_service::MessageService;
use super::service::RegistryService;
use crate::api::groups::GroupService;
use crate::api::records::offset_at_leader;
use crate::api::subscriptions::DEAD_LETTER_RETENTION_MS;
use crate::core::call::route;
use crate::core::errors;
use crate::core::metadata::{InternalTopic, require_topics};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::INBOX_DEDUPLICATION_MS;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the number of partitions of the inbox. Only a type that the registry knows gets one.
pub(super) async fn require(
    messaging: &MessageService,
    service: &ServiceType,
) -> Result<u32, ApiError> {
    let node = &messaging.node;
    let (inbox, dead_letters) = (inbox_topic(service), dead_letter_topic(service));
    let partitions = |topic| node.state().topic_named(topic).map(Topic::partition_count);
    if let (Some(count), Some(_)) = (partitions(&inbox), partitions(&dead_letters)) {
        return Ok(count);
    }
    describe(&messaging.registry, service).await?;
    let topics = [
        InternalTopic {
            name: inbox.clone(),
            partitions: INBOX_PARTITIONS,
            config: vec![(
                "deduplication_window_ms",
                INBOX_DEDUPLICATION_MS.to_string(),
            )],
        },
        InternalTopic {
            name: dead_letters.clone(),
            partitions: 1,
            config: vec![
                ("max_record_bytes", RECORD_BYTES_MAX.to_string()),
                ("retention_ms", DEAD_LETTER_RETENTION_MS.to_owned()),
            ],
        },
    ];
    require_topics(node, &topics).await?;
    partitions(&inbox).ok_or_else(|| errors::unknown_topic(&inbox))
}

/// The service as its coordinator knows it.
pub(super) async fn describe(
    registry: &RegistryService,
    service: &ServiceType,
) -> Result<v1::Service, ApiError> {
    let request = v1::GetServiceRequest {
        r#type: service.to_string(),
        version_range: String::new(),
    };
    Ok(route(registry, request, Origin::default())
        .await?
        .service
        .unwrap_or_default())
}

pub(super) async fn open(
    messaging: &MessageService,
    request: v1::OpenInboxRequest,
) -> Result<v1::OpenInboxResponse, ApiError> {
    let node = &messaging.node;
    let (service, instance) = (
        ServiceType::parse(&request.r#type)?,
        InstanceId::parse(&request.instance)?,
    );
    require(messaging, &service).await?;
    let (topic, group) = (inbox_topic(&service), inbox_group(&service));
    let instance_group = instance_group(&service, &instance);
    let (own, shared) = tokio::try_join!(
        committed(&messaging.groups, &instance_group, &topic),
        committed(&messaging.groups, &group, &topic)
    )?;
    let topic_id = node.locate(&topic, INSTANCES_PARTITION).await?.topic.get();
    let log_start = offset(node, &topic, INSTANCES_PARTITION, OffsetSpec::Earliest).await?;
    Ok(v1::OpenInboxResponse {
        topic: topic.to_string(),
        group: group.to_string(),
        instance_group: instance_group.to_string(),
        start_offset: own.or(shared).unwrap_or(0).max(log_start.get()),
        dead_letter_topic: dead_letter_topic(&service).to_string(),
        now_ms: node.now().as_millis(),
        topic_id,
    })
}

/// The offset of a group in the partition that all instances read.
async fn committed(
    groups: &GroupService,
    group: &GroupId,
    topic: &TopicName,
) -> Result<Option<u64>, ApiError> {
    let request = v1::GetCommittedOffsetsRequest {
        group_id: group.to_string(),
        topics: vec![topic.to_string()],
    };
    match route(groups, request, Origin::default()).await {
        Ok(response) => {
            let mut offsets = response.offsets.into_iter();
            Ok(offsets
                .find(|one| one.partition == INSTANCES_PARTITION.get())
                .map(|one| one.offset))
        }
        Err(error) if error.code == ErrorCode::UnknownGroup => Ok(None),
        Err(error) => Err(error),
    }
}

async fn offset(
    node: &Node,
    topic: &TopicName,
    partition: PartitionIndex,
    spec: OffsetSpec,
) -> Result<Offset, ApiError> {
    let located = node.locate(topic, partition).await?;
    offset_at_leader(
        node,
        &located,
        spec,
        &Origin::default(),
        Instant::now() + TIMEOUT,
    )
    .await
}

/// Those topics of the service that exist, with their numbers of partitions.
async fn topics(node: &Node, service: &ServiceType) -> Result<Vec<(TopicName, u32)>, ApiError> {
    node.catch_up().await?;
    let state = node.state();
    let names = [inbox_topic(service), dead_letter_topic(service)];
    let topics = names.iter().filter_map(|name| state.topic_named(name));
    Ok(topics
        .map(|topic| (topic.name.clone(), topic.partition_count()))
        .collect())
}

/// Fails if a topic of the service has records.
pub(super) async fn refuse_messages(node: &Node, service: &ServiceType) -> Result<(), ApiError> {
    for (topic, partitions) in topics(node, service).await? {
        for partition in (0..partitions).map(PartitionIndex::new) {
            let start = offset(node, &topic, partition, OffsetSpec::Earliest).await?;
            if start < offset(node, &topic, partition, OffsetSpec::Latest).await? {
                return Err(errors::invalid(format!(
                    "service {service} has messages in topic {topic}: set delete_messages (--delete-messages) to delete them, too"
                )));
            }
        }
    }
    Ok(())
}

pub(super) async fn delete(node: &Node, service: &ServiceType) -> Result<(), ApiError> {
    for (name, _) in topics(node, service).await? {
        node.propose(
            &MetadataCommand::DeleteTopic { name },
            Instant::now() + TIMEOUT,
        )
        .await?;
    }
    Ok(())
}
