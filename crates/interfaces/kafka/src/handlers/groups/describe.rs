//! DescribeGroups, ConsumerGroupDescribe and DeleteGroups, for the groups of all protocols.

use flotilla_client::kafka_groups::{
    DescribeKafkaGroupRequest, KafkaGroup, KafkaGroupMember, TopicPartitions,
};
use flotilla_client::{Client, TopicId};

use super::{consumer_format, group_fault, parse_group};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::cluster::NOT_ASKED;
use crate::handlers::response_error::{Fault, code_of, write_fault};
use crate::handlers::{Call, Exchange, Handled};
use crate::mapping::group_names::{escape, unescape};
use crate::session::topic_ids::to_uuid;

const CLASSIC: &str = "classic";
const CONSUMER: &str = "consumer";

/// Groups of our own clients are shown as classic ones, which every tool knows.
pub(super) fn group_type(protocol: &str) -> &'static str {
    if protocol == CONSUMER {
        CONSUMER
    } else {
        CLASSIC
    }
}

pub(in crate::handlers) async fn as_classic(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Handled {
    let version = call.version;
    let groups = describe_all(client, request.array(Reader::string)?).await;
    if version >= 1 {
        answer.i32(0);
    }
    answer.array(groups, |answer, (id, group)| {
        match &group {
            _ if version >= 6 => write_fault(answer, group.as_ref().err()),
            Err(fault) if fault.error == KafkaError::GROUP_ID_NOT_FOUND => {
                answer.i16(KafkaError::NONE.0)
            }
            _ => answer.i16(code_of(&group)),
        }
        answer.string(&id);
        answer.string(match &group {
            Ok(group) if group.state == "Reconciling" => "CompletingRebalance",
            Ok(group) => &group.state,
            Err(_) => "Dead",
        });
        let group = group.unwrap_or_default();
        answer.string(&group.protocol_type);
        answer.string(&group.assignor);
        answer.array(group.members, |answer, mut member| {
            if group.protocol != CLASSIC {
                member.metadata = consumer_format::subscription(&member.topics);
                member.assignment = consumer_format::assignment(&member.partitions);
            }
            let claim = member.claim.unwrap_or_default();
            answer.string(&unescape(&claim.member_id));
            if version >= 4 {
                answer.nullable_string(claim.instance_id.as_deref());
            }
            answer.string(&member.client_name);
            answer.string(&member.client_host);
            answer.bytes(vec![member.metadata]);
            answer.bytes(vec![member.assignment]);
            answer.end();
        });
        if version >= 3 {
            answer.i32(NOT_ASKED);
        }
        answer.end();
    });
    answer.end();
    Ok(())
}

pub(in crate::handlers) async fn as_consumer(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Handled {
    let groups = describe_all(client, request.array(Reader::string)?).await;
    answer.i32(0);
    answer.array(groups, |answer, (id, group)| {
        let group = group.and_then(|group| match group_type(&group.protocol) {
            CONSUMER => Ok(group),
            // The client then sends DescribeGroups.
            _ => Err(Fault::new(
                KafkaError::GROUP_ID_NOT_FOUND,
                format!("group {id} does not use the consumer protocol"),
            )),
        });
        write_fault(answer, group.as_ref().err());
        let group = group.unwrap_or_default();
        answer.string(&id);
        answer.string(&group.state);
        answer.i32(group.generation as i32);
        let assignment_epoch = group.generation as i32;
        answer.i32(assignment_epoch);
        answer.string(&group.assignor);
        answer.array(group.members, |answer, member| {
            write_consumer(answer, member, call.version)
        });
        answer.i32(NOT_ASKED);
        answer.end();
    });
    answer.end();
    Ok(())
}

pub(in crate::handlers) async fn delete(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Handled {
    let mut deleted = Vec::new();
    for id in request.array(Reader::string)? {
        let outcome = async {
            client
                .admin()
                .delete_group(&parse_group(&id)?)
                .await
                .map_err(group_fault)
        };
        deleted.push((outcome.await, id));
    }
    answer.i32(0);
    answer.array(deleted, |answer, (outcome, id)| {
        answer.string(&id);
        match call.version {
            ..3 => answer.i16(code_of(&outcome)),
            _ => write_fault(answer, outcome.as_ref().err()),
        }
        answer.end();
    });
    answer.end();
    Ok(())
}

/// A group that is named twice is described once, so that a small request cannot have a huge response.
async fn describe_all(
    client: &Client,
    mut ids: Vec<String>,
) -> Vec<(String, Result<KafkaGroup, Fault>)> {
    let mut seen = std::collections::HashSet::new();
    ids.retain(|id| seen.insert(id.clone()));
    let mut groups = Vec::with_capacity(ids.len());
    for id in ids {
        let request = DescribeKafkaGroupRequest {
            group_id: escape(&id),
        };
        groups.push((
            id,
            client
                .kafka_groups()
                .describe(&request)
                .await
                .map_err(group_fault),
        ));
    }
    groups
}

fn write_consumer(answer: &mut Writer, member: KafkaGroupMember, version: i16) {
    let claim = member.claim.unwrap_or_default();
    answer.string(&unescape(&claim.member_id));
    answer.nullable_string(claim.instance_id.as_deref());
    let rack = None;
    answer.nullable_string(rack);
    answer.i32(claim.generation as i32);
    answer.string(&member.client_name);
    answer.string(&member.client_host);
    answer.array(&member.topics, |answer, topic| answer.string(topic));
    answer.nullable_string(member.pattern.as_deref());
    write_assignment(answer, &member.partitions);
    write_assignment(answer, &member.target);
    if version >= 1 {
        const USES_CONSUMER_PROTOCOL: i8 = 1;
        answer.i8(USES_CONSUMER_PROTOCOL);
    }
    answer.end();
}

fn write_assignment(answer: &mut Writer, topics: &[TopicPartitions]) {
    answer.array(topics, |answer, topic| {
        answer.uuid(to_uuid(TopicId::new(topic.topic_id)));
        answer.string(&topic.topic);
        answer.indexes(&topic.partitions);
        answer.end();
    });
    answer.end();
}
