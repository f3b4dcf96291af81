//! The topic with the history of the cluster.

use std::time::Duration;

use flotilla_types::TopicName;

/// How long the history is kept.
pub const HISTORY_PERIOD: Duration = Duration::from_secs(24 * 60 * 60);

pub fn history_topic() -> TopicName {
    TopicName::parse("_flotilla.history").expect("invariant: this is a topic name")
}
