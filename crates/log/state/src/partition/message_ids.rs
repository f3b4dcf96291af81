//! The message IDs of recent records, so that no message is stored twice.
//!
//! The caller determines how long an ID is remembered, because this is a setting of the topic. The commands of the
//! leader contain it.

use std::collections::{HashMap, VecDeque};

use flotilla_types::{MessageId, Offset, Timestamp};

use crate::limits::PARTITION_MESSAGE_IDS_MAX;

/// A record with a message ID, and its position in the batch, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdentifiedRecord {
    pub position: u32,
    pub id: MessageId,
}

/// A record of a batch whose message ID is already stored, and the offset of the stored record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownRecord {
    pub position: u32,
    pub offset: Offset,
}

/// The message IDs, each with the first record that had it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MessageIds {
    records: HashMap<MessageId, Remembered>,
    /// Oldest first. If the ID refers to another record in `records`, this element is outdated.
    by_age: VecDeque<(MessageId, Remembered)>,
    /// How long IDs were remembered at the time of the last append, in milliseconds.
    pub(super) window_ms: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Remembered {
    pub(super) offset: Offset,
    pub(super) appended_at: Timestamp,
}

impl MessageIds {
    /// The offset of the record with this ID, if it was appended at `oldest` or later.
    pub(super) fn find(&self, id: MessageId, oldest: Timestamp) -> Option<Offset> {
        let known = self.records.get(&id)?;
        (known.appended_at >= oldest).then_some(known.offset)
    }

    /// Whether `more` additional IDs can be stored after those before `oldest` are removed.
    pub(super) fn has_room(&self, more: usize, oldest: Timestamp) -> bool {
        let expired = self
            .by_age
            .partition_point(|(_, remembered)| remembered.appended_at < oldest);
        self.by_age.len() - expired + more <= PARTITION_MESSAGE_IDS_MAX
    }

    /// Replaces append times after `now`.
    pub(super) fn set_clock(&mut self, now: Timestamp) {
        let by_age = self.by_age.iter_mut().map(|(_, remembered)| remembered);
        for remembered in self.records.values_mut().chain(by_age) {
            remembered.appended_at = now.min(remembered.appended_at);
        }
    }

    /// The append times must not decrease from call to call, except after [`set_clock`](Self::set_clock).
    pub(super) fn remember(&mut self, id: MessageId, remembered: Remembered) {
        self.records.insert(id, remembered);
        self.by_age.push_back((id, remembered));
    }

    /// Removes the ID of the record at this offset, if it has one.
    pub(super) fn forget(&mut self, offset: Offset) {
        // Later IDs have greater offsets.
        let found =
            (self.by_age).binary_search_by_key(&offset, |(_, remembered)| remembered.offset);
        if let Some((id, remembered)) = found.ok().and_then(|nth| self.by_age.remove(nth))
            && self.records.get(&id) == Some(&remembered)
        {
            self.records.remove(&id);
        }
    }

    /// Removes the IDs that have expired at `now`.
    pub(super) fn forget_expired(&mut self, now: Timestamp) {
        let oldest = now.minus_millis(self.window_ms.into());
        let is_old =
            |(_, remembered): &mut (MessageId, Remembered)| remembered.appended_at < oldest;
        while let Some((id, remembered)) = self.by_age.pop_front_if(is_old) {
            if self.records.get(&id) == Some(&remembered) {
                self.records.remove(&id);
            }
        }
    }

    /// Oldest first.
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &(MessageId, Remembered)> {
        self.by_age.iter()
    }
}
