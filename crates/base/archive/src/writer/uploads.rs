//! The objects with records that one round writes.

use flotilla_protocol::internal::v1::Blob;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use crate::blob::{Encoded, NewObject, PACKS};
use crate::{ArchiveError, ArchiveStore};

/// Number of objects that are uploaded concurrently. Further ones wait.
pub(super) const UPLOADS_MAX: usize = 4;

/// Dropping it cancels the uploads. A later sweep deletes what they have written.
pub(super) struct Uploads {
    store: ArchiveStore,
    point: u64,
    object_bytes: usize,
    running: Mutex<JoinSet<Result<(), ArchiveError>>>,
    pack: Mutex<Option<NewObject>>,
}

impl Uploads {
    pub(super) fn new(store: ArchiveStore, point: u64, object_bytes: usize) -> Self {
        Self {
            store,
            point,
            object_bytes,
            running: Mutex::default(),
            pack: Mutex::default(),
        }
    }

    /// Adds a blob to the open object of the caller, and uploads that when it is full.
    pub(super) async fn add(
        &self,
        open: &mut Option<NewObject>,
        folder: &str,
        encoded: Encoded,
    ) -> Result<Blob, ArchiveError> {
        let blob = open
            .get_or_insert_with(|| NewObject::new(folder, self.point))
            .add(encoded);
        self.start(open.take_if(|open| open.length >= self.object_bytes))
            .await?;
        Ok(blob)
    }

    /// Adds a blob to the object that all partitions share.
    pub(super) async fn pack(&self, encoded: Encoded) -> Result<Blob, ArchiveError> {
        self.add(&mut *self.pack.lock().await, PACKS, encoded).await
    }

    pub(super) async fn start(&self, object: Option<NewObject>) -> Result<(), ArchiveError> {
        let Some(NewObject { key, pieces, .. }) = object else {
            return Ok(());
        };
        let (mut running, store) = (self.running.lock().await, self.store.clone());
        wait_until(&mut running, UPLOADS_MAX - 1).await?;
        running.spawn(async move { store.put(&key, pieces).await });
        Ok(())
    }

    pub(super) async fn finish(&self) -> Result<(), ArchiveError> {
        self.start(self.pack.lock().await.take()).await?;
        wait_until(&mut *self.running.lock().await, 0).await
    }
}

async fn wait_until(
    running: &mut JoinSet<Result<(), ArchiveError>>,
    left: usize,
) -> Result<(), ArchiveError> {
    while running.len() > left
        && let Some(ended) = running.join_next().await
    {
        // The object may belong to another partition, so the caller must not take this for a loss that it can repair.
        ended?.map_err(|error| match error.is_loss() {
            true => ArchiveError::Unavailable(
                "it does not return an object that it has accepted".to_owned(),
            ),
            false => error,
        })?;
    }
    Ok(())
}
