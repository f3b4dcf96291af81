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
//! The folders are layers. Each uses only those below it in this table, and the single files beside them.
//!
//! | Folder | Contents |
//! |---|---|
//! | `recovery` | makes the stopped survivors of a lost majority a new cluster |
//! | `node` | opens, bootstraps, rebuilds and deletes the groups of this node, and maintains them |
//! | `peer` | the connections between nodes, and their protocol |
//! | `replica` | the replicas of all three kinds, and changes of their membership |
//! | `partition` | the replica of a partition: appends, fencing, transactions, retention and compaction |
//! | `group` | one Raft group of any kind: proposals, leadership and quiescence |
//! | `positions` | reads records by offset, and converts between offsets and log indexes |
//! | `machine` | the state machines of openraft |
//! | `log_store` | the log of openraft |
//!
//! Functions that call openraft or use a connection return boxed futures. The body of an `async fn` is compiled in every
//! crate that awaits it, together with everything that it awaits. Without the boxes, each of these crates would compile
//! openraft again.

mod archive;
mod blocking;
mod codec;
mod config;
mod disk_strain;
mod group;
mod limits;
mod log_store;
mod machine;
mod node;
mod opaque;
mod partition;
mod peer;
mod positions;
pub mod recovery;
mod replica;
mod rows;
mod runtime;
mod type_config;

pub use archive::{Archive, CommittedBatches, Copies, CopyError, DamagedRecords};
pub use codec::DecodeError;
pub use config::{RaftConfig, RaftConfigError};
pub use group::{Lag, Leadership, ProposeError, ReplicaProgress};
pub use machine::{MemoryPool, TableMemory};
pub use node::{GroupKind, GroupSpec, OpenGroupError, Opened, RaftNode};
pub use node::{LedGroup, ReplicaState};
pub use partition::{
    AppendChain, AppendError, AppendTerms, Appended, CompactionError, CompactionPlan, Ends, Epochs,
    Fenced, Isolation, Partition, Submitted, Ticket,
};
pub use peer::{
    ConnectError, Connector, Destination, PeerReport, PeerServer, PeerStream, TcpConnector,
    WallClock,
};
pub use positions::{Batches, Cursor, LentBatches, ReadError};
pub use replica::{Coordinator, Metadata, MoveStep};

#[cfg(test)]
mod cluster_test;
