//! Backups in a bucket or a directory. One format serves continuous backup, tiered storage and `flotilla backup`.
//!
//! ```text
//!   points/N ──┬──► metadata/…                         the metadata, and the base of a point that is a patch
//!              └──► for each partition: index/… (pages) ──► records/…
//!                                       records/…           objects of this partition
//!                                       packs/…             objects that quiet partitions share
//! ```
//!
//! Invariants:
//!
//! - No object is overwritten, except for [`reports`]. A point is written last, after everything that it refers to was read back.
//! - Point N + 1 is created only if it does not exist, so two writers never continue the same point.
//! - Every reference has the checksum of its target. A missing or damaged object is an error, never a gap.
//!
//! This crate is the only user of `object_store`. It knows neither Raft nor the contents of images, and reads no clock.

mod blob;
mod block;
mod checks;
mod error;
mod index;
pub mod limits;
mod loading;
pub mod points;
mod reader;
pub mod reports;
mod simulated;
mod source;
mod store;
#[cfg(test)]
mod tests;
mod writer;

pub use blob::read_blob;
pub use block::{ArchivedBatch, read_extent};
pub use checks::{
    Scrubbed, add_damage, compare, confirm, describe_damage, find_absent, find_lost_base, includes,
    is_mended, partition_of, scrub_next, sweep, verify_additions, verify_all, verify_local,
};
pub use error::ArchiveError;
pub use flotilla_protocol::internal::v1::{
    Damage, Extent, Point, PointReference, Protection, ReaderReport, SavedPartition, SavedTopic,
    ScrubPosition,
};
pub use index::{final_end, saved_bytes, saved_in, saved_partitions};
pub use loading::{Load, Target, image_parts, load_topics, restored_topic};
pub use reader::Reader;
pub use source::Source;
pub use store::{ArchiveCredentials, ArchiveLocation, ArchiveStore};
pub use writer::{Round, Writer, WriterConfig, is_ahead, partitions_of, test_rights};
