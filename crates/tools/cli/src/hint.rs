//! Hints after errors: one line for each error code that the user can act on.

use flotilla_client::ErrorReason;
use flotilla_types::ErrorCode;

pub(crate) const MISSING_MAJORITY: &str = "start the missing nodes, or repair the network between the nodes; `doctor` shows \
     what else can be done";

/// A node that waits for its cluster may not know which nodes are missing, and says so only in the text of its error.
pub(crate) fn about_starting_node(message: &str) -> Option<&'static str> {
    message
        .contains("a majority of the cluster")
        .then_some(MISSING_MAJORITY)
}

/// These errors have the codes of others, whose hints would mislead.
pub(crate) const fn of_reason(reason: ErrorReason) -> Option<&'static str> {
    match reason {
        ErrorReason::ClusterRetired => {
            Some("the reason is CLUSTER_RETIRED; `archive status` shows the role of this cluster")
        }
        ErrorReason::ClusterStandby => {
            Some("the reason is CLUSTER_STANDBY; `standby status` shows the state of this cluster")
        }
        ErrorReason::AdministratorOnly => Some("use the key of an administrator"),
        ErrorReason::MessageIdsFull | ErrorReason::ProducersFull => {
            Some("`doctor` shows the limit, and the topic that uses most of it")
        }
        ErrorReason::TooManyReceivers => Some("`subscription leases` shows the workers that wait"),
        ErrorReason::SubjectNotFound | ErrorReason::SchemaNotFound => {
            Some("`subject list --deleted` shows the subjects, `subject register` adds a schema")
        }
        ErrorReason::VersionNotFound => Some("`subject list SUBJECT --deleted` shows the versions"),
        ErrorReason::SubjectSoftDeleted | ErrorReason::VersionSoftDeleted => {
            Some("`subject delete --permanent` removes what is softly deleted")
        }
        ErrorReason::SubjectNotSoftDeleted | ErrorReason::VersionNotSoftDeleted => {
            Some("run `subject delete` without --permanent first")
        }
        ErrorReason::ArchiveUnavailable => Some("`archive status` shows the state of the archive"),
        _ => None,
    }
}

/// The hint for a connection that failed because of TLS. Only the text of the error identifies the cause.
pub(crate) fn about_encryption(message: &str) -> Option<&'static str> {
    const PATTERNS: [(&str, &str); 4] = [
        (
            "speaks TLS",
            "the nodes require TLS: give --ca-file with their certificate authorities, or --tls to trust those \
             of the operating system",
        ),
        (
            "invalid peer certificate",
            "give --ca-file with the certificate authorities of the nodes; the certificate of a node must also \
             contain the name in --bootstrap",
        ),
        (
            "corrupt message of type InvalidContentType",
            "the nodes may not use TLS: try without --tls, --ca-file and --certificate-file",
        ),
        (
            "fatal alert: CertificateRequired",
            "the nodes require a client certificate: give --certificate-file and --key-file",
        ),
    ];
    let found = PATTERNS.iter().find(|(words, _)| message.contains(words));
    found.map(|(_, hint)| *hint)
}

const INVALID_RECORD: &str = "`schema list TOPIC` shows the schema versions; for a topic with subjects, `produce --encode` encodes JSON";

pub(crate) const fn of(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::BatchTooLarge => Some(
            "`topic alter TOPIC --config max_record_bytes=BYTES` increases the limit, up to 8 MiB",
        ),
        ErrorCode::ClusterMismatch => {
            Some("all nodes in --bootstrap must belong to the same cluster; see `cluster status`")
        }
        ErrorCode::ConfigInvalid => Some(
            "`topic describe TOPIC` and `subscription describe NAME` show all configuration keys",
        ),
        ErrorCode::CorruptData => Some(
            "`doctor` shows the damage; if another replica is intact, give it the leadership with `cluster transfer-leader`",
        ),
        ErrorCode::DiskFull => Some(
            "free disk space: `topic delete-records TOPIC --before end` deletes records, and `topic alter TOPIC \
             --config retention_ms=86400000` shortens the retention",
        ),
        ErrorCode::GroupFull => Some("`group list` shows the groups, `group delete` deletes one"),
        ErrorCode::GroupNotEmpty => Some("stop its members first; `group describe` shows them"),
        ErrorCode::Internal => Some("see the log of the node for details"),
        ErrorCode::IdentityUnavailable => {
            Some("try again in a moment; the log of the node contains the reason")
        }
        ErrorCode::JobHeld => Some("`job list` shows the owner"),
        ErrorCode::LeaderNotAvailable | ErrorCode::NotLeader => {
            Some("try again in a moment; `cluster status` shows partitions without a leader")
        }
        ErrorCode::NotEnoughNodes => Some(
            "`cluster status` shows the available active nodes; `cluster add-node` adds a node",
        ),
        ErrorCode::OffsetOutOfRange => Some(
            "`topic describe` shows the available offsets; `consume --from start` begins with the \
             oldest available record",
        ),
        ErrorCode::Overloaded => {
            Some("try again at a lower rate; --rate limits the records per second")
        }
        ErrorCode::PermissionDenied => Some(
            "`acl test --as PRINCIPAL --publish TOPIC` shows the missing rule, `acl grant` adds it",
        ),
        ErrorCode::ProducerFenced => {
            Some("a newer producer with the same identity has replaced this one")
        }
        ErrorCode::RecordInvalid => Some(INVALID_RECORD),
        ErrorCode::ResultUnknown => {
            Some("the request may have been applied: check the result before you retry")
        }
        ErrorCode::SchemaIncompatible => Some(
            "`schema check TOPIC --file FILE` tests a schema without changing the topic; the topic \
             setting schema_compatibility defines the allowed changes. For a subject, use `subject check`",
        ),
        ErrorCode::SchemaRequired => Some("`schema create TOPIC --file FILE` creates a schema"),
        ErrorCode::ShuttingDown => Some("try again: another node will take over"),
        ErrorCode::Timeout => Some(
            "check that the cluster is running and that --bootstrap is correct; --timeout, or \
             --delivery-timeout for records, increases the time limit",
        ),
        ErrorCode::TopicExists => Some("--if-not-exists accepts an existing topic"),
        ErrorCode::TopicProtected => {
            Some("`topic alter TOPIC --config protected=false` removes the protection")
        }
        ErrorCode::Unauthenticated => Some(
            "give a token or API key with --token-file; `auth explain` shows which check failed",
        ),
        ErrorCode::UnknownConnector => Some("`connector list` shows the connectors"),
        ErrorCode::UnknownGroup => Some("`group list` shows the groups"),
        ErrorCode::UnknownNode | ErrorCode::UnknownPartition => {
            Some("`cluster status` shows the nodes, `topic describe` the partitions of a topic")
        }
        ErrorCode::UnknownScheduledMessage => Some(
            "`scheduled list` shows the messages that are waiting, and `scheduled failed` those that were refused",
        ),
        ErrorCode::UnknownSchema => Some("`schema list TOPIC` shows the versions there are"),
        ErrorCode::InstanceExists | ErrorCode::UnknownInstance => {
            Some("`service info TYPE` shows the instances")
        }
        ErrorCode::UnknownService => Some("`service list` shows the services"),
        ErrorCode::UnknownSubscription => Some("`subscription list` shows the subscriptions"),
        ErrorCode::UnknownTopic => Some("`topic list` shows the topics, `topic create` makes one"),
        ErrorCode::VersionConflict => Some("look at it again, and repeat the change"),
        ErrorCode::BatchMalformed
        | ErrorCode::ChecksumMismatch
        | ErrorCode::ConnectorExists
        | ErrorCode::CoordinatorFull
        | ErrorCode::InvalidArgument
        | ErrorCode::InvalidGroupId
        | ErrorCode::InvalidJobName
        | ErrorCode::InvalidTopicName
        | ErrorCode::KeyExists
        | ErrorCode::OutOfOrderSequence
        | ErrorCode::SchemaInvalid
        | ErrorCode::StaleGeneration
        | ErrorCode::StaleToken
        | ErrorCode::SubscriptionExists
        | ErrorCode::UnknownCodec
        | ErrorCode::UnknownKey
        | ErrorCode::UnknownMember
        | ErrorCode::UnknownProducer => None,
    }
}
