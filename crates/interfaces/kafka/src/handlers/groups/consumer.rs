//! ConsumerGroupHeartbeat: the only request of the consumer protocol (KIP-848).

use flotilla_client::internal::group_names::{escape, name_if_shortened};
use flotilla_client::kafka_groups::consumer_heartbeat_request::{Owned, Topics};
use flotilla_client::kafka_groups::{
    ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, KafkaLeaveRequest, MemberClaim,
    TopicPartitions,
};
use flotilla_client::{Client, TopicId};

use super::{accepted, group_error, group_of_member, member_settings};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::handlers::response_error::{ResponseError, write_error};
use crate::handlers::{Call, Handled};
use crate::session::topic_ids::{from_uuid, to_uuid};

/// Epochs with a special meaning.
const JOINS: i32 = 0;
const RESTARTS: i32 = -2;

/// As in Kafka, the node chooses these times, unless the group has settings.
pub(in crate::handlers) const SESSION_TIMEOUT_MS: u32 = 45_000;
pub(in crate::handlers) const HEARTBEAT_INTERVAL_MS: i32 = 1_000;
/// The interval while partitions move to or from the member.
const RECONCILING_INTERVAL_MS: i32 = 100;

pub(in crate::handlers) async fn heartbeat(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let group = request.string()?;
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
                group_id: group_of_member(&group),
                claim,
                comes_back: epoch == RESTARTS,
            };
            leave(client, &request).await.map(|()| None)
        }
        assignor @ (None | Some("uniform" | "range")) => {
            let request = ConsumerHeartbeatRequest {
                group_id: group_of_member(&group),
                full_name: name_if_shortened(&group),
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
            send_heartbeat(client, &request).await.map(Some)
        }
        Some(_) => Err(ResponseError::new(
            KafkaError::UNSUPPORTED_ASSIGNOR,
            "group.remote.assignor must be uniform or range",
        )),
    };
    response.throttle_time();
    write_error(response, outcome.as_ref().err());
    response.string(&member_id);
    // After an error, a client sends all fields again, and expects its assignment.
    let known_epoch = (rebalance_timeout_ms < 0).then_some(epoch);
    let heartbeat = outcome.ok().flatten();
    response.i32(
        heartbeat
            .as_ref()
            .map_or(epoch, |heartbeat| heartbeat.epoch as i32),
    );
    write_heartbeat(response, heartbeat, known_epoch);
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

async fn leave(client: &Client, request: &KafkaLeaveRequest) -> Result<(), ResponseError> {
    let left = client.kafka_groups().leave(request).await;
    accepted(left.map_err(group_error)?.refusal).map_err(with_message)
}

async fn send_heartbeat(
    client: &Client,
    request: &ConsumerHeartbeatRequest,
) -> Result<ConsumerHeartbeatResponse, ResponseError> {
    let heartbeat = client
        .kafka_groups()
        .consumer_heartbeat(request)
        .await
        .map_err(group_error)?;
    accepted(heartbeat.refusal).map_err(with_message)?;
    Ok(heartbeat)
}

fn with_message(error: KafkaError) -> ResponseError {
    let message = match error {
        KafkaError::INCONSISTENT_GROUP_PROTOCOL => {
            "the members of the group use another protocol: stop all of them before you change group.protocol"
        }
        KafkaError::UNRELEASED_INSTANCE_ID => {
            "another member uses this group.instance.id: stop it first"
        }
        KafkaError::GROUP_MAX_SIZE_REACHED => {
            "the group has too many members, or there are too many groups: see `flotilla doctor` and broker.group_expiry_policy"
        }
        KafkaError::INVALID_REGULAR_EXPRESSION => {
            "the pattern is not a valid regular expression, or is too complex"
        }
        KafkaError::TOPIC_AUTHORIZATION_FAILED => "the caller may not consume one of the topics",
        _ => "this membership has ended",
    };
    ResponseError::new(error, message)
}

fn write_heartbeat(
    response: &mut Writer,
    heartbeat: Option<ConsumerHeartbeatResponse>,
    known_epoch: Option<i32>,
) {
    let is_reconciling = heartbeat
        .as_ref()
        .is_some_and(|heartbeat| heartbeat.is_reconciling);
    let own_interval = heartbeat
        .as_ref()
        .and_then(|heartbeat| heartbeat.heartbeat_interval_ms);
    response.i32(if is_reconciling {
        RECONCILING_INTERVAL_MS
    } else {
        own_interval.map_or(HEARTBEAT_INTERVAL_MS, |interval| interval as i32)
    });
    let changed = heartbeat.filter(|heartbeat| known_epoch != Some(heartbeat.epoch as i32));
    response.nullable_structure(changed, |response, heartbeat| {
        response.array(heartbeat.assignment, |response, topic| {
            response.uuid(to_uuid(TopicId::new(topic.topic_id)));
            response.indexes(&topic.partitions);
            response.end();
        });
    });
    response.end();
}
