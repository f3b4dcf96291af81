//! The interface of the compared systems.

use anyhow::Result;

use crate::generator::{Reader, Writer};

/// A system with a cluster of three nodes and three replicas.
pub(crate) trait Peer: Sync {
    type Writer: Writer;

    /// Creates a log, and waits until it is writable.
    async fn create(&self, log: &str) -> Result<()>;

    async fn writer(&self, log: &str) -> Result<Self::Writer>;

    async fn delete(&self, log: &str) -> Result<()>;

    /// Process IDs of the servers started by this benchmark. They may have child processes.
    fn processes(&self) -> Vec<u32>;
}

/// A system whose logs can be read repeatedly.
pub(crate) trait Replayable: Peer {
    type Reader: Reader;

    async fn reader(&self, log: &str) -> Result<Self::Reader>;
}
