//! Requests about consumer groups. Every node accepts them for every group, and forwards them to the coordinator.

pub(super) mod classic;
pub(super) mod consumer;
mod consumer_format;
pub(super) mod coordinator;
pub(super) mod describe;
pub(super) mod offsets;

use flotilla_client::internal::group_names::{escape, stored_id};
use flotilla_client::kafka_groups::{KafkaOutcome, MemberClaim, MemberSettings};
use flotilla_client::{ClientError, GroupId};
use flotilla_types::limits::NAME_BYTES_MAX;

use super::Call;
use super::response_error::ResponseError;
use crate::codec::apis::VersionedField;
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};

/// The protocol type of groups that read partitions.
const CONSUMERS: &str = "consumer";

/// Reads the generation, the member id and, if it is present, the instance id.
pub(super) fn read_claim(request: &mut Reader, instance_id: VersionedField) -> Read<MemberClaim> {
    Ok(MemberClaim {
        // No member has generation 0.
        generation: u64::try_from(request.i32()?).unwrap_or(0),
        member_id: escape(&request.string()?),
        instance_id: if instance_id.is_present() {
            request.nullable_string()?
        } else {
            None
        },
    })
}

pub(super) fn member_settings(
    call: &Call,
    session_timeout_ms: u32,
    rebalance_timeout_ms: i32,
) -> MemberSettings {
    let name = &call.client_id;
    MemberSettings {
        client_name: name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned(),
        client_host: format!("/{}", call.session.address.ip()),
        session_timeout_ms,
        rebalance_timeout_ms: u32::try_from(rebalance_timeout_ms).unwrap_or(session_timeout_ms),
    }
}

/// The stored id for a request of a member. As in Kafka, the group with the empty id can have offsets, but no members.
pub(super) fn group_of_member(id: &str) -> String {
    match id {
        "" => String::new(),
        id => stored_id(id),
    }
}

fn parse_group(id: &str) -> Result<GroupId, ResponseError> {
    GroupId::parse(&stored_id(id))
        .map_err(|error| ResponseError::new(KafkaError::INVALID_GROUP_ID, error.to_string()))
}

/// Most responses about groups have no place for a message, so the cause of a permanent error is logged.
pub(super) fn group_error(error: ClientError) -> ResponseError {
    let code = KafkaError::of_group(&error);
    if code == KafkaError::GROUP_ID_NOT_FOUND {
        tracing::info!(%error, "a Kafka client asks for an unknown group");
    } else if !error.code().is_retryable() {
        tracing::warn!(%error, "refused a request of a Kafka client about a group");
    }
    ResponseError::new(code, error.to_string())
}

/// Fails if a response of the coordinator has a refusal.
pub(super) fn accepted(refusal: i32) -> Result<(), KafkaError> {
    match KafkaError(refusal as i16) {
        KafkaError::NONE => Ok(()),
        error => Err(error),
    }
}

fn error_of(outcome: Result<KafkaOutcome, ClientError>) -> KafkaError {
    match outcome {
        Ok(outcome) => KafkaError(outcome.refusal as i16),
        Err(error) => group_error(error).code,
    }
}
