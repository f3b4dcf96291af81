//! Durable bytes: what a node must not lose.
//!
//! ```text
//!   append, vote, truncate, purge            rows
//!            │                                │
//!        journal ── sync ── completions ── row writer ──┐
//!            │  one file sequence for all groups        │
//!          sealer: committed, applied, durable runs     │
//!            ├─────────────► segments  (one sorted file per run)      RocksDB
//!            └─────────────► leftovers (small runs, shared files) ────┘
//! ```
//!
//! Everything durable of every Raft group is written to one journal and acknowledged after its sync. The sealer
//! moves entries that never change again into tables. Reads find each entry in the journal or in the tables. State
//! rows are written to their table only after the log entries from which they were computed.
//!
//! Payloads are opaque. This crate depends neither on the rules of Raft nor on records. [`Storage::close`] ends all
//! threads that the crate starts.

mod ballast;
mod clock;
mod config;
#[cfg(test)]
mod conformance_test;
#[cfg(test)]
mod crash_test;
mod damage;
mod denied;
mod directory_lock;
#[cfg(test)]
mod directory_test;
mod disk;
mod engine;
mod entry;
mod error;
mod failure;
#[cfg(test)]
mod fault_test;
#[cfg(test)]
mod full_disk_test;
mod group;
mod identity;
mod journal;
mod life;
#[cfg(test)]
mod model;
#[cfg(test)]
mod observed;
mod open;
mod read;
#[cfg(test)]
mod reset_test;
#[cfg(test)]
mod rig;
mod rows;
mod scrub;
#[cfg(test)]
mod scrub_test;
mod sealed;
mod sealer;
mod sealer_queue;
mod sealing_failures;
mod seams;
mod space;
mod storage;
mod stored;
mod tables;
#[cfg(test)]
mod threads_test;
mod usage;
mod workers;
mod write_pressure;

pub use clock::{MonotonicClock, RealClock};
pub use config::{InvalidConfig, StorageConfig};
pub use damage::DamageListener;
pub use denied::Denied;
pub use directory_lock::lock_directory;
pub use disk::{CrashStyle, Disk, DiskFile, Fault, RealDisk, SimDisk};
pub use entry::{Completion, EntryKind, LogBounds, LogEntry};
pub use error::{Corruption, IoFailure, OpenError, StorageError, TablesFailure};
pub use group::{GroupLog, Row};
pub use identity::Identity;
pub use sealing_failures::SealingError;
pub use seams::{Seams, TablesFactory, Threads, Worker};
pub use storage::Storage;
pub use tables::KeyValue;
pub use tables::memory::MemoryTables;
pub use usage::Usage;
pub use write_pressure::{PressureListener, WritePressure};
