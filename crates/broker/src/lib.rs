//! The broker: the gRPC services of a node for topics, produce, fetch, consumer groups, jobs, schemas,
//! manifests and the cluster.
//!
//! ```text
//!   gRPC ── records ──┐
//!           topics  ──┼── router ──┬── here: a partition of flotilla-raft
//!           groups  ──┤            └── elsewhere: the same call, forwarded to another node
//!           jobs    ──┤
//!           cluster ──┘
//!           scheduled ── an internal topic, and the owner of the job that publishes from it
//!           services ── the coordinators for the registry, internal topics for messages and replies
//!           schemas, manifests ── the metadata group, led here or elsewhere
//!
//!   reconcile · moves · retention · compaction · leader balance · coordinator maintenance: background loops that bring
//!   the node into the state that the metadata specifies
//! ```
//!
//! Any node accepts any call. If it cannot answer a call itself, it forwards it to another node. A call is
//! forwarded at most twice. If the client has disabled forwarding, the error names the leader instead.
//!
//! This crate does not know how records are stored, how Raft works, or what HTTP is. It is told
//! whether there is disk space for writes, and gets the time from a [`Clock`].
//!
//! Functions that many calls await return boxed futures, and [`Opaque`](flotilla_raft::Opaque) holds the state of the
//! node. Otherwise the compiler would check both anew in every function that uses them, for four times as long.

mod access;
mod agreed_time;
mod audit;
mod broker;
mod clock;
mod cluster;
mod compaction;
mod config;
mod connectors;
mod coordinators;
mod errors;
mod groups;
mod jobs;
mod joining;
mod leader_balance;
mod leader_call;
mod led;
mod limits;
mod manifests;
mod metadata;
mod meters;
mod moves;
mod node;
mod origin;
mod parts;
mod peers;
mod reconcile;
mod reconciled;
mod records;
mod retention;
mod router;
mod scheduled;
mod schemas;
mod services;
mod serving;
mod status_layer;
mod subscriptions;
mod surplus;
mod topics;
mod unreadable;
mod work;

pub use access::{AuthConfig, BootstrapKey};
pub use broker::Broker;
pub use clock::{Clock, SystemClock};
pub use cluster::NodeReporter;
pub use config::BrokerConfig;
pub use flotilla_identity::{
    Algorithm as TokenAlgorithm, ApiKey, IssuerConfig, IssuersError, ScramKey,
};
pub use flotilla_protocol::v1::NodeReport;
pub use parts::{BrokerParts, RecordRoom};
pub use serving::{peer_server, public_server};
