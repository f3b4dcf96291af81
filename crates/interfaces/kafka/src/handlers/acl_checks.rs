//! Gives callers with ACLs the verdicts that Kafka gives them.
//!
//! The broker checks every call, by the [purpose](purpose_of) that it has. Where Kafka refuses a request that needs no rule here, or
//! reports a refusal in another place, its handler also calls [`require`].

use flotilla_client::{ApiError, Client, ClientError, ErrorCode, TopicName};
use flotilla_local::{AclDecision, AclTarget};
use flotilla_types::kafka_acl::{AclOperation, AclPurpose};

use super::Call;
use super::response_error::ResponseError;
use crate::codec::apis::Api;
use crate::codec::errors::KafkaError;

pub(super) const fn purpose_of(api: Api) -> AclPurpose {
    match api {
        Api::Fetch
        | Api::OffsetCommit
        | Api::TxnOffsetCommit
        | Api::OffsetDelete
        | Api::DescribeProducers
        | Api::ShareFetch
        | Api::ShareAcknowledge
        | Api::AlterShareGroupOffsets => AclPurpose::Read,
        Api::ConsumerGroupHeartbeat => AclPurpose::Subscribe,
        Api::CreateTopics => AclPurpose::CreateTopics,
        Api::CreatePartitions => AclPurpose::CreatePartitions,
        Api::DeleteTopics => AclPurpose::DeleteTopics,
        Api::DeleteRecords => AclPurpose::DeleteRecords,
        Api::DescribeConfigs => AclPurpose::DescribeConfigs,
        Api::AlterConfigs | Api::IncrementalAlterConfigs => AclPurpose::AlterConfigs,
        Api::ListGroups => AclPurpose::ListGroups,
        Api::DescribeTransactions | Api::ListTransactions => AclPurpose::DescribeTransactions,
        Api::WriteTxnMarkers => AclPurpose::AbortTransaction,
        Api::OffsetForLeaderEpoch => AclPurpose::OffsetForLeaderEpoch,
        Api::DescribeLogDirs | Api::ListPartitionReassignments => AclPurpose::DescribeCluster,
        Api::CreateAcls
        | Api::DeleteAcls
        | Api::AlterReplicaLogDirs
        | Api::AlterPartitionReassignments
        | Api::ElectLeaders
        | Api::AlterUserScramCredentials
        | Api::UpdateFeatures => AclPurpose::AlterCluster,
        Api::ListConfigResources | Api::DescribeClientQuotas => AclPurpose::DescribeClusterConfigs,
        Api::AlterClientQuotas => AclPurpose::AlterClusterConfigs,
        _ => AclPurpose::Plain,
    }
}

/// Fails if the caller's ACLs refuse the operation. Success allows nothing by itself.
pub(super) fn require(
    call: &Call,
    operation: AclOperation,
    target: AclTarget<'_>,
) -> Result<(), ResponseError> {
    if call.session.check_acls(operation, target) != AclDecision::Refused {
        return Ok(());
    }
    // The caller may not know the name.
    let (code, resource) = match target {
        AclTarget::Topic(_) | AclTarget::AnyTopic => {
            (KafkaError::TOPIC_AUTHORIZATION_FAILED, "topic")
        }
        AclTarget::Group(_) => (KafkaError::GROUP_AUTHORIZATION_FAILED, "group"),
        AclTarget::TransactionalId(_) => (
            KafkaError::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            "transactional id",
        ),
        AclTarget::Cluster => (KafkaError::CLUSTER_AUTHORIZATION_FAILED, "cluster"),
    };
    let message = format!(
        "the ACLs of the caller do not allow {} on the {resource}",
        operation.as_str()
    );
    Err(ResponseError::new(code, message))
}

/// The same for `Describe` on each of these topics.
pub(super) fn require_describable(
    call: &Call,
    topics: impl IntoIterator<Item = impl AsRef<str>>,
) -> Result<(), ResponseError> {
    for topic in topics {
        require(
            call,
            AclOperation::Describe,
            AclTarget::Topic(topic.as_ref()),
        )?;
    }
    Ok(())
}

pub(super) fn allow(call: &Call, operation: AclOperation, target: AclTarget<'_>) -> bool {
    call.session.check_acls(operation, target) == AclDecision::Allowed
}

/// The name of the topic with this id. Access rules hide a topic as an unknown one, and ACLs refuse it.
pub(super) async fn topic_name(
    call: &Call,
    client: &Client,
    id: u128,
) -> Result<Option<TopicName>, ClientError> {
    use AclOperation::{Delete, Describe, Read, Write};
    let session = &call.session;
    if session.local.uses_acls() {
        let Some(name) = session
            .all_topic_names
            .name_of(session.node_client()?, id)
            .await?
        else {
            return Ok(None);
        };
        let topic = AclTarget::Topic(name.as_str());
        let uses = [
            (Describe, topic),
            (Write, topic),
            (Read, topic),
            (Delete, topic),
            (Delete, AclTarget::Cluster),
        ];
        if uses
            .into_iter()
            .any(|(operation, target)| allow(call, operation, target))
        {
            return Ok(Some(name));
        }
        require(call, Describe, topic)
            .map_err(|error| ApiError::new(ErrorCode::PermissionDenied, error.message))?;
    }
    session.topic_names.name_of(client, id).await
}
