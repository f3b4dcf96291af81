//! The zones of nodes, replication factors that change, and replicas that a user has chosen. All of them need format
//! level 2.

mod apply;
mod command;
mod zones;

pub(super) use command::ReplicaCommandBody;
pub use command::{ChosenReplicas, NewFactor, ReplicaCommand};
pub(super) use zones::ZonesImage;
pub use zones::{Zone, Zones};
