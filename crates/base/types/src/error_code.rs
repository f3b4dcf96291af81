//! The stable error codes: one table for gRPC, HTTP, the text protocol, the CLI and the clients.

use std::fmt;

macro_rules! error_codes {
    ($($(#[$doc:meta])* $variant:ident = $text:literal, retry: $retry:literal, definite: $definite:literal;)*) => {
        /// The kind of an error. The meaning of a code never changes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ErrorCode {
            $($(#[$doc])* $variant,)*
        }

        impl ErrorCode {
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// The code as text, as sent and printed.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)* }
            }

            /// Whether the same request may succeed when it is sent again later, without any other change.
            pub const fn is_retryable(self) -> bool {
                match self { $(Self::$variant => $retry,)* }
            }

            /// Whether the request was definitely not applied. If false, it may have been applied.
            pub const fn is_definite(self) -> bool {
                match self { $(Self::$variant => $definite,)* }
            }

            pub fn parse(text: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|code| code.as_str() == text)
            }
        }
    };
}

error_codes! {
    /// The record batch cannot be parsed: its length, magic, record count or another field is invalid.
    BatchMalformed = "BATCH_MALFORMED", retry: false, definite: true;
    /// The record batch or a record is larger than the topic allows.
    BatchTooLarge = "BATCH_TOO_LARGE", retry: false, definite: true;
    /// The checksum of the record batch does not match its content.
    ChecksumMismatch = "CHECKSUM_MISMATCH", retry: false, definite: true;
    /// The request is for a different cluster than the one that the node belongs to.
    ClusterMismatch = "CLUSTER_MISMATCH", retry: false, definite: true;
    /// The topic configuration has an unknown key or a value that is out of range.
    ConfigInvalid = "CONFIG_INVALID", retry: false, definite: true;
    /// A connector of this name exists.
    ConnectorExists = "CONNECTOR_EXISTS", retry: false, definite: true;
    /// The coordinator has reached its maximum number of jobs, services or instances.
    CoordinatorFull = "COORDINATOR_FULL", retry: false, definite: true;
    /// Data on disk does not match its checksum, and is therefore not returned.
    CorruptData = "CORRUPT_DATA", retry: true, definite: true;
    /// The disk is too full to accept more records.
    DiskFull = "DISK_FULL", retry: true, definite: true;
    /// The consumer group or its coordinator has reached its limit.
    GroupFull = "GROUP_FULL", retry: false, definite: true;
    /// The consumer group has members, and the operation requires an empty group.
    GroupNotEmpty = "GROUP_NOT_EMPTY", retry: false, definite: true;
    /// The caller's credentials cannot be checked at the moment, because the issuer of its token is
    /// unreachable.
    IdentityUnavailable = "IDENTITY_UNAVAILABLE", retry: true, definite: true;
    /// The service has a live instance with this id, or it has instances and cannot be deleted.
    InstanceExists = "INSTANCE_EXISTS", retry: false, definite: true;
    /// The node failed with an internal error. The log of the node has the details.
    Internal = "INTERNAL", retry: false, definite: false;
    /// A field of the request is missing or out of range.
    InvalidArgument = "INVALID_ARGUMENT", retry: false, definite: true;
    /// The consumer group id is empty, too long or contains a character that is not allowed.
    InvalidGroupId = "INVALID_GROUP_ID", retry: false, definite: true;
    /// The job name is empty, too long or contains a character that is not allowed.
    InvalidJobName = "INVALID_JOB_NAME", retry: false, definite: true;
    /// The topic name is empty, too long or contains a character that is not allowed.
    InvalidTopicName = "INVALID_TOPIC_NAME", retry: false, definite: true;
    /// Another process owns the job.
    JobHeld = "JOB_HELD", retry: true, definite: true;
    /// A key with this name already exists.
    KeyExists = "KEY_EXISTS", retry: false, definite: true;
    /// The partition or the cluster currently has no leader.
    LeaderNotAvailable = "LEADER_NOT_AVAILABLE", retry: true, definite: true;
    /// The cluster has fewer nodes than the replication factor requires.
    NotEnoughNodes = "NOT_ENOUGH_NODES", retry: false, definite: true;
    /// This node does not lead the partition, and the client has disabled forwarding.
    NotLeader = "NOT_LEADER", retry: true, definite: true;
    /// The offset is below the log start offset or above the high watermark.
    OffsetOutOfRange = "OFFSET_OUT_OF_RANGE", retry: false, definite: true;
    /// A batch arrived before an earlier batch of the same producer.
    OutOfOrderSequence = "OUT_OF_ORDER_SEQUENCE", retry: false, definite: true;
    /// The node has reached its limit of requests in progress.
    Overloaded = "OVERLOADED", retry: true, definite: true;
    /// No access rule allows this operation for the caller.
    PermissionDenied = "PERMISSION_DENIED", retry: false, definite: true;
    /// A newer instance of the producer has fenced this one.
    ProducerFenced = "PRODUCER_FENCED", retry: false, definite: true;
    /// A record does not match the schema of its topic.
    RecordInvalid = "RECORD_INVALID", retry: false, definite: true;
    /// The leader changed or a connection broke before the outcome was known.
    ResultUnknown = "RESULT_UNKNOWN", retry: true, definite: false;
    /// The new schema is not compatible with the latest version, as the topic's `schema_compatibility`
    /// requires.
    SchemaIncompatible = "SCHEMA_INCOMPATIBLE", retry: false, definite: true;
    /// The text is not a JSON Schema that a topic can use.
    SchemaInvalid = "SCHEMA_INVALID", retry: false, definite: true;
    /// The topic is public and has no schema yet, so it accepts no records.
    SchemaRequired = "SCHEMA_REQUIRED", retry: false, definite: true;
    /// The node is shutting down.
    ShuttingDown = "SHUTTING_DOWN", retry: true, definite: true;
    /// The member does not hold the partition in this generation. The partition may have been reassigned.
    StaleGeneration = "STALE_GENERATION", retry: false, definite: true;
    /// The caller no longer owns the job: its ownership has ended, or another process owns the job.
    StaleToken = "STALE_TOKEN", retry: false, definite: true;
    /// A subscription of this name exists.
    SubscriptionExists = "SUBSCRIPTION_EXISTS", retry: false, definite: true;
    /// The time limit passed before a majority answered. The write may still happen.
    Timeout = "TIMEOUT", retry: true, definite: false;
    /// A topic with this name already exists.
    TopicExists = "TOPIC_EXISTS", retry: false, definite: true;
    /// The topic is protected against deletion.
    TopicProtected = "TOPIC_PROTECTED", retry: false, definite: true;
    /// The caller is not authenticated.
    Unauthenticated = "UNAUTHENTICATED", retry: false, definite: true;
    /// The compression codec is not one of none, gzip, snappy, lz4 and zstd.
    UnknownCodec = "UNKNOWN_CODEC", retry: false, definite: true;
    /// There is no connector of this name.
    UnknownConnector = "UNKNOWN_CONNECTOR", retry: false, definite: true;
    /// There is no consumer group with this id.
    UnknownGroup = "UNKNOWN_GROUP", retry: false, definite: true;
    /// The instance of the service is not registered: its lease has ended.
    UnknownInstance = "UNKNOWN_INSTANCE", retry: false, definite: true;
    /// There is no key with this name.
    UnknownKey = "UNKNOWN_KEY", retry: false, definite: true;
    /// The consumer group has no such member: it has left, or its session has timed out.
    UnknownMember = "UNKNOWN_MEMBER", retry: false, definite: true;
    /// There is no node with this id.
    UnknownNode = "UNKNOWN_NODE", retry: false, definite: true;
    /// The topic has no partition with this index.
    UnknownPartition = "UNKNOWN_PARTITION", retry: false, definite: true;
    /// The partition has no state for this producer, and the batch is not the producer's first.
    UnknownProducer = "UNKNOWN_PRODUCER", retry: false, definite: true;
    /// There is no waiting scheduled message with this id: it was published or canceled, or never existed.
    UnknownScheduledMessage = "UNKNOWN_SCHEDULED_MESSAGE", retry: false, definite: true;
    /// The topic has no schema, or not this version of it.
    UnknownSchema = "UNKNOWN_SCHEMA", retry: false, definite: true;
    /// No service of this type was ever registered, or it was deleted.
    UnknownService = "UNKNOWN_SERVICE", retry: false, definite: true;
    /// There is no subscription of this name.
    UnknownSubscription = "UNKNOWN_SUBSCRIPTION", retry: false, definite: true;
    /// There is no topic of this name.
    UnknownTopic = "UNKNOWN_TOPIC", retry: false, definite: true;
    /// The object has changed since the caller read it, or the partition does not end at the expected offset.
    VersionConflict = "VERSION_CONFLICT", retry: false, definite: true;
}

impl ErrorCode {
    /// Whether the error is caused by the caller's identity, so that another node would return the same error.
    pub const fn concerns_the_caller(self) -> bool {
        matches!(self, Self::PermissionDenied | Self::Unauthenticated)
    }

    /// Whether such an error lasts until its cause is removed: a client that gives up
    /// reports it rather than the timeout.
    pub const fn needs_action(self) -> bool {
        matches!(self, Self::DiskFull | Self::IdentityUnavailable)
    }

    /// Whether the error can be caused by a single record of a batch while the other records are valid.
    pub const fn concerns_a_record(self) -> bool {
        matches!(
            self,
            Self::BatchMalformed
                | Self::BatchTooLarge
                | Self::InvalidArgument
                | Self::RecordInvalid
        )
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_alphabetical_and_unique() {
        let texts: Vec<_> = ErrorCode::ALL.iter().map(|code| code.as_str()).collect();
        let mut sorted = texts.clone();
        sorted.sort_unstable();
        sorted.dedup();
        assert_eq!(texts, sorted);
    }

    #[test]
    fn codes_round_trip() {
        for code in ErrorCode::ALL {
            assert_eq!(ErrorCode::parse(code.as_str()), Some(*code));
        }
        assert_eq!(ErrorCode::parse("nonsense"), None);
    }
}
