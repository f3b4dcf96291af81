//! `docs/errors.md`: the codes of `flotilla_types::ErrorCode` and those that only the HTTP port has.

use flotilla_protocol::ApiError;
use flotilla_tidy::Workspace;
use flotilla_types::ErrorCode;
use hyper::StatusCode;
use tonic::Status;

use super::source::{arms, doc_comments, function, names_after, quoted};

const CODES: &str = "crates/base/types/src/error_code.rs";
const HTTP_PROBLEMS: &str = "crates/interfaces/http/src/problem.rs";

const INTRODUCTION: &str = "\
# Error codes

Every error has a code. It is the same in gRPC, HTTP, the text protocol, the command line and the Rust client, and it never
changes its meaning. Programs should use the code, because the wording of messages can change.

- **Retryable:** the same request can succeed later without any other change.
- **Definite:** the request was definitely not applied. If an error is not definite, the request may have been applied.

Retry a request automatically only if the error is retryable, and either definite or the request is idempotent. Produce
requests with a producer ID or message IDs are idempotent.

";

const HTTP_INTRODUCTION: &str = "
## HTTP only

The HTTP port also returns these codes. They are always definite.

| Code | Meaning | HTTP status | Retryable |
|---|---|---|---|
";

/// What a user can do about each error.
const ACTIONS: &[(ErrorCode, &str)] = &[
    (
        ErrorCode::BatchMalformed,
        "Correct the client. A batch is a Kafka record batch, version 2.",
    ),
    (
        ErrorCode::BatchTooLarge,
        "Send smaller batches or records, or increase `max_record_bytes` of the topic, up to 8 MiB.",
    ),
    (
        ErrorCode::ChecksumMismatch,
        "Check how the client computes the checksum. If it is correct, check the network and the memory of the machine.",
    ),
    (
        ErrorCode::ClusterMismatch,
        "Check the addresses that the client uses. All of them must belong to the same cluster.",
    ),
    (
        ErrorCode::ConfigInvalid,
        "Correct the key or the value. `flotilla topic describe TOPIC` shows all keys. With the reason `CLUSTER_RETIRED` or `CLUSTER_STANDBY`, connect to the [primary](standby.md).",
    ),
    (
        ErrorCode::ConnectorExists,
        "Use the existing connector, or choose another name.",
    ),
    (
        ErrorCode::CoordinatorFull,
        "Release unused jobs, delete unused services, or run fewer instances.",
    ),
    (
        ErrorCode::CorruptData,
        "Read from another replica. `flotilla cluster transfer-leader` selects another leader. With the reason `ARCHIVE_UNAVAILABLE`, see `flotilla archive status`.",
    ),
    (
        ErrorCode::DiskFull,
        "Free disk space on the nodes, for example with a shorter retention. Then retry.",
    ),
    (
        ErrorCode::GroupFull,
        "Delete unused groups or set `broker.group_expiry_policy` to `unconditional`. If one group is full, distribute the members over several groups.",
    ),
    (
        ErrorCode::GroupNotEmpty,
        "Stop the members first. `flotilla group describe GROUP` shows them.",
    ),
    (
        ErrorCode::IdentityUnavailable,
        "Retry. The log of the node says why it cannot reach the issuer.",
    ),
    (
        ErrorCode::InstanceExists,
        "Choose another id, or wait until the lease of the other instance has ended. `flotilla service info TYPE` shows it.",
    ),
    (
        ErrorCode::Internal,
        "Read the log of the node. Check whether the request was applied before you repeat it.",
    ),
    (
        ErrorCode::InvalidArgument,
        "Correct the field that the message names.",
    ),
    (
        ErrorCode::InvalidGroupId,
        "Choose an ID with 1 to 249 of the characters `A-Z`, `a-z`, `0-9`, `.`, `_` and `-`.",
    ),
    (
        ErrorCode::InvalidJobName,
        "Choose a name with 1 to 249 of the characters `A-Z`, `a-z`, `0-9`, `.`, `_` and `-`.",
    ),
    (
        ErrorCode::InvalidTopicName,
        "Choose a name with 1 to 249 of the characters `A-Z`, `a-z`, `0-9`, `.`, `_` and `-`.",
    ),
    (
        ErrorCode::JobHeld,
        "Wait until the owner releases the job. `flotilla job list` shows the owner.",
    ),
    (
        ErrorCode::KeyExists,
        "Choose another name, or delete the existing key first.",
    ),
    (
        ErrorCode::LeaderNotAvailable,
        "Retry. `flotilla cluster status` shows partitions without a leader.",
    ),
    (
        ErrorCode::NotEnoughNodes,
        "Start or add nodes, or choose a smaller replication factor.",
    ),
    (
        ErrorCode::NotLeader,
        "Send the request to the leader. The error contains its address if the node knows it.",
    ),
    (
        ErrorCode::OffsetOutOfRange,
        "Continue at an offset from the log start offset to the high watermark. The error contains both.",
    ),
    (
        ErrorCode::OutOfOrderSequence,
        "Send the missing batches first, or start with a new producer ID.",
    ),
    (
        ErrorCode::Overloaded,
        "Retry after a pause, and send fewer requests at a time.",
    ),
    (
        ErrorCode::PermissionDenied,
        "Add an access rule with `flotilla acl grant`. `flotilla acl test` shows which rule is missing.",
    ),
    (
        ErrorCode::ProducerFenced,
        "If its transaction has timed out, abort it. If a newer instance has replaced this producer, stop it.",
    ),
    (
        ErrorCode::RecordInvalid,
        "Correct the record. `flotilla schema list TOPIC` shows the schema.",
    ),
    (
        ErrorCode::ResultUnknown,
        "Retry if the request is idempotent. Otherwise, check first whether it was applied.",
    ),
    (
        ErrorCode::SchemaIncompatible,
        "Change the schema, or `schema_compatibility` of the topic. `flotilla schema check` tests a schema.",
    ),
    (
        ErrorCode::SchemaInvalid,
        "Correct the schema. The message says what is wrong.",
    ),
    (
        ErrorCode::SchemaRequired,
        "Create a schema with `flotilla schema create`.",
    ),
    (ErrorCode::ShuttingDown, "Retry with another node."),
    (
        ErrorCode::StaleGeneration,
        "Do not repeat the offset commit. Get the current assignment from the coordinator.",
    ),
    (
        ErrorCode::StaleToken,
        "Stop the work of this owner. Acquire the job again to continue.",
    ),
    (
        ErrorCode::SubscriptionExists,
        "Use the existing subscription, or choose another name.",
    ),
    (
        ErrorCode::Timeout,
        "Retry if the request is idempotent. Otherwise, check first whether it was applied.",
    ),
    (
        ErrorCode::TopicExists,
        "Use the existing topic, or choose another name.",
    ),
    (
        ErrorCode::TopicProtected,
        "Set `protected` of the topic to `false` first.",
    ),
    (
        ErrorCode::Unauthenticated,
        "Send a valid token, key or certificate. `flotilla auth explain` shows which check of a token failed.",
    ),
    (ErrorCode::UnknownCodec, "Use one of these codecs."),
    (
        ErrorCode::UnknownConnector,
        "Check the name. `flotilla connector list` shows all connectors.",
    ),
    (
        ErrorCode::UnknownGroup,
        "Check the ID. The first member or offset commit creates a group.",
    ),
    (ErrorCode::UnknownInstance, "Register the instance again."),
    (
        ErrorCode::UnknownKey,
        "Check the name. `flotilla key list` shows all keys.",
    ),
    (ErrorCode::UnknownMember, "Join the group again."),
    (
        ErrorCode::UnknownNode,
        "Check the ID. `flotilla cluster status` shows all nodes.",
    ),
    (
        ErrorCode::UnknownPartition,
        "Check the number. `flotilla topic describe TOPIC` shows all partitions.",
    ),
    (ErrorCode::UnknownProducer, "Start with a new producer ID."),
    (
        ErrorCode::UnknownSchema,
        "Check the version. `flotilla schema list TOPIC` shows all versions.",
    ),
    (
        ErrorCode::UnknownScheduledMessage,
        "Nothing to do if the message was published. `flotilla scheduled list` shows the messages that are waiting.",
    ),
    (
        ErrorCode::UnknownService,
        "Check the type. `flotilla service list` shows all services.",
    ),
    (
        ErrorCode::UnknownSubscription,
        "Check the name. `flotilla subscription list` shows all subscriptions.",
    ),
    (
        ErrorCode::UnknownTopic,
        "Check the name, or create the topic. `flotilla topic list` shows all topics.",
    ),
    (
        ErrorCode::VersionConflict,
        "Read the current state, and repeat the change.",
    ),
];

pub(super) fn page(workspace: &Workspace) -> String {
    let codes = workspace.read(CODES);
    let meanings = doc_comments(&codes, |line| line.contains("retry:").then(|| quoted(line)));
    let problems = workspace.read(HTTP_PROBLEMS);
    let statuses = arms(function(&problems, "status_of"), "ErrorCode", status_name);

    let mut page = String::from(INTRODUCTION);
    page.push_str(
        "| Code | Retryable | Definite | gRPC status | HTTP status |\n|---|---|---|---|---|\n",
    );
    for code in ErrorCode::ALL {
        let anchor = code.as_str().to_lowercase();
        let retryable = yes_or_no(code.is_retryable());
        let definite = yes_or_no(code.is_definite());
        let grpc = grpc_status(*code);
        let http = http_status(statuses[&*format!("{code:?}")]);
        page.push_str(&format!(
            "| [`{code}`](#{anchor}) | {retryable} | {definite} | `{grpc}` | {http} |\n"
        ));
    }
    page.push_str("\n## Details\n");
    for code in ErrorCode::ALL {
        let meaning = &meanings[code.as_str()];
        let action = ACTIONS.iter().find(|(known, _)| known == code);
        let (_, action) = action.unwrap_or_else(|| panic!("add {code} to ACTIONS"));
        page.push_str(&format!(
            "\n### {code}\n\n{meaning}\n\n**Action:** {action}\n"
        ));
    }
    page + &http_only(&problems)
}

/// The codes with which the HTTP port refuses a request before it reaches the broker.
fn http_only(problems: &str) -> String {
    let codes = arms(function(problems, "as_str"), "Self", quoted);
    let titles = arms(function(problems, "title"), "Self", quoted);
    let statuses = arms(function(problems, "status"), "Self", status_name);
    let retryable: Vec<_> = names_after(function(problems, "is_retryable"), "Self").collect();
    let mut table = String::from(HTTP_INTRODUCTION);
    for (variant, code) in codes {
        let (title, status) = (titles[variant], http_status(statuses[variant]));
        let retryable = yes_or_no(retryable.contains(&variant));
        table.push_str(&format!(
            "| `{code}` | {title} | {status} | {retryable} |\n"
        ));
    }
    table
}

fn yes_or_no(is_true: bool) -> &'static str {
    if is_true { "yes" } else { "no" }
}

/// As in the specification of gRPC: `NOT_FOUND`.
fn grpc_status(code: ErrorCode) -> String {
    let status = Status::from(ApiError::new(code, ""));
    let mut name = String::new();
    for letter in format!("{:?}", status.code()).chars() {
        if letter.is_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

fn status_name(arm: &str) -> &str {
    names_after(arm, "StatusCode").next().unwrap_or_default()
}

/// The number of an HTTP status, given its name in the source code, such as `NOT_FOUND`.
fn http_status(name: &str) -> u16 {
    let is_meant = |status: &StatusCode| {
        let reason = status.canonical_reason().unwrap_or_default();
        reason.to_uppercase().replace([' ', '-'], "_") == name
    };
    let mut statuses = (400..600).filter_map(|number| StatusCode::from_u16(number).ok());
    let status = statuses.find(is_meant);
    status
        .unwrap_or_else(|| panic!("{name:?} is no HTTP status"))
        .as_u16()
}
