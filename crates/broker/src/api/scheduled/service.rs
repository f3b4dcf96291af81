//! The `ScheduledMessages` service.

use std::sync::Arc;

use flotilla_config::limits::SCHEDULED_DELAY_MS_MAX;
use flotilla_protocol::internal::v1::WaitingMessage;
use flotilla_protocol::internal::v1::schedule_question::Question;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::v1::schedule_message_request::Due;
use flotilla_protocol::{ApiError, InternalUse, MESSAGE_ID_HEADER, scheduled_topic, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, MessageId, Offset, PartitionIndex, Timestamp, TopicName};
use futures::future::try_join_all;

use super::listing::Listing;
use super::load::ScheduleLoad;
use super::place::{Place, unknown};
use super::questions::{REPLY_TIMEOUT_MS, ask};
use super::stored;
use super::topics::require_schedule;
use crate::api::jobs::JobService;
use crate::api::records::{ProduceService, record_bytes};
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::quotas::storage;
use crate::core::router::Located;
use crate::limits::{SCHEDULED_LIST_MAX, SCHEDULED_MESSAGE_BYTES_MAX, SCHEDULED_PARTITIONS};

const LIST_DEFAULT: u32 = 100;

pub(crate) struct ScheduledService {
    node: Arc<Node>,
    jobs: Arc<JobService>,
    produce: ProduceService,
    load: Arc<ScheduleLoad>,
}

impl ScheduledService {
    pub(crate) fn new(node: Arc<Node>, jobs: Arc<JobService>, produce: ProduceService) -> Self {
        Self {
            node,
            jobs,
            produce,
            load: Arc::default(),
        }
    }

    async fn schedule(
        &self,
        request: v1::ScheduleMessageRequest,
        origin: &Origin,
    ) -> Result<v1::ScheduleMessageResponse, ApiError> {
        let node = &self.node;
        let topic = TopicName::parse(&request.topic)?;
        if InternalUse::is_written_by_nodes(topic.as_str()) {
            return Err(errors::invalid(format!(
                "topic {topic} is internal, and takes no scheduled messages: use another topic"
            )));
        }
        let record = request.record;
        let mut record = record.ok_or_else(|| errors::invalid("the request has no record"))?;
        let partition = PartitionIndex::new(request.partition.unwrap_or(0));
        let located = node.locate(&topic, partition).await?;
        let now = node.now();
        if node.agreed_time.has_just_jumped(now) {
            let message = "the clock of this node has just jumped: try again in a moment";
            return Err(ApiError::new(ErrorCode::Overloaded, message));
        }
        let due = read_due(request.due, now, &located)?;
        refuse_large(&record)?;
        let message_id = record.message_id.take();
        add_message_id(&mut record, message_id.as_deref());
        let message_id = message_id.map(|id| own_id(&id, &located)).transpose()?;
        self.produce
            .refuse_record(&located, record.clone(), origin)
            .await?;
        require_schedule(node).await?;
        self.load.refuse_when_full(node, &self.jobs)?;
        record.timestamp_ms = None;
        let waiting = WaitingMessage {
            topic: topic.to_string(),
            partition: request.partition,
            due_ms: due.as_millis(),
            record: Some(record),
            copy_of: None,
        };
        let stored = v1::Record {
            value: Some(waiting.to_bytes()),
            message_id,
            ..v1::Record::default()
        };
        let produce = v1::ProduceRequest {
            topic: scheduled_topic().to_string(),
            payload: Some(Payload::Records(v1::PlainRecords {
                records: vec![stored],
            })),
            ..v1::ProduceRequest::default()
        };
        let stored = self.produce.produce_one(produce, Origin::default()).await?;
        let first = stored.records.first();
        let place = Place {
            partition: PartitionIndex::new(stored.partition),
            offset: Offset::new(first.map_or(stored.base_offset, |record| record.offset)),
        };
        let duplicate = first.is_some_and(|record| record.duplicate);
        let due_ms = if duplicate {
            let stored = stored::due_ms(node, &self.jobs, place).await?;
            stored.unwrap_or_default()
        } else {
            due.as_millis()
        };
        Ok(v1::ScheduleMessageResponse {
            scheduled_id: place.id(),
            due_ms,
            duplicate,
        })
    }

    async fn list(
        &self,
        request: v1::ListScheduledMessagesRequest,
        origin: &Origin,
    ) -> Result<v1::ListScheduledMessagesResponse, ApiError> {
        let limit = match request.limit {
            0 => LIST_DEFAULT,
            limit if limit <= SCHEDULED_LIST_MAX => limit,
            limit => {
                return Err(errors::invalid(format!(
                    "limit is {limit}, but must be at most {SCHEDULED_LIST_MAX}"
                )));
            }
        };
        if !request.topic.is_empty() {
            let topic = TopicName::parse(&request.topic)?;
            self.node.locate(&topic, PartitionIndex::new(0)).await?;
        }
        self.node.catch_up().await?;
        if self.node.state().topic_named(&scheduled_topic()).is_none() {
            return Ok(v1::ListScheduledMessagesResponse::default());
        }
        let partitions = (0..SCHEDULED_PARTITIONS).map(PartitionIndex::new);
        let listing = Listing {
            node: &self.node,
            jobs: &self.jobs,
            origin,
            topic: &request.topic,
            limit,
        };
        let replies = partitions.map(|partition| listing.of_partition(partition));
        let mut messages = Vec::new();
        let mut waiting = 0;
        for reply in try_join_all(replies).await? {
            messages.extend(reply.messages);
            waiting += reply.waiting.values().sum::<u64>();
        }
        messages.sort_by(|left, right| {
            (left.due_ms, &left.scheduled_id).cmp(&(right.due_ms, &right.scheduled_id))
        });
        messages.truncate(limit as usize);
        Ok(v1::ListScheduledMessagesResponse { messages, waiting })
    }

    async fn cancel(&self, id: &str, origin: &Origin) -> Result<(), ApiError> {
        let place = Place::parse(id)?;
        let offset = place.offset.get();
        self.node.catch_up().await?;
        let exists = self.node.state().topic_named(&scheduled_topic()).is_some();
        if !exists || place.partition.get() >= SCHEDULED_PARTITIONS {
            return Err(unknown(id));
        }
        let found = ask(
            &self.jobs,
            place.partition,
            Question::Find(offset),
            REPLY_TIMEOUT_MS,
        )
        .await?;
        let message = found.messages.first().ok_or_else(|| unknown(id))?;
        // Without access, the response does not show whether the message exists.
        if !self.node.sees(origin, Resource::Topic(&message.topic)) {
            return Err(unknown(id));
        }
        let topic = Resource::Topic(&message.topic);
        self.node.allow(origin, AccessAction::Publish, topic)?;
        let canceled = ask(
            &self.jobs,
            place.partition,
            Question::Cancel(offset),
            REPLY_TIMEOUT_MS,
        )
        .await?;
        if canceled.messages.is_empty() {
            return Err(unknown(id));
        }
        tracing::info!(id, topic = message.topic, by = %origin.caller(), "scheduled message canceled");
        Ok(())
    }
}

impl ApiService for ScheduledService {
    fn node(&self) -> &Node {
        &self.node
    }
}

/// When the message is due. Fails if that is too soon or too late for the topic.
fn read_due(due: Option<Due>, now: Timestamp, located: &Located) -> Result<Timestamp, ApiError> {
    let now_ms = now.as_millis();
    let due_ms = match due {
        None => {
            return Err(errors::invalid(
                "the request does not say when the message is due",
            ));
        }
        Some(Due::AtMs(at_ms)) => at_ms,
        Some(Due::AfterMs(after_ms)) => {
            now_ms.saturating_add(i64::try_from(after_ms).unwrap_or(i64::MAX))
        }
    };
    let delay_ms = due_ms.saturating_sub(now_ms);
    let min_ms = located.config.scheduled_delay_min_ms;
    if delay_ms < i64::try_from(min_ms).unwrap_or(i64::MAX) {
        return Err(errors::invalid(format!(
            "the message is due in {delay_ms} ms, but topic {} requires at least {min_ms}: use a later time, or change \
             scheduled_delay_min_ms of the topic",
            located.name
        )));
    }
    if delay_ms > SCHEDULED_DELAY_MS_MAX as i64 {
        return Err(errors::invalid(
            "the message is due in more than 366 days, which is the maximum: use an earlier time",
        ));
    }
    Ok(Timestamp::from_millis(due_ms))
}

fn refuse_large(record: &v1::Record) -> Result<(), ApiError> {
    let bytes = record_bytes(record);
    if bytes <= SCHEDULED_MESSAGE_BYTES_MAX {
        return Ok(());
    }
    let message = format!(
        "the message has {bytes} bytes, but a scheduled message can have at most {SCHEDULED_MESSAGE_BYTES_MAX}: \
         send smaller payloads, or publish a reference to the data"
    );
    Err(ApiError::new(ErrorCode::BatchTooLarge, message))
}

/// Consumers find the message id in a header, as in messages over HTTP.
fn add_message_id(record: &mut v1::Record, message_id: Option<&str>) {
    let has_id = record
        .headers
        .iter()
        .any(|header| header.key == MESSAGE_ID_HEADER);
    if let Some(id) = message_id.filter(|_| !has_id) {
        record.headers.push(v1::Header {
            key: MESSAGE_ID_HEADER.to_owned(),
            value: Some(id.to_owned().into()),
        });
    }
}

/// Messages of all topics wait together. The same message id in two topics is not a duplicate.
fn own_id(id: &str, located: &Located) -> Result<String, ApiError> {
    let hash = MessageId::of(id).map_err(|error| errors::invalid(error.to_string()))?;
    let hash = u128::from_be_bytes(hash.to_bytes());
    Ok(format!("{}/{hash:032x}", located.topic))
}

impl Call for v1::ScheduleMessageRequest {
    type Service = ScheduledService;
    type Response = v1::ScheduleMessageResponse;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Publish, Resource::Topic(&self.topic))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn written_bytes(&self) -> usize {
        self.record.as_ref().map_or(0, record_bytes)
    }

    fn validate(&self, node: &Node) -> Result<(), ApiError> {
        node.refuse_when_stopping()?;
        TopicName::parse(&self.topic)?;
        Ok(())
    }
}

impl LocalCall for v1::ScheduleMessageRequest {
    async fn handle(
        self,
        service: &ScheduledService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let topic = TopicName::parse(&self.topic)?;
        storage::admit(&service.node, &origin, &topic, self.written_bytes())?;
        service.schedule(self, &origin).await
    }
}

impl Call for v1::ListScheduledMessagesRequest {
    type Service = ScheduledService;
    type Response = v1::ListScheduledMessagesResponse;
    type Route = Local;

    /// The response has only the messages for topics that the caller may describe.
    fn access(&self) -> Access<'_> {
        match self.topic.as_str() {
            "" => Access::PerItem,
            topic => Access::Needs(AccessAction::Describe, Resource::Topic(topic)),
        }
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListScheduledMessagesRequest {
    async fn handle(
        self,
        service: &ScheduledService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.list(self, &origin).await
    }
}

impl Call for v1::CancelScheduledMessageRequest {
    type Service = ScheduledService;
    type Response = v1::CancelScheduledMessageResponse;
    type Route = Local;

    /// `Describe` and `Publish` on the topic of the message.
    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("CancelScheduledMessage", Resource::Cluster)
                .with("scheduled_id", &self.scheduled_id),
        )
    }
}

impl LocalCall for v1::CancelScheduledMessageRequest {
    async fn handle(
        self,
        service: &ScheduledService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.cancel(&self.scheduled_id, &origin).await?;
        Ok(v1::CancelScheduledMessageResponse {})
    }
}
