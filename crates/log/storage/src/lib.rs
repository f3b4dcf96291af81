//! Durable bytes: what a node must not lose.
//!
//! ```text
//!   append, vote, truncate, purge            rows
//!            │                                │
//!        journal ── sync ── completions ── row writer ──┐
//!            │  one file sequence for all groups        │
//!          sealer: committed, applied, durable runs     │
//!            │                                          ▼
//!            └──► segments: sorted files of runs ──► RocksDB
//! ```
//!
//! Everything durable of every Raft group is written to one journal and acknowledged after its sync. The sealer
//! moves entries that never change again into tables. Reads find each entry in the journal or in the tables. State
//! rows are written to their table only after the log entries from which they were computed.
//!
//! Payloads are opaque. This crate depends neither on the rules of Raft nor on records. [`Storage::close`] ends all
//! threads that the crate starts.

mod buffers;
mod catalog;
mod clock;
mod config;
mod denied;
mod directory_lock;
mod disk;
mod engine;
mod entry;
mod error;
mod group;
mod health;
mod holes;
mod identity;
mod journal;
mod lend;
mod life;
mod located;
mod open;
mod pieces;
mod read;
mod recent_reads;
mod retention;
mod rows;
mod scrub;
mod sealed;
mod sealer;
mod sealer_queue;
mod seams;
mod storage;
mod stored;
mod tables;
mod volumes;
mod workers;

#[cfg(test)]
mod tests;

pub use clock::{MonotonicClock, RealClock};
pub use config::{InvalidConfig, StorageConfig};
pub use denied::Denied;
pub use directory_lock::lock_directory;
pub use disk::{CrashStyle, Disk, DiskFile, Fault, RealDisk, SimDisk};
pub use entry::{Completion, EntryKind, LogBounds, LogEntry};
pub use error::{BackendError, Corruption, FileError, Mismatch, OpenError, StorageError};
pub use group::{GroupLog, Row};
pub use health::damage::DamageListener;
pub use health::dead_space::DeadSpace;
pub use health::sealing_failures::SealingError;
pub use health::usage::Usage;
pub use health::write_pressure::{PressureListener, WritePressure};
pub use identity::Identity;
pub use lend::LentEntry;
pub use located::LENT_BYTES_MIN;
pub use retention::Retention;
pub use seams::{Seams, TablesFactory, Threads, Worker};
pub use storage::Storage;
pub use tables::KeyValue;
pub use tables::memory::MemoryTables;
