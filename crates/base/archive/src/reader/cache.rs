//! Verified blobs, and those that are being downloaded.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::internal::v1::Blob;
use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::download::Download;
use crate::{ArchiveStore, read_blob};

const DOWNLOADS_MAX: usize = 16;
/// Reading ahead displaces no blob that was wanted within this time. A consumer of many partitions takes seconds to return
/// to one of them.
const PROTECTION: Duration = Duration::from_secs(30);
/// What an entry costs beside its blob.
const ENTRY_BYTES: usize = 1 << 10;

pub(super) struct Cache {
    store: ArchiveStore,
    capacity: usize,
    turns: Arc<Semaphore>,
    entries: Mutex<Entries>,
}

struct Entries {
    by_place: LruCache<(String, u64), Entry>,
    bytes: usize,
}

struct Entry {
    download: Download<Bytes>,
    bytes: usize,
    /// `None` after its reader has passed it.
    wanted_at: Option<Instant>,
}

impl Cache {
    pub(super) fn new(store: ArchiveStore, capacity: usize) -> Self {
        let entries = Mutex::new(Entries {
            by_place: LruCache::unbounded(),
            bytes: 0,
        });
        Self {
            store,
            capacity,
            turns: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            entries,
        }
    }

    pub(super) fn get(&self, blob: &Blob) -> Download<Bytes> {
        let mut entries = self.entries.lock();
        if let Some(entry) = entries.by_place.get_mut(&place_of(blob))
            && !entry.download.is_outdated(Duration::MAX)
        {
            entry.wanted_at = Some(Instant::now());
            return entry.download.clone();
        }
        entries.shrink(self.capacity.saturating_sub(cost_of(blob)), |_| true);
        self.start(&mut entries, blob)
    }

    /// Starts a download if there is memory to spare. Half of it is left for blobs that readers wait for.
    pub(super) fn read_ahead(&self, blob: &Blob) {
        let mut entries = self.entries.lock();
        let is_unused = |entry: &Entry| entry.wanted_at.is_none_or(|at| at.elapsed() > PROTECTION);
        if !entries.by_place.contains(&place_of(blob))
            && entries.shrink(self.capacity / 2, is_unused)
        {
            self.start(&mut entries, blob);
        }
    }

    /// Makes a blob the first to be displaced.
    pub(super) fn release(&self, blob: &Blob) {
        let (mut entries, place) = (self.entries.lock(), place_of(blob));
        entries.by_place.demote(&place);
        if let Some(entry) = entries.by_place.peek_mut(&place) {
            entry.wanted_at = None;
        }
    }

    fn start(&self, entries: &mut Entries, blob: &Blob) -> Download<Bytes> {
        let (store, turns, wanted) = (self.store.clone(), Arc::clone(&self.turns), blob.clone());
        let download = Download::start(async move {
            let _turn = turns.acquire().await;
            read_blob(&store, &wanted).await
        });
        let entry = Entry {
            download: download.clone(),
            bytes: cost_of(blob),
            wanted_at: Some(Instant::now()),
        };
        entries.bytes += entry.bytes;
        entries.bytes -= entries
            .by_place
            .put(place_of(blob), entry)
            .map_or(0, |failed| failed.bytes);
        download
    }
}

impl Entries {
    /// Returns whether at most `bytes_max` are left.
    fn shrink(&mut self, bytes_max: usize, may_go: impl Fn(&Entry) -> bool) -> bool {
        while self.bytes > bytes_max
            && self
                .by_place
                .peek_lru()
                .is_some_and(|(_, entry)| may_go(entry))
        {
            self.bytes -= self.by_place.pop_lru().map_or(0, |(_, entry)| entry.bytes);
        }
        self.bytes <= bytes_max
    }
}

fn place_of(blob: &Blob) -> (String, u64) {
    (blob.key.clone(), blob.position)
}

fn cost_of(blob: &Blob) -> usize {
    ENTRY_BYTES + blob.decompressed_length.unwrap_or(blob.length) as usize
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;
    use crate::blob::{NewObject, RECORDS};

    #[tokio::test(start_paused = true)]
    async fn reading_ahead_keeps_the_blob_of_a_slow_reader() {
        let store = ArchiveStore::new(Arc::new(InMemory::new()), "memory");
        let write = || NewObject::new(RECORDS, 1).write(&store, Bytes::from_static(b"records"));
        let (in_use, ahead) = (write().await.unwrap(), write().await.unwrap());
        let cache = Cache::new(store.clone(), 2 * ENTRY_BYTES);
        cache.get(&in_use).wait().await.unwrap();
        let requests = store.request_counts();

        tokio::time::advance(Duration::from_secs(10)).await;
        cache.read_ahead(&ahead);
        cache.get(&in_use).wait().await.unwrap();
        assert_eq!(store.request_counts(), requests);
    }
}
