//! Kafka's error codes for ours.

use flotilla_client::{ClientError, ErrorCode, ErrorReason, QuotaKind};

/// An error code of Kafka's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KafkaError(pub(crate) i16);

impl KafkaError {
    pub(crate) const UNKNOWN_SERVER_ERROR: Self = Self(-1);
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const OFFSET_OUT_OF_RANGE: Self = Self(1);
    pub(crate) const CORRUPT_MESSAGE: Self = Self(2);
    pub(crate) const UNKNOWN_TOPIC_OR_PARTITION: Self = Self(3);
    pub(crate) const LEADER_NOT_AVAILABLE: Self = Self(5);
    pub(crate) const NOT_LEADER_OR_FOLLOWER: Self = Self(6);
    pub(crate) const REQUEST_TIMED_OUT: Self = Self(7);
    pub(crate) const MESSAGE_TOO_LARGE: Self = Self(10);
    pub(crate) const OFFSET_METADATA_TOO_LARGE: Self = Self(12);
    pub(crate) const COORDINATOR_NOT_AVAILABLE: Self = Self(15);
    pub(crate) const NOT_COORDINATOR: Self = Self(16);
    pub(crate) const INVALID_TOPIC: Self = Self(17);
    pub(crate) const NOT_ENOUGH_REPLICAS: Self = Self(19);
    pub(crate) const INVALID_REQUIRED_ACKS: Self = Self(21);
    pub(crate) const ILLEGAL_GENERATION: Self = Self(22);
    pub(crate) const INCONSISTENT_GROUP_PROTOCOL: Self = Self(23);
    pub(crate) const INVALID_GROUP_ID: Self = Self(24);
    pub(crate) const UNKNOWN_MEMBER_ID: Self = Self(25);
    pub(crate) const INVALID_SESSION_TIMEOUT: Self = Self(26);
    pub(crate) const TOPIC_AUTHORIZATION_FAILED: Self = Self(29);
    pub(crate) const GROUP_AUTHORIZATION_FAILED: Self = Self(30);
    pub(crate) const CLUSTER_AUTHORIZATION_FAILED: Self = Self(31);
    pub(crate) const INVALID_TIMESTAMP: Self = Self(32);
    pub(crate) const UNSUPPORTED_SASL_MECHANISM: Self = Self(33);
    pub(crate) const UNSUPPORTED_VERSION: Self = Self(35);
    pub(crate) const TOPIC_ALREADY_EXISTS: Self = Self(36);
    pub(crate) const INVALID_PARTITIONS: Self = Self(37);
    pub(crate) const INVALID_REPLICATION_FACTOR: Self = Self(38);
    pub(crate) const INVALID_REPLICA_ASSIGNMENT: Self = Self(39);
    pub(crate) const INVALID_CONFIG: Self = Self(40);
    pub(crate) const INVALID_REQUEST: Self = Self(42);
    pub(crate) const UNSUPPORTED_FOR_MESSAGE_FORMAT: Self = Self(43);
    pub(crate) const POLICY_VIOLATION: Self = Self(44);
    pub(crate) const OUT_OF_ORDER_SEQUENCE_NUMBER: Self = Self(45);
    pub(crate) const INVALID_PRODUCER_EPOCH: Self = Self(47);
    pub(crate) const INVALID_TXN_STATE: Self = Self(48);
    pub(crate) const INVALID_PRODUCER_ID_MAPPING: Self = Self(49);
    pub(crate) const CONCURRENT_TRANSACTIONS: Self = Self(51);
    pub(crate) const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: Self = Self(53);
    pub(crate) const OPERATION_NOT_ATTEMPTED: Self = Self(55);
    pub(crate) const KAFKA_STORAGE_ERROR: Self = Self(56);
    pub(crate) const LOG_DIR_NOT_FOUND: Self = Self(57);
    pub(crate) const SASL_AUTHENTICATION_FAILED: Self = Self(58);
    pub(crate) const UNKNOWN_PRODUCER_ID: Self = Self(59);
    pub(crate) const NON_EMPTY_GROUP: Self = Self(68);
    pub(crate) const GROUP_ID_NOT_FOUND: Self = Self(69);
    pub(crate) const FETCH_SESSION_ID_NOT_FOUND: Self = Self(70);
    pub(crate) const INVALID_FETCH_SESSION_EPOCH: Self = Self(71);
    pub(crate) const FENCED_LEADER_EPOCH: Self = Self(74);
    pub(crate) const UNSUPPORTED_COMPRESSION_TYPE: Self = Self(76);
    pub(crate) const MEMBER_ID_REQUIRED: Self = Self(79);
    pub(crate) const PREFERRED_LEADER_NOT_AVAILABLE: Self = Self(80);
    pub(crate) const GROUP_MAX_SIZE_REACHED: Self = Self(81);
    pub(crate) const ELIGIBLE_LEADERS_NOT_AVAILABLE: Self = Self(83);
    pub(crate) const ELECTION_NOT_NEEDED: Self = Self(84);
    pub(crate) const NO_REASSIGNMENT_IN_PROGRESS: Self = Self(85);
    pub(crate) const GROUP_SUBSCRIBED_TO_TOPIC: Self = Self(86);
    pub(crate) const INVALID_RECORD: Self = Self(87);
    pub(crate) const UNSTABLE_OFFSET_COMMIT: Self = Self(88);
    pub(crate) const PRODUCER_FENCED: Self = Self(90);
    pub(crate) const RESOURCE_NOT_FOUND: Self = Self(91);
    pub(crate) const DUPLICATE_RESOURCE: Self = Self(92);
    pub(crate) const UNACCEPTABLE_CREDENTIAL: Self = Self(93);
    pub(crate) const INVALID_UPDATE_VERSION: Self = Self(95);
    pub(crate) const UNKNOWN_TOPIC_ID: Self = Self(100);
    pub(crate) const REBOOTSTRAP_REQUIRED: Self = Self(129);
    pub(crate) const FETCH_SESSION_TOPIC_ID_ERROR: Self = Self(106);
    pub(crate) const FENCED_MEMBER_EPOCH: Self = Self(110);
    pub(crate) const UNRELEASED_INSTANCE_ID: Self = Self(111);
    pub(crate) const UNSUPPORTED_ASSIGNOR: Self = Self(112);
    pub(crate) const MISMATCHED_ENDPOINT_TYPE: Self = Self(114);
    pub(crate) const UNSUPPORTED_ENDPOINT_TYPE: Self = Self(115);
    pub(crate) const TRANSACTION_ABORTABLE: Self = Self(120);
    pub(crate) const INVALID_RECORD_STATE: Self = Self(121);
    pub(crate) const SHARE_SESSION_NOT_FOUND: Self = Self(122);
    pub(crate) const INVALID_SHARE_SESSION_EPOCH: Self = Self(123);
    pub(crate) const INVALID_REGULAR_EXPRESSION: Self = Self(128);

    pub(crate) fn of(error: &ClientError) -> Self {
        match error.exceeded_quota() {
            Some(QuotaKind::Partitions) => Self::POLICY_VIOLATION,
            _ if error.reason() == Some(ErrorReason::TimestampOutOfRange) => {
                Self::INVALID_TIMESTAMP
            }
            _ => Self::from(error.code()),
        }
    }

    /// For a request about a group.
    pub(crate) fn of_group(error: &ClientError) -> Self {
        match error.code() {
            ErrorCode::PermissionDenied | ErrorCode::Unauthenticated => {
                Self::GROUP_AUTHORIZATION_FAILED
            }
            ErrorCode::InvalidGroupId => Self::INVALID_GROUP_ID,
            ErrorCode::UnknownGroup => Self::GROUP_ID_NOT_FOUND,
            ErrorCode::GroupNotEmpty => Self::NON_EMPTY_GROUP,
            // Every client then looks for the coordinator, and repeats its request.
            code if code.is_retryable() => Self::NOT_COORDINATOR,
            code => Self::from(code),
        }
    }

    /// For a request about a transaction.
    pub(crate) fn of_transaction(error: &ClientError) -> Self {
        // This is the only error at which all clients give up at once.
        if error.reason() == Some(ErrorReason::TransactionsUnsupported) {
            return Self::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        }
        match error.code() {
            ErrorCode::PermissionDenied | ErrorCode::Unauthenticated => {
                Self::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
            }
            ErrorCode::InvalidGroupId => Self::INVALID_GROUP_ID,
            // Every client repeats its request. librdkafka would take other codes for a commit that has failed.
            code if code.is_retryable() || !error.is_definite() => Self::COORDINATOR_NOT_AVAILABLE,
            code => Self::from(code),
        }
    }

    /// For a partition that is read. Java's consumer ends at codes that Kafka does not use there.
    pub(crate) fn of_read(error: &ClientError) -> Self {
        match Self::of(error) {
            Self::LEADER_NOT_AVAILABLE | Self::REQUEST_TIMED_OUT => Self::NOT_LEADER_OR_FOLLOWER,
            // The node closes the connection at a later request, and the next sign-in gets the reason.
            Self::SASL_AUTHENTICATION_FAILED if error.code().is_retryable() => {
                Self::NOT_LEADER_OR_FOLLOWER
            }
            Self::SASL_AUTHENTICATION_FAILED => Self::TOPIC_AUTHORIZATION_FAILED,
            known @ (Self::OFFSET_OUT_OF_RANGE
            | Self::UNKNOWN_TOPIC_OR_PARTITION
            | Self::NOT_LEADER_OR_FOLLOWER
            | Self::TOPIC_AUTHORIZATION_FAILED
            | Self::KAFKA_STORAGE_ERROR) => known,
            _ => Self::UNKNOWN_SERVER_ERROR,
        }
    }
}

impl From<ErrorCode> for KafkaError {
    fn from(code: ErrorCode) -> Self {
        match code {
            ErrorCode::OffsetOutOfRange => Self::OFFSET_OUT_OF_RANGE,
            ErrorCode::ChecksumMismatch => Self::CORRUPT_MESSAGE,
            ErrorCode::UnknownTopic | ErrorCode::UnknownPartition => {
                Self::UNKNOWN_TOPIC_OR_PARTITION
            }
            ErrorCode::LeaderNotAvailable => Self::LEADER_NOT_AVAILABLE,
            // The clients then ask for the new leader.
            ErrorCode::NotLeader | ErrorCode::ShuttingDown => Self::NOT_LEADER_OR_FOLLOWER,
            ErrorCode::Timeout | ErrorCode::ResultUnknown | ErrorCode::Overloaded => {
                Self::REQUEST_TIMED_OUT
            }
            ErrorCode::BatchTooLarge => Self::MESSAGE_TOO_LARGE,
            ErrorCode::InvalidTopicName => Self::INVALID_TOPIC,
            ErrorCode::PermissionDenied => Self::TOPIC_AUTHORIZATION_FAILED,
            ErrorCode::Unauthenticated | ErrorCode::IdentityUnavailable => {
                Self::SASL_AUTHENTICATION_FAILED
            }
            ErrorCode::TopicExists => Self::TOPIC_ALREADY_EXISTS,
            ErrorCode::NotEnoughNodes => Self::INVALID_REPLICATION_FACTOR,
            ErrorCode::ConfigInvalid => Self::INVALID_CONFIG,
            ErrorCode::InvalidArgument => Self::INVALID_REQUEST,
            ErrorCode::GroupFull => Self::GROUP_MAX_SIZE_REACHED,
            ErrorCode::TopicProtected => Self::POLICY_VIOLATION,
            ErrorCode::OutOfOrderSequence => Self::OUT_OF_ORDER_SEQUENCE_NUMBER,
            ErrorCode::ProducerFenced => Self::INVALID_PRODUCER_EPOCH,
            ErrorCode::UnknownProducer => Self::UNKNOWN_PRODUCER_ID,
            ErrorCode::UnknownCodec => Self::UNSUPPORTED_COMPRESSION_TYPE,
            ErrorCode::BatchMalformed | ErrorCode::RecordInvalid => Self::INVALID_RECORD,
            ErrorCode::DiskFull | ErrorCode::CorruptData => Self::KAFKA_STORAGE_ERROR,
            _ => Self::UNKNOWN_SERVER_ERROR,
        }
    }
}
