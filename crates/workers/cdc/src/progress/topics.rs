//! Which topics a connector has written to. A name does not tell: a topic can be deleted and created again.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KnownTopics {
    /// An earlier release writes to topics without recording their ids.
    #[n(0)]
    pub(crate) ids: BTreeMap<String, u64>,
    /// Topics that were deleted, and that have no table whose gap says so.
    #[n(1)]
    pub(crate) incomplete: BTreeSet<String>,
}

/// The numbers are permanent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum TopicEvent {
    /// The topic with this name has this id. `None` if there is no such topic.
    #[n(0)]
    Found {
        #[n(0)]
        name: String,
        #[n(1)]
        id: Option<u64>,
    },
    #[n(1)]
    Incomplete(#[n(0)] String),
    /// An operator has accepted all incomplete topics.
    #[n(2)]
    Accepted,
}

impl KnownTopics {
    pub(super) fn apply(&mut self, event: &TopicEvent) {
        match event {
            TopicEvent::Found { name, id: Some(id) } => drop(self.ids.insert(name.clone(), *id)),
            TopicEvent::Found { name, id: None } => drop(self.ids.remove(name)),
            TopicEvent::Incomplete(name) => drop(self.incomplete.insert(name.clone())),
            TopicEvent::Accepted => self.incomplete.clear(),
        }
    }
}
