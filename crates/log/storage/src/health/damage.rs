//! Records which groups have damaged or missing stored entries, and notifies listeners.
//!
//! Such damage affects one replica. The node continues, and the group is parked and rebuilt from the other
//! replicas. Damage to the journal affects all groups and is reported to the [`FailureLatch`](crate::health::failure::FailureLatch).

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_types::{ErrorChain, RaftGroupId};
use parking_lot::Mutex;

use crate::error::StorageError;

/// Called with a damaged group and the error.
pub type DamageListener = Box<dyn Fn(RaftGroupId, &StorageError) + Send + Sync>;

/// Stores the first damage of each group until the group is reset. Every listener is called once for it, even if it
/// registers later.
#[derive(Default)]
pub(crate) struct Damage {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    damaged: BTreeMap<RaftGroupId, StorageError>,
    listeners: Vec<Arc<DamageListener>>,
    found_count: u64,
}

/// The listeners that must be called. No lock may be held during the calls.
#[must_use]
pub(crate) struct Alarm(Vec<Arc<DamageListener>>);

impl Damage {
    /// Records damage. The result is empty if the damage of the group is already known.
    pub(crate) fn note(&self, group: RaftGroupId, error: &StorageError) -> Alarm {
        let mut state = self.state.lock();
        if state.damaged.contains_key(&group) {
            return Alarm(Vec::new());
        }
        tracing::error!(%group, error = %ErrorChain(error), "stored entries are damaged; this replica must be rebuilt");
        state.damaged.insert(group, error.clone());
        state.found_count += 1;
        Alarm(state.listeners.clone())
    }

    /// Called when the group was reset. Its damaged data has been deleted.
    pub(crate) fn forget(&self, group: RaftGroupId) {
        self.state.lock().damaged.remove(&group);
    }

    pub(crate) fn groups(&self) -> Vec<RaftGroupId> {
        self.state.lock().damaged.keys().copied().collect()
    }

    /// How often damage to a group was found since the start.
    pub(crate) fn found_count(&self) -> u64 {
        self.state.lock().found_count
    }

    /// Registers a listener and calls it for all known damage.
    pub(crate) fn listen(&self, listener: DamageListener) {
        let listener = Arc::new(listener);
        let known = {
            let mut state = self.state.lock();
            state.listeners.push(Arc::clone(&listener));
            state.damaged.clone()
        };
        for (group, error) in known {
            listener(group, &error);
        }
    }
}

impl Alarm {
    pub(crate) fn raise(self, group: RaftGroupId, error: &StorageError) {
        for listener in self.0 {
            listener(group, error);
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::LogIndex;

    use super::*;

    type Heard = Arc<Mutex<Vec<(u32, u64)>>>;

    fn missing(group: u32, index: u64) -> (RaftGroupId, StorageError) {
        let (group, index) = (RaftGroupId::new(group), LogIndex::new(index));
        (group, StorageError::MissingEntry { group, index })
    }

    fn note(damage: &Damage, group: u32, index: u64) {
        let (group, error) = missing(group, index);
        damage.note(group, &error).raise(group, &error);
    }

    fn listener(heard: &Heard) -> DamageListener {
        let heard = Arc::clone(heard);
        Box::new(move |id, error| {
            let StorageError::MissingEntry { group, index } = error else {
                panic!("{error}");
            };
            assert_eq!(id, *group);
            heard.lock().push((group.get(), index.get()));
        })
    }

    #[test]
    fn damage_is_reported_once_per_listener_and_group_until_a_reset() {
        let damage = Damage::default();
        let (early, late) = (Heard::default(), Heard::default());
        damage.listen(listener(&early));
        note(&damage, 7, 10);
        note(&damage, 7, 11);
        note(&damage, 3, 1);
        damage.listen(listener(&late));
        assert_eq!(*early.lock(), [(7, 10), (3, 1)]);
        assert_eq!(*late.lock(), [(3, 1), (7, 10)]);
        damage.forget(RaftGroupId::new(7));
        assert_eq!(damage.groups(), [RaftGroupId::new(3)]);
        note(&damage, 7, 12);
        assert_eq!(early.lock().last(), Some(&(7, 12)));
        assert_eq!(late.lock().last(), Some(&(7, 12)));
        assert_eq!(damage.found_count(), 3);
    }
}
