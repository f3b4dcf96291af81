//! Backups in a bucket or a directory. One format serves continuous backup, tiered storage and `flotilla backup`.
//!
//! ```text
//!   points/N ──┬──► metadata/…
//!              └──► for each partition: index/… (pages) ──► records/…
//!                                       records/…           objects of this partition
//!                                       packs/…             objects that quiet partitions share
//! ```
//!
//! Invariants:
//!
//! - No object is overwritten. A point is written last, after everything that it refers to was read back.
//! - Point N + 1 is created only if it does not exist, so two writers never continue the same point.
//! - Every reference has the checksum of its target. A missing or damaged object is an error, never a gap.
//!
//! This crate is the only user of `object_store`. It knows neither Raft nor the contents of images, and reads no clock.

mod blob;
mod block;
mod credentials;
mod error;
mod index;
pub mod limits;
mod location;
pub mod points;
mod reader;
mod store;
mod sweep;
#[cfg(test)]
mod tests;
mod writer;

pub use blob::read_blob;
pub use block::{ArchivedBatch, read_extent};
pub use credentials::ArchiveCredentials;
pub use error::ArchiveError;
pub use flotilla_protocol::internal::v1::{Extent, Point, SavedPartition, SavedTopic};
pub use index::{extents, final_end, saved_in};
pub use location::ArchiveLocation;
pub use reader::Reader;
pub use store::ArchiveStore;
pub use sweep::{Absent, find_absent, sweep};
pub use writer::{Round, Source, Writer, WriterConfig};
