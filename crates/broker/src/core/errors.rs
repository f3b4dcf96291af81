//! Converts internal errors to API errors, with advice for the user.

use flotilla_config::QuotaKind;
use flotilla_protocol::{ApiError, ErrorReason, OffsetRange};
use flotilla_raft::{AppendError, CopyError, ProposeError, ReadError};
use flotilla_state::groups::{GroupRejection, JobRejection};
use flotilla_state::metadata::{MetadataRejection, PlanError, SubjectRejection, WorkKind};
use flotilla_state::partition::Rejection;
use flotilla_types::{
    ErrorCode, FencingToken, GroupId, JobName, MemberId, NodeId, PartitionIndex, TopicId, TopicName,
};

/// Maximum length of an error message that contains user input, in bytes. It is sent in a header.
const MESSAGE_BYTES_MAX: usize = 2_000;

/// Truncates a message that may be long because it contains user input.
pub(crate) fn shortened(message: &str) -> String {
    let end = message.floor_char_boundary(MESSAGE_BYTES_MAX);
    match &message[end..] {
        "" => message.to_owned(),
        _ => format!("{}…", &message[..end]),
    }
}

/// Its message already says what to do.
pub(crate) fn from_subject_rejection(rejection: &SubjectRejection) -> ApiError {
    use SubjectRejection as Rejection;
    let error = ApiError::new(rejection.code(), rejection.to_string());
    let reason = match rejection {
        Rejection::Changed { .. } | Rejection::Restoring => return error,
        Rejection::UnknownSubject { .. } => ErrorReason::SubjectNotFound,
        Rejection::UnknownVersion { .. } => ErrorReason::VersionNotFound,
        Rejection::SubjectSoftDeleted { .. } => ErrorReason::SubjectSoftDeleted,
        Rejection::SubjectNotSoftDeleted { .. } => ErrorReason::SubjectNotSoftDeleted,
        Rejection::VersionSoftDeleted { .. } => ErrorReason::VersionSoftDeleted,
        Rejection::VersionNotSoftDeleted { .. } => ErrorReason::VersionNotSoftDeleted,
        Rejection::Referenced { .. } => ErrorReason::VersionReferenced,
        _ => ErrorReason::NotPermittedForSubject,
    };
    error.with_reason(reason)
}

/// Adds the name of the affected topic to an error.
pub(crate) fn about(name: &TopicName, error: ApiError) -> ApiError {
    let message = format!("topic {name}: {}", error.message);
    ApiError::new(error.code, shortened(&message))
}

/// Whether the batch was definitely not appended, and a retry on another node or on the same one may succeed.
pub(crate) fn may_go_elsewhere(error: &AppendError) -> bool {
    match error {
        AppendError::Propose(ProposeError::NotLeader { .. } | ProposeError::Unsettled { .. })
        | AppendError::Rejected(Rejection::OffsetMismatch { .. } | Rejection::MessageIdKnown) => {
            true
        }
        AppendError::Propose(
            ProposeError::TooLarge { .. }
            | ProposeError::ResultUnknown { .. }
            | ProposeError::Stopped { .. },
        )
        | AppendError::Rejected(
            Rejection::OutOfOrderSequence { .. }
            | Rejection::ProducerFenced { .. }
            | Rejection::UnknownProducer { .. }
            | Rejection::ProducerForgotten { .. }
            | Rejection::OwnerFenced { .. }
            | Rejection::MessageIdsFull
            | Rejection::ProducersFull
            | Rejection::OwnersFull
            | Rejection::TrimBeyondEnd { .. }
            | Rejection::NothingToCompact
            | Rejection::OtherCompaction
            | Rejection::TransactionUnknown { .. }
            | Rejection::TransactionEnded { .. }
            | Rejection::OutsideTransaction { .. }
            | Rejection::EarlierTransactionOpen { .. }
            | Rejection::TransactionsFull
            | Rejection::UnexpectedOffset { .. },
        ) => false,
    }
}

pub(crate) fn from_append(error: &AppendError) -> ApiError {
    match error {
        AppendError::Propose(error) => from_propose(error),
        AppendError::Rejected(rejection) => from_rejection(*rejection),
    }
}

pub(crate) fn from_propose(error: &ProposeError) -> ApiError {
    let (code, advice) = match error {
        ProposeError::NotLeader { .. } => (
            ErrorCode::NotLeader,
            "send the request to the leader, or retry it",
        ),
        ProposeError::Unsettled { .. } => (ErrorCode::LeaderNotAvailable, "retry the request"),
        ProposeError::TooLarge { .. } => (ErrorCode::InvalidArgument, "split the request"),
        // When a raft group stops, it may drop a proposal that is already in the log.
        ProposeError::ResultUnknown { .. } | ProposeError::Stopped { .. } => (
            ErrorCode::ResultUnknown,
            "the request may have been applied: check the result before you retry it, unless it is idempotent",
        ),
    };
    ApiError::new(code, format!("{error}: {advice}"))
}

fn from_rejection(rejection: Rejection) -> ApiError {
    let advice = match rejection {
        Rejection::OffsetMismatch { .. }
        | Rejection::MessageIdKnown
        | Rejection::OtherCompaction => "retry the request",
        Rejection::OwnerFenced { .. } => {
            "a newer owner of the job has called FenceProducer: stop the work of this one"
        }
        Rejection::MessageIdsFull => {
            "retry later, or shorten deduplication_window_ms of the topic; `flotilla doctor` names the limit"
        }
        Rejection::ProducersFull => {
            "retry later, reuse producers, or raise broker.deduplication_memory_bytes"
        }
        Rejection::OwnersFull => "use another topic, or write without source positions",
        Rejection::OutOfOrderSequence { .. } => {
            "send the missing batches first, or restart with a new producer id"
        }
        Rejection::ProducerFenced { .. } => {
            "if its transaction has timed out, abort it; if a newer instance of the producer is active, stop this one"
        }
        Rejection::UnknownProducer { .. } => "restart with a new producer id",
        Rejection::ProducerForgotten { .. } => {
            "check whether the records are stored, and restart with a new producer id"
        }
        Rejection::TransactionUnknown { .. } | Rejection::TransactionEnded { .. } => {
            "write the records in a new transaction"
        }
        Rejection::OutsideTransaction { .. } => "commit or abort the transaction first",
        Rejection::EarlierTransactionOpen { .. } | Rejection::TransactionsFull => "retry later",
        Rejection::UnexpectedOffset { .. } => "read the new records, and decide again",
        Rejection::NothingToCompact => "write records first",
        Rejection::TrimBeyondEnd { .. } => {
            "use an offset between the log start offset and the high watermark"
        }
    };
    let error = ApiError::new(rejection.code(), format!("{rejection}: {advice}"));
    match rejection {
        Rejection::TransactionUnknown { .. }
        | Rejection::TransactionEnded { .. }
        | Rejection::OutsideTransaction { .. } => {
            error.with_reason(ErrorReason::InvalidTransactionState)
        }
        Rejection::EarlierTransactionOpen { .. } => {
            error.with_reason(ErrorReason::ConcurrentTransactions)
        }
        Rejection::MessageIdsFull => error.with_reason(ErrorReason::MessageIdsFull),
        Rejection::ProducersFull => error.with_reason(ErrorReason::ProducersFull),
        Rejection::UnexpectedOffset { log_start, end, .. } => error
            .with_reason(ErrorReason::UnexpectedOffset)
            .with_offsets(OffsetRange {
                log_start,
                high_watermark: end,
            }),
        _ => error,
    }
}

pub(crate) fn from_plan(error: &PlanError) -> ApiError {
    ApiError::new(error.code(), error.to_string())
}

pub(crate) fn from_metadata_rejection(rejection: &MetadataRejection) -> ApiError {
    let advice = match rejection {
        // The message already names the invalid key or value.
        MetadataRejection::ConfigInvalid(error) => {
            return ApiError::new(rejection.code(), error.to_string());
        }
        MetadataRejection::Subjects(rejection) => return from_subject_rejection(rejection),
        MetadataRejection::PartitionQuota { .. } => {
            let message =
                format!("{rejection}: delete topics, or ask an administrator to raise the quota");
            return ApiError::new(rejection.code(), message)
                .with_exceeded_quota(QuotaKind::Partitions, None);
        }
        MetadataRejection::TooManyQuotas { .. } => "replace some with a default such as token:*",
        MetadataRejection::NotEmpty { .. } => "empty it, or restore single topics",
        MetadataRejection::RestoreInvalid { .. } => "check the arguments of `flotilla restore`",
        MetadataRejection::Restoring { .. } => "wait, or run `flotilla restore --cancel`",
        MetadataRejection::IdsExhausted => "start a new cluster",
        MetadataRejection::InvalidPartitionCount { .. } => "use a number in that range",
        MetadataRejection::InvalidProducerIdCount => "request at least one",
        MetadataRejection::InvalidMove { .. } => {
            "check the current placement, and repeat the change"
        }
        MetadataRejection::InvalidReplicationFactor { .. } => "use a number in that range",
        MetadataRejection::KeyExists { .. } => "use another name, or delete the existing key first",
        MetadataRejection::KeyChanged { .. } => "look at `flotilla key list` before you try again",
        MetadataRejection::KeyIdTaken { .. } => "retry the request to get a new id",
        MetadataRejection::NodeRemoved { .. } => {
            "start the machine with an empty data directory and a new node id"
        }
        MetadataRejection::ReleaseTooOld { .. } => {
            "start the node with the same release as the other nodes"
        }
        MetadataRejection::NotEnoughNodes { .. } => {
            "start more nodes, add spare nodes with `flotilla cluster add-node`, or use a smaller \
             replication factor"
        }
        MetadataRejection::NodeFull { .. } => {
            "start more nodes, use fewer partitions, or delete unused topics, such as the dead-letter topics (NAME_errors) of \
             deleted subscriptions"
        }
        MetadataRejection::OtherPast { .. } => {
            "the data directory was wiped or is an old copy: to rebuild the node from the others, create the \
             file restored.signal in this directory, and start the node again"
        }
        MetadataRejection::SchemasTooLarge { .. } => {
            "delete unused topics, or delete subjects permanently"
        }
        MetadataRejection::TooManyAccessRules { .. } => "combine rules by using * or a scope",
        MetadataRejection::TooManyGroupSettings => "reset those of unused groups",
        MetadataRejection::TooManyKeys => "delete unused keys",
        MetadataRejection::TooManySchemas { .. } => {
            "upgrade all nodes, or continue in a new topic with the schema registry, whose versions can be deleted"
        }
        MetadataRejection::TopicProtected { .. } => {
            "set the topic's `protected` key to false first"
        }
        MetadataRejection::PlacementChanged { .. }
        | MetadataRejection::SchemaChanged { .. }
        | MetadataRejection::WorkChanged { .. }
        | MetadataRejection::TransactionInterrupted
        | MetadataRejection::TopicsChanged { .. } => "look at it again, and repeat the change",
        MetadataRejection::TopicExists { .. } => "choose another name, or delete that topic first",
        MetadataRejection::UnknownKey { .. } => "look which keys there are",
        MetadataRejection::UnknownNode { .. } => "`cluster status` shows which there are",
        MetadataRejection::UnknownWork { id } => match id.kind {
            WorkKind::Connector => "`connector list` shows the connectors",
            WorkKind::Subscription => "`subscription list` shows the subscriptions",
        },
        MetadataRejection::WorkExists { .. } => "choose another name, or delete that one first",
        MetadataRejection::TooManyWorkRequests { .. } => "wait until some are carried out",
        MetadataRejection::TooMuchWork => "delete those that are not used",
        MetadataRejection::WorkConfigTooLarge { .. } => "shorten it",
        MetadataRejection::UnknownTopic { .. } => "`topic list` shows what there is",
    };
    ApiError::new(rejection.code(), format!("{rejection}: {advice}"))
}

pub(crate) fn from_read(error: ReadError) -> ApiError {
    match error {
        ReadError::OutOfRange {
            log_start,
            high_watermark,
            ..
        } => {
            let message = format!("{error}: use an offset in this range, `earliest` or `latest`");
            let range = OffsetRange {
                log_start,
                high_watermark,
            };
            ApiError::new(ErrorCode::OffsetOutOfRange, message).with_offsets(range)
        }
        ReadError::Damaged(_) => replica_damaged(),
        ReadError::Unreadable(_) | ReadError::NoCopy(CopyError { lost: Some(_), .. }) => {
            ApiError::new(ErrorCode::CorruptData, error.to_string())
        }
        ReadError::Archive(_) | ReadError::NoCopy(_) => {
            ApiError::new(ErrorCode::CorruptData, error.to_string())
                .with_reason(ErrorReason::ArchiveUnavailable)
        }
        ReadError::Incomplete => replica_moved(),
        ReadError::Storage(source) => {
            // Logged as an error because an operator must act: the disk of this node does not return the data
            // that was written.
            tracing::error!(error = %source, "cannot read a partition's log");
            ApiError::new(
                ErrorCode::CorruptData,
                "this node cannot read its copy of the log: read from another replica",
            )
        }
    }
}

/// The request names the id of a different topic with the same name.
pub(crate) fn another_topic(name: &TopicName, meant: TopicId, found: TopicId) -> ApiError {
    ApiError::new(
        ErrorCode::UnknownTopic,
        format!(
            "topic {name} has the id {found}, not {meant}: it may have been deleted and created again"
        ),
    )
}

pub(crate) fn metadata_lags() -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "this node has not received the latest metadata yet: retry the request",
    )
}

pub(crate) const TOO_MANY_GROUPS_ADVICE: &str = "delete unused groups, lower broker.group_expiry_ms, or set \
    broker.group_expiry_policy to unconditional, which also lets groups with unread records expire";

pub(crate) fn from_group_rejection(rejection: &GroupRejection) -> ApiError {
    let advice = match rejection {
        GroupRejection::CoordinatorFull { .. } => TOO_MANY_GROUPS_ADVICE,
        GroupRejection::GroupFull { .. } => "use several groups",
        GroupRejection::KafkaMembers { .. } => {
            "stop them, and the group continues at their offsets"
        }
        GroupRejection::GroupNotEmpty { .. } => "stop its members first",
        GroupRejection::UnknownGroup { .. } => {
            "a group is created by its first member or offset commit"
        }
        GroupRejection::UnknownMember { .. } => "join again, and continue at the committed offsets",
    };
    ApiError::new(rejection.code(), format!("{rejection}: {advice}"))
}

pub(crate) fn from_job_rejection(rejection: &JobRejection) -> ApiError {
    let advice = match rejection {
        JobRejection::CoordinatorFull { .. } => "release unused jobs",
        JobRejection::JobHeld { .. } => "wait until the owner releases it or its session times out",
    };
    ApiError::new(rejection.code(), format!("{rejection}: {advice}"))
}

pub(crate) fn stale_token(job: &JobName, token: FencingToken) -> ApiError {
    let message = format!(
        "the ownership of job {job} with token {token} has ended: stop the work, and acquire the job again"
    );
    ApiError::new(ErrorCode::StaleToken, message)
}

pub(crate) fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidArgument, message)
}

pub(crate) fn unknown_group(group: &GroupId) -> ApiError {
    from_group_rejection(&GroupRejection::UnknownGroup {
        group: group.clone(),
    })
}

pub(crate) fn unknown_member(group: &GroupId, member: &MemberId) -> ApiError {
    from_group_rejection(&GroupRejection::UnknownMember {
        group: group.clone(),
        member: member.clone(),
    })
}

pub(crate) fn disk_full(node: NodeId) -> ApiError {
    ApiError::new(
        ErrorCode::DiskFull,
        format!(
            "the disk of node {node} is too full to accept records: \
             free disk space, reduce the retention of topics, or retry after old records have been deleted"
        ),
    )
}

pub(crate) fn journal_full(node: NodeId) -> ApiError {
    ApiError::new(
        ErrorCode::Overloaded,
        format!(
            "node {node} receives records faster than it can store them: retry later, or \
             distribute the partitions among more nodes"
        ),
    )
}

/// The replica on this node cannot be used. The other replicas are available.
pub(crate) fn replica_damaged() -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "this node's replica is damaged and is being rebuilt: retry the request on another node",
    )
}

/// The partition was moved to other nodes.
pub(crate) fn replica_moved() -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "this node no longer has a replica of the partition: retry the request on another node",
    )
}

/// The replica was closed and opened again, so the read cannot continue.
pub(crate) fn replica_reopened() -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "this node has reopened its replica of the partition: continue at the last offset",
    )
}

pub(crate) fn only_replica_damaged(name: &TopicName, index: PartitionIndex) -> ApiError {
    let message = format!(
        "this node's replica of partition {index} of topic {name} is damaged, and no other replica \
         is reachable: start the other nodes that have a replica. If there are none, see \"Damaged replicas\" in the runbooks"
    );
    ApiError::new(ErrorCode::LeaderNotAvailable, message)
}

pub(crate) fn unknown_topic(name: &TopicName) -> ApiError {
    let message = format!("there is no topic {name}: create it first");
    ApiError::new(ErrorCode::UnknownTopic, message)
}

pub(crate) fn unknown_partition(
    name: &TopicName,
    index: PartitionIndex,
    partition_count: u32,
) -> ApiError {
    let message = format!(
        "topic {name} has no partition {index}: it has {partition_count} partitions, numbered from 0"
    );
    ApiError::new(ErrorCode::UnknownPartition, message)
}

pub(crate) fn no_leader(name: &TopicName, index: PartitionIndex) -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        format!(
            "partition {index} of topic {name} has no leader that this node can reach: \
             retry when a majority of its replicas is available"
        ),
    )
}

#[cfg(test)]
mod tests {
    use flotilla_config::TopicConfigError;
    use flotilla_raft::Leadership;
    use flotilla_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, RaftGroupId, Sequence};

    use super::*;

    const GROUP: RaftGroupId = RaftGroupId::new(3);

    fn append_errors() -> Vec<(AppendError, ErrorCode)> {
        let producer = ProducerId::new(7);
        let leadership = Leadership {
            leader: None,
            epoch: LeaderEpoch::new(1),
        };
        let proposals = [
            (
                ProposeError::NotLeader {
                    group: GROUP,
                    leadership,
                },
                ErrorCode::NotLeader,
            ),
            (
                ProposeError::Unsettled { group: GROUP },
                ErrorCode::LeaderNotAvailable,
            ),
            (
                ProposeError::ResultUnknown { group: GROUP },
                ErrorCode::ResultUnknown,
            ),
            (
                ProposeError::Stopped { group: GROUP },
                ErrorCode::ResultUnknown,
            ),
        ];
        let rejections = [
            (
                Rejection::OffsetMismatch {
                    expected: Offset::ZERO,
                },
                ErrorCode::LeaderNotAvailable,
            ),
            (
                Rejection::OutOfOrderSequence {
                    producer,
                    expected: Sequence::new(1),
                    found: Sequence::new(2),
                },
                ErrorCode::OutOfOrderSequence,
            ),
            (
                Rejection::ProducerFenced {
                    producer,
                    current: ProducerEpoch::new(2),
                    found: ProducerEpoch::new(1),
                },
                ErrorCode::ProducerFenced,
            ),
            (
                Rejection::UnknownProducer {
                    producer,
                    found: Sequence::new(2),
                },
                ErrorCode::UnknownProducer,
            ),
            (
                Rejection::TrimBeyondEnd {
                    next_offset: Offset::ZERO,
                },
                ErrorCode::OffsetOutOfRange,
            ),
        ];
        let proposals = proposals.map(|(error, code)| (AppendError::from(error), code));
        let rejections = rejections.map(|(error, code)| (AppendError::from(error), code));
        proposals.into_iter().chain(rejections).collect()
    }

    #[test]
    fn append_errors_have_code_and_advice() {
        for (error, code) in append_errors() {
            let api_error = from_append(&error);
            assert_eq!(api_error.code, code, "{error:?}");
            assert!(api_error.message.len() > error.to_string().len() + 2);
            if matches!(
                error,
                AppendError::Rejected(Rejection::ProducerFenced { .. })
            ) {
                assert!(api_error.message.contains("timed out"));
            }
        }
    }

    #[test]
    fn only_definite_append_errors_are_retried() {
        for (error, _) in append_errors() {
            let code = from_append(&error).code;
            if may_go_elsewhere(&error) {
                assert!(code.is_definite() && code.is_retryable(), "{error:?}");
            } else {
                assert!(!code.is_definite() || !code.is_retryable(), "{error:?}");
            }
        }
    }

    #[test]
    fn invalid_configuration_error_names_the_key() {
        let error = TopicConfigError::UnknownKey {
            key: "retention".to_owned(),
        };
        let rejection = MetadataRejection::ConfigInvalid(error.clone());
        let api_error = from_metadata_rejection(&rejection);
        assert_eq!(api_error.code, ErrorCode::ConfigInvalid);
        assert_eq!(api_error.message, error.to_string());
    }

    #[test]
    fn an_offset_out_of_range_comes_with_the_range() {
        let error = from_read(ReadError::OutOfRange {
            offset: Offset::new(9),
            log_start: Offset::new(2),
            high_watermark: Offset::new(5),
        });
        assert_eq!(error.code, ErrorCode::OffsetOutOfRange);
        let range = error.offsets().unwrap();
        assert_eq!((range.log_start.get(), range.high_watermark.get()), (2, 5));
    }
}
