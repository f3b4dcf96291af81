//! Looks up what an earlier request has stored.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::internal::v1::WaitingMessage;
use flotilla_protocol::internal::v1::schedule_question::Question;
use flotilla_protocol::{ApiError, OffsetSpec, scheduled_topic};
use flotilla_types::ErrorCode;
use futures::TryStreamExt;
use tokio::time::timeout;

use super::place::Place;
use super::questions::{REPLY_TIMEOUT_MS, ask};
use crate::api::jobs::JobService;
use crate::api::records::{ReadUntil, read_own};
use crate::core::node::Node;

const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// When a stored message is due. `None` if it was published or canceled, and nothing is left of it.
///
/// Errors are indefinite, because the message is stored.
pub(super) async fn due_ms(
    node: &Arc<Node>,
    jobs: &JobService,
    place: Place,
) -> Result<Option<i64>, ApiError> {
    let found = async {
        if let Some(message) = read(node, place).await? {
            return Ok(Some(message.due_ms));
        }
        // The message may have been copied to the end of the log.
        let question = Question::Find(place.offset.get());
        let reply = ask(jobs, place.partition, question, REPLY_TIMEOUT_MS).await?;
        Ok(reply.messages.first().map(|message| message.due_ms))
    };
    found.await.map_err(|error: ApiError| {
        let message = format!(
            "the message is already scheduled as {}, but its due time cannot be read now ({error}): repeat the request",
            place.id()
        );
        ApiError::new(ErrorCode::ResultUnknown, message)
    })
}

/// `None` if the record was deleted.
async fn read(node: &Arc<Node>, place: Place) -> Result<Option<WaitingMessage>, ApiError> {
    let mut records = read_own(
        node,
        &scheduled_topic(),
        place.partition,
        OffsetSpec::Offset(place.offset),
        ReadUntil::FirstRecord,
    );
    let record = match timeout(READ_TIMEOUT, records.try_next()).await {
        Ok(Err(error)) if error.code == ErrorCode::OffsetOutOfRange => None,
        Ok(record) => record?,
        Err(_) => {
            let message = "the partition of the message did not respond in time";
            return Err(ApiError::new(ErrorCode::Timeout, message));
        }
    };
    let record = record.filter(|record| record.offset == place.offset.get());
    Ok(record.and_then(|record| WaitingMessage::from_bytes(record.value?)))
}
