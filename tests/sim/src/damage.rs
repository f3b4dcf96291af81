//! Damages the sealed entries of a node, and notices any other damage, which a rebuild would hide from the clients.

use std::collections::BTreeSet;

use flotilla_storage::{MemoryTables, Storage, StorageError};
use flotilla_types::{LogIndex, RaftGroupId};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

#[derive(Default)]
pub(crate) struct Damage {
    injected: BTreeSet<RaftGroupId>,
    flipped: Vec<(RaftGroupId, LogIndex)>,
    /// The first damage in a group that no fault had hit.
    pub(crate) unexpected: Option<String>,
}

impl Damage {
    /// Returns whether there was a segment.
    pub(crate) fn lose_segment(&mut self, tables: &MemoryTables, rng: &mut StdRng) -> bool {
        let Some(groups) = tables.lose_some_segment(rng.random_range(0..usize::MAX)) else {
            return false;
        };
        self.injected.extend(groups);
        true
    }

    /// Returns whether there was a sealed entry.
    pub(crate) fn flip_bit(&mut self, tables: &MemoryTables, rng: &mut StdRng) -> bool {
        let Some((group, index)) = tables.sealed_entries().choose(rng).copied() else {
            return false;
        };
        self.injected.insert(group);
        self.flipped.push((group, index));
        tables.flip_bit(group, index, rng.random_range(0..usize::MAX))
    }

    pub(crate) fn take_flipped(&mut self) -> Vec<(RaftGroupId, LogIndex)> {
        std::mem::take(&mut self.flipped)
    }

    pub(crate) fn on_found(&mut self, group: RaftGroupId, error: &StorageError) {
        if !self.injected.contains(&group) {
            self.unexpected.get_or_insert_with(|| error.to_string());
        }
    }
}

/// Reads the entries, as the next pass of the scrub would. A run is too short to wait for it.
pub(crate) fn scrub(storage: &Storage, entries: &[(RaftGroupId, LogIndex)]) {
    for &(group, index) in entries {
        // Storage reports damage to the node.
        let _ = storage
            .group(group)
            .and_then(|log| log.read(index..index.next(), 1));
    }
}
