//! The topics that a client asks for whenever it refreshes its metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_types::TopicName;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A topic that does not exist is asked for until this long after it was last needed.
const UNKNOWN_TOPIC_EXPIRY: Duration = Duration::from_secs(60);

/// With the time at which each was last needed and not found in the cache.
#[derive(Debug, Default)]
pub(super) struct UsedTopics(Mutex<BTreeMap<TopicName, Instant>>);

impl UsedTopics {
    /// Returns whether the topic is new.
    pub(super) fn insert(&self, topic: &TopicName) -> bool {
        self.0
            .lock()
            .insert(topic.clone(), Instant::now())
            .is_none()
    }

    pub(super) fn remove(&self, topic: &TopicName) {
        self.0.lock().remove(topic);
    }

    pub(super) fn names(&self) -> BTreeSet<TopicName> {
        self.0.lock().keys().cloned().collect()
    }

    pub(super) fn expire(&self, is_unknown: impl Fn(&TopicName) -> bool) {
        let mut topics = self.0.lock();
        topics.retain(|topic, at| !is_unknown(topic) || at.elapsed() < UNKNOWN_TOPIC_EXPIRY);
    }
}
