//! The id and the time of a message, as the headers of a request show them.

use bytes::Bytes;
use flotilla_client::{ConsumerRecord, MESSAGE_ID_HEADER, Timestamp};

/// The id that the publisher gave, or else the position of the message.
pub(crate) fn message_id(record: &ConsumerRecord) -> Bytes {
    let mut headers = record.headers.iter();
    let given = headers.find(|header| header.key == MESSAGE_ID_HEADER);
    let given = given.and_then(|header| header.value.clone());
    given.unwrap_or_else(|| place_of(record).into())
}

pub(crate) fn place_of(record: &ConsumerRecord) -> String {
    format!("{}/{}/{}", record.topic, record.partition, record.offset)
}

/// Receivers expect a valid time, even if the producer has set one that the format cannot represent.
pub(crate) fn rfc_3339(at: Timestamp) -> String {
    at.to_rfc_3339()
        .unwrap_or_else(|| "1970-01-01T00:00:00.000Z".to_owned())
}
