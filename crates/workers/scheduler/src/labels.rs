//! Finds waiting messages by their message id or key.
//!
//! The labels are not stored with the index, because its snapshot must fit into one record. A new owner reads them from the log
//! while it already publishes.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use flotilla_client::Offset;
use flotilla_protocol::internal::v1::WaitingMessage;
use flotilla_protocol::scheduled_message_id;

use crate::index::{Id, Index};

/// Number of messages whose labels a new owner reads together.
const READ_AT_A_TIME: usize = 250;
/// Fewer obsolete labels are not worth a pass over all of them.
const OBSOLETE_MIN: usize = 1_000;

#[derive(Clone, Copy, Hash)]
enum Label<'a> {
    MessageId(&'a str),
    Key(&'a [u8]),
}

pub(crate) struct Labels {
    /// The hashes have a secret key, so a publisher cannot choose labels that collide.
    hasher: RandomState,
    /// It can contain messages that no longer wait.
    entries: BTreeSet<(u64, Id)>,
    /// The messages that an earlier owner has indexed, and whose labels are not known yet.
    unread: Range<Id>,
}

impl Labels {
    pub(crate) fn new(index: &Index) -> Self {
        Self {
            hasher: RandomState::new(),
            entries: BTreeSet::new(),
            unread: Offset::ZERO..index.next,
        }
    }

    pub(crate) fn add(&mut self, id: Id, message: &WaitingMessage) {
        let Some(record) = &message.record else {
            return;
        };
        for label in labels(scheduled_message_id(record), record.key.as_deref()) {
            self.entries.insert((self.hasher.hash_one(label), id));
        }
    }

    /// The messages that have all given labels. Some of them may no longer wait.
    pub(crate) fn find(&self, message_id: Option<&str>, key: Option<&[u8]>) -> Vec<Id> {
        let hashes = labels(message_id, key).map(|label| self.hasher.hash_one(label));
        let hashes: Vec<_> = hashes.collect();
        let Some((first, others)) = hashes.split_first() else {
            return Vec::new();
        };
        let has_others = |id: &Id| {
            others
                .iter()
                .all(|hash| self.entries.contains(&(*hash, *id)))
        };
        let entries = self.entries.range((*first, Offset::ZERO)..);
        let entries = entries.take_while(|(hash, _)| hash == first);
        entries.map(|(_, id)| *id).filter(has_others).collect()
    }

    /// Whether the labels of all waiting messages are known.
    pub(crate) fn is_complete(&self, index: &Index) -> bool {
        index.offsets_of(self.unread.clone()).next().is_none()
    }

    /// The next messages whose labels must be read, with their current offsets.
    pub(crate) fn next_unread(&self, index: &Index) -> Vec<(Id, Offset)> {
        let unread = index.offsets_of(self.unread.clone());
        unread.take(READ_AT_A_TIME).collect()
    }

    /// The labels of the messages up to this one were added.
    pub(crate) fn note_read(&mut self, last: Id) {
        self.unread.start = last.advance(1).min(self.unread.end);
    }

    /// Removes the labels of messages that no longer wait, if there are many.
    pub(crate) fn remove_obsolete(&mut self, index: &Index) {
        // A message has at most two labels.
        if self.entries.len() > 3 * index.len() + OBSOLETE_MIN {
            self.entries.retain(|(_, id)| index.offset(*id).is_some());
        }
    }
}

fn labels<'a>(
    message_id: Option<&'a str>,
    key: Option<&'a [u8]>,
) -> impl Iterator<Item = Label<'a>> {
    let message_id = message_id.map(Label::MessageId);
    message_id.into_iter().chain(key.map(Label::Key))
}
