//! Limits of the broker. All limits are defined here, with their units.

/// Maximum length of the name of a topic, a consumer group or a member, in bytes.
pub const NAME_BYTES_MAX: usize = 249;
/// Maximum length of the name of a subscription, in bytes. Topics and jobs are named after it.
pub const WORK_NAME_BYTES_MAX: usize = 200;
/// Longest name of a principal (who calls), in bytes.
pub const PRINCIPAL_NAME_BYTES_MAX: usize = 256;
/// Maximum number of token claims that are kept for a principal.
pub const PRINCIPAL_CLAIMS_MAX: usize = 32;
/// Maximum number of token scopes that are kept for a principal.
pub const PRINCIPAL_SCOPES_MAX: usize = 64;
/// Maximum length of a scope, of a claim's name and of a claim's value that are kept for a principal, in bytes.
pub const PRINCIPAL_CLAIM_BYTES_MAX: usize = 256;
/// Maximum number of access rules in a cluster.
pub const ACCESS_RULES_MAX: usize = 10_000;
/// Maximum length of an access rule, in bytes of its text.
pub const ACCESS_RULE_BYTES_MAX: usize = 1_024;
/// Maximum number of similar rules that are shown when no access rule allows an operation.
pub const NEAREST_ACCESS_RULES_MAX: usize = 5;
/// Maximum number of API keys in a cluster.
pub const KEYS_MAX: usize = 10_000;
/// Maximum length of the id of an API key, in bytes.
pub const KEY_ID_BYTES_MAX: usize = 64;
/// Maximum number of partitions of one topic.
pub const TOPIC_PARTITIONS_MAX: u32 = 4_096;
/// Maximum replication factor.
pub const REPLICATION_FACTOR_MAX: u32 = 7;
/// Default replication factor. If the cluster has fewer nodes, the default is the number of nodes.
pub const REPLICATION_FACTOR_DEFAULT: u32 = 3;
/// Maximum number of replicas that are placed on one node. An idle replica uses memory but no CPU time. All
/// replicas are opened when the node starts.
pub const NODE_REPLICAS_MAX: u32 = 4_000;
/// Maximum number of topics in one list, describe or metadata request.
pub const TOPICS_PER_REQUEST_MAX: usize = 1_000;

/// Default maximum size of a record (key, value and headers together), in bytes.
pub const RECORD_BYTES_DEFAULT: usize = 1 << 20;
/// Maximum size of a record that a topic can be configured to allow, in bytes.
pub const RECORD_BYTES_MAX: usize = 8 << 20;
/// Maximum size of a record batch as sent and stored, in bytes.
pub const BATCH_BYTES_MAX: usize = RECORD_BYTES_MAX + (64 << 10);
/// Maximum size of a record batch after decompression, in bytes. Protects against decompression bombs.
pub const BATCH_DECOMPRESSED_BYTES_MAX: usize = 32 << 20;
/// Maximum size of a batch that is built from individually sent records, in bytes. A batch with a single record
/// can be larger. Every gRPC client can receive a batch of this size.
pub const PACKED_BATCH_BYTES_MAX: usize = 1 << 20;
/// Maximum number of records in one batch.
pub const BATCH_RECORDS_MAX: usize = 100_000;
/// Maximum number of headers of one record.
pub const RECORD_HEADERS_MAX: usize = 256;
/// Maximum number of headers in one batch. An empty header takes two bytes in a batch, but dozens of bytes when
/// decoded.
pub const BATCH_HEADERS_MAX: usize = 1_000_000;

/// Number of recent batches that are remembered per producer and partition to detect duplicates. This is also
/// the maximum number of batches in flight.
pub const PRODUCER_BATCHES_IN_FLIGHT_MAX: usize = 5;
/// Maximum number of producers that one partition remembers. If there are more, the one that has been idle
/// longest is removed.
pub const PARTITION_PRODUCERS_MAX: usize = 10_000;
/// Time after which an idle producer may be removed, in milliseconds.
pub const PRODUCER_EXPIRY_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// Maximum producer epoch. The field is signed in the wire format.
pub const PRODUCER_EPOCH_MAX: u16 = i16::MAX as u16;
/// Maximum number of job owners whose producers one partition remembers.
pub const PARTITION_OWNERS_MAX: usize = 1_000;
/// Maximum size of the source position that the owner of a job stores with a batch, in bytes.
pub const SOURCE_POSITION_BYTES_MAX: usize = 128;

/// Maximum length of a message id, in bytes.
pub const MESSAGE_ID_BYTES_MAX: usize = 256;
/// Maximum number of message ids that one partition remembers. While this number is reached, the partition
/// refuses records with a new message id.
pub const PARTITION_MESSAGE_IDS_MAX: usize = 500_000;
/// Default time for which a message id is remembered, in milliseconds.
pub const DEDUPLICATION_WINDOW_MS_DEFAULT: u32 = 10 * 60 * 1_000;
/// Maximum time for which a message id can be remembered, in milliseconds.
pub const DEDUPLICATION_WINDOW_MS_MAX: u32 = 24 * 60 * 60 * 1_000;

/// Maximum size of a question to the owner of a job, in bytes.
pub const JOB_QUESTION_BYTES_MAX: usize = 64 << 10;
/// Maximum size of the answer of a job owner, in bytes.
pub const JOB_ANSWER_BYTES_MAX: usize = 1 << 20;
/// Maximum number of questions that wait for the owner of one job.
pub const JOB_QUESTIONS_MAX: usize = 256;

/// Default minimum delay of a scheduled message, in milliseconds.
pub const SCHEDULED_DELAY_MIN_MS_DEFAULT: u64 = 5 * 60 * 1_000;
/// Maximum delay of a scheduled message, in milliseconds.
pub const SCHEDULED_DELAY_MS_MAX: u64 = 366 * 24 * 60 * 60 * 1_000;
/// Maximum size of a scheduled message, in bytes: payload, key and headers.
pub const SCHEDULED_MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Number of partitions in which scheduled messages wait.
pub const SCHEDULED_PARTITIONS: u32 = 8;
/// Maximum number of scheduled messages that wait in one partition. Further ones are refused with `OVERLOADED`.
pub const SCHEDULED_PER_PARTITION_MAX: usize = 640_000;
/// Maximum number of scheduled messages in one list.
pub const SCHEDULED_LIST_MAX: u32 = 1_000;

/// Number of partitions of the internal topic for delivery attempts.
pub const ATTEMPTS_PARTITIONS: u32 = 8;
/// Maximum size of each of these partitions, in bytes. This also limits how much is read to trace a message.
pub const ATTEMPTS_PARTITION_BYTES_MAX: u64 = 64 << 20;
/// Maximum age of recorded delivery attempts, in milliseconds.
pub const ATTEMPTS_RETENTION_MS: u64 = 24 * 60 * 60 * 1_000;
/// Maximum number of steps in the trace of one message by one subscription. The latest ones are kept.
pub const TRACE_STEPS_MAX: usize = 1_000;

/// Size of the records between two checkpoints of a partition, in bytes.
pub const CHECKPOINT_INTERVAL_BYTES: u64 = 32 << 20;
/// Size of the records between two entries of the sparse offset index, in bytes.
pub const OFFSET_INDEX_INTERVAL_BYTES: u64 = 256 << 10;
/// Number of log entries between two entries of the sparse offset index.
pub const OFFSET_INDEX_INTERVAL_ENTRIES: u32 = 512;

/// Maximum size of a message on a gRPC connection, in bytes.
pub const GRPC_MESSAGE_BYTES_MAX: usize = 16 << 20;
/// Default limit of gRPC libraries for received messages, in bytes.
pub const GRPC_RECEIVED_BYTES_DEFAULT: usize = 4 << 20;
/// Size of HTTP/2 frames on gRPC connections, in bytes. Both sides request it.
pub const GRPC_FRAME_BYTES: u32 = 1 << 20;
/// HTTP/2 flow control window of one stream, in bytes.
pub const GRPC_STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// HTTP/2 flow control window of one connection, in bytes.
pub const GRPC_CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// Default maximum number of concurrent connections to one gRPC port.
pub const GRPC_CONNECTIONS_MAX: usize = 4_096;
/// Default time limit for the HTTP/2 handshake of a new gRPC connection, in milliseconds.
pub const GRPC_HANDSHAKE_LIMIT_MS: u64 = 10_000;
/// Maximum number of concurrent streams on one gRPC connection.
pub const GRPC_CONCURRENT_STREAMS_MAX: u32 = 1_024;
/// Idle time after which a gRPC connection is pinged, in milliseconds. A node that loses power does not close
/// its connections. A producer detects this after this time plus the timeout of the ping.
pub const GRPC_KEEPALIVE_INTERVAL_MS: u64 = 4_000;
/// Time after which a gRPC connection is closed if its ping is not answered, in milliseconds.
pub const GRPC_KEEPALIVE_TIMEOUT_MS: u64 = 4_000;

/// Maximum total size of the produce requests in progress on one node, in bytes. Further requests fail with
/// `OVERLOADED`.
pub const NODE_PRODUCE_BYTES_IN_FLIGHT_MAX: usize = 256 << 20;
/// Maximum number of requests in flight on one produce stream.
pub const PRODUCE_STREAM_IN_FLIGHT_MAX: usize = 256;
/// Maximum time that a produce request can wait for a majority, in milliseconds.
pub const PRODUCE_TIMEOUT_MS_MAX: u32 = 120_000;
/// Default time that a produce request waits for a majority, in milliseconds.
pub const PRODUCE_TIMEOUT_MS_DEFAULT: u32 = 30_000;
/// Maximum size of one fetch response, in bytes.
pub const FETCH_BYTES_MAX: usize = 8 << 20;
/// Default size of one fetch response, in bytes.
pub const FETCH_BYTES_DEFAULT: usize = 1 << 20;
/// Maximum time that a fetch request can wait for records, in milliseconds.
pub const FETCH_WAIT_MS_MAX: u32 = 60_000;

/// Number of coordinators (raft groups) among which the consumer groups, jobs and services of a cluster are distributed.
pub const COORDINATORS: u32 = 16;
/// Maximum number of members of one consumer group.
pub const GROUP_MEMBERS_MAX: usize = 1_000;
/// Maximum size of the metadata of all members of a group with Kafka's classic protocol, in bytes.
pub const GROUP_METADATA_BYTES_MAX: usize = 6 << 20;
/// Maximum number of assignment strategies of a member of a group with Kafka's classic protocol.
pub const GROUP_PROTOCOLS_MAX: usize = 16;
/// Maximum number of consumer groups per coordinator.
pub const COORDINATOR_GROUPS_MAX: usize = 10_000;
/// Maximum number of committed offsets of one consumer group.
pub const GROUP_OFFSETS_MAX: usize = 100_000;
/// Maximum number of partitions in one offset commit.
pub const OFFSET_COMMITS_PER_REQUEST_MAX: usize = 10_000;
/// Maximum size of a coordinator command in the raft log, in bytes.
pub const GROUP_COMMAND_BYTES_MAX: usize = 8 << 20;
/// Maximum length of the metadata text of a committed offset, in bytes.
pub const OFFSET_METADATA_BYTES_MAX: usize = 4_096;
/// Maximum number of topics that one member can name in its subscription.
pub const SUBSCRIPTION_TOPICS_MAX: usize = 1_000;
/// Maximum length of the pattern of a subscription, in bytes.
pub const SUBSCRIPTION_PATTERN_BYTES_MAX: usize = 1_000;
/// Maximum number of types of services per coordinator.
pub const COORDINATOR_SERVICES_MAX: usize = 1_000;
/// Maximum number of instances of services per coordinator. All instances of one type have the same coordinator.
pub const COORDINATOR_INSTANCES_MAX: usize = 2_000;
/// Maximum size of the version, the address, the endpoints, the metadata and the check of an instance together, in bytes.
pub const INSTANCE_DESCRIPTION_BYTES_MAX: usize = 2 << 10;
/// Maximum size of the list of all services, in bytes. It is sufficient if all coordinators are full.
pub const SERVICE_LIST_BYTES_MAX: usize = 128 << 20;
/// Length at which the error of an unhealthy instance is cut, in bytes.
pub const INSTANCE_ERROR_BYTES_MAX: usize = 512;
/// Number of partitions of the inbox of a service. One is for all instances; as many instances as there are others can share the work.
pub const INBOX_PARTITIONS: u32 = 8;
/// Time for which the inbox of a service recognises the id of a message that is sent again, in milliseconds.
pub const INBOX_DEDUPLICATION_MS: u32 = 120_000;
/// Maximum number of messages for a service in one request.
pub const SERVICE_MESSAGES_PER_REQUEST_MAX: usize = 1_000;
/// Maximum length of the type and of the key of a message for a service, and of the code of its error, in bytes.
pub const SERVICE_MESSAGE_NAME_BYTES_MAX: usize = 256;
/// Length at which the error message of a service is cut, in bytes.
pub const SERVICE_ERROR_BYTES_MAX: usize = 4_096;
/// Default time that a call of a service waits for its reply, in milliseconds.
pub const SERVICE_CALL_MS_DEFAULT: u32 = 10_000;
/// Maximum time that a call of a service can wait for its reply, in milliseconds.
pub const SERVICE_CALL_MS_MAX: u32 = 60_000;
/// Maximum number of calls of services that wait for their replies on one node. Further calls fail with `OVERLOADED`.
pub const NODE_SERVICE_CALLS_MAX: usize = 20_000;
/// Maximum number of combinations of sender, addressee and kind whose traffic a node counts separately.
pub const SERVICE_GRAPH_EDGES_MAX: usize = 2_000;
/// Time for which the counts of the traffic between services are kept, in milliseconds.
pub const SERVICE_GRAPH_PERIOD_MS_MAX: u32 = 86_400_000;
/// Maximum number of jobs per coordinator.
pub const COORDINATOR_JOBS_MAX: usize = 10_000;
/// Maximum time to wait for a job that another process owns, in milliseconds.
pub const JOB_WAIT_MS_MAX: u32 = 60_000;
/// Time after which a job without an owner is deleted, in milliseconds.
pub const JOB_EXPIRY_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// Minimum session timeout of a consumer group member or a job owner, in milliseconds.
pub const SESSION_TIMEOUT_MS_MIN: u32 = 1_000;
/// Maximum session timeout of a consumer group member or a job owner, in milliseconds.
pub const SESSION_TIMEOUT_MS_MAX: u32 = 1_800_000;
/// Default session timeout of a consumer group member or a job owner, in milliseconds.
pub const SESSION_TIMEOUT_MS_DEFAULT: u32 = 10_000;
/// Default time after which a consumer group without members and without new offset commits is deleted, in
/// milliseconds.
pub const GROUP_EXPIRY_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// Maximum size of a command of the metadata group, in bytes. A log entry is replicated in a single message.
pub const METADATA_COMMAND_BYTES_MAX: usize = 8 << 20;

/// Maximum number of versions of one topic's schema.
pub const SCHEMA_VERSIONS_MAX: usize = 100;
/// Maximum total size of all schema versions in a cluster, in bytes.
pub const CLUSTER_SCHEMA_BYTES_MAX: usize = 64 << 20;
/// Maximum number of topics in one manifest.
pub const MANIFEST_TOPICS_MAX: usize = 1_000;
/// Maximum size of a topics file or a schema file, in bytes.
pub const TOPICS_FILE_BYTES_MAX: usize = 16 << 20;

/// Maximum size of a JSON Schema, in bytes of its text.
pub const SCHEMA_BYTES_MAX: usize = 64 << 10;
/// Maximum nesting depth of arrays and objects in a JSON Schema.
pub const SCHEMA_DEPTH_MAX: usize = 32;
/// Maximum number of JSON values in a JSON Schema, including the schema itself. The cost of validation is at
/// most this number times the number of values in the payload.
pub const SCHEMA_NODES_MAX: usize = 10_000;
/// Maximum nesting depth of schemas with `unevaluatedProperties` or `unevaluatedItems`. Each level evaluates
/// the levels inside it again, so the cost at least doubles with each level.
pub const SCHEMA_UNEVALUATED_DEPTH_MAX: usize = 4;
/// Maximum length of a chain of references in a JSON Schema that apply to the same value.
pub const SCHEMA_REFERENCES_DEPTH_MAX: usize = 32;
/// Maximum number of JSON values in the referenced parts of a JSON Schema that apply to the same value, counted
/// once per reference. The cost of validation is at most this number times the number of values in the payload.
pub const SCHEMA_REFERRED_NODES_MAX: usize = 20_000;
/// Maximum number of regular expressions in a JSON Schema.
pub const SCHEMA_PATTERNS_MAX: usize = 200;
/// Maximum length of a regular expression in a JSON Schema, in bytes.
pub const SCHEMA_PATTERN_BYTES_MAX: usize = 1_000;
/// Maximum size of one compiled regular expression of a JSON Schema, in bytes.
pub const SCHEMA_PATTERN_PROGRAM_BYTES_MAX: usize = 1 << 20;
/// Maximum total size of the compiled regular expressions of a JSON Schema, in bytes. The size of each is
/// rounded up to a power of four.
pub const SCHEMA_PROGRAMS_BYTES_MAX: usize = 8 << 20;
/// Maximum number of violations that are reported for one payload, and of incompatibilities for one schema.
pub const VIOLATIONS_MAX: usize = 20;
/// Maximum number of steps to compare two JSON Schemas. A step takes at most about a microsecond. If the
/// comparison needs more steps, the schemas count as incompatible.
pub const SCHEMA_COMPARISON_STEPS_MAX: u64 = 1_000_000;

const _: () = assert!(ACCESS_RULE_BYTES_MAX < METADATA_COMMAND_BYTES_MAX);
const _: () = assert!(NAME_BYTES_MAX <= PRINCIPAL_NAME_BYTES_MAX);
const _: () = assert!(SCHEMA_BYTES_MAX < RECORD_BYTES_DEFAULT);
const _: () = assert!(SCHEMA_BYTES_MAX < METADATA_COMMAND_BYTES_MAX);
const _: () = assert!(SCHEMA_VERSIONS_MAX * SCHEMA_BYTES_MAX < GRPC_MESSAGE_BYTES_MAX);
const _: () = assert!(METADATA_COMMAND_BYTES_MAX <= BATCH_BYTES_MAX);
const _: () = assert!(SCHEMA_PATTERN_PROGRAM_BYTES_MAX <= SCHEMA_PROGRAMS_BYTES_MAX);
const _: () = assert!(RECORD_BYTES_DEFAULT <= RECORD_BYTES_MAX);
const _: () = assert!(GROUP_COMMAND_BYTES_MAX <= BATCH_BYTES_MAX);
const _: () = assert!(RECORD_HEADERS_MAX <= BATCH_HEADERS_MAX);
const _: () = assert!(BATCH_BYTES_MAX < GRPC_MESSAGE_BYTES_MAX);
const _: () = assert!(PACKED_BATCH_BYTES_MAX < GRPC_RECEIVED_BYTES_DEFAULT);
const _: () = assert!(BATCH_BYTES_MAX < BATCH_DECOMPRESSED_BYTES_MAX);
const _: () = assert!(OFFSET_INDEX_INTERVAL_BYTES < CHECKPOINT_INTERVAL_BYTES);

/// Maximum number of subscriptions in a cluster.
pub const WORK_MAX: usize = 10_000;
/// Maximum size of the configuration of a subscription, in bytes.
pub const WORK_CONFIG_BYTES_MAX: usize = 64 << 10;
/// Maximum number of rewinds and redrives of a subscription that wait to be carried out.
pub const WORK_REQUESTS_MAX: usize = 16;
/// Maximum size of the state that the owner of a job reports, in bytes.
pub const JOB_REPORT_BYTES_MAX: usize = 64 << 10;
/// Maximum length of the URL of an endpoint, in bytes.
pub const ENDPOINT_BYTES_MAX: usize = 2_048;
/// Maximum number of attempts to deliver a message, and of its redrives without force.
pub const DELIVERY_ATTEMPTS_MAX: u32 = 1_000;
/// Maximum time that an attempt can wait for a response, in milliseconds.
pub const DELIVERY_TIMEOUT_MS_MAX: u32 = 600_000;
/// Maximum pause before a retry, in milliseconds.
pub const RETRY_DELAY_MS_MAX: u32 = 7 * 24 * 60 * 60 * 1_000;
/// Maximum time without a successful attempt after which a subscription pauses itself, in milliseconds.
pub const PAUSE_AFTER_MS_MAX: u32 = 30 * 24 * 60 * 60 * 1_000;
/// Maximum number of requests of a subscription that are in flight.
pub const SUBSCRIPTION_IN_FLIGHT_MAX: u32 = 1_024;
/// Maximum number of messages of a subscription that are read but not finished. Then reading pauses.
pub const SUBSCRIPTION_OPEN_MAX: usize = 100_000;
/// Maximum number of secrets that sign the messages of a subscription.
pub const SECRETS_PER_SUBSCRIPTION_MAX: usize = 4;
/// Maximum length of a filter expression, in bytes.
pub const FILTER_BYTES_MAX: usize = 2_000;
/// Maximum nesting depth of a filter expression. Each operator is a level.
pub const FILTER_DEPTH_MAX: usize = 50;
/// Maximum length of the response that a dead letter contains, in bytes.
pub const ANSWER_EXCERPT_BYTES_MAX: usize = 1 << 10;
