//! ShareGroupHeartbeat. A member gets all partitions of its topics, once each of them has a queue.

use flotilla_client::internal::share_groups::{
    self, NoteShareMemberRequest, OpenShareQueuesRequest, SUBSCRIPTION_TOPICS_MAX, ShareMember,
    ShareQueues,
};
use flotilla_client::{Client, ClientError, ErrorCode, TopicId};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;
use flotilla_types::limits::NAME_BYTES_MAX;

use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::groups::{accepted, group_error, group_of_member, member_settings};
use crate::handlers::repeats::distinct;
use crate::handlers::response_error::{ResponseError, parse_name, write_error};
use crate::handlers::{Call, Handled};
use crate::limits::KAFKA_SHARE_MEMBERS_MAX;
use crate::session::share::{Membership, ShareMemberKey};
use crate::session::topic_ids::to_uuid;

/// The epoch of a member that joins. One that leaves has a lower one.
const JOINS: i32 = 0;
/// The interval while one of the topics does not exist.
const WAITING_INTERVAL_MS: u32 = 1_000;

struct Heartbeat {
    epoch: i32,
    interval_ms: u32,
    /// `None` if the member knows it.
    assignment: Option<Vec<(u64, u32)>>,
}

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let key = ShareMemberKey {
        group: group_of_member(&request.string()?),
        member: request.string()?,
    };
    let epoch = request.i32()?;
    let _rack = request.nullable_string()?;
    let topics = request.nullable_array(Reader::string)?;
    let outcome = if epoch < JOINS {
        leave(call, client, &key, epoch).await
    } else {
        beat(call, client, &key, epoch, topics.map(distinct)).await
    };
    response.throttle_time();
    write_error(response, outcome.as_ref().err());
    response.string(&key.member);
    let heartbeat = outcome.unwrap_or(Heartbeat {
        epoch,
        interval_ms: WAITING_INTERVAL_MS,
        assignment: None,
    });
    response.i32(heartbeat.epoch);
    response.i32(heartbeat.interval_ms as i32);
    response.nullable_structure(heartbeat.assignment, |response, topics| {
        response.array(topics, |response, (topic, partition_count)| {
            response.uuid(to_uuid(TopicId::new(topic)));
            response.indexes(&Vec::from_iter(0..partition_count));
            response.end();
        });
    });
    response.end();
    Ok(())
}

async fn beat(
    call: &Call,
    client: &Client,
    key: &ShareMemberKey,
    epoch: i32,
    topics: Option<Vec<String>>,
) -> Result<Heartbeat, ResponseError> {
    let mut membership = membership(call, key, epoch, topics)?;
    acl_checks::require(call, AclOperation::Read, AclTarget::Group(&key.group))?;
    acl_checks::require_describable(call, &membership.topics)?;
    note(call, client, key, &membership).await?;
    let is_readable = |topic: &String| {
        acl_checks::require(call, AclOperation::Read, AclTarget::Topic(topic)).is_ok()
    };
    let (readable, unreadable): (Vec<_>, Vec<_>) =
        membership.topics.iter().cloned().partition(is_readable);
    let opened = open_queues(call, client, key, &readable).await?;
    let queues = opened.queues.iter();
    let mut assignment: Vec<_> = queues
        .map(|queue| (queue.topic_id, queue.partition_count))
        .collect();
    assignment.extend(assign_without_queues(client, &unreadable).await?);
    let is_complete = assignment.len() == membership.topics.len();
    let is_news = membership.assignment.as_ref() != Some(&assignment);
    if is_news {
        membership.epoch = membership.epoch.checked_add(1).unwrap_or(1);
        membership.assignment = Some(assignment.clone());
        note(call, client, key, &membership).await?;
    }
    let heartbeat = Heartbeat {
        epoch: membership.epoch,
        interval_ms: if is_complete {
            opened.heartbeat_interval_ms
        } else {
            WAITING_INTERVAL_MS
        },
        assignment: is_news.then_some(assignment),
    };
    let mut memberships = call.session.shares.memberships.lock();
    if memberships.len() >= KAFKA_SHARE_MEMBERS_MAX {
        // They repeat their topics.
        memberships.clear();
    }
    memberships.insert(key.clone(), membership);
    Ok(heartbeat)
}

/// As in Kafka, a member gets a topic that its ACLs only let it describe. Its fetches then report the refusal.
async fn assign_without_queues(
    client: &Client,
    topics: &[String],
) -> Result<Vec<(u64, u32)>, ResponseError> {
    let mut assignment = Vec::new();
    for topic in topics {
        match client.admin().describe_topic(&parse_name(topic)?).await {
            Ok(topic) => assignment.push((topic.id.get(), topic.partitions.len() as u32)),
            Err(error) if error.code() == ErrorCode::UnknownTopic => {}
            Err(error) => return Err(group_error(error)),
        }
    }
    Ok(assignment)
}

/// The membership with the changes of a heartbeat.
fn membership(
    call: &Call,
    key: &ShareMemberKey,
    epoch: i32,
    topics: Option<Vec<String>>,
) -> Result<Membership, ResponseError> {
    let is_long = |name: &String| name.len() > NAME_BYTES_MAX;
    let has_long_name = is_long(&key.member) || topics.iter().flatten().any(is_long);
    let count = topics.as_ref().map_or(0, Vec::len);
    if key.member.is_empty() || count > SUBSCRIPTION_TOPICS_MAX || has_long_name {
        let message = format!(
            "a member needs an id, and can have {SUBSCRIPTION_TOPICS_MAX} topics. No name can have more than {NAME_BYTES_MAX} bytes"
        );
        return Err(ResponseError::new(KafkaError::INVALID_REQUEST, message));
    }
    let known = call.session.shares.memberships.lock().get(key).cloned();
    match (topics, known) {
        // A member names its topics after an error too, and then expects its assignment.
        (Some(topics), _) => Ok(Membership {
            topics,
            epoch,
            assignment: None,
        }),
        (None, Some(known)) if epoch == known.epoch => Ok(known),
        // The member has a new connection. After this error it repeats its topics, and keeps its pending acknowledgements.
        (None, None) if epoch > JOINS => Err(ResponseError::new(
            KafkaError::NOT_COORDINATOR,
            "this connection does not know the member: send a heartbeat with its topics",
        )),
        (None, _) => Err(ResponseError::new(
            KafkaError::UNKNOWN_MEMBER_ID,
            "this membership has ended: join again",
        )),
    }
}

async fn leave(
    call: &Call,
    client: &Client,
    key: &ShareMemberKey,
    epoch: i32,
) -> Result<Heartbeat, ResponseError> {
    call.session.shares.memberships.lock().remove(key);
    let membership = Membership {
        epoch,
        ..Membership::default()
    };
    note(call, client, key, &membership).await?;
    Ok(Heartbeat {
        epoch,
        interval_ms: 0,
        assignment: None,
    })
}

async fn note(
    call: &Call,
    client: &Client,
    key: &ShareMemberKey,
    membership: &Membership,
) -> Result<(), ResponseError> {
    let settings = member_settings(call, 0, 0);
    let request = NoteShareMemberRequest {
        group_id: key.group.clone(),
        member: Some(ShareMember {
            member_id: key.member.clone(),
            epoch: membership.epoch,
            client_name: settings.client_name,
            client_host: settings.client_host,
            topics: membership.topics.clone(),
        }),
        leaves: membership.epoch < JOINS,
    };
    let noted = share_groups::call(client, &request)
        .await
        .map_err(group_error)?;
    accepted(noted.refusal).map_err(with_message)
}

async fn open_queues(
    call: &Call,
    client: &Client,
    key: &ShareMemberKey,
    topics: &[String],
) -> Result<ShareQueues, ResponseError> {
    let request = OpenShareQueuesRequest {
        group_id: key.group.clone(),
        topics: topics.to_vec(),
        creates: call.session.config.creates_queues,
        lists_watchable: false,
    };
    let opened = share_groups::call(client, &request)
        .await
        .map_err(opening_error)?;
    accepted(opened.refusal).map_err(with_message)?;
    Ok(opened)
}

/// A client shows the message of `INVALID_REQUEST`, and would retry for ever if a quota were a retriable error.
fn opening_error(error: ClientError) -> ResponseError {
    let is_quota = error.exceeded_quota().is_some();
    let error = group_error(error);
    match error.code {
        KafkaError::GROUP_AUTHORIZATION_FAILED => error,
        KafkaError::NOT_COORDINATOR if !is_quota => error,
        _ => ResponseError::new(KafkaError::INVALID_REQUEST, error.message),
    }
}

pub(super) fn with_message(error: KafkaError) -> ResponseError {
    let message = match error {
        KafkaError::GROUP_ID_NOT_FOUND => {
            "this is a consumer group, not a share group: choose another group.id"
        }
        KafkaError::GROUP_MAX_SIZE_REACHED => "the group or its coordinator is full",
        _ => "the caller may not consume one of the topics",
    };
    ResponseError::new(error, message)
}
