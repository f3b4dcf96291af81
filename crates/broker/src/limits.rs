//! The limits that this crate enforces. `docs/limits.md` lists them.

use flotilla_batch::limits::BATCH_BYTES_MAX;
use flotilla_protocol::limits::{GRPC_MESSAGE_BYTES_MAX, PACKED_BATCH_BYTES_MAX};
use flotilla_schema::limits::SCHEMA_BYTES_MAX;
use flotilla_state::limits::{ACCESS_RULE_BYTES_MAX, TOPIC_SCHEMA_BYTES_MAX};

/// Maximum size of a question to the owner of a job, in bytes.
pub(crate) const JOB_QUESTION_BYTES_MAX: usize = 64 << 10;
/// Maximum size of the reply of a job owner, in bytes.
pub(crate) const JOB_RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of questions that wait for the owner of one job.
pub(crate) const JOB_QUESTIONS_MAX: usize = 256;
/// Maximum length of the ID of a verification of a connector, in bytes.
pub(crate) const VERIFICATION_ID_BYTES_MAX: usize = 64;

/// Maximum size of a scheduled message, in bytes: payload, key and headers.
pub(crate) const SCHEDULED_MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Number of partitions in which scheduled messages wait.
pub(crate) const SCHEDULED_PARTITIONS: u32 = 8;
/// Maximum number of scheduled messages in one list.
pub(crate) const SCHEDULED_LIST_MAX: u32 = 1_000;
/// Maximum length of a key in a list of waiting messages, in bytes. Longer keys are truncated.
pub(crate) const SCHEDULED_LISTED_KEY_BYTES_MAX: usize = 1 << 10;
/// Maximum length of a key by which waiting messages are searched, in bytes.
pub(crate) const SCHEDULED_SEARCH_KEY_BYTES_MAX: usize = 16 << 10;
/// Maximum number of dead letters of scheduled messages that are examined for one page, in each partition.
pub(crate) const SCHEDULED_FAILED_SCAN_MAX: u64 = 100_000;

/// Number of partitions of the internal topic for delivery attempts.
pub(crate) const ATTEMPTS_PARTITIONS: u32 = 8;
/// Maximum size of each of these partitions, in bytes. This also limits how much is read to trace a message.
pub(crate) const ATTEMPTS_PARTITION_BYTES_MAX: u64 = 64 << 20;

/// Default limit of gRPC libraries for received messages, in bytes.
pub(crate) const GRPC_RECEIVED_BYTES_DEFAULT: usize = 4 << 20;
/// Maximum number of concurrent streams on one gRPC connection.
pub(crate) const GRPC_CONCURRENT_STREAMS_MAX: u32 = 1_024;

/// Default maximum total size of the produce requests in progress on a node with 4 GiB or more, in bytes. Further requests
/// fail with `OVERLOADED`.
pub(crate) const NODE_PRODUCE_BYTES_IN_FLIGHT_MAX: usize = 256 << 20;
/// Maximum number of requests in flight on one produce stream.
pub(crate) const PRODUCE_STREAM_IN_FLIGHT_MAX: usize = 256;
/// Maximum number of batches in flight on one connection of a Kafka producer. Further ones wait.
pub(crate) const KAFKA_BATCHES_IN_FLIGHT_MAX: usize = 4_096;
/// Maximum time that a fetch request can wait for records, in milliseconds.
pub(crate) const FETCH_WAIT_MS_MAX: u32 = 60_000;

/// Timeout of a transaction whose producer sets none, in milliseconds.
pub(crate) const TRANSACTION_TIMEOUT_MS_DEFAULT: u32 = 60_000;
/// Timeout of a transaction that is made in one call, in milliseconds. Readers wait this long if its node fails.
pub(crate) const SINGLE_COMMIT_TIMEOUT_MS: u32 = 15_000;
/// Maximum timeout of a transaction, in milliseconds, unless `broker.transaction_timeout_ms_max` sets another.
pub(crate) const TRANSACTION_TIMEOUT_MS_MAX: u32 = 15 * 60 * 1_000;
/// Default time without use after which a transactional id is forgotten, in milliseconds.
pub(crate) const TRANSACTIONAL_ID_EXPIRY_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// Maximum number of assignment strategies of a member of a group with Kafka's classic protocol.
pub(crate) const GROUP_PROTOCOLS_MAX: usize = 16;
/// Maximum length of the group id of a Kafka client that is stored, in bytes. A longer one works, but is listed in a shortened form.
pub(crate) const GROUP_NAME_BYTES_MAX: usize = 4_096;
/// Maximum size of all topic names that a member with Kafka's consumer protocol subscribes to, in bytes.
pub(crate) const KAFKA_SUBSCRIPTION_BYTES_MAX: usize = 1 << 20;
/// Maximum size of the pattern of a member with Kafka's consumer protocol, including the topics that it also names, in bytes.
pub(crate) const KAFKA_PATTERN_BYTES_MAX: usize = 64 << 10;
/// Length at which the error of an unhealthy instance is cut, in bytes.
pub(crate) const INSTANCE_ERROR_BYTES_MAX: usize = 512;
/// Time for which the inbox of a service recognises the id of a message that is sent again, in milliseconds.
pub(crate) const INBOX_DEDUPLICATION_MS: u32 = 120_000;
/// Maximum length of the type and of the key of a message for a service, and of the code of its error, in bytes.
pub(crate) const SERVICE_MESSAGE_NAME_BYTES_MAX: usize = 256;
/// Length at which the error message of a service is cut, in bytes.
pub(crate) const SERVICE_ERROR_BYTES_MAX: usize = 4_096;
/// Maximum number of calls of services that wait for their replies on one node. Further calls fail with `OVERLOADED`.
pub(crate) const NODE_SERVICE_CALLS_MAX: usize = 20_000;
/// Time for which the counts of the traffic between services are kept, in milliseconds.
pub(crate) const SERVICE_GRAPH_PERIOD_MS_MAX: u32 = 86_400_000;
/// Time after which a job without an owner is deleted, in milliseconds.
pub(crate) const JOB_EXPIRY_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// Default time after which a consumer group without members and without new offset commits is deleted, in
/// milliseconds.
pub(crate) const GROUP_EXPIRY_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// Maximum size of a command of the metadata group, in bytes. A log entry is replicated in a single message.
pub(crate) const METADATA_COMMAND_BYTES_MAX: usize = 8 << 20;

/// Maximum length of the name of a worker of a queue, in bytes.
pub(crate) const QUEUE_WORKER_NAME_BYTES_MAX: usize = 255;
/// Maximum number of the waiting retries of a queue that one call lists, or starts by their positions.
pub(crate) const QUEUE_RETRIES_PER_CALL_MAX: usize = 1_000;
/// Maximum number of members of a share group.
pub(crate) const SHARE_GROUP_MEMBERS_MAX: usize = 1_000;
/// Maximum memory of a node for the members of all share groups, in bytes.
pub(crate) const SHARE_MEMBERS_BYTES_MAX: usize = 32 << 20;

/// Maximum size of the state that the owner of a job reports, in bytes.
pub(crate) const JOB_REPORT_BYTES_MAX: usize = 64 << 10;

const _: () = assert!(ACCESS_RULE_BYTES_MAX < METADATA_COMMAND_BYTES_MAX);
const _: () = assert!(SCHEMA_BYTES_MAX < METADATA_COMMAND_BYTES_MAX);
const _: () = assert!(2 * TOPIC_SCHEMA_BYTES_MAX <= GRPC_MESSAGE_BYTES_MAX);
const _: () = assert!(METADATA_COMMAND_BYTES_MAX <= BATCH_BYTES_MAX);
const _: () = assert!(PACKED_BATCH_BYTES_MAX < GRPC_RECEIVED_BYTES_DEFAULT);

/// Maximum size of the batches that a node has read in advance for all Kafka consumers, in bytes.
pub(crate) const KAFKA_READ_AHEAD_BYTES_MAX: usize = 96 << 20;
/// Maximum time to check a manifest, and to compare it with the cluster, in milliseconds.
pub(crate) const MANIFEST_PLAN_MS_MAX: u64 = 300_000;
/// Maximum number of partitions that a describe or metadata request gets again, because it repeats the name of a topic.
pub(crate) const REPEATED_PARTITIONS_MAX: u32 = 4_096;
/// Maximum estimated size of the compiled pattern of a subscription, in bytes. A `\w` counts 64 KiB, and a repetition multiplies it.
pub(crate) const SUBSCRIPTION_PATTERN_PROGRAM_BYTES_MAX: u64 = 8 << 20;
/// Maximum number of partitions in one request that reassigns them, or that asks for their near replicas.
pub(crate) const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// Maximum time for which a quota delays a single gRPC call, in milliseconds. A call that would wait longer fails with
/// `OVERLOADED`.
pub(crate) const QUOTA_CALL_DELAY_MS_MAX: u64 = 1_000;

/// Maximum memory of a node for reads from the archive, in bytes, and the same for writes. Each is at most 1/16 of its limit.
pub(crate) const ARCHIVE_MEMORY_BYTES_MAX: usize = 128 << 20;

/// Maximum number of references of one schema.
pub(crate) const SUBJECT_REFERENCES_MAX: usize = 100;
/// Maximum length of the name of a reference, in bytes.
pub(crate) const SUBJECT_REFERENCE_NAME_BYTES_MAX: usize = 1_024;
/// Maximum size of the metadata of a schema or of a setting, in bytes. Each entry counts 64 bytes more than its text.
pub(crate) const SUBJECT_METADATA_BYTES_MAX: usize = 64 << 10;
/// Maximum length of a chain of references.
pub(crate) const SUBJECT_REFERENCE_DEPTH_MAX: usize = 16;
/// Maximum number of schemas that one schema refers to, directly or not.
pub(crate) const SUBJECT_DEPENDENCIES_MAX: usize = 1_000;
/// Maximum size of the schemas that one schema refers to, directly or not, in bytes.
pub(crate) const SUBJECT_DEPENDENCIES_BYTES_MAX: usize = 4 << 20;
/// Memory for parsed schemas of the registry on a node, in bytes.
pub(crate) const COMPILED_SCHEMAS_BYTES_MAX: usize = 64 << 20;
