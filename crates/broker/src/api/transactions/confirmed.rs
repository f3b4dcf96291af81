//! Which transactional id a producer belongs to, as far as coordinators have confirmed it to this node.
//!
//! Access is checked against the id that a request names, but a partition knows only the producer of a batch. Without this
//! link, a caller could name its own id, and write in the open transaction of another.

use std::collections::HashMap;

use flotilla_types::{ProducerEpoch, ProducerId};
use parking_lot::Mutex;

use super::FirstBatch;

/// A full table starts again. That costs each active producer one call to its coordinator.
const CAPACITY: usize = 32_768;

#[derive(Default)]
pub(super) struct ConfirmedProducers(Mutex<HashMap<ProducerId, (ProducerEpoch, Box<str>)>>);

impl ConfirmedProducers {
    pub(super) fn contains(&self, batch: FirstBatch<'_>) -> bool {
        let all = self.0.lock();
        all.get(&batch.producer)
            .is_some_and(|(epoch, id)| *epoch == batch.epoch && **id == *batch.transactional_id)
    }

    pub(super) fn insert(&self, batch: FirstBatch<'_>) {
        let mut all = self.0.lock();
        if all.len() >= CAPACITY {
            all.clear();
        }
        all.insert(batch.producer, (batch.epoch, batch.transactional_id.into()));
    }
}
