//! Notices that a location is no longer the archive that a writer has opened: a share is unmounted, or a bucket was emptied.

use std::time::Duration;

use tokio::time::Instant;

use crate::{ArchiveError, ArchiveStore, Point, points};

/// Requests to a bucket cost money. A directory is checked in every round.
const BUCKET_INTERVAL: Duration = Duration::from_secs(60);

/// A point that the archive must still have.
pub(super) struct Anchor {
    number: u64,
    id: u64,
    set_at: Instant,
}

impl Anchor {
    pub(super) fn at(point: &Point) -> Self {
        Self {
            number: point.number,
            id: point.id,
            set_at: Instant::now(),
        }
    }

    /// It must be checked before a sweep may delete it.
    pub(super) fn is_due(&self, store: &ArchiveStore, retention: Duration) -> bool {
        !store.is_bucket() || self.set_at.elapsed() >= BUCKET_INTERVAL.min(retention / 4)
    }

    pub(super) async fn check(self, store: &ArchiveStore) -> Result<(), ArchiveError> {
        if points::exists(store, self.number, self.id).await? {
            return Ok(());
        }
        Err(ArchiveError::Missing {
            key: points::key(self.number),
        })
    }
}
