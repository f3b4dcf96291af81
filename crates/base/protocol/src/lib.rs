//! The gRPC API in Rust: code that is generated from `/proto`, and conversions to the common types.
//!
//! `v1` is the public API, and `internal::v1` the API between nodes. Generated messages are used only by the
//! code that sends or receives them. All other code uses `flotilla_types`. All errors are sent as an
//! [`ApiError`].
//!
//! This crate opens no connections and runs no servers.

mod api_error;
mod bulk;
mod caller;
mod codec;
mod connector_question;
mod headers;
mod hello;
mod history;
mod internal_use;
pub mod limits;
mod manifest_parts;
mod methods;
mod offset_spec;
mod pieces;
mod records;
mod request_items;
mod schedule_queue;
mod scheduled_topics;
pub mod services;
mod status_map;
mod stored_messages;
mod streaming;
pub mod topics;
mod unary;
mod wire_message;
mod work_topics;

pub use api_error::rich_status::{QUOTA_EXCEEDED, expects_bare_detail};
pub use api_error::{
    ApiError, ErrorFacts, ErrorReason, LeaderHint, MissingMajority, OffsetRange, ReadMode,
    RefusedRecord, with_bare_detail,
};
pub use connector_question::{
    ConnectorQuestion, OffsetQuestion, OffsetReply, VerificationQuestion,
};
pub use flotilla_types::group_names;
pub use headers::cluster_origin::ClusterOrigin;
pub use headers::grpc_timeout::{read_timeout, write_timeout};
pub use headers::trace_parent::TraceParent;
pub use history::{HISTORY_PERIOD, history_topic};
pub use internal_use::InternalUse;
pub use manifest_parts::serve_manifest_parts;
pub use methods::public_method;
pub use offset_spec::OffsetSpec;
pub use pieces::{Pieces, PiecesWriter};
pub use records::{MESSAGE_ID_HEADER, PacedByInterface};
pub use schedule_queue::{ScheduleQueue, SenderHash};
pub use scheduled_topics::{
    SCHEDULED_ID_HEADER, SCHEDULED_TOPIC, schedule_dead_letter_topic, schedule_job,
    schedule_progress_topic, schedule_redrives_topic, scheduled_letter, scheduled_message_id,
    scheduled_topic,
};
pub use status_map::map_status;
pub use streaming::{
    FetchResponses, MessagePart, MessageParts, call_produce_stream, fetch_request, fetch_response,
    receive_fetch, serve_produce_stream,
};
pub use unary::{CallVisitor, Method, Rpc, UnaryHandler, call_unary, serve_unary};
pub use wire_message::{WireMessage, decode_response};
pub use work_topics::{
    attempts_topic, connector_progress_topic, dead_letter_topic, progress_topic,
};

/// The public API.
#[allow(
    clippy::all,
    clippy::too_many_lines,
    clippy::allow_attributes_without_reason,
    unreachable_pub,
    missing_docs,
    reason = "generated code"
)]
pub mod v1 {
    pub use crate::bulk::FetchResponse;

    tonic::include_proto!("flotilla.v1");

    /// Descriptors of all files of the public API, for the reflection service.
    pub const FILE_DESCRIPTOR_SET: &[u8] =
        include_bytes!(concat!(env!("OUT_DIR"), "/flotilla_v1_descriptors.bin"));
}

/// The API between the nodes of one cluster.
pub mod internal {
    pub use crate::hello::Hello;

    #[allow(
        clippy::all,
        clippy::too_many_lines,
        clippy::allow_attributes_without_reason,
        unreachable_pub,
        missing_docs,
        reason = "generated code"
    )]
    pub mod v1 {
        tonic::include_proto!("flotilla.internal.v1");
    }
}
