//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum size of a request of a Kafka client, in bytes. It can contain batches for many partitions.
pub(crate) const KAFKA_REQUEST_BYTES_MAX: usize = 32 << 20;
/// Maximum number of items in all lists of a request of a Kafka client. An item of one byte can take a hundred bytes of memory.
pub(crate) const KAFKA_REQUEST_ITEMS_MAX: usize = 250_000;
/// Maximum number of topics or groups whose authorized operations are in one response to a Kafka client.
pub(crate) const KAFKA_AUTHORIZED_RESOURCES_MAX: usize = 1_000;
/// Maximum number of filters in one request of a Kafka client that deletes ACLs.
pub(crate) const KAFKA_ACL_FILTERS_MAX: usize = 1_000;
/// Maximum size of the error messages in one response to a Kafka client, in bytes. Further errors have only their code.
pub(crate) const KAFKA_ERROR_MESSAGES_BYTES_MAX: usize = 256 << 10;
/// Maximum number of partitions in the fetch session of a Kafka consumer. A consumer with more sends full requests.
pub(crate) const KAFKA_SESSION_PARTITIONS_MAX: usize = 10_000;
/// Maximum number of partitions that a node keeps between the fetches of all Kafka consumers. With less than 2 GiB of memory,
/// it keeps one for each 16 KiB.
pub(crate) const KAFKA_KEPT_PARTITIONS_MAX: usize = 131_072;
/// Time after which the unused reader of a Kafka consumer may be closed, in milliseconds.
pub(crate) const KAFKA_READER_IDLE_MS_MAX: u64 = 10_000;

/// Maximum number of members of share groups whose heartbeats use one connection of a Kafka client.
pub(crate) const KAFKA_SHARE_MEMBERS_MAX: usize = 8;
