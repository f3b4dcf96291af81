//! Converts the parts of messages that several calls for Kafka's groups and transactions have.

use std::collections::BTreeSet;

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::Refusal;
use flotilla_state::access::Resource;
use flotilla_state::groups::Subscription;
use flotilla_state::groups::kafka::{Applicant, KafkaCommit, KafkaRejection, MemberClaim};
use flotilla_state::metadata::MetadataState;
use flotilla_types::limits::NAME_BYTES_MAX;
use flotilla_types::{
    Generation, MemberId, Offset, PartitionId, PartitionIndex, TopicId, TopicName,
};

use crate::api::sessions::{read_client_name, read_session_timeout};
use crate::core::audit::Change;
use crate::core::errors;

pub(crate) fn read_claim(
    claim: Option<internal::MemberClaim>,
) -> Result<MemberClaim, KafkaRejection> {
    let claim = claim.unwrap_or_default();
    Ok(MemberClaim {
        member: MemberId::parse(&claim.member_id).map_err(|_| KafkaRejection::UnknownMember)?,
        instance: claim.instance_id,
        generation: Generation::new(claim.generation),
    })
}

pub(crate) fn read_applicant(
    claim: &MemberClaim,
    settings: Option<internal::MemberSettings>,
    subscription: Subscription,
) -> Result<Applicant, ApiError> {
    let settings = settings.unwrap_or_default();
    if claim
        .instance
        .as_ref()
        .is_some_and(|id| id.len() > NAME_BYTES_MAX)
    {
        return Err(errors::invalid(format!(
            "group.instance.id must have at most {NAME_BYTES_MAX} bytes"
        )));
    }
    Ok(Applicant {
        member: claim.member.clone(),
        instance: claim.instance.clone(),
        client_name: read_client_name(settings.client_name)?,
        client_host: settings.client_host,
        session_timeout_ms: read_session_timeout(settings.session_timeout_ms)?,
        rebalance_timeout_ms: settings.rebalance_timeout_ms,
        subscription,
    })
}

/// Topics with unknown names are left out.
pub(crate) fn read_partitions(
    metadata: &MetadataState,
    topics: &[internal::TopicPartitions],
) -> BTreeSet<PartitionId> {
    let partitions = topics.iter().filter_map(|of| {
        let topic = match of.topic.as_str() {
            "" => TopicId::new(of.topic_id),
            name => metadata.topic_named(&TopicName::parse(name).ok()?)?.id,
        };
        let indexes = of.partitions.iter().copied().map(PartitionIndex::new);
        Some(indexes.map(move |index| PartitionId { topic, index }))
    });
    partitions.flatten().collect()
}

pub(crate) fn partition_messages(
    metadata: &MetadataState,
    partitions: &BTreeSet<PartitionId>,
) -> Vec<internal::TopicPartitions> {
    let partitions = Vec::from_iter(partitions);
    let topics = partitions.chunk_by(|one, next| one.topic == next.topic);
    let topics = topics.map(|of_topic| {
        let id = of_topic[0].topic;
        internal::TopicPartitions {
            topic: metadata
                .topic(id)
                .map(|topic| topic.name.to_string())
                .unwrap_or_default(),
            topic_id: id.get(),
            partitions: of_topic.iter().map(|of| of.index.get()).collect(),
        }
    });
    topics.collect()
}

pub(crate) const fn refusal_message(refusal: KafkaRejection) -> Refusal {
    match refusal {
        KafkaRejection::FencedEpoch => Refusal::FencedEpoch,
        KafkaRejection::FencedInstance => Refusal::FencedInstance,
        KafkaRejection::CoordinatorFull | KafkaRejection::GroupFull => Refusal::GroupFull,
        KafkaRejection::IllegalGeneration => Refusal::IllegalGeneration,
        KafkaRejection::InconsistentProtocol => Refusal::InconsistentProtocol,
        KafkaRejection::LateCommit => Refusal::LateCommit,
        KafkaRejection::RebalanceInProgress => Refusal::RebalanceInProgress,
        KafkaRejection::StaleEpoch => Refusal::StaleEpoch,
        KafkaRejection::SubscribedToTopic => Refusal::SubscribedToTopic,
        KafkaRejection::UnknownGroup => Refusal::UnknownGroup,
        KafkaRejection::UnknownMember => Refusal::UnknownMember,
        KafkaRejection::UnreleasedInstance => Refusal::UnreleasedInstance,
    }
}

/// The audit entry of a commit by a client that is not a member.
pub(crate) fn commit_change(commit: &internal::KafkaCommitRequest) -> Option<Change> {
    let claim = commit.claim.as_ref();
    let offsets = commit.offsets.iter().filter_map(|one| {
        let partition = format!("topic id {}/{}", one.topic_id, one.partition);
        Some((partition, one.offset?))
    });
    claim
        .is_none_or(|claim| claim.member_id.is_empty())
        .then(|| {
            let change = Change::new("CommitOffsets", Resource::Group(&commit.group_id));
            change.with_all(offsets).routine()
        })
}

pub(crate) fn read_commit(commit: internal::KafkaOffset) -> KafkaCommit {
    KafkaCommit {
        partition: PartitionId {
            topic: TopicId::new(commit.topic_id),
            index: PartitionIndex::new(commit.partition),
        },
        offset: commit.offset.map(Offset::new),
        metadata: commit.metadata,
        leader_epoch: commit.leader_epoch,
        sequence: None,
    }
}
