//! Stores a scheduled message, once for each message id.
//!
//! The key determines the partition in which a message waits, so that one owner publishes all messages of the key. The message
//! id is remembered by the partition that the id determines. If these differ, that partition stores a claim, which names the
//! other one.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::internal::v1::schedule_question::Question;
use flotilla_protocol::internal::v1::{ForgetMessageIdRequest, WaitingMessage};
use flotilla_protocol::limits::SCHEDULED_DEDUPLICATION_MS_MAX;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, OffsetSpec, scheduled_topic, v1};
use flotilla_types::{ErrorCode, MessageId, Offset, PartitionIndex, partition_of_key};
use futures::TryStreamExt;
use tokio::time::timeout;

use super::place::Place;
use super::questions::{REPLY_TIMEOUT_MS, ask};
use super::service::{SEARCH_LEVEL, ScheduledService};
use crate::api::records::{ReadUntil, read_own};
use crate::core::call::route;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::router::Located;
use crate::limits::SCHEDULED_PARTITIONS;

const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// A further attempt is needed only if another request has used and canceled the id in the meantime.
const ATTEMPTS_MAX: usize = 4;

pub(super) struct Storing<'a> {
    pub(super) service: &'a ScheduledService,
    pub(super) target: &'a Located,
    pub(super) message: &'a WaitingMessage,
}

#[derive(Clone, Copy)]
struct Appended {
    place: Place,
    is_duplicate: bool,
}

/// A record that an earlier request has stored.
struct Earlier {
    message: WaitingMessage,
    stored_ms: i64,
}

impl Storing<'_> {
    pub(super) async fn store(&self) -> Result<v1::ScheduleMessageResponse, ApiError> {
        let ScheduledService {
            node, jobs, load, ..
        } = self.service;
        let partition_of = |bytes: &[u8]| partition_of_key(bytes, SCHEDULED_PARTITIONS);
        let record = self.message.record.as_ref();
        let of_key = record.and_then(|record| record.key.as_deref().map(partition_of));
        let Some(id) = self.own_id()? else {
            let home = load.admit(node, jobs, of_key)?;
            let stored = self.append(home, None, self.message).await?;
            return Ok(self.as_new(stored.place));
        };
        let of_id = partition_of(id.as_bytes());
        let has_claims = node.state().format_level() >= SEARCH_LEVEL;
        let required = if has_claims { of_key } else { Some(of_id) };
        let home = load.admit(node, jobs, required)?.unwrap_or(of_id);
        for _ in 0..ATTEMPTS_MAX {
            if let Some(response) = self.attempt(&id, of_id, home).await? {
                return Ok(response);
            }
        }
        let message = "other requests keep scheduling and canceling this message id: try again";
        Err(ApiError::new(ErrorCode::Overloaded, message))
    }

    /// Messages of all topics wait together. The same message id in two topics is not a duplicate.
    fn own_id(&self) -> Result<Option<String>, ApiError> {
        let record = self.message.record.as_ref();
        let Some(id) = record.and_then(|record| record.message_id.as_deref()) else {
            return Ok(None);
        };
        let hash = MessageId::of(id).map_err(|error| errors::invalid(error.to_string()))?;
        let hash = u128::from_be_bytes(hash.to_bytes());
        let deduplicates = self.target.config.deduplication_window_ms > 0;
        Ok(deduplicates.then(|| format!("{}/{hash:032x}", self.target.topic)))
    }

    /// `None` if the id belonged to a message that no longer counts. It is free now.
    async fn attempt(
        &self,
        id: &str,
        of_id: PartitionIndex,
        home: PartitionIndex,
    ) -> Result<Option<v1::ScheduleMessageResponse>, ApiError> {
        let node = &self.service.node;
        let claim = WaitingMessage {
            claim_for: (home != of_id).then_some(home.get()),
            ..WaitingMessage::default()
        };
        let value = if home == of_id { self.message } else { &claim };
        let first = self.append(Some(of_id), Some(id.to_owned()), value).await?;
        let (mut stored, mut earlier) = (first, read_duplicate(node, first).await?);
        let claimed = match first.is_duplicate {
            true => earlier.as_ref().and_then(|one| one.message.claim_for),
            false => claim.claim_for,
        };
        if let Some(claimed) = claimed.map(PartitionIndex::new) {
            // Each claim has its own id there, so forgetting the claim is sufficient to free the message id.
            let id = format!("{id}/{}", first.place.offset);
            stored = self.append(Some(claimed), Some(id), self.message).await?;
            earlier = read_duplicate(node, stored).await?;
        }
        if !stored.is_duplicate {
            return Ok(Some(self.as_new(stored.place)));
        }
        if let Some(response) = self.as_duplicate(stored.place, earlier).await? {
            return Ok(Some(response));
        }
        // Waiting for the level would outlast the attempt of a client, which would then report a timeout.
        if node.state().format_level() < SEARCH_LEVEL {
            return Err(errors::invalid(
                "the message id belongs to a canceled message, and is in use for up to 10 minutes: use another id, or upgrade \
                 the nodes of the earlier release",
            ));
        }
        let forget = ForgetMessageIdRequest {
            partition: first.place.partition.get(),
            offset: first.place.offset.get(),
        };
        route(self.service, forget, Origin::default()).await?;
        Ok(None)
    }

    fn as_new(&self, place: Place) -> v1::ScheduleMessageResponse {
        v1::ScheduleMessageResponse {
            scheduled_id: place.id(),
            due_ms: self.message.due_ms,
            ..v1::ScheduleMessageResponse::default()
        }
    }

    /// `None` if the message of another call was canceled, or is older than the deduplication window of the topic.
    async fn as_duplicate(
        &self,
        place: Place,
        earlier: Option<Earlier>,
    ) -> Result<Option<v1::ScheduleMessageResponse>, ApiError> {
        let first = earlier.as_ref().map(|one| &one.message);
        // A retry gets the response of the first attempt. It must not undo a cancellation that has followed that attempt.
        if let Some(first) = first.filter(|first| self.is_retry_of(first)) {
            return Ok(Some(v1::ScheduleMessageResponse {
                due_ms: first.due_ms,
                ..self.as_new(place)
            }));
        }
        let ScheduledService { node, jobs, .. } = self.service;
        let window_ms = self.target.config.deduplication_window_ms;
        let oldest_ms = node.now().minus_millis(window_ms.into()).as_millis();
        if window_ms < SCHEDULED_DEDUPLICATION_MS_MAX
            && node.state().format_level() >= SEARCH_LEVEL
            && earlier
                .as_ref()
                .is_some_and(|one| one.stored_ms < oldest_ms)
        {
            return Ok(None);
        }
        let question = Question::Find(place.offset.get());
        let found = ask(jobs, place.partition, question, REPLY_TIMEOUT_MS).await;
        let found = found.map_err(|error| unconfirmed(&error))?;
        if found.is_canceled {
            return Ok(None);
        }
        // An earlier release deletes a record as soon as it is published or copied.
        let indexed_ms = found.messages.first().map(|message| message.due_ms);
        let due_ms = first.map(|first| first.due_ms).or(indexed_ms);
        Ok(Some(v1::ScheduleMessageResponse {
            scheduled_id: place.id(),
            due_ms: due_ms.unwrap_or_default(),
            duplicate: true,
            has_other_value: first.is_some_and(|first| value_of(first) != value_of(self.message)),
        }))
    }

    fn is_retry_of(&self, first: &WaitingMessage) -> bool {
        first.call_hash.is_some()
            && first.call_hash == self.message.call_hash
            && value_of(first) == value_of(self.message)
    }

    /// Without a partition, the partitions take turns.
    async fn append(
        &self,
        partition: Option<PartitionIndex>,
        message_id: Option<String>,
        value: &WaitingMessage,
    ) -> Result<Appended, ApiError> {
        let records = vec![v1::Record {
            value: Some(value.to_bytes()),
            message_id,
            ..v1::Record::default()
        }];
        let request = v1::ProduceRequest {
            topic: scheduled_topic().to_string(),
            partition: partition.map(PartitionIndex::get),
            payload: Some(Payload::Records(v1::PlainRecords { records })),
            ..v1::ProduceRequest::default()
        };
        let produce = &self.service.produce;
        let stored = Box::pin(produce.produce_one(request, Origin::default())).await?;
        let first = stored.records.first();
        Ok(Appended {
            place: Place {
                partition: PartitionIndex::new(stored.partition),
                offset: Offset::new(first.map_or(stored.base_offset, |record| record.offset)),
            },
            is_duplicate: first.is_some_and(|record| record.duplicate),
        })
    }
}

/// `None` for a new record, and for one that was deleted.
async fn read_duplicate(node: &Arc<Node>, appended: Appended) -> Result<Option<Earlier>, ApiError> {
    if !appended.is_duplicate {
        return Ok(None);
    }
    let Place { partition, offset } = appended.place;
    let start = OffsetSpec::Offset(offset);
    let mut records = read_own(
        node,
        &scheduled_topic(),
        partition,
        start,
        ReadUntil::FirstRecord,
    );
    let record = match timeout(READ_TIMEOUT, records.try_next()).await {
        Ok(Err(error)) if error.code == ErrorCode::OffsetOutOfRange => None,
        Ok(record) => record.map_err(|error| unconfirmed(&error))?,
        Err(elapsed) => return Err(unconfirmed(&elapsed)),
    };
    let record = record.filter(|record| record.offset == offset.get());
    Ok(record.and_then(|record| {
        Some(Earlier {
            stored_ms: record.timestamp_ms,
            message: WaitingMessage::from_bytes(record.value?)?,
        })
    }))
}

fn value_of(message: &WaitingMessage) -> Option<&[u8]> {
    message.record.as_ref()?.value.as_deref()
}

/// The error is indefinite, because the earlier request may have been an attempt of this one.
fn unconfirmed(cause: &impl std::fmt::Display) -> ApiError {
    let message = format!(
        "an earlier request had this message id, but its message cannot be looked up now ({cause}): repeat the request"
    );
    ApiError::new(ErrorCode::ResultUnknown, message)
}
