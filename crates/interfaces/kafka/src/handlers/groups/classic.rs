//! JoinGroup, SyncGroup, Heartbeat and LeaveGroup: the classic protocol.

use flotilla_client::Client;
use flotilla_client::internal::group_names::{escape, name_if_shortened};
use flotilla_client::kafka_groups::{
    AssignmentProtocol, ClassicHeartbeatRequest, ClassicShare, JoinClassicRequest,
    JoinClassicResponse, KafkaLeaveRequest, MemberClaim, SyncClassicRequest, SyncClassicResponse,
};
use flotilla_types::limits::{SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN};

use super::consumer_format::{read_assignment, read_subscription};
use super::{
    CONSUMERS, accepted, error_of, group_error, group_of_member, member_settings, read_claim,
};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::{Call, Handled};

/// The first version of SyncGroup and Heartbeat with an instance id.
const INSTANCE_ID_SINCE: i16 = 3;

pub(in crate::handlers) async fn join(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let group = request.string()?;
    let session_timeout_ms = request.u32()?;
    let rebalance_timeout_ms = if version >= 1 { request.i32()? } else { -1 };
    let mut member_id = request.string()?;
    let instance_id = if version >= 5 {
        request.nullable_string()?
    } else {
        None
    };
    let protocol_type = request.string()?;
    let protocols = request.structures(|request| {
        Ok(AssignmentProtocol {
            name: request.string()?,
            metadata: request.bytes()?,
        })
    })?;

    let (ids, has_id) = (&call.session.member_ids, !member_id.is_empty());
    if !has_id {
        member_id = ids.issue(instance_id.as_ref().unwrap_or(&call.client_id));
    }
    let joined = if !(SESSION_TIMEOUT_MS_MIN..=SESSION_TIMEOUT_MS_MAX).contains(&session_timeout_ms)
    {
        Err(KafkaError::INVALID_SESSION_TIMEOUT)
    } else if !has_id && version >= 4 && instance_id.is_none() {
        Err(KafkaError::MEMBER_ID_REQUIRED)
    } else {
        let of_consumer = protocols.first().filter(|_| protocol_type == CONSUMERS);
        let request = JoinClassicRequest {
            group_id: group_of_member(&group),
            full_name: name_if_shortened(&group),
            claim: Some(MemberClaim {
                member_id: member_id.clone(),
                instance_id,
                generation: 0,
            }),
            settings: Some(member_settings(
                call,
                session_timeout_ms,
                rebalance_timeout_ms,
            )),
            is_new: ids.redeem(&member_id),
            protocol_type: protocol_type.clone(),
            topics: of_consumer
                .map(|it| read_subscription(&it.metadata))
                .unwrap_or_default(),
            protocols,
        };
        call.unless_closing(wait_for_generation(client, request))
            .await
            .unwrap_or(Err(KafkaError::NOT_COORDINATOR))
    };
    write_joined(response, joined, &member_id, &protocol_type, version);
    Ok(())
}

/// The coordinator ends the wait after the rebalance timeout at the latest.
async fn wait_for_generation(
    client: &Client,
    mut request: JoinClassicRequest,
) -> Result<JoinClassicResponse, KafkaError> {
    loop {
        let joined = client.kafka_groups().join_classic(&request).await;
        let joined = joined.map_err(|error| group_error(error).code)?;
        accepted(joined.refusal)?;
        if !joined.is_pending {
            return Ok(joined);
        }
        request.is_new = false;
    }
}

fn write_joined(
    response: &mut Writer,
    joined: Result<JoinClassicResponse, KafkaError>,
    member_id: &str,
    protocol_type: &str,
    version: i16,
) {
    if version >= 2 {
        response.throttle_time();
    }
    response.i16(joined.as_ref().err().unwrap_or(&KafkaError::NONE).0);
    response.i32(
        joined
            .as_ref()
            .map_or(-1, |joined| joined.generation as i32),
    );
    let joined = joined.unwrap_or_default();
    if version >= 7 {
        response.string(protocol_type);
    }
    response.string(&joined.protocol);
    response.string(&joined.leader_id);
    if version >= 9 {
        // Earlier clients compute an assignment, which is ignored.
        let skips_assignment = joined.is_assigned && joined.leader_id == member_id;
        response.bool(skips_assignment);
    }
    response.string(member_id);
    response.array(joined.members, |response, member| {
        response.string(&member.member_id);
        if version >= 5 {
            response.nullable_string(member.instance_id.as_deref());
        }
        response.bytes(vec![member.metadata]);
        response.end();
    });
    response.end();
}

pub(in crate::handlers) async fn sync(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let group_id = group_of_member(&request.string()?);
    let claim = Some(read_claim(request, call.field_since(INSTANCE_ID_SINCE))?);
    if version >= 5 {
        let (_type, _protocol) = (request.nullable_string()?, request.nullable_string()?);
    }
    let shares = request.structures(|request| {
        let (member_id, assignment) = (request.string()?, request.bytes()?);
        Ok(ClassicShare {
            member_id,
            partitions: read_assignment(&assignment),
            assignment,
        })
    })?;
    let request = SyncClassicRequest {
        group_id,
        claim,
        shares,
    };
    let synced = call
        .unless_closing(wait_for_assignment(client, &request))
        .await;
    let synced = synced.unwrap_or(Err(KafkaError::NOT_COORDINATOR));
    if version >= 1 {
        response.throttle_time();
    }
    response.i16(synced.as_ref().err().unwrap_or(&KafkaError::NONE).0);
    let synced = synced.ok();
    if version >= 5 {
        response.nullable_string(synced.as_ref().map(|it| it.protocol_type.as_str()));
        response.nullable_string(synced.as_ref().map(|it| it.protocol.as_str()));
    }
    response.bytes(vec![synced.unwrap_or_default().assignment]);
    response.end();
    Ok(())
}

async fn wait_for_assignment(
    client: &Client,
    request: &SyncClassicRequest,
) -> Result<SyncClassicResponse, KafkaError> {
    loop {
        let synced = client.kafka_groups().sync_classic(request).await;
        let synced = synced.map_err(|error| group_error(error).code)?;
        accepted(synced.refusal)?;
        if !synced.is_pending {
            return Ok(synced);
        }
    }
}

pub(in crate::handlers) async fn heartbeat(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let request = ClassicHeartbeatRequest {
        group_id: group_of_member(&request.string()?),
        claim: Some(read_claim(request, call.field_since(INSTANCE_ID_SINCE))?),
    };
    let outcome = client.kafka_groups().classic_heartbeat(&request).await;
    if call.version >= 1 {
        response.throttle_time();
    }
    response.i16(error_of(outcome).0);
    response.end();
    Ok(())
}

pub(in crate::handlers) async fn leave(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let group_id = group_of_member(&request.string()?);
    let members = match version {
        ..3 => vec![(request.string()?, None)],
        _ => request.structures(|request| {
            let member = (request.string()?, request.nullable_string()?);
            if version >= 5 {
                let _reason = request.nullable_string()?;
            }
            Ok(member)
        })?,
    };
    let (mut left, mut whole) = (Vec::new(), KafkaError::NONE);
    for (member_id, instance_id) in members {
        let request = KafkaLeaveRequest {
            group_id: group_id.clone(),
            claim: Some(MemberClaim {
                member_id: escape(&member_id),
                instance_id: instance_id.clone(),
                generation: 0,
            }),
            comes_back: false,
        };
        let outcome = client.kafka_groups().leave(&request).await;
        if version < 3 || outcome.is_err() {
            whole = error_of(outcome);
            break;
        }
        left.push((member_id, instance_id, error_of(outcome)));
    }
    if version >= 1 {
        response.throttle_time();
    }
    response.i16(whole.0);
    if version >= 3 {
        response.array(left, |response, (member_id, instance_id, error)| {
            response.string(&member_id);
            response.nullable_string(instance_id.as_deref());
            response.i16(error.0);
            response.end();
        });
    }
    response.end();
    Ok(())
}
