//! The memory budget of the process, divided into pools.
//!
//! Each pool serves one stage of the work. A stage waits only for its own pool, and holders of a later stage never wait
//! for an earlier one, so the stages cannot deadlock:
//!
//! ```text
//!   requests ──► produce requests in progress (the broker) ──► decompression
//!   http_records ──► responses, relays ──► unpacked ──► decompression
//! ```
//!
//! Like the allocator, the budget belongs to the process. It has no limit until the server sets one.

mod ledger;
mod pool;
#[cfg(test)]
mod pool_test;

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

pub use ledger::Usage;
pub use pool::{Lease, Pool, Reservation, with_priority};

const MIB: usize = 1 << 20;
/// Shares are given in 64ths of the limit.
const PARTS: usize = 64;
/// The factor by which the pools shrink while the process is near its limit.
const THROTTLE_FACTOR: usize = 4;

static BUDGET: LazyLock<Budget> = LazyLock::new(Budget::unlimited);

pub struct Budget {
    /// Large requests, from their first byte until they are handled.
    pub requests: Pool,
    /// Records that were read for a client, and other large responses, until they are written to the socket.
    pub responses: Pool,
    /// Decompressed records, until a client of the HTTP port has received them.
    pub http_records: Pool,
    /// Fetch responses that pass through this node.
    pub relays: Pool,
    /// Decoded records that wait for a client that cannot decode batches.
    pub unpacked: Pool,
    /// Batches while they are decompressed.
    pub decompression: Pool,
    /// Entries that were read from disk for replicas that catch up.
    pub catch_up: Pool,
    /// Messages that subscriptions have read.
    pub subscriptions: Pool,
    /// Changes and copied rows that connectors have read.
    pub connectors: Pool,
    limit_bytes: AtomicUsize,
    /// The size of which the pools get their shares.
    shared_bytes: AtomicUsize,
}

/// The budget of this process.
pub fn budget() -> &'static Budget {
    &BUDGET
}

impl Budget {
    fn unlimited() -> Self {
        Self {
            requests: Pool::new("requests"),
            responses: Pool::new("responses"),
            http_records: Pool::new("http_records"),
            relays: Pool::new("relays"),
            unpacked: Pool::new("unpacked"),
            decompression: Pool::new("decompression"),
            catch_up: Pool::new("catch_up"),
            subscriptions: Pool::new("subscriptions"),
            connectors: Pool::new("connectors"),
            limit_bytes: AtomicUsize::new(usize::MAX),
            shared_bytes: AtomicUsize::new(usize::MAX),
        }
    }

    /// Sets the limit of the process. The pools are sized as if it were `shared_bytes`, which is less if an operator has given
    /// more than their share to caches.
    pub fn set_limit(&self, limit_bytes: usize, shared_bytes: usize) {
        self.limit_bytes.store(limit_bytes, Ordering::Relaxed);
        self.shared_bytes.store(shared_bytes, Ordering::Relaxed);
        self.size_pools(1);
    }

    /// Shrinks the pools, because memory that they do not cover has brought the process near its limit.
    pub fn throttle(&self) {
        self.size_pools(THROTTLE_FACTOR);
    }

    pub fn end_throttling(&self) {
        self.size_pools(1);
    }

    pub fn pools(&self) -> impl Iterator<Item = &Pool> {
        self.shares().into_iter().map(|(pool, ..)| pool)
    }

    /// The size of a buffer that exists many times: a fraction of the limit, but at most `bytes_max`.
    pub fn buffer_bytes(&self, divisor: usize, bytes_max: usize) -> usize {
        (self.limit_bytes.load(Ordering::Relaxed) / divisor).min(bytes_max)
    }

    /// The HTTP/2 window of a stream that this node receives on.
    pub fn window_bytes(&self, bytes_max: u32) -> u32 {
        self.buffer_bytes(2_048, bytes_max as usize) as u32
    }

    /// Each pool with its share, and the size above which more memory makes little difference.
    const fn shares(&self) -> [(&Pool, usize, usize); 9] {
        [
            (&self.requests, 4, 256 * MIB),
            (&self.responses, 12, 384 * MIB),
            (&self.http_records, 3, 256 * MIB),
            (&self.relays, 2, 256 * MIB),
            (&self.unpacked, 2, 256 * MIB),
            (&self.decompression, 4, 512 * MIB),
            (&self.catch_up, 1, 128 * MIB),
            (&self.subscriptions, 2, 512 * MIB),
            (&self.connectors, 2, 512 * MIB),
        ]
    }

    fn size_pools(&self, divisor: usize) {
        let part = self.shared_bytes.load(Ordering::Relaxed) / PARTS;
        for (pool, parts, ample_bytes) in self.shares() {
            pool.set_capacity((part * parts).min(ample_bytes).max(part) / divisor);
        }
    }
}
