//! The HTTP port and the port of the text protocol.
//!
//! ```text
//!   curl ──► http ──┐
//!                   ├──► callers ──────► the public client, on behalf of the caller ──► the node
//!   nc ────► text ──┘    authentication
//! ```
//!
//! This crate depends on neither the broker nor Raft. [`NodeStatus`] provides the status of the node.

mod http;
pub mod text;

#[doc(hidden)]
pub use http::fuzzing;
pub use http::{
    AllowedOrigins, Check, CheckOutcome, ConsoleConfig, ConsoleOidc, HttpConfig, HttpServer,
    MetricsText, NodeStatus, StatusReport,
};
