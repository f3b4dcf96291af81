//! Keeps a former primary that starts again from acknowledging records before its leader has read the archive.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_archive::{ArchiveStore, points};
use flotilla_state::metadata::{ArchiveStanding, MetadataState};
use tokio::time::timeout;

/// A node starts without the result after this time, because no acknowledgement may depend on the archive.
const LOOK_TIMEOUT: Duration = Duration::from_secs(2);

/// The owner of the archive when this node started. The metadata may not be applied yet at that time.
#[derive(Default)]
pub(crate) struct Successor {
    seen: OnceLock<Takeovers>,
    is_noticed: AtomicBool,
}

struct Takeovers {
    last_point: u64,
    owner: u64,
    former_owners: Vec<u64>,
}

impl Successor {
    pub(crate) async fn look_for(&self, store: &ArchiveStore) {
        let head = timeout(LOOK_TIMEOUT, points::head(store, 0)).await;
        // The writer reports an archive that cannot be read.
        if let Ok(Ok(head)) = head
            && let Some(point) = head.point
        {
            self.seen.get_or_init(|| Takeovers {
                last_point: head.number,
                owner: point.origin,
                former_owners: point.history.unwrap_or_default().former_origins,
            });
        }
    }

    /// The cluster has retired, so its metadata decides from now on.
    pub(crate) fn note_retirement(&self) {
        self.is_noticed.store(true, Ordering::Relaxed);
    }

    /// Whether another cluster had taken the archive over, and this one has neither retired nor claimed it since.
    pub(crate) fn has_taken_over(&self, state: &MetadataState) -> bool {
        self.seen.get().is_some_and(|seen| {
            !self.is_noticed.load(Ordering::Relaxed)
                && seen.owner != state.origin()
                && seen.former_owners.contains(&state.origin())
                && state.standing() == ArchiveStanding::Writing
                && state.archive_info().start.last_point < seen.last_point
        })
    }
}
