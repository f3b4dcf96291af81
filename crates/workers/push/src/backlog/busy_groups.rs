//! The groups that have a busy message.
//!
//! Usually that is the first one of its group. But a redriven message becomes the first while a later one is being delivered, and
//! has to wait for its outcome.

use std::collections::HashMap;

use super::Group;
use crate::progress::MessagePlace;

#[derive(Debug, Default)]
pub(super) struct BusyGroups {
    group_of: HashMap<MessagePlace, Group>,
    groups: HashMap<Group, BusyGroup>,
}

#[derive(Debug, Default)]
struct BusyGroup {
    /// More than one after a change of the ordering, or while messages expire.
    busy_count: usize,
    waiting: Option<MessagePlace>,
}

impl BusyGroups {
    pub(super) fn begin(&mut self, place: MessagePlace, group: Group) {
        if self.group_of.insert(place, group).is_none() {
            self.groups.entry(group).or_default().busy_count += 1;
        }
    }

    /// Returns whether the due message has to wait. Then [`end`](Self::end) returns it later.
    pub(super) fn hold_back(&mut self, place: MessagePlace, group: Group) -> bool {
        match self.groups.get_mut(&group) {
            Some(busy) if !self.group_of.contains_key(&place) => {
                busy.waiting = Some(place);
                true
            }
            _ => false,
        }
    }

    /// Returns the message that has waited for this one.
    pub(super) fn end(&mut self, place: MessagePlace) -> Option<MessagePlace> {
        let group = self.group_of.remove(&place)?;
        let busy = self.groups.get_mut(&group)?;
        busy.busy_count -= 1;
        if busy.busy_count > 0 {
            return None;
        }
        self.groups.remove(&group)?.waiting
    }
}
