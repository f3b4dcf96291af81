//! ConsumerGroupHeartbeat: the only request of the consumer protocol (KIP-848).

use flotilla_client::kafka_groups::consumer_heartbeat_request::{Owned, Topics};
use flotilla_client::kafka_groups::{
    ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, KafkaLeaveRequest, MemberClaim,
    TopicPartitions,
};
use flotilla_client::{Client, TopicId};

use super::{accepted, group_fault, member_settings};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::handlers::response_error::{Fault, write_fault};
use crate::handlers::{Call, Exchange, Handled};
use crate::mapping::group_names::escape;
use crate::session::topic_ids::{from_uuid, to_uuid};

/// Epochs with a special meaning.
const JOINS: i32 = 0;
const RESTARTS: i32 = -2;

/// As in Kafka, the node chooses these times.
const SESSION_TIMEOUT_MS: u32 = 45_000;
const HEARTBEAT_INTERVAL_MS: i32 = 1_000;
/// The interval while partitions move to or from the member.
const RECONCILING_INTERVAL_MS: i32 = 100;

pub(in crate::handlers) async fn heartbeat(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Handled {
    let group_id = escape(&request.string()?);
    let (mut member_id, epoch) = (request.string()?, request.i32()?);
    let (instance_id, _rack) = (request.nullable_string()?, request.nullable_string()?);
    let rebalance_timeout_ms = request.i32()?;
    let topics = request.nullable_array(Reader::string)?;
    let pattern = if call.version >= 1 {
        request.nullable_string()?
    } else {
        None
    };
    let assignor = request.nullable_string()?;
    let owned = request.nullable_array(read_owned)?;
    if member_id.is_empty() && epoch == JOINS {
        member_id = call.session.member_ids.issue(&call.client_id);
    }
    let claim = Some(MemberClaim {
        member_id: escape(&member_id),
        instance_id,
        generation: u64::try_from(epoch).unwrap_or(0),
    });
    let outcome = match assignor.as_deref() {
        _ if epoch < JOINS => {
            let request = KafkaLeaveRequest {
                group_id,
                claim,
                comes_back: epoch == RESTARTS,
            };
            leave(client, &request).await.map(|()| None)
        }
        assignor @ (None | Some("uniform" | "range")) => {
            let request = ConsumerHeartbeatRequest {
                group_id,
                claim,
                settings: Some(member_settings(
                    call,
                    SESSION_TIMEOUT_MS,
                    rebalance_timeout_ms,
                )),
                prefers_ranges: assignor == Some("range"),
                topics: topics.map(|names| Topics { names }),
                pattern,
                owned: owned.map(|partitions| Owned { partitions }),
            };
            stay(client, &request).await.map(Some)
        }
        Some(_) => Err(Fault::new(
            KafkaError::UNSUPPORTED_ASSIGNOR,
            "group.remote.assignor must be uniform or range",
        )),
    };
    answer.i32(0);
    write_fault(answer, outcome.as_ref().err());
    answer.string(&member_id);
    // After an error, a client sends all fields again, and expects its assignment.
    let known_epoch = (rebalance_timeout_ms < 0).then_some(epoch);
    let told = outcome.ok().flatten();
    answer.i32(told.as_ref().map_or(epoch, |told| told.epoch as i32));
    write_told(answer, told, known_epoch);
    Ok(())
}

fn read_owned(request: &mut Reader) -> Read<TopicPartitions> {
    let topic = from_uuid(request.uuid()?);
    let partitions = request.array(Reader::u32)?;
    request.end()?;
    let owned = topic.map(|id| TopicPartitions {
        topic: String::new(),
        topic_id: id.get(),
        partitions,
    });
    Ok(owned.unwrap_or_default())
}

async fn leave(client: &Client, request: &KafkaLeaveRequest) -> Result<(), Fault> {
    let left = client.kafka_groups().leave(request).await;
    accepted(left.map_err(group_fault)?.refusal).map_err(explained)
}

async fn stay(
    client: &Client,
    request: &ConsumerHeartbeatRequest,
) -> Result<ConsumerHeartbeatResponse, Fault> {
    let told = client
        .kafka_groups()
        .consumer_heartbeat(request)
        .await
        .map_err(group_fault)?;
    accepted(told.refusal).map_err(explained)?;
    Ok(told)
}

fn explained(error: KafkaError) -> Fault {
    let message = match error {
        KafkaError::INCONSISTENT_GROUP_PROTOCOL => {
            "the members of the group use another protocol: stop all of them before you change group.protocol"
        }
        KafkaError::UNRELEASED_INSTANCE_ID => {
            "another member uses this group.instance.id: stop it first"
        }
        KafkaError::GROUP_MAX_SIZE_REACHED => "the group or its coordinator is full",
        _ => "this membership has ended",
    };
    Fault::new(error, message)
}

fn write_told(
    answer: &mut Writer,
    told: Option<ConsumerHeartbeatResponse>,
    known_epoch: Option<i32>,
) {
    let is_reconciling = told.as_ref().is_some_and(|told| told.is_reconciling);
    answer.i32(if is_reconciling {
        RECONCILING_INTERVAL_MS
    } else {
        HEARTBEAT_INTERVAL_MS
    });
    let news = told.filter(|told| known_epoch != Some(told.epoch as i32));
    answer.nullable_structure(news, |answer, told| {
        answer.array(told.assignment, |answer, topic| {
            answer.uuid(to_uuid(TopicId::new(topic.topic_id)));
            answer.indexes(&topic.partitions);
            answer.end();
        });
    });
    answer.end();
}
