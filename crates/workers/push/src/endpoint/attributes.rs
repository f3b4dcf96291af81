//! The ids and the time of a message, as the headers of a request show them.

use bytes::Bytes;
use flotilla_client::admin::IdSuffix;
use flotilla_client::{ConsumerRecord, MESSAGE_ID_HEADER, Timestamp};

pub(super) struct MessageIds {
    /// The id that the publisher gave, or else the position of the message.
    pub(super) message: Bytes,
    /// The position of the message. A receiver may split what is signed at its dots, so this id has none.
    pub(super) webhook: String,
}

impl MessageIds {
    pub(super) fn new(record: &ConsumerRecord, suffix: Option<IdSuffix>) -> Self {
        let position = position_id(record, suffix);
        let mut headers = record.headers.iter();
        let given = headers.find(|header| header.key == MESSAGE_ID_HEADER);
        let given = given.and_then(|header| header.value.clone());
        Self {
            webhook: position.replace(['/', '.'], "_"),
            message: given
                .filter(|id| !id.is_empty())
                .unwrap_or_else(|| position.into()),
        }
    }
}

/// The id that follows from the position of a message. Messages from before the upgrade from the first release have no suffix.
pub(crate) fn position_id(record: &ConsumerRecord, suffix: Option<IdSuffix>) -> String {
    let topic = &record.topic;
    let partition = record.partition;
    let offset = record.offset;
    match suffix {
        Some(suffix) => format!("{topic}/{partition}/{offset}/{suffix}"),
        None => format!("{topic}/{partition}/{offset}"),
    }
}

/// Receivers expect a valid time, even if the producer has set one that the format cannot represent.
pub(crate) fn rfc_3339(at: Timestamp) -> String {
    at.to_rfc_3339()
        .unwrap_or_else(|| "1970-01-01T00:00:00.000Z".to_owned())
}
