//! The headers of dead letters.

use crate::ConsumerRecord;

/// Headers of a dead letter with the original position and timestamp.
pub const DEAD_LETTER_TOPIC_HEADER: &str = "dead-letter-topic";
pub const DEAD_LETTER_PARTITION_HEADER: &str = "dead-letter-partition";
pub const DEAD_LETTER_OFFSET_HEADER: &str = "dead-letter-offset";
pub const DEAD_LETTER_PUBLISH_TIME_HEADER: &str = "dead-letter-publish-time-ms";
/// Headers of a dead letter with the cause.
pub const DEAD_LETTER_REASON_HEADER: &str = "dead-letter-reason";
pub const DEAD_LETTER_ATTEMPTS_HEADER: &str = "dead-letter-attempts";

/// The value of the last header with this name, if it is text.
pub(crate) fn text_header<'a>(record: &'a ConsumerRecord, name: &str) -> Option<&'a str> {
    let mut headers = record.headers.iter().rev();
    let header = headers.find(|header| header.key == name)?;
    std::str::from_utf8(header.value.as_deref()?).ok()
}
