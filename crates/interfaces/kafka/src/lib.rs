//! Kafka's protocol, for its own clients and tools.
//!
//! ```text
//!   Kafka client ──► connection ──► handlers ──► the public client, on behalf of the caller ──► the node
//!                     order           └── produce and fetch: the local interface ────────────────────┘
//! ```
//!
//! `handlers` has one file for each request, `codec` is the wire format, `session` is the state of a connection, and
//! `mapping` translates ACLs, quotas and settings.
//!
//! Record batches pass through as they are: Flotilla stores them in Kafka's format. Clients learn the addresses of the
//! leaders from the metadata, and send their requests there. A node refuses batches for partitions that another one leads.
//!
//! This crate reads and writes the protocol itself, because it must handle untrusted input: the library `kafka-protocol` reserves
//! memory for lengths that it has not checked. The integration tests use that library as a client, with all versions.

mod codec;
mod config;
mod connection;
mod handlers;
mod limits;
mod mapping;
mod meters;
mod repoll;
mod response_queue;
mod server;
mod session;
mod socket;

pub use config::{KafkaConfig, KafkaListener};
pub use server::KafkaServer;
pub use session::share_drain::ShareDrain;
pub use socket::Stream;
