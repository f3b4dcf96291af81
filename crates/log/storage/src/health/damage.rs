//! Records which groups have damaged or missing stored entries, and notifies listeners.
//!
//! Such damage affects one replica. The node continues, and the damage is known until the group is reset or removed, or the
//! entries are purged. Damage to the journal affects all groups and is reported to the [`FailureLatch`](crate::health::failure::FailureLatch).

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use flotilla_types::{ErrorChain, LogIndex, RaftGroupId};
use parking_lot::Mutex;

use crate::error::StorageError;

/// Number of examined ranges that are remembered for one group.
const RANGES_MAX: usize = 64;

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
    damaged: BTreeMap<RaftGroupId, DamagedGroup>,
    listeners: Vec<Arc<DamageListener>>,
    found_count: u64,
}

#[derive(Clone)]
struct DamagedGroup {
    first_error: StorageError,
    /// The last entry that is known to be damaged.
    last: LogIndex,
    /// The entries before and after each of these ranges can be read.
    ranges: Vec<Range<LogIndex>>,
}

/// The listeners that must be called. No lock may be held during the calls.
#[must_use]
pub(crate) struct Alarm(Vec<Arc<DamageListener>>);

impl Damage {
    /// Records damage. The result is empty if the damage of the group is already known.
    pub(crate) fn note(&self, group: RaftGroupId, index: LogIndex, error: &StorageError) -> Alarm {
        let mut state = self.state.lock();
        if let Some(known) = state.damaged.get_mut(&group) {
            known.last = known.last.max(index);
            return Alarm(Vec::new());
        }
        tracing::error!(%group, error = %ErrorChain(error), "stored entries are damaged; this replica must be rebuilt or repaired");
        let damaged = DamagedGroup {
            first_error: error.clone(),
            last: index,
            ranges: Vec::new(),
        };
        state.damaged.insert(group, damaged);
        state.found_count += 1;
        Alarm(state.listeners.clone())
    }

    /// Remembers the extent of damage that was noted before.
    pub(crate) fn note_range(&self, group: RaftGroupId, range: Range<LogIndex>) {
        if let Some(known) = self.state.lock().damaged.get_mut(&group) {
            known.last = known.last.max(LogIndex::new(range.end.get() - 1));
            known.ranges.truncate(RANGES_MAX - 1);
            known.ranges.insert(0, range);
        }
    }

    pub(crate) fn range_with(
        &self,
        group: RaftGroupId,
        index: LogIndex,
    ) -> Option<Range<LogIndex>> {
        let state = self.state.lock();
        let mut ranges = state.damaged.get(&group)?.ranges.iter();
        ranges.find(|range| range.contains(&index)).cloned()
    }

    /// The entry that was found first, and the last entry of each examined range.
    pub(crate) fn places(&self, group: RaftGroupId) -> Vec<LogIndex> {
        let state = self.state.lock();
        let Some(known) = state.damaged.get(&group) else {
            return Vec::new();
        };
        let ends = known
            .ranges
            .iter()
            .map(|range| LogIndex::new(range.end.get() - 1));
        ends.chain(known.first_error.damaged_entry()).collect()
    }

    /// The last damaged entry of a log that begins at `start`. Damage that is entirely before it is forgotten.
    pub(crate) fn last_from(&self, group: RaftGroupId, start: LogIndex) -> Option<LogIndex> {
        let mut state = self.state.lock();
        let last = state.damaged.get(&group)?.last;
        if last < start {
            state.damaged.remove(&group);
            return None;
        }
        Some(last)
    }

    /// Called when the group was reset or removed. Its damaged data has been deleted.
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
        for (group, damaged) in known {
            listener(group, &damaged.first_error);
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
        let alarm = damage.note(group, LogIndex::new(index), &error);
        alarm.raise(group, &error);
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
    fn damage_ends_when_its_last_entry_is_purged() {
        let damage = Damage::default();
        let group = RaftGroupId::new(7);
        note(&damage, 7, 10);
        damage.note_range(group, LogIndex::new(8)..LogIndex::new(13));
        let last_from = |start| damage.last_from(group, LogIndex::new(start));
        assert_eq!(last_from(12), Some(LogIndex::new(12)));
        assert_eq!(last_from(13), None);
        assert_eq!(damage.groups(), []);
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
