//! Requests and replies through the cluster.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::limits::SERVICE_CALL_MS_MAX;
use flotilla_protocol::services::{
    ALL_INSTANCES, CORRELATION_HEADER, DEADLINE_HEADER, inbox_topic, request_slot,
};
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_types::limits::SERVICE_CALL_MS_DEFAULT;
use flotilla_types::{
    ErrorCode, InstanceId, MessageId, NodeId, Offset, PartitionIndex, ServiceType, Timestamp,
};
use futures::TryStreamExt;
use tokio::time::{Instant, timeout, timeout_at};

use super::descriptions::cut;
use super::message_service::MessageService;
use super::messages::{Route, header, read_addresses};
use super::traffic::Counts;
use super::{inbox, replies};
use crate::api::records::{ReadUntil, read_own};
use crate::core::errors;
use crate::core::node::{Node, shutting_down};
use crate::core::origin::Origin;
use crate::limits::{SERVICE_ERROR_BYTES_MAX, SERVICE_MESSAGE_NAME_BYTES_MAX};

/// Timeout to find out why there was no reply.
const EXPLAIN_TIMEOUT: Duration = Duration::from_millis(100);
/// In a correlation id, the node at which the caller waits follows this character.
const WAITING_AT: char = '@';

pub(super) fn validate(request: &v1::CallServiceRequest) -> Result<(), ApiError> {
    read_timeout_ms(request)?;
    let empty = v1::ServiceMessage::default();
    let message = request.message.as_ref().unwrap_or(&empty);
    if message.instance == ALL_INSTANCES {
        return Err(errors::invalid(
            "a request has one reply, so it cannot go to all instances: send a message instead",
        ));
    }
    read_addresses(message).map(drop)
}

fn read_timeout_ms(request: &v1::CallServiceRequest) -> Result<u32, ApiError> {
    match request.timeout_ms {
        0 => Ok(SERVICE_CALL_MS_DEFAULT),
        ms if ms <= SERVICE_CALL_MS_MAX => Ok(ms),
        ms => Err(errors::invalid(format!(
            "a call can wait for at most {SERVICE_CALL_MS_MAX} ms, not {ms}"
        ))),
    }
}

pub(super) async fn call(
    messaging: &MessageService,
    request: v1::CallServiceRequest,
    origin: &Origin,
) -> Result<v1::CallServiceResponse, ApiError> {
    let node = &messaging.node;
    let timeout_ms = read_timeout_ms(&request)?;
    let message = request.message.unwrap_or_default();
    let began = Instant::now();
    let deadline_ms = node.now().as_millis().saturating_add(timeout_ms.into());
    let route = Route::open(messaging, &message, origin).await?;
    let instance = message.instance.clone();
    let available = messaging
        .availability
        .require(&messaging.registry, &route.to, &instance);
    if let Err(refusal) = available.await {
        let counts = Counts::of_call(began.elapsed(), true);
        messaging
            .traffic
            .add(route.edge(v1::TrafficKind::Call), counts);
        return Err(refusal);
    }
    let exchange = timeout_at(
        began + Duration::from_millis(timeout_ms.into()),
        exchange(messaging, &route, message, deadline_ms),
    );
    let replied = match node.stop.run_until_cancelled(exchange).await {
        Some(Ok(replied)) => Ok(replied?),
        Some(Err(_)) => Err(()),
        // The request may be stored.
        None => {
            return Err(ApiError::new(
                ErrorCode::ResultUnknown,
                shutting_down().to_string(),
            ));
        }
    };
    let has_failed = !replied
        .as_ref()
        .is_ok_and(|response| response.reply.iter().all(|reply| reply.error.is_none()));
    messaging.traffic.add(
        route.edge(v1::TrafficKind::Call),
        Counts::of_call(began.elapsed(), has_failed),
    );
    match replied {
        Ok(reply) => Ok(reply),
        Err(()) => Err(no_reply(messaging, &route.to, &instance).await),
    }
}

async fn exchange(
    messaging: &MessageService,
    route: &Route,
    message: v1::ServiceMessage,
    deadline_ms: i64,
) -> Result<v1::CallServiceResponse, ApiError> {
    let node = &messaging.node;
    let slot = Some(request_slot(&message.id));
    let (partition, mut record) = route.record(message, slot)?;
    let correlation_id = record
        .message_id
        .clone()
        .expect("invariant: the record of a message has an id");
    let key = reply_key(&route.to, &correlation_id);
    record.headers.extend(
        [
            (
                CORRELATION_HEADER,
                format!("{correlation_id}{WAITING_AT}{}", node.id),
            ),
            (DEADLINE_HEADER, deadline_ms.to_string()),
        ]
        .map(|(key, value)| header(key, value)),
    );
    let waiter = replies::expect(messaging, key.clone()).await?;
    let topic = inbox_topic(&route.to);
    let (stored, leader_address) = messaging
        .produce
        .append_own(&topic, partition, vec![record])
        .await?;
    let respond = |reply| v1::CallServiceResponse {
        reply: Some(reply),
        leader_address,
    };
    if stored.duplicate {
        let offset = stored
            .records
            .first()
            .map_or(stored.base_offset, |place| place.offset);
        let sent_at = sent_at(node, &route.to, partition, Offset::new(offset)).await?;
        if let Some(reply) = replies::find(node, &key, sent_at).await? {
            return Ok(respond(reply));
        }
    }
    Ok(respond(waiter.reply().await))
}

async fn sent_at(
    node: &Arc<Node>,
    service: &ServiceType,
    partition: PartitionIndex,
    offset: Offset,
) -> Result<Timestamp, ApiError> {
    let mut records = read_own(
        node,
        &inbox_topic(service),
        partition,
        OffsetSpec::Offset(offset),
        ReadUntil::FirstRecord,
    );
    let record = records.try_next().await?;
    Ok(Timestamp::from_millis(
        record.map_or(0, |record| record.timestamp_ms),
    ))
}

async fn no_reply(messaging: &MessageService, service: &ServiceType, instance: &str) -> ApiError {
    let known = timeout(
        EXPLAIN_TIMEOUT,
        inbox::describe(&messaging.registry, service),
    )
    .await;
    let why = match known.ok().and_then(Result::ok).map(|known| known.instances) {
        Some(instances) if instances.is_empty() => "no instance is running".to_owned(),
        Some(instances)
            if !instance.is_empty() && instances.iter().all(|one| one.id != instance) =>
        {
            format!("instance {instance} is not running")
        }
        _ => "the request may have been handled".to_owned(),
    };
    ApiError::new(
        ErrorCode::Timeout,
        format!("service {service} has not replied in time: {why}"),
    )
}

/// Returns the client address of the node at which the caller has waited, which can be empty.
pub(super) async fn reply(
    messaging: &MessageService,
    request: v1::ReplyToCallRequest,
) -> Result<String, ApiError> {
    let service = ServiceType::parse(&request.r#type)?;
    MessageId::check(&request.correlation_id)
        .map_err(|_| errors::invalid("correlation_id must be that of the request"))?;
    let mut reply = request.reply.unwrap_or_default();
    InstanceId::parse(&reply.instance)?;
    reply.error = reply.error.map(|error| v1::ServiceError {
        code: cut(error.code, SERVICE_MESSAGE_NAME_BYTES_MAX),
        message: cut(error.message, SERVICE_ERROR_BYTES_MAX),
    });
    let correlation = &request.correlation_id;
    let (id, waiting_at) = correlation
        .split_once(WAITING_AT)
        .unwrap_or((correlation, ""));
    replies::store(messaging, reply_key(&service, id), &reply).await?;
    let state = messaging.node.state();
    let waiting_at = waiting_at
        .parse()
        .ok()
        .and_then(|id| state.node(NodeId::new(id)));
    Ok(waiting_at
        .map(|node| node.addresses.client.clone())
        .unwrap_or_default())
}

/// Only the service that was called can reply.
fn reply_key(service: &ServiceType, correlation_id: &str) -> String {
    format!("{service}/{correlation_id}")
}
