//! Sends messages to services, and calls them.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::limits::{
    PACKED_BATCH_BYTES_MAX, SERVICE_CALL_MS_MAX, SERVICE_MESSAGES_PER_REQUEST_MAX,
};
use flotilla_protocol::services::request_slot;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, Offset, PartitionIndex};
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::{ServiceMessage, ServiceReply};
use crate::backoff::Backoff;
use crate::core::{Call, Core, Destination, Repeat};
use crate::{ClientError, Published};

/// Maximum size of the names of the headers, and of the other fields of a record.
const RECORD_OVERHEAD_BYTES: usize = 256;
/// Time for the response of a node, after it has stopped waiting for a reply.
const RESPONSE_GRACE: Duration = Duration::from_millis(250);

/// Messages and calls between services. Cheap to clone. The crate `flotilla-services` receives and handles them.
///
/// ```no_run
/// # use std::time::Duration;
/// # use flotilla_client::{Client, ServiceMessage, ServiceType};
/// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
/// let profile = ServiceType::parse("profile")?;
/// let services = client.service_messages();
/// services.send(ServiceMessage::new(profile.clone(), "user.created", r#"{"id":7}"#)).await?;
///
/// let request = ServiceMessage::new(profile, "profile.get", r#"{"id":7}"#);
/// let payload = services.call(request, Duration::from_secs(2)).await?.result?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct ServiceMessages {
    pub(super) core: Arc<Core>,
}

impl ServiceMessages {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self { core }
    }

    /// Stores a message in the inbox of its addressee, whether that is running or not. Fails with `UNKNOWN_SERVICE` if no instance
    /// of the type was ever registered.
    pub async fn send(&self, message: ServiceMessage) -> Result<Published, ClientError> {
        let mut stored = self.send_part(vec![message.into_wire()]).await?;
        stored
            .pop()
            .ok_or_else(|| ClientError::missing("the place of the message"))
    }

    /// Stores messages in the given order, with few requests. After an error, some of them may be stored. Those with an
    /// [`id`](ServiceMessage::id) can be sent again without being stored twice.
    pub async fn send_all(
        &self,
        messages: impl IntoIterator<Item = ServiceMessage>,
    ) -> Result<Vec<Published>, ClientError> {
        let mut stored = Vec::new();
        for part in in_parts(messages) {
            stored.extend(self.send_part(part).await?);
        }
        Ok(stored)
    }

    fn send_part(
        &self,
        messages: Vec<v1::ServiceMessage>,
    ) -> BoxFuture<'_, Result<Vec<Published>, ClientError>> {
        Box::pin(async move {
            let request = v1::SendServiceMessagesRequest { messages };
            let call = Call::new(&request);
            // The call has its own copy of the payloads.
            drop(request);
            let response = self.core.call(Repeat::Always, call).await?;
            let stored = response.positions.into_iter().map(|position| Published {
                partition: PartitionIndex::new(position.partition),
                offset: Offset::new(position.offset),
                duplicate: position.duplicate,
            });
            Ok(stored.collect())
        })
    }

    /// Stores a request, and waits for its reply, for at most 60 seconds. If the node fails in the meantime, another one returns
    /// the reply. Without a reply in time, the call fails with `TIMEOUT`. If all instances are unhealthy, it fails at once with
    /// [`ErrorReason::NoHealthyInstance`](crate::ErrorReason::NoHealthyInstance).
    pub async fn call(
        &self,
        request: ServiceMessage,
        timeout: Duration,
    ) -> Result<ServiceReply, ClientError> {
        self.call_boxed(request, timeout).await
    }

    fn call_boxed(
        &self,
        request: ServiceMessage,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<ServiceReply, ClientError>> {
        Box::pin(async move {
            if timeout > Duration::from_millis(SERVICE_CALL_MS_MAX.into()) {
                return Err(ClientError::invalid("a call can wait for at most 60 s"));
            }
            let (began, service, message) =
                (Instant::now(), request.to.clone(), request.into_wire());
            let destination = Destination::Inbox(service, request_slot(&message.id));
            let left = || timeout.saturating_sub(began.elapsed());
            let call = Call::per_attempt(|_| v1::CallServiceRequest {
                message: Some(message.clone()),
                // 0 would mean the default.
                timeout_ms: (left().as_millis() as u32).max(1),
            });
            let call = call.without_timeout_header();
            let mut backoff = Backoff::new(&self.core.config);
            let mut nth = 0;
            let mut may_be_applied = false;
            loop {
                // A node that hangs must leave time for another one.
                let share = self.core.config.attempt_timeout.max(timeout / 2);
                let attempt_timeout = if left() <= share {
                    left() + RESPONSE_GRACE
                } else {
                    share
                };
                let at_leader = if nth == 0 {
                    self.core
                        .attempt_at_leader(&destination, attempt_timeout, call.clone())
                        .await
                } else {
                    None
                };
                let response = match at_leader {
                    Some(response) => response,
                    None => {
                        self.core
                            .attempt_nth(nth, attempt_timeout, call.clone())
                            .await
                    }
                };
                let last: ApiError = match response {
                    Ok(response) => {
                        self.core
                            .learn_leader(destination, response.leader_address.clone());
                        self.core.metadata.keep_fresh();
                        return ServiceReply::from_wire(response);
                    }
                    Err(error) => error,
                };
                may_be_applied |= !last.code.is_definite();
                if !last.is_retried_automatically()
                    || last.code == ErrorCode::Timeout && left() < Duration::from_millis(2)
                {
                    return Err(ClientError::of_last_attempt(last, may_be_applied));
                }
                nth += 1;
                if !backoff.pause_until(began + timeout).await {
                    return Err(ClientError::GaveUp {
                        waited: began.elapsed(),
                        definite: !may_be_applied,
                        last,
                    });
                }
            }
        })
    }
}

/// Splits messages into requests: each has one sender and one addressee, and fits into one batch.
fn in_parts(messages: impl IntoIterator<Item = ServiceMessage>) -> Vec<Vec<v1::ServiceMessage>> {
    let mut parts: Vec<Vec<v1::ServiceMessage>> = Vec::new();
    let mut room = 0_usize;
    for message in messages.into_iter().map(ServiceMessage::into_wire) {
        let texts = [
            &message.id,
            &message.r#type,
            &message.from,
            &message.from,
            &message.instance,
            &message.key,
        ];
        let bytes = RECORD_OVERHEAD_BYTES
            + message.payload.len()
            + texts.map(String::len).iter().sum::<usize>();
        let fits = |part: &&mut Vec<v1::ServiceMessage>| {
            bytes <= room
                && part.len() < SERVICE_MESSAGES_PER_REQUEST_MAX
                && part[0].from == message.from
                && part[0].to == message.to
        };
        match parts.last_mut().filter(fits) {
            Some(part) => part.push(message),
            None => {
                room = PACKED_BATCH_BYTES_MAX;
                parts.push(vec![message]);
            }
        }
        room = room.saturating_sub(bytes);
    }
    parts
}

#[cfg(test)]
mod tests {
    use flotilla_types::ServiceType;

    use super::*;

    #[test]
    fn messages_are_split_by_recipient_and_size() {
        let message =
            |to, bytes| ServiceMessage::new(ServiceType::parse(to).unwrap(), "t", vec![0; bytes]);
        let small = std::iter::repeat_n(message("a", 1), SERVICE_MESSAGES_PER_REQUEST_MAX + 1);
        let others = [
            message("b", 1),
            message("b", 600_000),
            message("b", 600_000),
            message("b", 2_000_000),
        ];
        let lengths: Vec<_> = in_parts(small.chain(others)).iter().map(Vec::len).collect();
        assert_eq!(lengths, [SERVICE_MESSAGES_PER_REQUEST_MAX, 1, 2, 1, 1]);
    }
}
