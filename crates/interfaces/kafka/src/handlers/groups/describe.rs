//! DescribeGroups, ConsumerGroupDescribe and DeleteGroups, for the groups of all protocols.

use flotilla_client::internal::group_names::{stored_id, unescape};
use flotilla_client::kafka_groups::{
    DescribeKafkaGroupRequest, KafkaGroup, KafkaGroupMember, TopicPartitions,
};
use flotilla_client::{Client, ErrorCode, TopicId};

use super::{consumer_format, group_error, parse_group};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::authorized::{Authorized, NOT_ASKED};
use crate::handlers::concurrent::{self, LARGE_PARTS_MAX};
use crate::handlers::repeats::distinct;
use crate::handlers::response_error::{ResponseError, code_of, write_error};
use crate::handlers::{Call, Handled, share};
use crate::session::topic_ids::to_uuid;

const CLASSIC: &str = "classic";
const CONSUMER: &str = "consumer";

/// Groups of our own clients are shown as classic ones, which every tool knows.
pub(super) fn group_type(protocol: &str) -> &'static str {
    match protocol {
        CONSUMER => CONSUMER,
        share::PROTOCOL => share::PROTOCOL,
        _ => CLASSIC,
    }
}

pub(in crate::handlers) async fn as_classic(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let ids = request.array(Reader::string)?;
    let authorized = Authorized::new(call, client, version >= 3 && request.bool()?);
    let groups = describe_all(client, ids, authorized).await;
    if version >= 1 {
        response.throttle_time();
    }
    response.array(groups, |response, (id, group, operations)| {
        // Before version 6, a missing group is no error.
        let operations = if version >= 6 && group.is_err() {
            NOT_ASKED
        } else {
            operations
        };
        match &group {
            _ if version >= 6 => write_error(response, group.as_ref().err()),
            Err(error) if error.code == KafkaError::GROUP_ID_NOT_FOUND => {
                response.i16(KafkaError::NONE.0)
            }
            _ => response.i16(code_of(&group)),
        }
        response.string(&id);
        response.string(match &group {
            Ok(group) if group.state == "Reconciling" => "CompletingRebalance",
            Ok(group) => &group.state,
            Err(_) => "Dead",
        });
        let group = group.unwrap_or_default();
        response.string(&group.protocol_type);
        response.string(&group.assignor);
        response.array(group.members, |response, mut member| {
            if group.protocol != CLASSIC {
                member.metadata = consumer_format::subscription(&member.topics);
                member.assignment = consumer_format::assignment(&member.partitions);
            }
            let claim = member.claim.unwrap_or_default();
            response.string(&unescape(&claim.member_id));
            if version >= 4 {
                response.nullable_string(claim.instance_id.as_deref());
            }
            response.string(&member.client_name);
            response.string(&member.client_host);
            response.bytes(vec![member.metadata]);
            response.bytes(vec![member.assignment]);
            response.end();
        });
        if version >= 3 {
            response.i32(operations);
        }
        response.end();
    });
    response.end();
    Ok(())
}

pub(in crate::handlers) async fn as_consumer(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let ids = request.array(Reader::string)?;
    let groups = describe_all(client, ids, Authorized::new(call, client, request.bool()?)).await;
    response.throttle_time();
    response.array(groups, |response, (id, group, operations)| {
        let group = group.and_then(|group| match group_type(&group.protocol) {
            CONSUMER => {
                acl_checks::require_describable(call, &group.assigned_topics).map(|()| group)
            }
            // The client then sends DescribeGroups.
            _ => Err(ResponseError::new(
                KafkaError::GROUP_ID_NOT_FOUND,
                format!("group {id} does not use the consumer protocol"),
            )),
        });
        let operations = if group.is_ok() { operations } else { NOT_ASKED };
        write_error(response, group.as_ref().err());
        let group = group.unwrap_or_default();
        response.string(&id);
        response.string(&group.state);
        response.i32(group.generation as i32);
        let assignment_epoch = group.generation as i32;
        response.i32(assignment_epoch);
        response.string(&group.assignor);
        response.array(group.members, |response, member| {
            write_consumer(response, member, call.version)
        });
        response.i32(operations);
        response.end();
    });
    response.end();
    Ok(())
}

pub(in crate::handlers) async fn delete(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let ids = distinct(request.array(Reader::string)?);
    let deleted = concurrent::each(&ids, LARGE_PARTS_MAX, |id| {
        Box::pin(async move {
            match client.admin().delete_group(&parse_group(id)?).await {
                Err(error) if error.code() == ErrorCode::UnknownGroup => {
                    share::delete_queues(client, id, None).await.map(drop)
                }
                deleted => deleted.map_err(group_error),
            }
        })
    });
    let deleted = Vec::from_iter(deleted.await.into_iter().zip(&ids));
    response.throttle_time();
    response.array(deleted, |response, (outcome, id)| {
        response.string(id);
        match call.version {
            ..3 => response.i16(code_of(&outcome)),
            _ => write_error(response, outcome.as_ref().err()),
        }
        response.end();
    });
    response.end();
    Ok(())
}

/// A group that is named twice is described once, so that a small request cannot have a huge response.
async fn describe_all(
    client: &Client,
    ids: Vec<String>,
    mut authorized: Authorized<'_>,
) -> Vec<(String, Result<KafkaGroup, ResponseError>, i32)> {
    let ids = distinct(ids);
    let described = concurrent::each(&ids, LARGE_PARTS_MAX, |id| {
        Box::pin(async move {
            let group_id = stored_id(id);
            client
                .kafka_groups()
                .describe(&DescribeKafkaGroupRequest { group_id })
                .await
        })
    })
    .await;
    let mut groups = Vec::with_capacity(ids.len());
    for (id, group) in ids.into_iter().zip(described) {
        let group = group.map_err(group_error);
        let is_missing =
            matches!(&group, Err(error) if error.code == KafkaError::GROUP_ID_NOT_FOUND);
        let operations = if group.is_ok() || is_missing {
            authorized.on_group(&stored_id(&id)).await
        } else {
            NOT_ASKED
        };
        groups.push((id, group, operations));
    }
    groups
}

fn write_consumer(response: &mut Writer, member: KafkaGroupMember, version: i16) {
    let claim = member.claim.unwrap_or_default();
    response.string(&unescape(&claim.member_id));
    response.nullable_string(claim.instance_id.as_deref());
    let rack = None;
    response.nullable_string(rack);
    response.i32(claim.generation as i32);
    response.string(&member.client_name);
    response.string(&member.client_host);
    response.array(&member.topics, |response, topic| response.string(topic));
    response.nullable_string(member.pattern.as_deref());
    write_assignment(response, &member.partitions);
    write_assignment(response, &member.target);
    if version >= 1 {
        const USES_CONSUMER_PROTOCOL: i8 = 1;
        response.i8(USES_CONSUMER_PROTOCOL);
    }
    response.end();
}

fn write_assignment(response: &mut Writer, topics: &[TopicPartitions]) {
    response.array(topics, |response, topic| {
        response.uuid(to_uuid(TopicId::new(topic.topic_id)));
        response.string(&topic.topic);
        response.indexes(&topic.partitions);
        response.end();
    });
    response.end();
}
