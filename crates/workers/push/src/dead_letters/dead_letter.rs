//! Dead letters: messages that could not be delivered, with the reason.

use flotilla_client::admin::{
    DEAD_LETTER_ATTEMPTS_HEADER as ATTEMPTS, DEAD_LETTER_OFFSET_HEADER as OFFSET,
    DEAD_LETTER_PARTITION_HEADER as PARTITION, DEAD_LETTER_PUBLISH_TIME_HEADER as PUBLISH_TIME_MS,
    DEAD_LETTER_REASON_HEADER as REASON, DEAD_LETTER_TOPIC_HEADER as TOPIC, IdSuffix,
};
use flotilla_client::{
    ConsumerRecord, Header, MESSAGE_ID_HEADER, Offset, PartitionIndex, ProducerRecord, Publication,
    Timestamp, TopicName,
};

use crate::endpoint::Ended;
use crate::progress::OpenMessage;

const PREFIX: &str = "dead-letter-";
/// Number of refusals until a dead letter loses all details.
const DETAILS_KEPT: u32 = 2;
const STATUS: &str = "dead-letter-status";
const RESPONSE: &str = "dead-letter-answer";
const FIRST_ATTEMPT_MS: &str = "dead-letter-first-attempt-ms";
const LAST_ATTEMPT_MS: &str = "dead-letter-last-attempt-ms";
const REDRIVES: &str = "dead-letter-redrives";
const ID_SUFFIX: &str = "dead-letter-id-suffix";

/// The first of the added headers. `true` if the original message has no message id. The dead letter has one of its own.
const NO_ID: &str = "dead-letter-without-message-id";
/// The headers that a redrive needs.
const NECESSARY: [&str; 8] = [
    ID_SUFFIX,
    TOPIC,
    PARTITION,
    OFFSET,
    PUBLISH_TIME_MS,
    REASON,
    REDRIVES,
    NO_ID,
];

/// Creates the record for the dead-letter topic: the original message and the details of the failure.
pub(crate) fn write(
    topic: &TopicName,
    record: &ConsumerRecord,
    redrives: u32,
    message: OpenMessage,
    ended: &Ended,
    now: Timestamp,
) -> ProducerRecord {
    let has_id = record
        .headers
        .iter()
        .any(|header| header.key == MESSAGE_ID_HEADER);
    let facts = [
        (NO_ID, (!has_id).to_string()),
        (TOPIC, record.topic.to_string()),
        (PARTITION, record.partition.to_string()),
        (OFFSET, record.offset.to_string()),
        (PUBLISH_TIME_MS, record.timestamp.as_millis().to_string()),
        (REASON, ended.reason()),
        (
            STATUS,
            ended
                .status
                .map_or_else(String::new, |status| status.to_string()),
        ),
        (
            RESPONSE,
            ended
                .status
                .map_or_else(String::new, |_| ended.detail.clone()),
        ),
        (ATTEMPTS, message.sent_count().to_string()),
        (FIRST_ATTEMPT_MS, message.first_attempt_ms.to_string()),
        (LAST_ATTEMPT_MS, now.as_millis().to_string()),
        (REDRIVES, redrives.to_string()),
    ];
    let facts = facts.into_iter().filter(|(_, value)| !value.is_empty());
    let facts = facts.map(|(key, value)| Header {
        key: key.to_owned(),
        value: Some(value.into_bytes().into()),
    });
    ProducerRecord {
        topic: topic.clone(),
        partition: None,
        key: record.key.clone(),
        value: record.value.clone(),
        headers: record.headers.iter().cloned().chain(facts).collect(),
        timestamp: None,
    }
}

/// Lets a redrive send the message with the same ids, even if its topic was created again meanwhile.
pub(crate) fn with_id_suffix(letter: ProducerRecord, suffix: Option<IdSuffix>) -> ProducerRecord {
    match suffix {
        Some(suffix) => letter.header(ID_SUFFIX, suffix.to_string()),
        None => letter,
    }
}

pub(crate) fn id_suffix(letter: &ConsumerRecord) -> Option<IdSuffix> {
    let added = &letter.headers[added_from(&letter.headers)?..];
    let header = added.iter().find(|header| header.key == ID_SUFFIX)?;
    IdSuffix::parse(str::from_utf8(header.value.as_ref()?).ok()?)
}

/// Makes room in a dead letter that its topic has refused, if a higher limit of the topic did not suffice: first without the
/// details of the failure, then without anything but the original message.
pub(crate) fn shorten(letter: &mut Publication, refusals: u32) {
    if refusals <= 1 {
        return;
    }
    let is_bare = refusals > DETAILS_KEPT;
    if is_bare {
        // It would be added as a header.
        letter.message_id = None;
    }
    let headers = &mut letter.record.headers;
    let added = headers.split_off(added_from(headers).unwrap_or(headers.len()));
    let is_kept = |header: &Header| !is_bare && NECESSARY.contains(&header.key.as_str());
    headers.extend(added.into_iter().filter(is_kept));
}

/// Where the added headers begin. The message can be a dead letter of another subscription. Earlier versions have not marked
/// the first one.
fn added_from(headers: &[Header]) -> Option<usize> {
    headers.iter().rposition(|header| header.key == NO_ID)
}

/// Restores the original message from a dead letter. The returned number of redrives includes this one.
pub(crate) fn read(mut letter: ConsumerRecord) -> (ConsumerRecord, u32) {
    let added = match added_from(&letter.headers) {
        Some(first) => letter.headers.split_off(first),
        None => {
            let headers = letter.headers.clone();
            letter
                .headers
                .retain(|header| !header.key.starts_with(PREFIX));
            headers
        }
    };
    let text = |name: &str| {
        let header = added.iter().rev().find(|header| header.key == name)?;
        String::from_utf8(header.value.as_ref()?.to_vec()).ok()
    };
    let number = |name: &str| text(name)?.parse::<u64>().ok();
    let redrives = number(REDRIVES).and_then(|count| u32::try_from(count).ok());
    let topic = text(TOPIC).and_then(|name| TopicName::parse(&name).ok());
    let partition = number(PARTITION).and_then(|index| u32::try_from(index).ok());
    let published_at = text(PUBLISH_TIME_MS).and_then(|at| at.parse().ok());
    // Records from other producers are delivered unchanged.
    if let (Some(topic), Some(partition), Some(offset)) = (topic, partition, number(OFFSET)) {
        letter.topic = topic;
        letter.partition = PartitionIndex::new(partition);
        letter.offset = Offset::new(offset);
        letter.timestamp = published_at.map_or(letter.timestamp, Timestamp::from_millis);
    }
    (letter, redrives.unwrap_or_default().saturating_add(1))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::endpoint::{Health, Verdict};

    #[test]
    fn redrive_restores_the_original_message() {
        let message = ConsumerRecord {
            topic: TopicName::parse("orders").unwrap(),
            partition: PartitionIndex::new(3),
            offset: Offset::new(70),
            timestamp: Timestamp::from_millis(5),
            key: Some(Bytes::from_static(b"k")),
            value: Some(Bytes::from_static(b"v")),
            // The message is itself a dead letter of another subscription.
            headers: [("message-id", "order-7"), (NO_ID, "true"), (STATUS, "503")]
                .map(|(key, value)| Header {
                    key: key.to_owned(),
                    value: Some(Bytes::from_static(value.as_bytes())),
                })
                .into(),
        };
        let ended = Ended {
            verdict: Verdict::DeadLetter,
            health: Health::Refuses,
            status: Some(500),
            detail: "no such customer".to_owned(),
        };
        let topic = TopicName::parse("billing_errors").unwrap();
        let letter = write(
            &topic,
            &message,
            0,
            OpenMessage::default(),
            &ended,
            Timestamp::from_millis(9),
        );
        let reason = letter
            .headers
            .iter()
            .find(|header| header.key == REASON)
            .unwrap();
        assert_eq!(
            reason.value.as_deref(),
            Some(&b"the endpoint answered 500"[..])
        );
        let stored = ConsumerRecord {
            topic,
            partition: PartitionIndex::new(0),
            offset: Offset::new(1),
            timestamp: Timestamp::from_millis(9),
            key: letter.key,
            value: letter.value,
            headers: letter.headers,
        };
        assert_eq!(read(stored), (message, 1));
    }
}
