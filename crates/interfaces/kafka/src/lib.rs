//! Kafka's protocol, for its own clients and tools.
//!
//! ```text
//!   Kafka client ──► connection ──► requests ──► the public client, on behalf of the caller ──► the node
//!                     frames, order   one file for each kind
//! ```
//!
//! Record batches pass through as they are: Flotilla stores them in Kafka's format. Clients learn the addresses of the
//! leaders from the metadata, and send their requests there. A node refuses batches for partitions that another one leads.
//!
//! This crate reads and writes the protocol itself, because it has to bear any input: the library `kafka-protocol` reserves
//! memory for lengths that it has not checked. The integration tests use that library as a client, with all versions.

mod codec;
mod connection;
mod handlers;
mod mapping;
mod meters;
mod server;
mod session;

pub use server::{KafkaConfig, KafkaListener, KafkaServer};
