//! Causes of errors that have no code of their own.

/// The exact cause of an error whose code is only the nearest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorReason {
    /// With `UnknownInstance`: every instance that could handle the request is unhealthy.
    NoHealthyInstance,
    /// With `RecordInvalid`: the timestamp of a record is further from the current time than its topic allows.
    TimestampOutOfRange,
    /// With `ConfigInvalid`: some nodes run a release without transactions.
    TransactionsUnsupported,
    /// With `Overloaded`: the previous transaction of the producer is still ending.
    ConcurrentTransactions,
    /// With `InvalidArgument`: the request does not fit the state of the producer's transaction.
    InvalidTransactionState,
    /// With `InvalidArgument`: the partition or group is not part of an open transaction.
    NotInTransaction,
    /// With `ProducerFenced` or `UnknownProducer`: the transactional id is unknown, or has another producer id.
    UnknownTransactionalId,
    /// With `VersionConflict`: the partition does not end at the offset that a conditional append expects.
    UnexpectedOffset,
    /// With `PermissionDenied`: the caller may write to the topic, but not with this transactional id.
    TransactionDenied,
    /// With `PermissionDenied`: no access rule can allow this call.
    AdministratorOnly,
    /// With `CorruptData` or `ConfigInvalid`: the request needs the archive, which is not set, is out of reach, is in use by
    /// another cluster, or has lost an object.
    ArchiveUnavailable,
    /// With `ClusterMismatch`: an address that a cluster advertises leads to a node of another one.
    WrongAdvertisedAddress,
    /// With `ConfigInvalid`: another cluster has taken over from this one or is about to, so this one can only be read.
    ClusterRetired,
    /// With `ConfigInvalid`: the cluster is a standby that has not been promoted.
    ClusterStandby,
    /// With `Overloaded`: too many calls wait for the messages of a queue. The client does not retry, which would add to them.
    TooManyReceivers,
    /// With `UnknownSchema`: the registry has no such subject.
    SubjectNotFound,
    /// With `UnknownSchema`: the subject has no such version.
    VersionNotFound,
    /// With `UnknownSchema`: the registry has no schema with this id, or the subject does not have this schema.
    SchemaNotFound,
    /// With `UnknownSchema`: the subject is already softly deleted.
    SubjectSoftDeleted,
    /// With `UnknownSchema`: the subject must be deleted softly before it is deleted permanently.
    SubjectNotSoftDeleted,
    /// With `UnknownSchema`: the version is already softly deleted.
    VersionSoftDeleted,
    /// With `UnknownSchema`: the version must be deleted softly before it is deleted permanently.
    VersionNotSoftDeleted,
    /// With `InvalidArgument`: the mode of the subject, its use or the meaning of an id forbids the change.
    NotPermittedForSubject,
    /// With `InvalidArgument`: another schema refers to the version that would be deleted.
    VersionReferenced,
    /// With `Overloaded`: the partition has no room for a new message id until older ones expire.
    MessageIdsFull,
    /// With `Overloaded`: the leader has no memory for a new producer until idle ones expire.
    ProducersFull,
}

impl ErrorReason {
    const ALL: &'static [Self] = &[
        Self::NoHealthyInstance,
        Self::TimestampOutOfRange,
        Self::TransactionsUnsupported,
        Self::ConcurrentTransactions,
        Self::InvalidTransactionState,
        Self::NotInTransaction,
        Self::UnknownTransactionalId,
        Self::UnexpectedOffset,
        Self::TransactionDenied,
        Self::AdministratorOnly,
        Self::ArchiveUnavailable,
        Self::WrongAdvertisedAddress,
        Self::ClusterRetired,
        Self::ClusterStandby,
        Self::TooManyReceivers,
        Self::SubjectNotFound,
        Self::VersionNotFound,
        Self::SchemaNotFound,
        Self::SubjectSoftDeleted,
        Self::SubjectNotSoftDeleted,
        Self::VersionSoftDeleted,
        Self::VersionNotSoftDeleted,
        Self::NotPermittedForSubject,
        Self::VersionReferenced,
        Self::MessageIdsFull,
        Self::ProducersFull,
    ];

    /// The reason as text, as sent and printed.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoHealthyInstance => "NO_HEALTHY_INSTANCE",
            Self::TimestampOutOfRange => "TIMESTAMP_OUT_OF_RANGE",
            Self::TransactionsUnsupported => "TRANSACTIONS_UNSUPPORTED",
            Self::ConcurrentTransactions => "CONCURRENT_TRANSACTIONS",
            Self::InvalidTransactionState => "INVALID_TRANSACTION_STATE",
            Self::NotInTransaction => "NOT_IN_TRANSACTION",
            Self::UnknownTransactionalId => "UNKNOWN_TRANSACTIONAL_ID",
            Self::UnexpectedOffset => "UNEXPECTED_OFFSET",
            Self::TransactionDenied => "TRANSACTION_DENIED",
            Self::AdministratorOnly => "ADMINISTRATOR_ONLY",
            Self::ArchiveUnavailable => "ARCHIVE_UNAVAILABLE",
            Self::WrongAdvertisedAddress => "WRONG_ADVERTISED_ADDRESS",
            Self::ClusterRetired => "CLUSTER_RETIRED",
            Self::ClusterStandby => "CLUSTER_STANDBY",
            Self::TooManyReceivers => "TOO_MANY_RECEIVERS",
            Self::SubjectNotFound => "SUBJECT_NOT_FOUND",
            Self::VersionNotFound => "VERSION_NOT_FOUND",
            Self::SchemaNotFound => "SCHEMA_NOT_FOUND",
            Self::SubjectSoftDeleted => "SUBJECT_SOFT_DELETED",
            Self::SubjectNotSoftDeleted => "SUBJECT_NOT_SOFT_DELETED",
            Self::VersionSoftDeleted => "VERSION_SOFT_DELETED",
            Self::VersionNotSoftDeleted => "VERSION_NOT_SOFT_DELETED",
            Self::NotPermittedForSubject => "NOT_PERMITTED_FOR_SUBJECT",
            Self::VersionReferenced => "VERSION_REFERENCED",
            Self::MessageIdsFull => "MESSAGE_IDS_FULL",
            Self::ProducersFull => "PRODUCERS_FULL",
        }
    }

    /// `None` for a reason of a later release.
    pub(super) fn parse(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|one| one.as_str() == text)
    }
}
