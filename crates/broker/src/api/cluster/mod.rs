//! The `ClusterAdmin` service: cluster state and replica placement.

mod messages;
mod nodes;
mod placement;
mod replication;
mod service;
mod status;

pub use nodes::NodeReporter;
pub(crate) use service::ClusterService;

pub(crate) use status::confirmed_metadata_leader;
