//! Limits of the gRPC API that both nodes and clients enforce. `docs/limits.md` lists them.

use flotilla_batch::limits::BATCH_BYTES_MAX;

/// Maximum number of topics in one list, describe or metadata request.
pub const TOPICS_PER_REQUEST_MAX: usize = 1_000;

/// Maximum size of a manifest, in bytes. Each topic, subscription and connector counts 128 bytes more, and each setting 64.
pub const MANIFEST_BYTES_MAX: usize = 128 << 20;

/// Maximum size of a batch that is built from individually sent records, in bytes. A batch with a single record
/// can be larger. Every gRPC client can receive a batch of this size.
pub const PACKED_BATCH_BYTES_MAX: usize = 1 << 20;

/// Maximum number of scheduled messages that wait in one partition. Further ones are refused with `OVERLOADED`.
pub const SCHEDULED_PER_PARTITION_MAX: usize = 640_000;
/// Maximum time for which the message id of a scheduled message is remembered, in milliseconds.
pub const SCHEDULED_DEDUPLICATION_MS_MAX: u32 = 10 * 60 * 1_000;

/// Maximum size of a message on a gRPC connection, in bytes.
pub const GRPC_MESSAGE_BYTES_MAX: usize = 16 << 20;
/// Size of HTTP/2 frames on gRPC connections, in bytes. Both sides request it.
pub const GRPC_FRAME_BYTES: u32 = 1 << 20;
/// HTTP/2 flow control window of one stream, in bytes.
pub const GRPC_STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// HTTP/2 flow control window of one connection, in bytes.
pub const GRPC_CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// Idle time after which a gRPC connection is pinged, in milliseconds. A node that loses power does not close
/// its connections. A producer detects this after this time plus the timeout of the ping.
pub const GRPC_KEEPALIVE_INTERVAL_MS: u64 = 4_000;
/// Time after which a gRPC connection is closed if its ping gets no response, in milliseconds.
pub const GRPC_KEEPALIVE_TIMEOUT_MS: u64 = 4_000;

/// Default time that a produce request waits for a majority, in milliseconds.
pub const PRODUCE_TIMEOUT_MS_DEFAULT: u32 = 30_000;
/// Default size of one fetch response, in bytes.
pub const FETCH_BYTES_DEFAULT: usize = 1 << 20;

/// Maximum number of partitions in one offset commit.
pub const OFFSET_COMMITS_PER_REQUEST_MAX: usize = 10_000;
/// Maximum number of topics that one member can name in its subscription.
pub const SUBSCRIPTION_TOPICS_MAX: usize = 1_000;
/// Maximum length of the pattern of a subscription, in bytes.
pub const SUBSCRIPTION_PATTERN_BYTES_MAX: usize = 1_000;
/// Maximum size of the version, the address, the endpoints, the metadata and the check of an instance together, in bytes.
pub const INSTANCE_DESCRIPTION_BYTES_MAX: usize = 2 << 10;
/// Maximum size of the list of all services, in bytes. It is sufficient if all coordinators are full.
pub const SERVICE_LIST_BYTES_MAX: usize = 128 << 20;
/// Number of partitions of the inbox of a service. One is for all instances; as many instances as there are others can share the work.
pub const INBOX_PARTITIONS: u32 = 8;
/// Maximum number of messages for a service in one request.
pub const SERVICE_MESSAGES_PER_REQUEST_MAX: usize = 1_000;
/// Maximum time that a call of a service can wait for its reply, in milliseconds.
pub const SERVICE_CALL_MS_MAX: u32 = 60_000;
/// Maximum number of combinations of sender, addressee and kind whose traffic a node counts separately.
pub const SERVICE_GRAPH_EDGES_MAX: usize = 2_000;
/// Maximum number of messages that a worker receives from a queue in one call.
pub const QUEUE_RECEIVE_MESSAGES_MAX: u32 = 1_000;
/// Maximum size of the messages that a worker receives from a queue in one call, in bytes. A single message can be larger.
pub const QUEUE_RECEIVE_BYTES_MAX: u32 = 8 << 20;
/// Maximum time for which a worker waits for a message of a queue in one call, in milliseconds.
pub const QUEUE_WAIT_MS_MAX: u32 = 30_000;
/// Maximum number of leased messages of a queue, and of settlements in one call.
pub const QUEUE_LEASES_MAX: usize = 16_384;
/// Maximum time that a call of a queue takes apart from its wait, in milliseconds. It covers a takeover by another node.
pub const QUEUE_CALL_MS_MAX: u32 = 10_000;

/// Maximum time to wait for a job that another process owns, in milliseconds.
pub const JOB_WAIT_MS_MAX: u32 = 60_000;

/// Default session timeout of a consumer group member or a job owner, in milliseconds.
pub const SESSION_TIMEOUT_MS_DEFAULT: u32 = 10_000;

/// Maximum number of items in the outer lists and maps of a gRPC request. An item of two bytes can take hundreds when decoded.
pub const GRPC_REQUEST_ITEMS_MAX: usize = 250_000;
/// Maximum number of items in the lists and maps inside those items, such as the headers of records.
pub const GRPC_REQUEST_INNER_ITEMS_MAX: usize = 1_250_000;

/// Maximum size of the list of the transactional ids of a cluster, in bytes.
pub const TRANSACTION_LIST_BYTES_MAX: usize = 256 << 20;

const _: () = assert!(BATCH_BYTES_MAX < GRPC_MESSAGE_BYTES_MAX);

/// Maximum size of the description of a cluster from which a backup begins, in bytes.
pub const CUT_BYTES_MAX: usize = 256 << 20;
/// Maximum size of one part of an image that a restore sends, in bytes.
pub const IMAGE_PART_BYTES_MAX: usize = 4 << 20;

/// Time after partitions were added in which producers can move their keys without losing the order by key, in milliseconds.
/// Kafka's producers look for new partitions every 5 minutes by default.
pub const KEY_MOVE_MS_MAX: u32 = 6 * 60 * 1_000;
