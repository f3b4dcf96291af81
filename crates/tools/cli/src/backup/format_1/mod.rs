//! Backup format 1: a file of records for each partition, and a catalog. It has no offsets.
//!
//! It needs only the calls of ordinary clients. So it is still written for callers that are no administrators, during an upgrade,
//! and without a majority.

mod catalog;
mod defaults;
mod quotas;
mod record_file;
mod restore;
mod save;
mod subjects;

pub(super) use restore::run as restore;
pub(super) use save::run as save;

/// Runs file operations while the client continues to send and receive.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work)
        .await
        .expect("invariant: file operations do not panic")
}
