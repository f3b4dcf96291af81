//! The history of a message: captured, published, delivered, dead-lettered and redriven.

use std::collections::BTreeMap;

use flotilla_protocol::{MESSAGE_ID_HEADER, OffsetSpec, SCHEDULED_ID_HEADER, scheduled_topic};
use flotilla_types::{ErrorCode, Offset, PartitionIndex, Timestamp, TopicName, WorkName};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};

use super::message_search::origins;
use super::{
    CaptureTrace, DeliveryState, DeliveryTrace, IdSuffix, MessagePosition, MessageSearch, Searched,
    ServiceTrace,
};
use crate::administration::Admin;
use crate::dead_letter::text_header;
use crate::fetch::fetch;
use crate::{ClientError, ConsumerRecord, FetchOptions, PartitionName};

/// Number of subscriptions that are asked concurrently.
const CONCURRENT_MAX: usize = 16;

/// A message, and what subscriptions have done with it.
#[derive(Clone, Debug)]
pub struct MessageTrace {
    pub position: MessagePosition,
    /// `None` if the topic has deleted the message.
    pub stored: Option<StoredMessage>,
    /// The subscriptions to the topic that the caller may see, by name.
    pub subscriptions: Vec<SubscriptionTrace>,
    /// Present if change capture has written the message.
    pub capture: Option<CaptureTrace>,
    /// Present if the message was sent to a service.
    pub service: Option<ServiceTrace>,
}

/// What the record of a message says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredMessage {
    pub message_id: Option<String>,
    /// Size of the value in bytes.
    pub bytes: usize,
    /// Present if the message was scheduled.
    pub scheduled: Option<ScheduledOrigin>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledOrigin {
    pub scheduled_id: String,
    /// When the message was scheduled. `None` if that is no longer stored, or the caller may not know it.
    pub at: Option<Timestamp>,
}

#[derive(Clone, Debug)]
pub struct SubscriptionTrace {
    pub subscription: WorkName,
    /// An error if no node has responded.
    pub trace: Result<DeliveryTrace, ClientError>,
}

impl SubscriptionTrace {
    /// The name of the state, as in `waiting-for-retry`. `unknown` if no node has responded.
    pub fn state_name(&self) -> &'static str {
        let trace = self.trace.as_ref();
        trace.map_or("unknown", |trace| trace.state.as_str())
    }

    pub fn next_attempt_at(&self) -> Option<Timestamp> {
        match self.trace.as_ref().ok()?.state {
            DeliveryState::WaitingForRetry { next_attempt_at } => Some(next_attempt_at),
            _ => None,
        }
    }
}

/// The result of [`Admin::trace_by_id`].
#[derive(Clone, Debug)]
pub struct FoundTraces {
    /// Empty if no message was found. Several messages can have the same id, for example in different topics.
    pub messages: Vec<MessageTrace>,
    pub searched: Searched,
}

impl MessagePosition {
    /// Reads `TOPIC/PARTITION/OFFSET`, with or without an [`IdSuffix`], which gives the timestamp. `None` if the text has another form.
    pub fn parse(text: &str) -> Option<Self> {
        let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let mut parts = text.split('/');
        let (topic, partition, offset) = (parts.next()?, parts.next()?, parts.next()?);
        let published_at = match parts.next() {
            Some(suffix) => Some(IdSuffix::parse(suffix)?.timestamp),
            None => None,
        };
        if parts.next().is_some() || !is_number(partition) || !is_number(offset) {
            return None;
        }
        let topic = TopicName::parse(topic).ok()?;
        let partition = PartitionIndex::new(partition.parse().ok()?);
        Some(Self {
            source: PartitionName::new(topic, partition),
            offset: Offset::new(offset.parse().ok()?),
            published_at,
        })
    }
}

impl Admin {
    /// Traces the message at a position. A dead letter is traced from where it was published first. Fails with
    /// `OFFSET_OUT_OF_RANGE` if there was no such message yet.
    pub async fn trace(&self, position: &MessagePosition) -> Result<MessageTrace, ClientError> {
        let record = self.find_record(position).await?;
        let origin = record.as_ref().map(MessagePosition::of);
        match origin {
            Some(origin) if origin.source != position.source => {
                let record = self.find_original(&origin).await?;
                // Another topic of this name can have another message there.
                let is_same =
                    |record: &ConsumerRecord| Some(record.timestamp) == origin.published_at;
                self.assemble(origin.clone(), record.filter(is_same)).await
            }
            Some(origin) => self.assemble(origin, record).await,
            None => self.assemble(position.clone(), None).await,
        }
    }

    /// Finds the messages with an id, and traces them. It can also be an id that a subscription has given to a message.
    /// `progress` is called while the search continues.
    pub async fn trace_by_id(
        &self,
        search: &MessageSearch,
        progress: impl FnMut(&Searched),
    ) -> Result<FoundTraces, ClientError> {
        let assigned = self.trace_assigned_id(search).await;
        if let Ok(Some(message)) = assigned {
            let searched = Searched {
                since: (self.core().config.clock)(),
                topics: 1,
                records: 1,
                failed: BTreeMap::new(),
            };
            let messages = vec![message];
            return Ok(FoundTraces { messages, searched });
        }
        // A publisher can have used such an id for a message of its own.
        let (found, searched) = self.find_messages(search, progress).await?;
        if found.is_empty() {
            assigned?;
        }
        let mut messages = Vec::new();
        for origin in origins(&found) {
            let record = self.find_original(&origin).await?;
            let is_same = |record: &ConsumerRecord| Some(record.timestamp) == origin.published_at;
            let record = record.filter(is_same);
            messages.push(self.assemble(origin, record).await?);
        }
        Ok(FoundTraces { messages, searched })
    }

    /// `None` if the record no longer exists, or the caller may not read it. A record that cannot be read now is not taken for that.
    async fn find_original(
        &self,
        origin: &MessagePosition,
    ) -> Result<Option<ConsumerRecord>, ClientError> {
        match self.find_record(origin).await {
            Err(error)
                if !error.code().is_retryable() && error.code() != ErrorCode::CorruptData =>
            {
                Ok(None)
            }
            found => found,
        }
    }

    /// `None` if the record was deleted.
    pub(super) fn find_record<'a>(
        &'a self,
        position: &'a MessagePosition,
    ) -> BoxFuture<'a, Result<Option<ConsumerRecord>, ClientError>> {
        Box::pin(async move {
            let PartitionName { topic, partition } = position.source.clone();
            let options = FetchOptions {
                records_max: 1,
                ..FetchOptions::new(topic, partition, OffsetSpec::Offset(position.offset))
            };
            let fetched = match fetch(self.core(), options.clone()).await {
                Err(error) if error.code() == ErrorCode::OffsetOutOfRange => {
                    let start = OffsetSpec::Earliest;
                    let oldest = fetch(self.core(), FetchOptions { start, ..options }).await?;
                    if position.offset >= oldest.log_start {
                        return Err(self.why_unreadable(position).await.unwrap_or(error));
                    }
                    return Ok(None);
                }
                fetched => fetched?,
            };
            if position.offset >= fetched.high_watermark {
                if let Some(error) = self.why_unreadable(position).await {
                    return Err(error);
                }
                let message = format!(
                    "there is no message {}/{} yet: the next one gets the offset {}",
                    position.source, position.offset, fetched.high_watermark
                );
                return Err(
                    flotilla_protocol::ApiError::new(ErrorCode::OffsetOutOfRange, message).into(),
                );
            }
            let mut records = fetched.records.into_iter();
            Ok(records.find(|record| record.offset == position.offset))
        })
    }

    /// An error that names the open transaction, if a record at this position is stored but cannot be read yet.
    async fn why_unreadable(&self, position: &MessagePosition) -> Option<ClientError> {
        let PartitionName { topic, partition } = &position.source;
        let ends = self.stored_ends(topic, &[*partition]).await;
        if position.offset >= *ends.get(partition)? {
            return None;
        }
        let mut transactions = self.list_transactions().await.unwrap_or_default();
        transactions.retain(|one| one.topics.contains(topic));
        let oldest = transactions.iter().max_by_key(|one| one.open_for);
        let message = format!(
            "message {}/{} is stored, but nobody gets it until an open transaction ends: see `flotilla transaction {}`",
            position.source,
            position.offset,
            oldest.map_or_else(
                || "list".to_owned(),
                |oldest| format!("describe {}", oldest.id)
            )
        );
        Some(flotilla_protocol::ApiError::new(ErrorCode::OffsetOutOfRange, message).into())
    }

    fn assemble(
        &self,
        position: MessagePosition,
        record: Option<ConsumerRecord>,
    ) -> BoxFuture<'_, Result<MessageTrace, ClientError>> {
        Box::pin(async move {
            let listed = self.list_subscriptions().await?.into_iter();
            let to_topic = listed.filter(|one| one.topic == position.source.topic);
            let names: Vec<_> = to_topic.map(|one| one.name).collect();
            let message = &position;
            let asking = names.into_iter().map(|subscription| async move {
                let trace = self.trace_delivery(&subscription, message).await;
                SubscriptionTrace {
                    subscription,
                    trace,
                }
            });
            let subscriptions = stream::iter(asking)
                .buffered(CONCURRENT_MAX)
                .collect()
                .await;
            let service = self.trace_service(&position, record.as_ref()).await;
            let (stored, capture) = match &record {
                Some(record) => (
                    Some(self.describe_message(record).await),
                    self.trace_capture(record).await,
                ),
                None => (None, None),
            };
            Ok(MessageTrace {
                position,
                stored,
                subscriptions,
                capture,
                service,
            })
        })
    }

    async fn describe_message(&self, record: &ConsumerRecord) -> StoredMessage {
        let scheduled = match text_header(record, SCHEDULED_ID_HEADER) {
            Some(id) => Some(ScheduledOrigin {
                scheduled_id: id.to_owned(),
                at: self.scheduled_at(id).await,
            }),
            None => None,
        };
        StoredMessage {
            message_id: text_header(record, MESSAGE_ID_HEADER).map(str::to_owned),
            bytes: record.value.as_ref().map_or(0, bytes::Bytes::len),
            scheduled,
        }
    }

    /// The id says where the message has waited.
    async fn scheduled_at(&self, id: &str) -> Option<Timestamp> {
        let (partition, offset) = id.split_once('-')?;
        let partition = PartitionIndex::new(partition.parse().ok()?);
        let position = MessagePosition {
            source: PartitionName::new(scheduled_topic(), partition),
            offset: Offset::new(offset.parse().ok()?),
            published_at: None,
        };
        let record = self.find_record(&position).await.ok()??;
        Some(record.timestamp)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_has_a_topic_a_partition_and_an_offset() {
        let position = MessagePosition::parse("orders.v1/2/1041").unwrap();
        assert_eq!(position.source.to_string(), "orders.v1/2");
        assert_eq!(position.offset, Offset::new(1041));
        for id in [
            "payment-17",
            "a/b/c",
            "orders/2",
            "orders/2/+1",
            "orders/2/1/0",
            "/2/1",
        ] {
            assert_eq!(MessagePosition::parse(id), None, "{id}");
        }
    }
}
