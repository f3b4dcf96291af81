//! Why a step of an import has stopped.

use std::io;
use std::path::PathBuf;

use flotilla_batch::BatchError;
use flotilla_client::{ClientError, ErrorCode};

use crate::limits::KAFKA_IMPORT_OFFSETS_MAX;
use crate::partition::Partition;
use crate::source::{PropertiesError, SourceError};

const BEGIN_AGAIN: &str = "run `flotilla import kafka cancel`, and copy again";
const SKIP_BATCH: &str = "delete the records up to the end of that batch in Kafka and add --skip-deleted, or cancel the import and \
     exclude the topic";

#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error("cannot {operation}")]
    Cluster {
        /// In the infinitive.
        operation: String,
        source: Box<ClientError>,
    },
    #[error("cannot use {}", .file.display())]
    Properties {
        file: PathBuf,
        source: PropertiesError,
    },
    #[error("cannot use the state file {}", .file.display())]
    State { file: PathBuf, source: io::Error },
    #[error("there is no state file {}: `flotilla import kafka copy` begins an import, and --state names its file", .file.display())]
    NoImport { file: PathBuf },
    #[error("another command uses {}: stop it first", .file.display())]
    Busy { file: PathBuf },
    #[error("{} belongs to an import of other topics or replicas: repeat its --topic, --exclude-topic and --replication-factor, or {BEGIN_AGAIN}", .file.display())]
    OtherSelection { file: PathBuf },
    #[error("the import in {} has made its topics visible: use another --state for the next one", .file.display())]
    Finished { file: PathBuf },
    #[error("the import is not finished: run `flotilla import kafka finish` first")]
    Unfinished,
    #[error(
        "this cluster does not have the copy, so the import was canceled, or belongs to another cluster: check --bootstrap, or {BEGIN_AGAIN}"
    )]
    Canceled,
    #[error("nothing was changed, because the check has found errors")]
    Blocked,
    #[error(
        "the import is not finished, because not everything carries over (unsupported: {count}): correct it, or accept that with --skip-unsupported"
    )]
    Unsupported { count: usize },
    #[error(
        "the source is the cluster {found}, but the import has begun with {expected}: correct --from, or {BEGIN_AGAIN}"
    )]
    OtherCluster { expected: String, found: String },
    #[error(
        "topic {topic} was deleted or created again in Kafka, after {offsets} of its offsets were copied: {BEGIN_AGAIN}"
    )]
    Recreated { topic: String, offsets: u64 },
    #[error(
        "topic {topic} has {found} partitions in Kafka, and had {expected} when the import began: {BEGIN_AGAIN}"
    )]
    PartitionCount {
        topic: String,
        expected: usize,
        found: usize,
    },
    #[error(
        "partition {partition} ends at offset {end} in Kafka, but is copied up to {position}, so Kafka has truncated it: {BEGIN_AGAIN}"
    )]
    Truncated {
        partition: Partition,
        position: u64,
        end: u64,
    },
    #[error(
        "partition {partition} differs from its copy at offset {offset}, so Kafka has truncated and rewritten it: {BEGIN_AGAIN}"
    )]
    Diverged { partition: Partition, offset: u64 },
    #[error(
        "Kafka has deleted the offsets {position} to {} of partition {partition} before they were copied: --skip-deleted continues \
         without them",
        .start - 1
    )]
    Overtaken {
        partition: Partition,
        position: u64,
        start: u64,
    },
    #[error(
        "the copy of partition {partition} has been behind for longer than its delete.retention.ms of {retention_ms}, and Kafka has \
         compacted it after offset {offset}. Deleted keys could stay in the copy: raise that setting in Kafka, {BEGIN_AGAIN}"
    )]
    MissedTombstones {
        partition: Partition,
        offset: u64,
        retention_ms: u64,
    },
    #[error("the batch at offset {offset} of partition {partition} cannot be stored ({}): {SKIP_BATCH}", flotilla_types::ErrorChain(.error))]
    BadBatch {
        partition: Partition,
        offset: u64,
        error: BatchError,
    },
    #[error(
        "{cluster} returns no records of partition {partition} at offset {offset}, although it has later ones: see its log"
    )]
    Stalled {
        cluster: &'static str,
        partition: Partition,
        offset: u64,
    },
    #[error(
        "partition {partition} ends at offset {found} here instead of {expected}: {BEGIN_AGAIN}"
    )]
    WrongEnd {
        partition: Partition,
        expected: u64,
        found: u64,
    },
    #[error(
        "a transaction is open at offset {offset} of partition {partition}: stop its producer, and wait until it ends. \
         `kafka-transactions.sh find-hanging` finds one that never does"
    )]
    OpenTransaction { partition: Partition, offset: u64 },
    #[error(
        "the end of partition {partition} has moved from offset {before} to {after} in Kafka: stop its producers"
    )]
    StillWritten {
        partition: Partition,
        before: u64,
        after: u64,
    },
    #[error(
        "partition {partition} has records from offset {offset} on that Kafka has not replicated, so they cannot be read yet: wait \
         until its replicas are in sync"
    )]
    Unreplicated { partition: Partition, offset: u64 },
    #[error(
        "these groups have members in {cluster}: {groups}. Stop them, or leave them out with --exclude-group"
    )]
    GroupsActive {
        cluster: &'static str,
        groups: String,
    },
    #[error(
        "the offsets of group {group} are still changing in Kafka: stop its consumers, or leave it out with --exclude-group"
    )]
    GroupCommits { group: String },
    #[error(
        "the groups have more than {KAFKA_IMPORT_OFFSETS_MAX} offsets in these topics: import fewer topics, or use --exclude-group"
    )]
    TooManyOffsets,
}

impl ImportError {
    /// For `map_err`.
    pub(crate) fn cluster(operation: impl Into<String>) -> impl FnOnce(ClientError) -> Self {
        let operation = operation.into();
        move |source| Self::Cluster {
            operation,
            source: Box::new(source),
        }
    }

    /// Whether the same step may succeed later without an action of the user.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Source(error) => error.is_transient(),
            Self::Cluster { source, .. } => {
                source.is_retryable() && source.code() != ErrorCode::DiskFull
            }
            Self::Stalled { .. } => true,
            _ => false,
        }
    }
}
