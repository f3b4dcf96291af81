//! The id and the time of a message, as the headers of a request show them.

use bytes::Bytes;
use flotilla_client::admin::TopicRecoveries;
use flotilla_client::{ConsumerRecord, Header, MESSAGE_ID_HEADER, Timestamp};
use flotilla_types::LeaderEpoch;

/// The first leader epoch after the last recovery before a message. The header is added when the message is read, stays in
/// its dead letter, and is not sent.
const EPOCH_HEADER: &str = "x-kb-epoch";

/// The id that the publisher gave, or else the position of the message.
pub(crate) fn message_id(record: &ConsumerRecord) -> Bytes {
    let mut headers = record.headers.iter();
    let given = headers.find(|header| header.key == MESSAGE_ID_HEADER);
    let given = given.and_then(|header| header.value.clone());
    given.unwrap_or_else(|| place_of(record).into())
}

/// A recovery from a lost majority assigns offsets again. Later messages have the epoch in their position, so that no
/// receiver takes them for repetitions of lost ones.
pub(crate) fn add_epoch(record: &mut ConsumerRecord, recoveries: &TopicRecoveries) {
    let recovery = recoveries.before(record.partition, record.offset);
    if recovery > 0 {
        record.headers.push(Header {
            key: EPOCH_HEADER.to_owned(),
            value: Some(LeaderEpoch::after_recovery(recovery).to_string().into()),
        });
    }
}

pub(crate) fn place_of(record: &ConsumerRecord) -> String {
    let place = format!("{}/{}/{}", record.topic, record.partition, record.offset);
    match epoch_of(record) {
        Some(epoch) => format!("{place}/e{epoch}"),
        None => place,
    }
}

fn epoch_of(record: &ConsumerRecord) -> Option<u64> {
    let header = record.headers.iter().rfind(|one| one.key == EPOCH_HEADER)?;
    str::from_utf8(header.value.as_ref()?).ok()?.parse().ok()
}

/// Receivers expect a valid time, even if the producer has set one that the format cannot represent.
pub(crate) fn rfc_3339(at: Timestamp) -> String {
    at.to_rfc_3339()
        .unwrap_or_else(|| "1970-01-01T00:00:00.000Z".to_owned())
}
