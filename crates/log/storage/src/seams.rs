//! The dependencies of storage that a simulation can replace.

use std::collections::hash_map::RandomState;
use std::fmt;
use std::hash::{BuildHasher, Hasher};
use std::sync::Arc;

use crate::clock::{MonotonicClock, RealClock};
use crate::disk::{Disk, ReadOnlyDisk, RealDisk};
use crate::tables::OpenTables;
use crate::tables::memory::MemoryTables;
use crate::tables::rocks::{ReadOnlyTablesFactory, RocksTablesFactory};

/// Everything that [`Storage`](crate::Storage) needs from its environment.
#[derive(Clone, Debug)]
pub struct Seams {
    pub disk: Arc<dyn Disk>,
    pub tables: TablesFactory,
    pub clock: Arc<dyn MonotonicClock>,
    pub threads: Threads,
    /// A number that no earlier start with the same directory had. It distinguishes the frames of this start from
    /// older contents of a reused journal file.
    pub journal_salt: u64,
}

/// How the writer of the journal, the row writer, the sealer and the scrub run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Threads {
    /// A thread for each.
    Spawned,
    /// The caller runs them with [`Storage::step`](crate::Storage::step).
    Stepped,
}

/// One of the background workers of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Worker {
    /// Writes the journal.
    Writer,
    /// Writes rows.
    Rows,
    Sealer,
    Scrub,
}

impl Worker {
    /// In the order in which data passes through them.
    pub const ALL: [Self; 4] = [Self::Writer, Self::Rows, Self::Sealer, Self::Scrub];
}

/// Creates the tables.
#[derive(Clone)]
pub struct TablesFactory(pub(crate) Arc<dyn OpenTables>);

impl Seams {
    /// The real disk, RocksDB, clock and threads.
    pub fn real() -> Self {
        Self {
            disk: Arc::new(RealDisk),
            tables: TablesFactory::rocksdb(),
            clock: Arc::new(RealClock::new()),
            threads: Threads::Spawned,
            // Each `RandomState` has random keys, so the hash of an empty input is a random number.
            journal_salt: RandomState::new().build_hasher().finish(),
        }
    }

    /// The real directory, in which no file changes. Changes of the store never complete.
    pub(crate) fn read_only() -> Self {
        Self {
            disk: Arc::new(ReadOnlyDisk::default()),
            tables: TablesFactory(Arc::new(ReadOnlyTablesFactory)),
            threads: Threads::Stepped,
            ..Self::real()
        }
    }
}

impl TablesFactory {
    pub fn rocksdb() -> Self {
        Self(Arc::new(RocksTablesFactory))
    }

    /// Tables in memory. Their contents exist as long as `tables`.
    pub fn memory(tables: &MemoryTables) -> Self {
        Self(Arc::new(tables.clone()))
    }
}

impl fmt::Debug for TablesFactory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TablesFactory").finish_non_exhaustive()
    }
}
