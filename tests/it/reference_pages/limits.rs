//! `docs/limits.md`: the constants in the `limits.rs` of each crate.

use flotilla_tidy::{RustFile, Workspace, constants};

use super::units::with_unit;

const INTRODUCTION: &str = "\
# Limits

These limits are fixed, except for those that are a default. A request beyond a limit is refused with an
[error code](errors.md). Each name links to the `limits.rs` that defines it. Limits that an operator can change are on
the page [Configuration](configuration.md).
";

/// The headings of the page, each with the names of its constants.
const SECTIONS: &[(&str, &str)] = &[
    (
        "Topics and partitions",
        "NAME_BYTES_MAX TOPIC_PARTITIONS_MAX REPLICATION_FACTOR_DEFAULT REPLICATION_FACTOR_MAX NODE_REPLICAS_MAX \
         TOPICS_PER_REQUEST_MAX PARTITIONS_PER_REQUEST_MAX MANIFEST_TOPICS_MAX MANIFEST_BYTES_MAX TOPICS_FILE_BYTES_MAX \
         MANIFEST_PLAN_MS_MAX REPEATED_PARTITIONS_MAX",
    ),
    (
        "Records and batches",
        "RECORD_BYTES_DEFAULT RECORD_BYTES_MAX RECORD_HEADERS_MAX BATCH_BYTES_MAX BATCH_DECOMPRESSED_BYTES_MAX \
         BATCH_RECORDS_MAX BATCH_HEADERS_MAX PACKED_BATCH_BYTES_MAX",
    ),
    (
        "Producers and message IDs",
        "PRODUCE_TIMEOUT_MS_DEFAULT PRODUCE_TIMEOUT_MS_MAX PRODUCE_STREAM_IN_FLIGHT_MAX KAFKA_BATCHES_IN_FLIGHT_MAX \
         NODE_PRODUCE_BYTES_IN_FLIGHT_MAX PRODUCER_BATCHES_IN_FLIGHT_MAX PARTITION_PRODUCERS_MAX \
         PRODUCER_EXPIRY_MS PRODUCER_EPOCH_MAX PARTITION_OWNERS_MAX SOURCE_POSITION_BYTES_MAX MESSAGE_ID_BYTES_MAX \
         PARTITION_MESSAGE_IDS_MAX DEDUPLICATION_WINDOW_MS_DEFAULT DEDUPLICATION_WINDOW_MS_MAX",
    ),
    (
        "Fetch requests",
        "FETCH_BYTES_DEFAULT FETCH_BYTES_MAX FETCH_WAIT_MS_MAX",
    ),
    (
        "Consumer groups and jobs",
        "SESSION_TIMEOUT_MS_DEFAULT SESSION_TIMEOUT_MS_MIN SESSION_TIMEOUT_MS_MAX GROUP_EXPIRY_MS \
         GROUP_MEMBERS_MAX GROUP_OFFSETS_MAX OFFSET_COMMITS_PER_REQUEST_MAX OFFSET_METADATA_BYTES_MAX \
         SUBSCRIPTION_TOPICS_MAX SUBSCRIPTION_PATTERN_BYTES_MAX SUBSCRIPTION_PATTERN_PROGRAM_BYTES_MAX JOB_WAIT_MS_MAX JOB_EXPIRY_MS \
         GROUP_METADATA_BYTES_MAX GROUP_PROTOCOLS_MAX GROUP_NAME_BYTES_MAX KAFKA_SUBSCRIPTION_BYTES_MAX KAFKA_PATTERN_BYTES_MAX \
         COORDINATORS COORDINATOR_GROUPS_MAX COORDINATOR_JOBS_MAX \
         GROUP_COMMAND_BYTES_MAX JOB_QUESTION_BYTES_MAX JOB_RESPONSE_BYTES_MAX JOB_QUESTIONS_MAX",
    ),
    ("Transactions", "TRANSACTION_LIST_BYTES_MAX"),
    (
        "Services",
        "COORDINATOR_SERVICES_MAX COORDINATOR_INSTANCES_MAX INSTANCE_DESCRIPTION_BYTES_MAX \
         INSTANCE_ERROR_BYTES_MAX INBOX_PARTITIONS INBOX_DEDUPLICATION_MS SERVICE_MESSAGES_PER_REQUEST_MAX \
         SERVICE_MESSAGE_NAME_BYTES_MAX SERVICE_ERROR_BYTES_MAX SERVICE_CALL_MS_DEFAULT SERVICE_CALL_MS_MAX \
         NODE_SERVICE_CALLS_MAX SERVICE_GRAPH_EDGES_MAX SERVICE_GRAPH_PERIOD_MS_MAX SERVICE_LIST_BYTES_MAX",
    ),
    (
        "Subscriptions",
        "WORK_MAX WORK_NAME_BYTES_MAX WORK_CONFIG_BYTES_MAX WORK_REQUESTS_MAX JOB_REPORT_BYTES_MAX \
         ENDPOINT_BYTES_MAX SUBSCRIPTION_OPEN_MAX REQUEST_OUTCOMES_MAX SUBSCRIPTION_IN_FLIGHT_MAX DELIVERY_ATTEMPTS_MAX \
         DELIVERY_TIMEOUT_MS_MAX RETRY_DELAY_MS_MAX PAUSE_AFTER_MS_MAX SECRETS_PER_SUBSCRIPTION_MAX FIXED_HEADERS_MAX \
         OUTBOUND_HEADERS_MAX OUTBOUND_CONNECTION_AGE_MS_MAX \
         FILTER_BYTES_MAX FILTER_DEPTH_MAX FILTER_FIXED_STEPS_MAX FILTER_STEPS_BASE FILTER_STEPS_PER_BYTE \
         FILTER_STEPS_MAX FILTER_MEMORY_BYTES_MAX RESPONSE_EXCERPT_BYTES_MAX ATTEMPTS_PARTITIONS \
         ATTEMPTS_PARTITION_BYTES_MAX ATTEMPTS_RETENTION_MS TRACE_STEPS_MAX PARKING_STOPS_MAX \
         PARKING_PROBATION_MS PARKING_FIRST_MS",
    ),
    (
        "Connectors",
        "CONNECTOR_PROPERTIES_MAX CONNECTOR_TRANSFORMS_MAX CONNECTOR_EXPRESSION_BYTES_MAX CONNECTOR_PROGRAMS_BYTES_MAX \
         CONNECTOR_LOOK_AHEADS_MAX RENAMING_GROUPS_MAX RENAMING_BYTES_MAX MASK_CHARACTERS_MAX TRANSFORM_GROWTH_BYTES_MAX \
         FLATTEN_DEPTH_MAX SIGNAL_BYTES_MAX CONNECTOR_HOSTS_MAX VERIFICATION_KEYS_MAX VERIFICATION_KEY_BYTES_MAX \
         VERIFICATION_ID_BYTES_MAX",
    ),
    (
        "Scheduled messages",
        "SCHEDULED_DELAY_MIN_MS_DEFAULT SCHEDULED_DELAY_MS_MAX SCHEDULED_MESSAGE_BYTES_MAX SCHEDULED_PARTITIONS \
         SCHEDULED_PER_PARTITION_MAX SCHEDULED_DEDUPLICATION_MS_MAX SCHEDULED_LIST_MAX SCHEDULED_LISTED_KEY_BYTES_MAX \
         SCHEDULED_SEARCH_KEY_BYTES_MAX SCHEDULED_FAILED_SCAN_MAX",
    ),
    (
        "Schemas",
        "SCHEMA_BYTES_MAX SCHEMA_VERSIONS_MAX CLUSTER_SCHEMA_BYTES_MAX SCHEMA_DEPTH_MAX SCHEMA_NODES_MAX \
         SCHEMA_REFERENCES_DEPTH_MAX SCHEMA_REFERRED_NODES_MAX SCHEMA_UNEVALUATED_DEPTH_MAX SCHEMA_PATTERNS_MAX \
         SCHEMA_PATTERN_BYTES_MAX SCHEMA_PATTERN_PROGRAM_BYTES_MAX SCHEMA_PROGRAMS_BYTES_MAX \
         SCHEMA_COMPARISON_STEPS_MAX SCHEMA_VALIDATION_STEPS_MAX VIOLATIONS_MAX",
    ),
    (
        "Principals, access rules and keys",
        "PRINCIPAL_NAME_BYTES_MAX PRINCIPAL_SCOPES_MAX PRINCIPAL_CLAIMS_MAX PRINCIPAL_CLAIM_BYTES_MAX \
         ACCESS_RULES_MAX ACCESS_RULE_BYTES_MAX NEAREST_ACCESS_RULES_MAX KEYS_MAX KEY_ID_BYTES_MAX",
    ),
    (
        "Quotas",
        "QUOTAS_MAX QUOTA_VALUE_MAX QUOTA_BURST_MS QUOTA_CALL_DELAY_MS_MAX METERED_PRINCIPALS_MAX",
    ),
    (
        "gRPC connections",
        "GRPC_MESSAGE_BYTES_MAX GRPC_RECEIVED_BYTES_DEFAULT GRPC_CONNECTIONS_MAX GRPC_CONCURRENT_STREAMS_MAX \
         GRPC_HANDSHAKE_TIMEOUT_MS GRPC_KEEPALIVE_INTERVAL_MS GRPC_KEEPALIVE_TIMEOUT_MS GRPC_FRAME_BYTES \
         GRPC_STREAM_WINDOW_BYTES GRPC_CONNECTION_WINDOW_BYTES GRPC_REQUEST_ITEMS_MAX GRPC_REQUEST_INNER_ITEMS_MAX",
    ),
    (
        "Connections that have not authenticated",
        "UNAUTHENTICATED_MS_MAX UNAUTHENTICATED_BYTES_MAX UNAUTHENTICATED_CALLS_MAX",
    ),
    (
        "Kafka's protocol",
        "KAFKA_REQUEST_BYTES_MAX KAFKA_REQUEST_ITEMS_MAX KAFKA_AUTHORIZED_RESOURCES_MAX TOPIC_KAFKA_SETTINGS_BYTES_MAX KAFKA_ACL_FILTERS_MAX \
         KAFKA_ERROR_MESSAGES_BYTES_MAX KAFKA_SESSION_PARTITIONS_MAX KAFKA_KEPT_PARTITIONS_MAX \
         KAFKA_READER_IDLE_MS_MAX KAFKA_READ_AHEAD_BYTES_MAX",
    ),
    (
        "Memory and reserved connections",
        "NODE_MEMORY_BYTES_MIN MEMORY_STALL_MS_MAX MEMORY_HOLD_MS_MAX RESERVED_CONNECTIONS_MAX \
         RESERVED_CONNECTIONS_PER_ADDRESS_MAX",
    ),
    (
        "Replicated log",
        "CHECKPOINT_INTERVAL_BYTES OFFSET_INDEX_INTERVAL_BYTES OFFSET_INDEX_INTERVAL_ENTRIES \
         METADATA_COMMAND_BYTES_MAX TRANSACTION_PARTS_MAX",
    ),
    (
        "Recovery from a lost majority",
        "RECOVERIES_MAX RECOVERY_MOVED_OFFSETS_MAX",
    ),
];

pub(super) fn page(workspace: &Workspace) -> String {
    let files = workspace.files(&["limits.rs"]).into_iter();
    let files = files
        .filter(|file| file.path.starts_with("crates/") && file.path.ends_with("/src/limits.rs"));
    let files: Vec<_> = files.map(|file| RustFile::parse(&file).unwrap()).collect();
    let mut limits = constants::read(&files).unwrap();

    let mut page = String::from(INTRODUCTION);
    for (title, names) in SECTIONS {
        page.push_str(&format!(
            "\n## {title}\n\n| Limit | Value | Name |\n|---|---|---|\n"
        ));
        for name in names.split_whitespace() {
            let limit = limits.remove(name);
            let limit = limit.unwrap_or_else(|| panic!("no `limits.rs` defines {name}"));
            let meaning = without_unit(&limit.description);
            let value = with_unit(name, limit.value);
            let path = limit.path;
            page.push_str(&format!(
                "| {meaning} | {value} | [`{name}`](../{path}) |\n"
            ));
        }
    }
    let missing: Vec<_> = limits.keys().collect();
    assert!(missing.is_empty(), "add to a section here: {missing:?}");
    page
}

/// Removes the unit from a description, because the value already has one.
fn without_unit(meaning: &str) -> String {
    let meaning = meaning.replace(", in bytes of its text", "");
    let meaning = meaning.replace(", in bytes", "");
    let meaning = meaning.replace(", in milliseconds", "");
    meaning.replace('|', "\\|")
}
