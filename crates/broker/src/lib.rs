//! The broker: the gRPC services of a node for topics, produce, fetch, consumer groups, jobs, schemas,
//! manifests and the cluster.
//!
//! ```text
//!   broker, serving, registry   start a node, and list its services
//!   local                       appends and reads for Kafka's port, without gRPC
//!     ├── controllers           background loops: reconcile, moves, retention, compaction, leader balance, ...
//!     ├── api                   one folder for each gRPC service, with its state and its calls
//!     └── core                  node, metadata, router, peers, clock, auth, access, audit, and the trait `Call`
//! ```
//!
//! Each part imports only the parts below it.
//!
//! Any node accepts any call. If it cannot handle a call itself, it forwards it to another node. A call is
//! forwarded at most twice. If the client has disabled forwarding, the error names the leader instead.
//!
//! This crate does not know how records are stored, how Raft works, or what HTTP is. It is told
//! whether there is disk space for writes, and gets the time from a [`Clock`].
//!
//! Functions that many calls await return boxed futures. Otherwise the compiler would check them anew in every function
//! that uses them.

mod api;
mod broker;
mod controllers;
mod core;
mod expected_cluster;
mod limits;
mod local;
mod metric_subject;
mod registry;
mod serving;

pub use self::core::archive::RETIRED_CONDITION;
pub use crate::api::cluster::NodeReporter;
pub use crate::broker::Broker;
pub use crate::core::auth::{AuthConfig, BootstrapKey};
pub use crate::core::config::{ArchiveConfig, BrokerConfig, GroupExpiryPolicy};
pub use crate::core::parts::{BrokerParts, RecordRoom};
pub use crate::core::takeover::{AllWork, TakeoverChecker, TakeoverProblem};
pub use crate::core::time::clock::{Clock, SystemClock};
pub use crate::metric_subject::MetricSubject;
pub use crate::serving::{peer_server, public_server};
pub use flotilla_archive::{ArchiveCredentials, ArchiveError, ArchiveLocation, ArchiveStore};
pub use flotilla_identity::{
    Algorithm as TokenAlgorithm, ApiKey, IssuerConfig, IssuersError, ScramKey,
};
pub use flotilla_protocol::v1::{NodeCondition, NodeReport};
pub use flotilla_state::metadata::Zone;
