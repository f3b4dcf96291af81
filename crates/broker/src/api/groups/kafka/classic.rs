//! The calls of the classic protocol.

use flotilla_protocol::internal::v1 as internal;
use flotilla_state::groups::kafka::{
    AssignmentProtocol, ClassicShare, KafkaCommand, KafkaRejection, MemberClaim, Phase,
};
use flotilla_state::groups::{Group, Subscription};
use flotilla_types::limits::NAME_BYTES_MAX;
use flotilla_types::{MemberId, TopicName};

use super::led_group::{KafkaCallError, LedGroup};
use crate::api::kafka_messages::{read_applicant, read_claim, read_partitions};
use crate::limits::GROUP_PROTOCOLS_MAX;

impl LedGroup<'_> {
    pub(super) async fn join_classic(
        &self,
        request: internal::JoinClassicRequest,
    ) -> Result<internal::JoinClassicResponse, KafkaCallError> {
        let claim = read_claim(request.claim)?;
        if request.protocols.len() > GROUP_PROTOCOLS_MAX
            || !(1..=NAME_BYTES_MAX).contains(&request.protocol_type.len())
        {
            return Err(KafkaRejection::InconsistentProtocol.into());
        }
        let topics = request
            .topics
            .iter()
            .filter_map(|name| TopicName::parse(name).ok());
        let protocols = request
            .protocols
            .into_iter()
            .map(|protocol| AssignmentProtocol {
                name: protocol.name,
                metadata: protocol.metadata,
            });
        self.propose(KafkaCommand::JoinClassic {
            applicant: read_applicant(
                &claim,
                request.settings,
                Subscription::topics(topics.collect()),
            )?,
            is_new: request.is_new,
            protocol_type: request.protocol_type,
            protocols: protocols.collect(),
        })
        .await?;
        self.keep_name(request.full_name.as_deref()).await?;
        if request.is_new {
            tracing::info!(group = %self.id, member = %claim.member, "member joined a consumer group");
        }
        let joined = self
            .wait(&claim.member, |group| joined(group, &claim))
            .await?;
        Ok(joined.unwrap_or_else(join_again))
    }

    pub(super) async fn sync_classic(
        &self,
        request: internal::SyncClassicRequest,
    ) -> Result<internal::SyncClassicResponse, KafkaCallError> {
        let claim = read_claim(request.claim)?;
        let (assigns, has_consumers) = self.look(|group| {
            let (classic, _) = group.classic_member(&claim)?;
            let assigns =
                classic.phase == Phase::Syncing && classic.leader.as_ref() == Some(&claim.member);
            Ok((assigns, classic.protocol_type == "consumer"))
        })?;
        if assigns {
            let metadata = self.node.state();
            let shares = request.shares.into_iter().filter_map(|share| {
                let partitions = if has_consumers {
                    &share.partitions[..]
                } else {
                    &[]
                };
                Some(ClassicShare {
                    member: MemberId::parse(&share.member_id).ok()?,
                    partitions: read_partitions(&metadata, partitions),
                    assignment: share.assignment,
                })
            });
            let command = KafkaCommand::AssignClassic {
                claim: claim.clone(),
                shares: shares.collect(),
            };
            self.propose(command).await?;
        }
        let assigned = self
            .wait(&claim.member, |group| assigned(group, &claim))
            .await?;
        Ok(assigned.unwrap_or_else(|| internal::SyncClassicResponse {
            is_pending: true,
            ..Default::default()
        }))
    }

    #[expect(
        clippy::unused_async,
        reason = "all calls of the service have one signature"
    )]
    pub(super) async fn classic_heartbeat(
        &self,
        request: internal::ClassicHeartbeatRequest,
    ) -> Result<internal::KafkaOutcome, KafkaCallError> {
        let claim = read_claim(request.claim)?;
        let phase = self.look(|group| Ok(group.classic_member(&claim)?.0.phase))?;
        self.note_heartbeat(&claim.member);
        if phase.collects_members() {
            return Err(KafkaRejection::RebalanceInProgress.into());
        }
        Ok(internal::KafkaOutcome::default())
    }
}

fn join_again() -> internal::JoinClassicResponse {
    internal::JoinClassicResponse {
        is_pending: true,
        ..Default::default()
    }
}

/// The generation that a member has joined. `None` while it waits for the others.
fn joined(
    group: &Group,
    claim: &MemberClaim,
) -> Result<Option<internal::JoinClassicResponse>, KafkaRejection> {
    let current = MemberClaim {
        generation: group.generation(),
        ..claim.clone()
    };
    let (classic, member) = group.classic_member(&current)?;
    if classic.phase.collects_members() {
        // If it does not wait, its generation has already been superseded.
        return Ok((!member.is_waiting).then(join_again));
    }
    let protocol = classic.protocol.clone().unwrap_or_default();
    let members = group.members().iter().filter_map(|(id, member)| {
        Some(internal::MemberMetadata {
            member_id: id.to_string(),
            instance_id: member.instance().map(str::to_owned),
            metadata: member.classic()?.metadata(&protocol)?.clone(),
        })
    });
    let leader = classic.leader.as_ref();
    Ok(Some(internal::JoinClassicResponse {
        generation: group.generation().get(),
        leader_id: leader.map(MemberId::to_string).unwrap_or_default(),
        is_assigned: classic.phase == Phase::Stable,
        members: if leader == Some(&claim.member) {
            members.collect()
        } else {
            Vec::new()
        },
        protocol,
        ..Default::default()
    }))
}

/// The assignment of a member. `None` while the leader of the group computes it.
fn assigned(
    group: &Group,
    claim: &MemberClaim,
) -> Result<Option<internal::SyncClassicResponse>, KafkaRejection> {
    let (classic, member) = group.classic_member(claim)?;
    match classic.phase {
        Phase::Gathering | Phase::Joining => Err(KafkaRejection::RebalanceInProgress),
        Phase::Syncing => Ok(None),
        Phase::Stable => Ok(Some(internal::SyncClassicResponse {
            protocol_type: classic.protocol_type.clone(),
            protocol: classic.protocol.clone().unwrap_or_default(),
            assignment: member.assignment.clone(),
            ..Default::default()
        })),
    }
}
