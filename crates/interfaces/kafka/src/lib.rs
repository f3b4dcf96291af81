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

mod acl;
mod apis;
mod connection;
mod errors;
mod frame;
mod group_names;
mod member_ids;
mod meters;
mod reader;
mod requests;
mod response_size;
mod sasl;
mod server;
mod session;
mod topic_ids;
mod topic_settings;
mod writer;

pub use server::{KafkaConfig, KafkaListener, KafkaServer};
