//! The Raft groups of one node, and the connections between nodes. No other crate uses openraft.
//!
//! ```text
//!   Partition::submit ── propose ── openraft ──┬── LogStore ── journal of the node
//!        (assigns offsets)                     └── Network ─── connections to the peers
//!   Partition::read ──── positions ── PartitionCell ◄── apply
//! ```
//!
//! Callers see partitions, coordinators and metadata. Terms, votes, log indexes and snapshots are internal. This crate
//! depends neither on the public API nor on topics: a partition is a Raft group with an ID.
//!
//! Functions that call openraft or use a connection return boxed futures. The body of an `async fn` is compiled in every
//! crate that awaits it, together with everything that it awaits. Without the boxes, each of these crates would compile
//! openraft again.

mod blocking;
mod codec;
mod compaction;
mod config;
mod coordinator;
mod exclusion;
mod fencing;
mod group;
mod groups;
mod ledger;
mod limits;
mod log_store;
mod machine;
mod metadata;
mod moving;
mod node;
mod opaque;
mod pace;
mod partition;
mod peer;
mod positions;
mod quiescence;
mod removal;
mod retention;
mod rows;
mod scan;
mod ticket;
mod type_config;

pub use codec::DecodeError;
pub use compaction::{CompactionError, CompactionPlan};
pub use config::{RaftConfig, RaftConfigError};
pub use coordinator::Coordinator;
pub use fencing::Fenced;
pub use group::{Leadership, ProposeError, ReplicaProgress};
pub use metadata::Metadata;
pub use moving::MoveStep;
pub use node::{GroupKind, GroupSpec, OpenGroupError, Opened, RaftNode};
pub use opaque::Opaque;
pub use partition::{AppendError, Partition};
pub use peer::{
    ConnectError, Connector, Destination, PeerServer, PeerStream, TcpConnector, WallClock,
};
pub use positions::{Batches, Cursor, ReadError};
pub use ticket::{Appended, Submitted, Ticket};

#[cfg(test)]
mod cluster_test;
#[cfg(test)]
mod compaction_test;
#[cfg(test)]
mod log_store_test;
#[cfg(test)]
mod moving_test;
#[cfg(test)]
mod quiescence_test;
