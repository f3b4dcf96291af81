//! Warnings about a replication factor that a user has given.

use flotilla_client::TopicName;

use crate::Output;

/// `before` is `None` for a new topic.
pub(crate) fn note(topic: &TopicName, before: Option<u32>, after: u32, output: &mut Output) {
    if after > 0 && after.is_multiple_of(2) {
        output.note(format_args!(
            "warning: replication factor {after} of topic {topic} is even: writes continue through no more failures \
             than with {}",
            after - 1
        ));
    }
    if let Some(before) = before.filter(|before| *before > after) {
        output.note(format_args!(
            "warning: topic {topic} keeps {after} of its {before} replicas, and survives fewer failures"
        ));
    }
}
