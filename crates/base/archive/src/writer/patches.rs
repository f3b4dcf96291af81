//! Stores large points as their difference from an earlier one, so that the cost of an archive follows what changes.
//!
//! That earlier point is the *base*. It is a stack of layers, each of them the difference from those below it. A patch that has been
//! repeated a few times becomes a new layer, and is merged with the layers that are not larger.

use bytes::Bytes;
use flotilla_protocol::internal::v1::{PatchLayer, PointPatch};
use tokio::task::spawn_blocking;

use crate::blob::{METADATA, NewObject};
use crate::points::codec;
use crate::{ArchiveError, ArchiveStore, Point, points};

/// A smaller message is stored as a whole.
const MESSAGE_BYTES_MIN: usize = if cfg!(test) { 400 } else { 16 << 10 };
/// A smaller patch does not become a layer.
const LAYER_BYTES_MIN: usize = MESSAGE_BYTES_MIN / 4;
/// Hours of points depend on a layer, so it must survive the loss of an object.
const COPIES: usize = 2;

#[derive(Default)]
pub(super) struct Patches {
    layers: Vec<Layer>,
    /// The message that the layers make.
    base: Bytes,
    /// The steady time at which the first layer was written.
    begun_at_ms: i64,
    /// The size of the last patch, and of all since the last layer.
    last_bytes: usize,
    total_bytes: usize,
}

struct Layer {
    stored: PatchLayer,
    patch: Bytes,
}

impl Patches {
    /// Makes the next point begin a new base.
    pub(super) fn forget_base(&mut self) {
        *self = Self::default();
    }

    /// Creates a point. A base from before the steady time `oldest_ms` is replaced, because it has what was deleted since.
    pub(super) async fn create(
        &mut self,
        store: &ArchiveStore,
        mut point: Point,
        oldest_ms: i64,
    ) -> Result<Point, ArchiveError> {
        point.bases.clear();
        let number = point.number;
        let id = point.id;
        let now_ms = points::steady_ms(&point);
        let message = spawn_blocking(move || codec::message_of(&point)).await??;
        if message.len() < MESSAGE_BYTES_MIN {
            self.forget_base();
            return points::create_encoded(store, number, id, codec::encode(&message)).await;
        }
        if self.begun_at_ms < oldest_ms {
            self.forget_base();
        }
        if let Some(kept) = self.kept_layers() {
            self.push_layer(store, number, kept, message.clone())
                .await?;
            if kept == 0 {
                self.begun_at_ms = now_ms;
            }
        }
        let base = self.base.clone();
        let length = message.len();
        let patch = spawn_blocking(move || codec::difference(&base, &message)).await?;
        self.last_bytes = patch.len();
        self.total_bytes += patch.len();
        let layers = self.layers.iter().map(|layer| layer.stored.clone());
        let bytes = codec::encode_patch(
            length,
            &PointPatch {
                layers: layers.collect(),
                patch,
                id,
            },
        );
        points::create_encoded(store, number, id, bytes).await
    }

    /// The number of layers below the new one, if one is due: when the patches have cost more than it will.
    fn kept_layers(&self) -> Option<usize> {
        let pays =
            self.last_bytes >= LAYER_BYTES_MIN && self.total_bytes > COPIES * self.last_bytes;
        let sizes = self.layers.iter().map(|layer| layer.patch.len());
        (pays || self.layers.is_empty()).then(|| unmerged(&Vec::from_iter(sizes), self.last_bytes))
    }

    async fn push_layer(
        &mut self,
        store: &ArchiveStore,
        point: u64,
        kept: usize,
        message: Bytes,
    ) -> Result<(), ArchiveError> {
        self.layers.truncate(kept);
        let below = Vec::from_iter(self.layers.iter().map(|layer| layer.patch.clone()));
        let top = message.clone();
        let patch = spawn_blocking(move || {
            codec::stack(point, &below).map(|base| codec::difference(&base, &top))
        });
        let patch = patch.await??;
        let mut stored = PatchLayer::default();
        for _ in 0..COPIES {
            let object = NewObject::new(METADATA, point);
            stored
                .copies
                .push(object.write(store, patch.clone()).await?);
        }
        *store.cached_base().lock() = Some((stored.clone(), message.clone()));
        self.layers.push(Layer { stored, patch });
        self.base = message;
        self.total_bytes = 0;
        Ok(())
    }
}

/// The number of layers with these sizes that a new one of `bytes` leaves alone. Each is then much larger than the next.
fn unmerged(mut sizes: &[usize], mut bytes: usize) -> usize {
    while let [below @ .., top] = sizes
        && *top <= 2 * bytes
    {
        bytes += top;
        sizes = below;
    }
    sizes.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stack_stays_low() {
        let mut sizes = vec![1_000_000];
        for _ in 0..100_000 {
            let merged: usize = sizes.drain(unmerged(&sizes, 10)..).sum();
            sizes.push(merged + 10);
            assert!(sizes.len() <= 16, "{sizes:?}");
        }
    }
}
