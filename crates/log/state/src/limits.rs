//! The limits that this crate enforces. `docs/limits.md` lists them.

pub use flotilla_types::limits::{ACCESS_RULE_BYTES_MAX, ACCESS_RULES_MAX};

/// Maximum number of similar rules that are shown when no access rule allows an operation.
pub const NEAREST_ACCESS_RULES_MAX: usize = 5;
/// Maximum number of groups of Kafka's clients with settings of their own.
pub const GROUPS_WITH_SETTINGS_MAX: usize = 10_000;
/// Maximum number of API keys in a cluster.
pub const KEYS_MAX: usize = 10_000;
/// Maximum number of quotas in a cluster.
pub const QUOTAS_MAX: usize = 10_000;
/// Maximum length of the id of an API key, in bytes.
pub const KEY_ID_BYTES_MAX: usize = 64;
/// Default replication factor. If the cluster has fewer nodes, the default is the number of nodes.
pub const REPLICATION_FACTOR_DEFAULT: u32 = 3;
/// Maximum number of replicas that are placed on one node. An idle replica uses memory and a little CPU time. All
/// replicas are opened when the node starts. Below format level 3, it is 4,000.
pub const NODE_REPLICAS_MAX: u32 = 10_000;

/// Maximum number of producers that one partition remembers. If there are more, the one that has been idle
/// longest is removed.
pub const PARTITION_PRODUCERS_MAX: usize = 10_000;
/// Time after which an idle producer may be removed, in milliseconds.
pub const PRODUCER_EXPIRY_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// Maximum producer epoch. The field is signed in the wire format.
pub const PRODUCER_EPOCH_MAX: u16 = (1 << 15) - 1;
/// Maximum number of job owners whose producers one partition remembers.
pub const PARTITION_OWNERS_MAX: usize = 1_000;
/// Maximum number of transactions that are open in one partition.
pub const PARTITION_TRANSACTIONS_MAX: usize = 1_000;

/// Maximum number of message ids that one partition remembers. While this number is reached, the partition
/// refuses records with a new message id. Below format level 4, it is 500,000.
pub const PARTITION_MESSAGE_IDS_MAX: usize = 8_000_000;

/// Size of the records between two checkpoints of a partition, in bytes.
pub const CHECKPOINT_INTERVAL_BYTES: u64 = 32 << 20;
/// Size of the records between two entries of the sparse offset index, in bytes.
pub const OFFSET_INDEX_INTERVAL_BYTES: u64 = 256 << 10;
/// Number of log entries between two entries of the sparse offset index.
pub const OFFSET_INDEX_INTERVAL_ENTRIES: u32 = 512;

/// Number of coordinators (raft groups) among which the consumer groups, jobs and services of a cluster are distributed.
pub const COORDINATORS: u32 = 16;
/// Maximum number of members of one consumer group.
pub const GROUP_MEMBERS_MAX: usize = 1_000;
/// Maximum size of the metadata of all members of a group with Kafka's classic protocol, in bytes.
pub const GROUP_METADATA_BYTES_MAX: usize = 6 << 20;
/// Maximum number of consumer groups per coordinator.
pub const COORDINATOR_GROUPS_MAX: usize = 10_000;
/// Maximum number of committed offsets of one consumer group.
pub const GROUP_OFFSETS_MAX: usize = 100_000;
/// Maximum number of types of services per coordinator.
pub const COORDINATOR_SERVICES_MAX: usize = 1_000;
/// Maximum number of instances of services per coordinator. All instances of one type have the same coordinator.
pub const COORDINATOR_INSTANCES_MAX: usize = 2_000;
/// Maximum number of jobs per coordinator.
pub const COORDINATOR_JOBS_MAX: usize = 10_000;

/// Maximum size of the settings of one topic that only Kafka has, in bytes.
pub const TOPIC_KAFKA_SETTINGS_BYTES_MAX: usize = 16 << 10;

/// Maximum number of transactional ids of producers per coordinator.
pub const COORDINATOR_TRANSACTIONAL_IDS_MAX: usize = 50_000;
/// Time without use after which the transactional id of a producer makes room for a new one in a full coordinator, in milliseconds.
pub const TRANSACTIONAL_ID_EXPIRY_MS_MIN: u64 = 60 * 60 * 1_000;
/// Maximum number of ids of transactions that are made in one call, per coordinator.
pub const COORDINATOR_SINGLE_COMMITS_MAX: usize = 50_000;
/// Time without use after which such an id makes room for a new one in a full coordinator, in milliseconds.
pub const SINGLE_COMMIT_EXPIRY_MS_MIN: u64 = 5 * 60 * 1_000;
/// Maximum number of partitions and consumer groups in one transaction.
pub const TRANSACTION_PARTICIPANTS_MAX: usize = 20_000;
/// Maximum number of partitions and consumer groups in all unfinished transactions of a coordinator.
pub const COORDINATOR_PARTICIPANTS_MAX: usize = 500_000;
/// Maximum number of producers whose last transaction with offsets a coordinator remembers.
pub const COORDINATOR_ENDED_PRODUCERS_MAX: usize = 10_000;

/// Maximum number of versions of one topic's schema. Below format level 4, it is 100.
pub const SCHEMA_VERSIONS_MAX: usize = 10_000;
/// Maximum total size of the versions of one topic's schema, in bytes. They are listed in one response.
pub const TOPIC_SCHEMA_BYTES_MAX: usize = 8 << 20;
/// Maximum total size of the schemas of all topics and subjects in a cluster, in bytes.
pub const CLUSTER_SCHEMA_BYTES_MAX: usize = 64 << 20;
/// Maximum size of the subjects and schemas that one principal has registered, in bytes. Administrators have no such limit.
pub const PRINCIPAL_SCHEMA_BYTES_MAX: usize = 16 << 20;
/// Maximum number of versions of a subject, with the softly deleted ones.
pub const SUBJECT_VERSIONS_MAX: usize = 10_000;
/// Greatest number of a version of a subject. Clients keep it in a signed integer.
pub const SUBJECT_VERSION_NUMBER_MAX: u32 = (1 << 31) - 1;

/// Maximum number of log entries among which a large change of the metadata is divided.
pub const TRANSACTION_PARTS_MAX: usize = 48;

/// Maximum number of subscriptions in a cluster.
pub const WORK_MAX: usize = 10_000;
/// Maximum size of the configuration of a subscription, in bytes.
pub const WORK_CONFIG_BYTES_MAX: usize = 64 << 10;
/// Maximum number of rewinds and redrives of a subscription that wait to be handled.
pub const WORK_REQUESTS_MAX: usize = 16;

const _: () = assert!(OFFSET_INDEX_INTERVAL_BYTES < CHECKPOINT_INTERVAL_BYTES);

/// Maximum number of recoveries of a cluster from a lost majority. Leader epochs have 31 bits in Kafka's protocol.
pub const RECOVERIES_MAX: u32 = 127;

/// Maximum number of moved offsets that the metadata stores for a recovery. The logs of the survivors name all of them.
pub const RECOVERY_MOVED_OFFSETS_MAX: usize = 1_000;

/// Maximum number of message ids of a partition in a recovery point. It has the newest ones.
pub const SAVED_MESSAGE_IDS_MAX: usize = 4_096;
/// Maximum size of the metadata or of a coordinator in a restore, in bytes.
pub const RESTORED_IMAGE_BYTES_MAX: usize = 256 << 20;

/// Number of the latest additions of partitions to a topic through which subscriptions keep the order by key.
pub const TOPIC_ADDITIONS_MAX: usize = 64;
