//! Offsets that are committed with a transaction. They are checked like those of an ordinary commit.

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::Refusal;
use flotilla_protocol::limits::OFFSET_COMMITS_PER_REQUEST_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, GroupId, MemberId};

use super::PublicTransactionService;
use super::producer::read_producer;
use crate::api::groups::check_commits;
use crate::api::transactions::{read_id, require_accepted};
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

impl Call for v1::AddOffsetsRequest {
    type Service = PublicTransactionService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::NeedsAll(rights(&self.transactional_id, self.offsets.as_ref()))
    }

    fn audit(&self) -> Audit {
        self.offsets.as_ref().map_or(Audit::NotAudited, Call::audit)
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        read_id(&self.transactional_id)?;
        self.offsets.as_ref().map_or(Ok(()), validate_offsets)
    }
}

impl LocalCall for v1::AddOffsetsRequest {
    async fn handle(
        self,
        service: &PublicTransactionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (id, producer) = (&self.transactional_id, read_producer(self.producer)?);
        add_offsets(service, &origin, id, producer, self.offsets).await?;
        Ok(v1::AddOffsetsResponse {})
    }
}

/// The rights to use a transactional id, and to commit these offsets.
pub(super) fn rights<'a>(
    id: &'a str,
    offsets: Option<&'a v1::CommitOffsetsRequest>,
) -> Vec<(AccessAction, Resource<'a>)> {
    let mut rights = vec![(AccessAction::Publish, Resource::Transaction(id))];
    if let Some(offsets) = offsets {
        rights.push((AccessAction::Consume, Resource::Group(&offsets.group_id)));
        for of_topic in offsets.offsets.chunk_by(|a, b| a.topic == b.topic) {
            rights.push((AccessAction::Consume, Resource::Topic(&of_topic[0].topic)));
        }
    }
    rights
}

pub(super) fn validate_offsets(offsets: &v1::CommitOffsetsRequest) -> Result<(), ApiError> {
    GroupId::parse(&offsets.group_id)?;
    if !offsets.member_id.is_empty() {
        MemberId::parse(&offsets.member_id)?;
    }
    let count = offsets.offsets.len();
    if count > OFFSET_COMMITS_PER_REQUEST_MAX {
        return Err(errors::invalid(format!(
            "the request has {count} offsets: send at most {OFFSET_COMMITS_PER_REQUEST_MAX}"
        )));
    }
    Ok(())
}

pub(super) async fn add_offsets(
    service: &PublicTransactionService,
    origin: &Origin,
    id: &str,
    producer: internal::TransactionProducer,
    offsets: Option<v1::CommitOffsetsRequest>,
) -> Result<(), ApiError> {
    let Some(request) = offsets.filter(|request| !request.offsets.is_empty()) else {
        return Ok(());
    };
    let group = request.group_id;
    let generation = request.offsets.iter().map(|one| one.generation).max();
    let mut offsets = Vec::new();
    for checked in Box::pin(check_commits(&service.node, origin, request.offsets)).await {
        let checked = checked?;
        offsets.push(internal::KafkaOffset {
            topic_id: checked.partition.topic.get(),
            partition: checked.partition.index.get(),
            offset: Some(checked.offset.get()),
            metadata: checked.metadata,
            leader_epoch: None,
        });
    }
    let is_member = !request.member_id.is_empty();
    let claim = internal::MemberClaim {
        member_id: request.member_id,
        instance_id: None,
        generation: generation.filter(|_| is_member).unwrap_or(0),
    };
    let add = internal::AddOffsetsRequest {
        transactional_id: id.to_owned(),
        producer: Some(producer),
        enlists: true,
        commit: Some(internal::KafkaCommitRequest {
            group_id: group.clone(),
            claim: Some(claim),
            offsets,
            full_name: None,
            connected_at_ms: None,
        }),
    };
    let response = service.ask(add, origin).await?;
    require_accepted(id, response.refusal())?;
    let (code, cause) = match response.group_refusal() {
        Refusal::None => return Ok(()),
        Refusal::GroupFull => (
            ErrorCode::GroupFull,
            "the group has reached a limit, or there are too many groups (see broker.group_expiry_policy)",
        ),
        Refusal::UnknownMember if !is_member => (
            ErrorCode::GroupNotEmpty,
            "the group has members, and the caller is not one of them",
        ),
        Refusal::UnknownMember => (ErrorCode::UnknownMember, "the group has no such member"),
        _ => (
            ErrorCode::StaleGeneration,
            "the member no longer holds all of their partitions",
        ),
    };
    let message = format!("cannot commit the offsets of group {group}: {cause}");
    Err(ApiError::new(code, message))
}
