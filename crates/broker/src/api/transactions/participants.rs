//! Checks the partitions and groups that a caller wants to add to a transaction.

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::TransactionRefusal;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::transactions::Participants;
use flotilla_state::limits::TRANSACTION_PARTICIPANTS_MAX;
use flotilla_state::metadata::{MetadataState, Topic};
use flotilla_types::{GroupId, PartitionId, PartitionIndex, TopicId, TopicName};

use crate::core::node::Node;
use crate::core::origin::Origin;

/// The participants of a request, or the response that refuses them.
pub(super) async fn read_participants(
    node: &Node,
    origin: &Origin,
    request: &internal::EnlistRequest,
) -> Result<Result<Participants, internal::EnlistResponse>, ApiError> {
    let counts = request.partitions.iter().map(|of| of.partitions.len());
    if counts.sum::<usize>() + request.group_ids.len() > TRANSACTION_PARTICIPANTS_MAX {
        return Ok(Err(refusal_response(TransactionRefusal::Limit, Vec::new())));
    }
    let checked = check(node, origin, request)?;
    if checked.is_ok() {
        return Ok(checked);
    }
    // The topic or the rule may be newer than the metadata of this node.
    node.catch_up().await?;
    check(node, origin, request)
}

fn check(
    node: &Node,
    origin: &Origin,
    request: &internal::EnlistRequest,
) -> Result<Result<Participants, internal::EnlistResponse>, ApiError> {
    let (metadata, caller) = (node.state(), origin.caller());
    let mut participants = Participants::default();
    for group in &request.group_ids {
        participants.groups.insert(GroupId::parse(group)?);
        if !node.may(caller, AccessAction::Consume, Resource::Group(group)) {
            let refusal = TransactionRefusal::GroupDenied;
            return Ok(Err(refusal_response(refusal, Vec::new())));
        }
    }
    let mut refused = Vec::new();
    for named in &request.partitions {
        let topic = find_topic(&metadata, named);
        let name = topic.map_or(named.topic.as_str(), |topic| topic.name.as_str());
        // A caller without access does not learn whether a topic exists.
        if !name.is_empty() && !node.may(caller, AccessAction::Publish, Resource::Topic(name)) {
            let denied = named.partitions.clone();
            refused.push(refuse(TransactionRefusal::TopicDenied, named, denied));
            continue;
        }
        let mut unknown = Vec::new();
        for &number in &named.partitions {
            match topic.filter(|topic| number < topic.partition_count()) {
                Some(topic) => {
                    participants.partitions.insert(PartitionId {
                        topic: topic.id,
                        index: PartitionIndex::new(number),
                    });
                }
                None => unknown.push(number),
            }
        }
        if !unknown.is_empty() {
            refused.push(refuse(TransactionRefusal::UnknownPartition, named, unknown));
        }
    }
    let first = refused.first().map(internal::RefusedPartitions::refusal);
    Ok(match first {
        Some(refusal) => Err(refusal_response(refusal, refused)),
        None => Ok(participants),
    })
}

fn find_topic<'a>(
    metadata: &'a MetadataState,
    named: &internal::TopicPartitions,
) -> Option<&'a Topic> {
    match named.topic.as_str() {
        "" => metadata.topic(TopicId::new(named.topic_id)),
        name => metadata.topic_named(&TopicName::parse(name).ok()?),
    }
}

fn refuse(
    refusal: TransactionRefusal,
    named: &internal::TopicPartitions,
    partitions: Vec<u32>,
) -> internal::RefusedPartitions {
    internal::RefusedPartitions {
        refusal: refusal.into(),
        partitions: Some(internal::TopicPartitions {
            topic: named.topic.clone(),
            topic_id: named.topic_id,
            partitions,
        }),
    }
}

fn refusal_response(
    refusal: TransactionRefusal,
    refused: Vec<internal::RefusedPartitions>,
) -> internal::EnlistResponse {
    internal::EnlistResponse {
        refusal: refusal.into(),
        number: 0,
        refused,
    }
}
