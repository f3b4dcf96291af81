//! The `ClusterAdmin` service: cluster state and replica placement.

mod clock;
mod messages;
mod nodes;
mod placement;
mod replication;
mod service;
mod status;
mod viewer;

pub(crate) use messages::{subject, write_moves_under_way};
pub use nodes::NodeReporter;
pub(crate) use placement::{PlanOptions, availability, change_placement};
pub(crate) use service::ClusterService;

pub(crate) use status::{all_statuses, confirmed_metadata_leader};
pub(crate) use viewer::Viewer;
