//! Limits that several crates enforce. Every other limit is in the `limits.rs` of its crate.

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
/// Maximum number of partitions of one topic.
pub const TOPIC_PARTITIONS_MAX: u32 = 4_096;
/// Maximum replication factor.
pub const REPLICATION_FACTOR_MAX: u32 = 7;

/// Default maximum size of a record (key, value and headers together), in bytes.
pub const RECORD_BYTES_DEFAULT: usize = 1 << 20;
/// Maximum size of a record that a topic can be configured to allow, in bytes.
pub const RECORD_BYTES_MAX: usize = 8 << 20;
/// Maximum number of headers of one record over HTTP, and while the cluster has nodes of the previous release.
pub const RECORD_HEADERS_MAX: usize = 256;

/// Number of recent batches that are remembered per producer and partition to detect duplicates. This is also
/// the maximum number of batches in flight.
pub const PRODUCER_BATCHES_IN_FLIGHT_MAX: usize = 5;
/// Maximum size of the source position that the owner of a job stores with a batch, in bytes.
pub const SOURCE_POSITION_BYTES_MAX: usize = 128;

/// Maximum length of a message id, in bytes.
pub const MESSAGE_ID_BYTES_MAX: usize = 256;

/// Maximum age of recorded delivery attempts, in milliseconds.
pub const ATTEMPTS_RETENTION_MS: u64 = 24 * 60 * 60 * 1_000;

/// Maximum time that a produce request can wait for a majority, in milliseconds.
pub const PRODUCE_TIMEOUT_MS_MAX: u32 = 120_000;
/// Maximum size of one fetch response, in bytes.
pub const FETCH_BYTES_MAX: usize = 8 << 20;

/// Maximum length of the metadata text of a committed offset, in bytes.
pub const OFFSET_METADATA_BYTES_MAX: usize = 4_096;
/// Default time that a call of a service waits for its reply, in milliseconds.
pub const SERVICE_CALL_MS_DEFAULT: u32 = 10_000;

/// Minimum session timeout of a consumer group member or a job owner, in milliseconds.
pub const SESSION_TIMEOUT_MS_MIN: u32 = 1_000;
/// Maximum session timeout of a consumer group member or a job owner, in milliseconds.
pub const SESSION_TIMEOUT_MS_MAX: u32 = 1_800_000;
/// Time after its last renewal for which the node of a queue gives out leases, in milliseconds. If that node is unreachable,
/// another one can then take over.
pub const QUEUE_TAKEOVER_MS: u64 = 1_500;

/// Maximum number of topics in one manifest.
pub const MANIFEST_TOPICS_MAX: usize = 200_000;

/// Maximum length of a filter expression, in bytes.
pub const FILTER_BYTES_MAX: usize = 2_000;

/// Maximum length of the name of a subject, in bytes. Every topic name fits, with its suffix.
pub const SUBJECT_NAME_BYTES_MAX: usize = 512;

const _: () = assert!(NAME_BYTES_MAX <= PRINCIPAL_NAME_BYTES_MAX);
const _: () = assert!(RECORD_BYTES_DEFAULT <= RECORD_BYTES_MAX);
