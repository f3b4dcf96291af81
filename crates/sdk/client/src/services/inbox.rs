//! The inbox of a service: what its instances need to read it, and what operators need to know of it.

use std::sync::Arc;

use flotilla_protocol::services::{
    CORRELATION_HEADER, DEADLINE_HEADER, FROM_HEADER, INSTANCE_HEADER, INSTANCES_PARTITION,
    TYPE_HEADER, dead_letter_topic, inbox_group, inbox_topic,
};
use flotilla_protocol::{ApiError, MESSAGE_ID_HEADER, OffsetSpec, TraceParent, v1};
use flotilla_types::{
    ErrorCode, GroupId, InstanceId, Offset, PartitionIndex, ServiceType, Timestamp, TopicId,
    TopicName,
};
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::{ServiceMessage, ServiceMessages, ServiceReply};
use crate::core::{Call, Destination, Repeat};
use crate::dead_letter::{
    DEAD_LETTER_ATTEMPTS_HEADER, DEAD_LETTER_OFFSET_HEADER, DEAD_LETTER_PARTITION_HEADER,
    DEAD_LETTER_PUBLISH_TIME_HEADER, DEAD_LETTER_REASON_HEADER, DEAD_LETTER_TOPIC_HEADER,
    text_header,
};
use crate::fetch::fetch;
use crate::publish::{publish, publish_one};
use crate::{
    Admin, ClientError, Consumer, ConsumerRecord, FetchOptions, ProducerRecord, Publication,
};

/// How one instance reads the inbox of its service. `service_messages.proto` describes the steps.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Inbox {
    pub topic: TopicName,
    /// It changes if the service is deleted and registered again.
    pub topic_id: TopicId,
    /// The consumer group of all instances.
    pub group: GroupId,
    /// The group to which an instance with a fixed id commits its position in [`Self::INSTANCES_PARTITION`].
    pub instance_group: GroupId,
    /// Where the instance begins to read [`Self::INSTANCES_PARTITION`].
    pub start: Offset,
    service: ServiceType,
    dead_letter_topic: TopicName,
    /// The time of the cluster, and when it was that time.
    clock: (Timestamp, Instant),
    messages: ServiceMessages,
}

/// A record of an inbox.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InboxMessage {
    pub message: ServiceMessage,
    /// Of a request: its correlation id, and when the caller stops waiting.
    pub request: Option<(String, Instant)>,
}

/// What a service has not handled.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InboxStatus {
    pub topic: TopicName,
    /// Number of messages and requests above the committed offsets.
    pub waiting: u64,
    pub dead_letter_topic: TopicName,
    pub dead_letters: u64,
}

impl Inbox {
    /// The partition with the records for one instance and for all instances.
    pub const INSTANCES_PARTITION: PartitionIndex = INSTANCES_PARTITION;

    /// Lets the consumer read [`Self::INSTANCES_PARTITION`] of this topic, and of no later one with its name.
    pub fn assign(&self, consumer: &mut Consumer, start: Offset) {
        consumer.assign_in(
            (&self.topic, self.topic_id),
            INSTANCES_PARTITION,
            OffsetSpec::Offset(start),
        );
    }

    /// Fails if the record was not written by a node, and has invalid headers.
    pub fn read(&self, record: &ConsumerRecord) -> Result<InboxMessage, ClientError> {
        let header = |name| text_header(record, name).unwrap_or_default().to_owned();
        let message = ServiceMessage::from_wire(v1::ServiceMessage {
            id: header(MESSAGE_ID_HEADER),
            r#type: header(TYPE_HEADER),
            payload: record.value.clone().unwrap_or_default(),
            from: header(FROM_HEADER),
            to: self.service.to_string(),
            instance: header(INSTANCE_HEADER),
            key: String::from_utf8_lossy(record.key.as_deref().unwrap_or_default()).into_owned(),
            traceparent: header(TraceParent::HEADER),
        })?;
        let deadline = header(DEADLINE_HEADER)
            .parse()
            .ok()
            .map(|deadline_ms: i64| {
                let (time, at) = self.clock;
                let after_ms =
                    u64::try_from(deadline_ms.saturating_sub(time.as_millis())).unwrap_or(0);
                crate::deadline::after(at, std::time::Duration::from_millis(after_ms))
            });
        let request = text_header(record, CORRELATION_HEADER)
            .map(str::to_owned)
            .zip(deadline);
        Ok(InboxMessage { message, request })
    }

    /// Replies to a request, given by its partition of the inbox and its correlation id. The client tries until `deadline`.
    pub async fn reply(
        &self,
        request: (PartitionIndex, &str),
        reply: ServiceReply,
        deadline: Instant,
    ) -> Result<(), ClientError> {
        self.reply_boxed(request, reply, deadline).await
    }

    fn reply_boxed<'a>(
        &'a self,
        request: (PartitionIndex, &'a str),
        reply: ServiceReply,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        Box::pin(async move {
            let (partition, correlation_id) = request;
            let request = v1::ReplyToCallRequest {
                r#type: self.service.to_string(),
                correlation_id: correlation_id.to_owned(),
                reply: Some(reply.into_wire()),
            };
            let call = Call::new(&request);
            // The call has its own copy of the payload.
            drop(request);
            let core = &self.messages.core;
            let destination = Destination::Replies(self.service.clone(), partition);
            let timeout = crate::deadline::share_of(deadline, 2, core.config.attempt_timeout);
            let response = match core
                .attempt_at_leader(&destination, timeout, call.clone())
                .await
            {
                Some(Ok(response)) => response,
                Some(Err(_)) | None => core.call_until(deadline, Repeat::Always, call).await?,
            };
            core.learn_leader(destination, response.leader_address);
            Ok(())
        })
    }

    /// Writes a message that cannot be handled to the dead-letter topic of the service.
    pub async fn dead_letter(
        &self,
        record: &ConsumerRecord,
        reason: &str,
        attempts: u32,
    ) -> Result<(), ClientError> {
        let letter = copy_to(self.dead_letter_topic.clone(), record)
            .header(DEAD_LETTER_TOPIC_HEADER, record.topic.to_string())
            .header(DEAD_LETTER_PARTITION_HEADER, record.partition.to_string())
            .header(DEAD_LETTER_OFFSET_HEADER, record.offset.to_string())
            .header(
                DEAD_LETTER_PUBLISH_TIME_HEADER,
                record.timestamp.as_millis().to_string(),
            )
            .header(DEAD_LETTER_REASON_HEADER, reason.to_owned())
            .header(DEAD_LETTER_ATTEMPTS_HEADER, attempts.to_string());
        let letter =
            Publication::new(letter).message_id(format!("{}/{}", record.partition, record.offset));
        publish_one(&self.messages.core, letter).await.map(drop)
    }
}

impl ServiceMessages {
    /// Creates the topics of a registered service if necessary.
    pub async fn open_inbox(
        &self,
        service: &ServiceType,
        instance: &InstanceId,
    ) -> Result<Inbox, ClientError> {
        let request = v1::OpenInboxRequest {
            r#type: service.to_string(),
            instance: instance.to_string(),
        };
        let response = self.core.call(Repeat::Always, request).await?;
        let (topic, group) = (
            |name| TopicName::parse(name).map_err(ApiError::from),
            |id| GroupId::parse(id).map_err(ApiError::from),
        );
        Ok(Inbox {
            topic: topic(&response.topic)?,
            topic_id: TopicId::new(response.topic_id),
            group: group(&response.group)?,
            instance_group: group(&response.instance_group)?,
            start: Offset::new(response.start_offset),
            service: service.clone(),
            dead_letter_topic: topic(&response.dead_letter_topic)?,
            clock: (Timestamp::from_millis(response.now_ms), Instant::now()),
            messages: self.clone(),
        })
    }

    /// `None` if the service has never had an inbox.
    pub async fn inbox_status(
        &self,
        service: &ServiceType,
    ) -> Result<Option<InboxStatus>, ClientError> {
        self.inbox_status_boxed(service).await
    }

    fn inbox_status_boxed<'a>(
        &'a self,
        service: &'a ServiceType,
    ) -> BoxFuture<'a, Result<Option<InboxStatus>, ClientError>> {
        Box::pin(async move {
            let (topic, dead_letter_topic) = (inbox_topic(service), dead_letter_topic(service));
            let ranges = match self.ranges(&topic).await {
                Err(error) if error.code() == ErrorCode::UnknownTopic => return Ok(None),
                ranges => ranges?,
            };
            let committed = match self
                .admin()
                .committed_offsets(&inbox_group(service), std::slice::from_ref(&topic))
                .await
            {
                Err(error) if error.code() == ErrorCode::UnknownGroup => Vec::new(),
                committed => committed?,
            };
            let waiting = ranges.iter().map(|(partition, start, end)| {
                let position = committed
                    .iter()
                    .find(|one| one.name.partition == *partition)
                    .map(|one| one.offset);
                end.get()
                    .saturating_sub(position.unwrap_or(*start).max(*start).get())
            });
            let letters = self.ranges(&dead_letter_topic).await?;
            let dead_letters = letters
                .iter()
                .map(|(_, start, end)| end.get().saturating_sub(start.get()))
                .sum();
            Ok(Some(InboxStatus {
                topic,
                waiting: waiting.sum(),
                dead_letter_topic,
                dead_letters,
            }))
        })
    }

    /// Moves the dead letters of a service back to its inbox, and returns their number. Calls `on_progress` with the number so far.
    /// After an error, it can be repeated.
    pub async fn redrive(
        &self,
        service: &ServiceType,
        mut on_progress: impl FnMut(u64),
    ) -> Result<u64, ClientError> {
        let (inbox, topic) = (inbox_topic(service), dead_letter_topic(service));
        let mut count = 0;
        for (partition, mut start, end) in self.ranges(&topic).await? {
            while start < end {
                let options =
                    FetchOptions::new(topic.clone(), partition, OffsetSpec::Offset(start));
                let fetched = fetch(&self.core, options).await?;
                let letters = fetched
                    .records
                    .iter()
                    .take_while(|letter| letter.offset < end);
                let messages = letters
                    .map(|letter| redriven_publication(inbox.clone(), letter))
                    .collect();
                for published in publish(&self.core, messages).await {
                    count += published.map(|_| 1)?;
                }
                start = self
                    .admin()
                    .delete_records(&topic, partition, Some(fetched.next.min(end)))
                    .await?;
                on_progress(count);
            }
        }
        Ok(count)
    }

    /// The log start offset and the high watermark of each partition.
    async fn ranges(
        &self,
        topic: &TopicName,
    ) -> Result<Vec<(PartitionIndex, Offset, Offset)>, ClientError> {
        let admin = self.admin();
        let starts = admin.list_offsets(topic, &[], OffsetSpec::Earliest).await?;
        let ends = admin.list_offsets(topic, &[], OffsetSpec::Latest).await?;
        starts
            .into_iter()
            .zip(ends)
            .map(|(start, end)| Ok((start.partition, start.offset?, end.offset?)))
            .collect()
    }

    fn admin(&self) -> Admin {
        Admin::new(Arc::clone(&self.core))
    }
}

fn copy_to(topic: TopicName, record: &ConsumerRecord) -> ProducerRecord {
    ProducerRecord {
        topic,
        partition: None,
        key: record.key.clone(),
        value: record.value.clone(),
        headers: record.headers.clone(),
        timestamp: None,
    }
}

/// The message of a dead letter, for its original partition.
fn redriven_publication(inbox: TopicName, letter: &ConsumerRecord) -> Publication {
    let mut record = copy_to(inbox, letter);
    let partition = text_header(letter, DEAD_LETTER_PARTITION_HEADER)
        .and_then(|partition| partition.parse().ok());
    record.partition = Some(PartitionIndex::new(partition.unwrap_or(1)));
    record
        .headers
        .retain(|header| !header.key.starts_with("dead-letter-"));
    Publication::new(record).message_id(format!("redrive/{}/{}", letter.partition, letter.offset))
}
