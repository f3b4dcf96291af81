//! Validates messages, and stores them in the inbox of their addressee.

use std::collections::BTreeMap;

use flotilla_protocol::limits::SERVICE_MESSAGES_PER_REQUEST_MAX;
use flotilla_protocol::services::{
    ALL_INSTANCES, FROM_HEADER, INSTANCE_HEADER, INSTANCES_PARTITION, TYPE_HEADER, inbox_topic,
};
use flotilla_protocol::{ApiError, MESSAGE_ID_HEADER, TraceParent, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{InstanceId, MessageId, PartitionIndex, ServiceType, partition_of_key};
use futures::future::join_all;

use super::inbox;
use super::message_service::MessageService;
use super::traffic::{Counts, Edge};
use crate::core::call::Access;
use crate::core::errors;
use crate::core::origin::Origin;
use crate::limits::SERVICE_MESSAGE_NAME_BYTES_MAX;

/// Sender and addressee of messages that the caller may send.
pub(super) struct Route {
    from: Option<ServiceType>,
    pub(super) to: ServiceType,
    /// Ids are unique within it. Another sender must neither suppress a message nor get the reply to a request.
    scope: String,
    partitions: u32,
}

impl Route {
    pub(super) async fn open(
        messaging: &MessageService,
        message: &v1::ServiceMessage,
        origin: &Origin,
    ) -> Result<Self, ApiError> {
        let (from, to) = read_addresses(message)?;
        let scope = match &from {
            Some(from) => from.to_string(),
            None => format!(":{}", origin.caller()),
        };
        let partitions = inbox::require(messaging, &to).await?;
        Ok(Self {
            from,
            to,
            scope,
            partitions,
        })
    }

    pub(super) fn edge(&self, kind: v1::TrafficKind) -> Edge {
        Edge {
            from: self.from.clone(),
            to: self.to.clone(),
            kind,
        }
    }

    /// The id of a message among those of all senders.
    fn unique_id(&self, message: &v1::ServiceMessage) -> Result<String, ApiError> {
        MessageId::check(&message.id).map_err(|error| errors::invalid(error.to_string()))?;
        let hash = MessageId::of_parts(&[&self.scope, &message.id]);
        Ok(format!("{:032x}", u128::from_be_bytes(hash.to_bytes())))
    }

    /// The record of a message, and its partition. Only a request has a slot.
    pub(super) fn record(
        &self,
        message: v1::ServiceMessage,
        slot: Option<u32>,
    ) -> Result<(PartitionIndex, v1::Record), ApiError> {
        let message_id = Some(self.unique_id(&message)?);
        let lengths = 1..=SERVICE_MESSAGE_NAME_BYTES_MAX;
        if !lengths.contains(&message.r#type.len()) || message.key.len() > *lengths.end() {
            return Err(errors::invalid(format!(
                "the type of a message must have 1 to {0} bytes, and its key at most {0}",
                lengths.end()
            )));
        }
        let key = if message.key.is_empty() {
            message.from.clone()
        } else {
            message.key
        };
        let partition = match message.instance.as_str() {
            "" => self.shared_partition(|count| {
                slot.map_or_else(
                    || partition_of_key(key.as_bytes(), count).get(),
                    |slot| slot % count,
                )
            })?,
            ALL_INSTANCES => INSTANCES_PARTITION,
            instance => InstanceId::parse(instance).map(|_| INSTANCES_PARTITION)?,
        };
        let trace = TraceParent::parse(&message.traceparent).map(|trace| trace.to_string());
        let headers = [
            (MESSAGE_ID_HEADER, message.id),
            (TYPE_HEADER, message.r#type),
            (FROM_HEADER, message.from),
            (INSTANCE_HEADER, message.instance),
            (TraceParent::HEADER, trace.unwrap_or_default()),
        ];
        let headers = headers.into_iter().filter(|(_, value)| !value.is_empty());
        let record = v1::Record {
            key: Some(key.into()),
            value: Some(message.payload),
            headers: headers.map(|(key, value)| header(key, value)).collect(),
            timestamp_ms: None,
            message_id,
        };
        Ok((partition, record))
    }

    /// `choose` gets the number of the shared partitions, and returns a smaller number.
    fn shared_partition(
        &self,
        choose: impl FnOnce(u32) -> u32,
    ) -> Result<PartitionIndex, ApiError> {
        // A user can create the topic in advance.
        if self.partitions < 2 {
            let topic = inbox_topic(&self.to);
            return Err(errors::invalid(format!(
                "topic {topic} needs at least 2 partitions: add some"
            )));
        }
        Ok(PartitionIndex::new(1 + choose(self.partitions - 1)))
    }
}

pub(super) fn header(key: &str, value: String) -> v1::Header {
    v1::Header {
        key: key.to_owned(),
        value: Some(value.into()),
    }
}

pub(super) async fn send(
    messaging: &MessageService,
    messages: Vec<v1::ServiceMessage>,
    origin: &Origin,
) -> Result<v1::SendServiceMessagesResponse, ApiError> {
    let route = Route::open(messaging, first(&messages)?, origin).await?;
    let mut positions = vec![v1::InboxPosition::default(); messages.len()];
    let mut batches: BTreeMap<_, (Vec<_>, Vec<_>)> = BTreeMap::new();
    for (number, message) in messages.into_iter().enumerate() {
        let (partition, record) = route.record(message, None)?;
        batches
            .entry(partition)
            .or_default()
            .extend([(number, record)]);
    }
    let topic = &inbox_topic(&route.to);
    let appends = batches
        .into_iter()
        .map(|(partition, (numbers, records))| async move {
            let (stored, _) = messaging
                .produce
                .append_own(topic, partition, records)
                .await?;
            Ok::<_, ApiError>((numbers, stored))
        });
    let mut failure = None;
    for appended in join_all(appends).await {
        match appended {
            Ok((numbers, stored)) => {
                let count = stored
                    .records
                    .iter()
                    .filter(|place| !place.duplicate)
                    .count() as u64;
                messaging.traffic.add(
                    route.edge(v1::TrafficKind::Message),
                    Counts {
                        count,
                        ..Counts::default()
                    },
                );
                for (number, place) in numbers.into_iter().zip(stored.records) {
                    let (partition, offset, duplicate) =
                        (stored.partition, place.offset, place.duplicate);
                    positions[number] = v1::InboxPosition {
                        partition,
                        offset,
                        duplicate,
                    };
                }
            }
            Err(error) => failure = Some(error),
        }
    }
    failure.map_or(Ok(v1::SendServiceMessagesResponse { positions }), Err)
}

/// The access that is needed to send a message. Without one, the request is invalid.
pub(super) fn access(message: Option<&v1::ServiceMessage>) -> Access<'_> {
    let (from, to) = message.map_or(("", ""), |message| (&message.from, &message.to));
    let mut rules = vec![(AccessAction::Publish, Resource::Service(to))];
    if !from.is_empty() {
        rules.push((AccessAction::Own, Resource::Service(from)));
    }
    Access::NeedsAll(rules)
}

/// The sender and the addressee.
pub(super) fn read_addresses(
    message: &v1::ServiceMessage,
) -> Result<(Option<ServiceType>, ServiceType), ApiError> {
    let to = ServiceType::parse(&message.to)?;
    let from = Some(message.from.as_str()).filter(|from| !from.is_empty());
    Ok((from.map(ServiceType::parse).transpose()?, to))
}

/// The first message of a request. Fails unless all others have the same sender and addressee.
pub(super) fn first(messages: &[v1::ServiceMessage]) -> Result<&v1::ServiceMessage, ApiError> {
    let is_alike = |first: &&v1::ServiceMessage| {
        messages
            .iter()
            .all(|other| other.from == first.from && other.to == first.to)
    };
    let first = messages.first().filter(is_alike);
    let Some(first) = first.filter(|_| messages.len() <= SERVICE_MESSAGES_PER_REQUEST_MAX) else {
        return Err(errors::invalid(format!(
            "a request must have 1 to {SERVICE_MESSAGES_PER_REQUEST_MAX} messages, all with the same sender and addressee"
        )));
    };
    Ok(first)
}
