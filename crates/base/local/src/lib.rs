//! The local interface: how Kafka's port appends and reads records, without gRPC inside the process.
//!
//! The broker implements it with the code of its gRPC services, so access checks, quotas, metrics and error codes are the
//! same. The interface authenticates the caller, and the broker trusts the principal that it is given.

mod append;

pub use append::{
    Append, AppendOrder, AppendReceipt, AppendReply, Appender, Appending, PendingAppend,
};

/// The broker of this process.
pub trait LocalBroker: Send + Sync + 'static {
    /// For a new connection. This is cheap, and needs no authentication.
    fn appending(&self) -> Appending;
}
