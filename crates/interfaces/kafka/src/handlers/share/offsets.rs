//! DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets.

use std::collections::BTreeMap;

use flotilla_client::internal::group_names::stored_id;
use flotilla_client::internal::share_groups::{
    self, DeleteShareQueuesRequest, DescribeQueueRequest, MoveShareQueueRequest, ShareQueue,
};
use flotilla_client::{Client, ErrorCode, OffsetSpec, TopicId};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;

use super::describe;
use super::heartbeat::with_message;
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::groups::{accepted, group_error};
use crate::handlers::response_error::{ResponseError, parse_name, write_error};
use crate::handlers::{Call, Handled};
use crate::session::topic_ids::to_uuid;

/// For an offset, a lag or an epoch.
const UNKNOWN: i32 = -1;

/// Topics with their partitions. `None` for all that the group has.
type WantedTopics = Option<Vec<(String, Vec<u32>)>>;

struct TopicPositions {
    name: String,
    /// 0 if the group has no queue for the topic.
    uuid: u128,
    partitions: Vec<u32>,
    positions: Result<BTreeMap<u32, Position>, ResponseError>,
}

#[derive(Clone, Copy)]
struct Position {
    first_unfinished: u64,
    /// `None` while the partition has no leader.
    lag: Option<u64>,
}

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let wanted = request
        .structures(|request| Ok((request.string()?, request.nullable_array(read_topic)?)))?;
    let mut groups = Vec::new();
    // A group that is named twice is described once, so that a small request cannot have a huge response.
    for (group, topics) in BTreeMap::from_iter(wanted) {
        groups.push((positions(call, client, &group, topics).await, group));
    }
    response.throttle_time();
    response.array(groups, |response, (topics, group)| {
        response.string(&group);
        response.array(topics.as_deref().unwrap_or_default(), |response, topic| {
            write_positions(response, topic, call.version)
        });
        write_error(response, topics.as_ref().err());
        response.end();
    });
    response.end();
    Ok(())
}

pub(super) async fn alter(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let group = request.string()?;
    let offset = |request: &mut Reader| Ok((request.u32()?, request.i64()?.cast_unsigned()));
    let wanted =
        request.structures(|request| Ok((request.string()?, request.structures(offset)?)))?;
    let mut topics = Vec::new();
    for (topic, offsets) in BTreeMap::from_iter(wanted) {
        let request = MoveShareQueueRequest {
            group_id: stored_id(&group),
            topic,
            offsets: offsets.into_iter().collect(),
            creates: call.session.config.creates_queues,
        };
        topics.push((move_queue(client, &request).await, request));
    }
    write_group_error(response, topics.iter().map(|(moved, _)| moved));
    response.array(topics, |response, (moved, request)| {
        response.string(&request.topic);
        response.uuid(moved.as_ref().copied().unwrap_or_default());
        response.array(request.offsets.into_keys(), |response, partition| {
            response.i32(partition.cast_signed());
            write_error(response, moved.as_ref().err());
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

pub(super) async fn delete(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let group = request.string()?;
    let mut topics = BTreeMap::new();
    for topic in request.structures(Reader::string)? {
        if topics.contains_key(&topic) {
            continue;
        }
        let deleted = delete_queue(call, client, &group, &topic).await;
        topics.insert(topic, deleted);
    }
    write_group_error(response, topics.values());
    response.array(topics, |response, (topic, deleted)| {
        response.string(&topic);
        response.uuid(deleted.as_ref().copied().unwrap_or_default());
        write_error(response, deleted.as_ref().err());
        response.end();
    });
    response.end();
    Ok(())
}

/// Returns the UUID of the topic.
async fn delete_queue(
    call: &Call,
    client: &Client,
    group: &str,
    topic: &str,
) -> Result<u128, ResponseError> {
    // Otherwise the call reports the refusal for the group.
    if acl_checks::require(
        call,
        AclOperation::Delete,
        AclTarget::Group(&stored_id(group)),
    )
    .is_ok()
    {
        acl_checks::require(call, AclOperation::Read, AclTarget::Topic(topic))?;
    }
    let queues = delete_queues(client, group, Some(topic.to_owned())).await?;
    let unknown = || {
        ResponseError::new(
            KafkaError::UNKNOWN_TOPIC_OR_PARTITION,
            "the group has no queue for this topic",
        )
    };
    queues.first().map(uuid_of).ok_or_else(unknown)
}

/// Deletes the queue of one topic, or all queues of the group. Returns them.
pub(in crate::handlers) async fn delete_queues(
    client: &Client,
    group: &str,
    topic: Option<String>,
) -> Result<Vec<ShareQueue>, ResponseError> {
    let group_id = stored_id(group);
    let deleted = share_groups::call(client, &DeleteShareQueuesRequest { group_id, topic }).await;
    Ok(deleted.map_err(group_error)?.queues)
}

fn read_topic(request: &mut Reader) -> Read<(String, Vec<u32>)> {
    let topic = (request.string()?, request.array(Reader::u32)?);
    request.end()?;
    Ok(topic)
}

async fn positions(
    call: &Call,
    client: &Client,
    group: &str,
    wanted: WantedTopics,
) -> Result<Vec<TopicPositions>, ResponseError> {
    let queues = match describe::describe(client, stored_id(group)).await {
        Ok(group) => group.queues,
        // As in Kafka, it has no offsets.
        Err(error) if error.code == KafkaError::GROUP_ID_NOT_FOUND => Vec::new(),
        Err(error) => return Err(error),
    };
    let existing = || queues.iter().filter(|queue| queue.partition_count > 0);
    let all = || {
        existing()
            .map(|queue| {
                (
                    queue.topic.clone(),
                    Vec::from_iter(0..queue.partition_count),
                )
            })
            .collect()
    };
    let mut topics = Vec::new();
    for (name, partitions) in BTreeMap::from_iter(wanted.unwrap_or_else(all)) {
        let queue = existing().find(|queue| queue.topic == name);
        let positions = match queue {
            _ if let Err(refusal) = acl_checks::require_describable(call, [&name]) => Err(refusal),
            Some(queue) => positions_in(client, queue).await,
            None => Ok(BTreeMap::new()),
        };
        topics.push(TopicPositions {
            name,
            uuid: queue.map_or(0, uuid_of),
            partitions,
            positions,
        });
    }
    Ok(topics)
}

async fn positions_in(
    client: &Client,
    queue: &ShareQueue,
) -> Result<BTreeMap<u32, Position>, ResponseError> {
    let request = DescribeQueueRequest {
        queue: queue.queue.clone(),
    };
    let described = share_groups::call(client, &request).await?;
    let admin = client.admin();
    let topic = parse_name(&queue.topic)?;
    let ends = admin
        .list_available_offsets(&topic, OffsetSpec::Latest)
        .await?;
    let progress: BTreeMap<_, _> = described
        .partitions
        .iter()
        .map(|progress| (progress.partition, *progress))
        .collect();
    let positions = ends.into_iter().map(|end| {
        // The queue has read nothing of a partition that it does not name.
        let progress = progress
            .get(&end.partition.get())
            .copied()
            .unwrap_or_default();
        let unread = end
            .offset
            .ok()
            .map(|end| end.get().saturating_sub(progress.next_offset));
        let position = Position {
            first_unfinished: progress.first_unfinished_offset,
            lag: unread.map(|unread| unread + progress.open_messages),
        };
        (end.partition.get(), position)
    });
    Ok(positions.collect())
}

fn write_positions(response: &mut Writer, topic: &TopicPositions, version: i16) {
    let number = |number: Option<u64>| number.map_or_else(|| UNKNOWN.into(), u64::cast_signed);
    response.string(&topic.name);
    response.uuid(topic.uuid);
    response.array(&topic.partitions, |response, partition| {
        let position = topic
            .positions
            .as_ref()
            .ok()
            .and_then(|positions| positions.get(partition));
        response.i32(partition.cast_signed());
        response.i64(number(position.map(|position| position.first_unfinished)));
        let leader_epoch = UNKNOWN;
        response.i32(leader_epoch);
        if version >= 1 {
            response.i64(number(position.and_then(|position| position.lag)));
        }
        write_error(response, topic.positions.as_ref().err());
        response.end();
    });
    response.end();
}

/// Returns the UUID of the topic.
async fn move_queue(
    client: &Client,
    request: &MoveShareQueueRequest,
) -> Result<u128, ResponseError> {
    let moved = share_groups::call(client, request)
        .await
        .map_err(|error| match error.code() {
            ErrorCode::Timeout => error.into(),
            _ => group_error(error),
        })?;
    accepted(moved.refusal).map_err(with_message)?;
    let group = describe::describe(client, request.group_id.clone()).await?;
    Ok(group
        .queues
        .iter()
        .find(|queue| queue.topic == request.topic)
        .map_or(0, uuid_of))
}

/// Writes the start of a response. An error that is about the group belongs there.
fn write_group_error<'a>(
    response: &mut Writer,
    outcomes: impl Iterator<Item = &'a Result<u128, ResponseError>>,
) {
    const OF_GROUP: [KafkaError; 4] = [
        KafkaError::GROUP_AUTHORIZATION_FAILED,
        KafkaError::GROUP_ID_NOT_FOUND,
        KafkaError::NON_EMPTY_GROUP,
        KafkaError::NOT_COORDINATOR,
    ];
    let mut errors = outcomes.filter_map(|outcome| outcome.as_ref().err());
    response.throttle_time();
    write_error(
        response,
        errors.find(|error| OF_GROUP.contains(&error.code)),
    );
}

fn uuid_of(queue: &ShareQueue) -> u128 {
    to_uuid(TopicId::new(queue.topic_id))
}
