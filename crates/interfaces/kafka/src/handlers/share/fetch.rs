//! ShareFetch: acknowledges records, and leases further ones from the queue of one topic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::internal::share_groups::{
    self, LeasedMessage, OpenShareQueuesRequest, QUEUE_LEASES_MAX, QUEUE_RECEIVE_BYTES_MAX,
    QUEUE_RECEIVE_MESSAGES_MAX, ReceiveRequest, SUBSCRIPTION_TOPICS_MAX, ShareQueue,
};
use flotilla_client::{Client, ClientError, ErrorCode, TopicId};
use tokio::time::{Instant, sleep_until};

use super::acknowledgements::{
    self, Acknowledgements, PartitionErrors, write_no_leader, write_partitions,
};
use super::batches::Acquired;
use super::heartbeat::with_message;
use super::sessions::SessionHead;
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::handlers::groups::accepted;
use crate::handlers::response_error::{ResponseError, write_error};
use crate::handlers::{Call, Handled};
use crate::limits::KAFKA_SESSION_PARTITIONS_MAX;
use crate::session::share::{HeldRecord, PartitionKey, ShareSession};
use crate::session::topic_ids::to_uuid;

/// It leaves time for a queue that moves, before the client gives up.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Several queues are asked in turn at this interval. Waiting in all at once would lease more records than the client wants.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// After this time, the queue of a topic is looked up again: the group may have another one.
const QUEUE_AGE_MAX: Duration = Duration::from_secs(5);

struct ShareFetch {
    head: SessionHead,
    deadline: Instant,
    bytes_max: u32,
    /// 0 if the request only acknowledges.
    records_max: u32,
    partitions: Acknowledgements,
    forgotten: Vec<(u128, Vec<u32>)>,
}

#[derive(Default)]
struct Fetched {
    lease_ms: u32,
    acquired: BTreeMap<PartitionKey, Acquired>,
    errors: PartitionErrors,
    acknowledgement_errors: PartitionErrors,
}

/// Why a topic gives no records.
enum TopicFailure {
    /// The client sees an empty response, and asks again.
    Passing,
    OfPartitions(ResponseError),
    OfRequest(ResponseError),
}

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let fetch = ShareFetch::read(request, call.version)?;
    let mut slot = call.session.shares.session.lock().await;
    let fetched = fetch.run(call, client, &mut slot).await;
    fetch.head.finish(client, &mut slot).await;
    response.throttle_time();
    write_error(response, fetched.as_ref().err());
    let named = fetch.partitions.keys().filter(|_| fetched.is_ok());
    let mut partitions: BTreeSet<_> = named.copied().collect();
    let mut fetched = fetched.unwrap_or_default();
    partitions.extend(fetched.acquired.keys().chain(fetched.errors.keys()));
    response.i32(fetched.lease_ms as i32);
    write_partitions(
        response,
        partitions.into_iter().collect(),
        |response, partition| {
            write_error(response, fetched.errors.get(&partition));
            write_error(response, fetched.acknowledgement_errors.get(&partition));
            write_no_leader(response);
            let acquired = fetched.acquired.remove(&partition).unwrap_or_default();
            response.bytes(acquired.batches);
            response.array(acquired.ranges, |response, range| {
                response.i64(range.first.cast_signed());
                response.i64(range.last.cast_signed());
                response.i16(range.attempt.try_into().unwrap_or(i16::MAX));
                response.end();
            });
        },
    );
    Ok(())
}

impl ShareFetch {
    fn read(request: &mut Reader, version: i16) -> Read<Self> {
        let head = SessionHead::read(request)?;
        let wait = Duration::from_millis(request.i32()?.max(0).unsigned_abs().into());
        let _bytes_min = request.i32()?;
        let bytes_max = request.i32()?.max(1).unsigned_abs();
        let mut records_max = request.i32()?.max(0).unsigned_abs();
        let _batch_size = request.i32()?;
        if version >= 2 {
            // The number of records is a strict limit in both modes.
            let _acquire_mode = request.i8()?;
            let only_renews = request.bool()?;
            if only_renews {
                records_max = 0;
            }
        }
        Ok(Self {
            head,
            deadline: Instant::now() + wait.min(WAIT_MAX),
            bytes_max: bytes_max.min(QUEUE_RECEIVE_BYTES_MAX),
            records_max: records_max.min(QUEUE_RECEIVE_MESSAGES_MAX),
            partitions: acknowledgements::read(request)?,
            forgotten: request
                .structures(|request| Ok((request.uuid()?, request.array(Reader::u32)?)))?,
        })
    }

    async fn run(
        &self,
        call: &Call,
        client: &Client,
        slot: &mut Option<ShareSession>,
    ) -> Result<Fetched, ResponseError> {
        if self.head.opens() {
            if self.partitions.values().any(|ranges| !ranges.is_empty()) {
                let message = "the first request of a share session cannot acknowledge records";
                return Err(ResponseError::new(KafkaError::INVALID_REQUEST, message));
            }
            self.head.open(call, client, slot).await?;
        }
        let session = self.head.advance(slot)?;
        self.update_partitions(session)?;
        let mut fetched = Fetched {
            acknowledgement_errors: acknowledgements::settle(client, session, &self.partitions)
                .await,
            ..Fetched::default()
        };
        if self.records_max > 0 && !self.head.closes() {
            let leasing = self.lease(call, client, session, &mut fetched);
            call.session
                .shares
                .ended
                .run_until_cancelled(leasing)
                .await
                .transpose()?;
        }
        fetched.lease_ms = session.lease_ms;
        Ok(fetched)
    }

    fn update_partitions(&self, session: &mut ShareSession) -> Result<(), ResponseError> {
        for &(topic, partition) in self.partitions.keys() {
            session
                .topics
                .entry(topic)
                .or_default()
                .partitions
                .insert(partition);
        }
        for (topic, partitions) in &self.forgotten {
            if let Some(topic) = session.topics.get_mut(topic) {
                for partition in partitions {
                    topic.partitions.remove(partition);
                }
            }
        }
        session
            .topics
            .retain(|_, topic| !topic.partitions.is_empty());
        let count: usize = session
            .topics
            .values()
            .map(|topic| topic.partitions.len())
            .sum();
        if count <= KAFKA_SESSION_PARTITIONS_MAX && session.topics.len() <= SUBSCRIPTION_TOPICS_MAX
        {
            return Ok(());
        }
        session.topics.clear();
        let message = format!(
            "a share session can have {SUBSCRIPTION_TOPICS_MAX} topics and {KAFKA_SESSION_PARTITIONS_MAX} partitions"
        );
        Err(ResponseError::new(KafkaError::INVALID_REQUEST, message))
    }

    /// Returns with the first records, or at the deadline.
    async fn lease(
        &self,
        call: &Call,
        client: &Client,
        session: &mut ShareSession,
        fetched: &mut Fetched,
    ) -> Result<(), ResponseError> {
        let mut topics: Vec<_> = session.topics.keys().copied().collect();
        session.turn = (session.turn + 1) % topics.len().max(1);
        topics.rotate_left(session.turn);
        loop {
            for &topic in &topics {
                // One queue that does not respond must not keep the request until the client gives up.
                if Instant::now() > self.deadline + WAIT_MAX / 2 {
                    return Ok(());
                }
                match self.lease_from(call, client, session, topic, fetched).await {
                    Ok(()) if !fetched.acquired.is_empty() => return Ok(()),
                    Ok(()) | Err(TopicFailure::Passing) => {}
                    Err(TopicFailure::OfPartitions(error)) => {
                        let partitions = session.topics[&topic].partitions.iter();
                        fetched.errors.extend(
                            partitions.map(|partition| ((topic, *partition), error.clone())),
                        );
                    }
                    Err(TopicFailure::OfRequest(error)) => return Err(error),
                }
            }
            topics.retain(|topic| {
                fetched
                    .errors
                    .range((*topic, 0)..=(*topic, u32::MAX))
                    .next()
                    .is_none()
            });
            // Even a timer that is due would delay the response by a millisecond.
            if Instant::now() >= self.deadline {
                return Ok(());
            }
            sleep_until(self.deadline.min(Instant::now() + POLL_INTERVAL)).await;
        }
    }

    async fn lease_from(
        &self,
        call: &Call,
        client: &Client,
        session: &mut ShareSession,
        topic: u128,
        fetched: &mut Fetched,
    ) -> Result<(), TopicFailure> {
        let queue = queue_of(call, client, session, topic).await?;
        let wait = match session.topics.len() {
            1 => self.deadline.saturating_duration_since(Instant::now()),
            _ => Duration::ZERO,
        };
        let request = ReceiveRequest {
            queue: queue.queue,
            max_messages: self.records_max,
            max_bytes: self.bytes_max,
            max_wait_ms: wait.as_micros().div_ceil(1_000) as u32,
            worker: session.worker.clone(),
            partitions: session.topics[&topic].partitions.iter().copied().collect(),
            settlements: Vec::new(),
            // Kafka's consumers have deserializers.
            original: true,
        };
        let received = share_groups::call(client, &request).await;
        let received = received
            .map_err(|error| TopicFailure::of(&error, KafkaError::TOPIC_AUTHORIZATION_FAILED))?;
        session.lease_ms = if received.messages.is_empty() {
            queue.lease_ms
        } else {
            received.lease_ms
        };
        hold(
            session,
            topic,
            &request.queue.into(),
            received.messages,
            fetched,
        );
        Ok(())
    }
}

impl TopicFailure {
    /// `denial` is Kafka's code for a missing right.
    fn of(error: &ClientError, denial: KafkaError) -> Self {
        match error.code() {
            ErrorCode::PermissionDenied if denial == KafkaError::GROUP_AUTHORIZATION_FAILED => {
                Self::OfRequest(ResponseError::new(denial, error.to_string()))
            }
            ErrorCode::PermissionDenied | ErrorCode::Unauthenticated => Self::OfPartitions(
                ResponseError::new(KafkaError::TOPIC_AUTHORIZATION_FAILED, error.to_string()),
            ),
            // The queue moves, or is gone. The next heartbeat creates it, or reports why it cannot.
            _ => {
                tracing::debug!(%error, "a share consumer gets no records");
                Self::Passing
            }
        }
    }
}

async fn queue_of(
    call: &Call,
    client: &Client,
    session: &mut ShareSession,
    topic: u128,
) -> Result<ShareQueue, TopicFailure> {
    let shared = session.topics.entry(topic).or_default();
    if let Some((queue, found_at)) = &shared.queue
        && found_at.elapsed() < QUEUE_AGE_MAX
    {
        return Ok(queue.clone());
    }
    let failure = |error| TopicFailure::of(&error, KafkaError::GROUP_AUTHORIZATION_FAILED);
    let unknown = || {
        TopicFailure::OfPartitions(ResponseError::new(
            KafkaError::UNKNOWN_TOPIC_ID,
            "there is no topic with this id",
        ))
    };
    let name = call.session.topic_names.name_of(client, topic).await;
    let request = OpenShareQueuesRequest {
        group_id: session.key.group.clone(),
        topics: vec![name.map_err(failure)?.ok_or_else(unknown)?.to_string()],
        creates: false,
    };
    let mut opened = share_groups::call(client, &request)
        .await
        .map_err(failure)?;
    accepted(opened.refusal).map_err(|error| TopicFailure::OfPartitions(with_message(error)))?;
    let queue = opened
        .queues
        .pop()
        .filter(|queue| to_uuid(TopicId::new(queue.topic_id)) == topic);
    let queue = queue.ok_or_else(unknown)?;
    shared.queue = Some((queue.clone(), Instant::now()));
    Ok(queue)
}

/// Keeps the receipts of the messages in the session, and adds their records to the response.
fn hold(
    session: &mut ShareSession,
    topic: u128,
    queue: &Arc<str>,
    mut messages: Vec<LeasedMessage>,
    fetched: &mut Fetched,
) {
    let now = Instant::now();
    if session.held.len() > QUEUE_LEASES_MAX {
        session.held.retain(|_, held| held.expires > now);
    }
    messages.sort_by_key(|message| (message.partition, message.offset));
    // A rewind and a redrive can offer the same offset. The second one comes again when its lease has expired.
    messages.dedup_by_key(|message| (message.partition, message.offset));
    let expires = now + Duration::from_millis(session.lease_ms.into());
    for messages in messages.chunk_by_mut(|one, next| one.partition == next.partition) {
        let partition = (topic, messages[0].partition);
        match Acquired::pack(messages) {
            Ok(acquired) => fetched.acquired.insert(partition, acquired),
            Err(error) => {
                tracing::warn!(%queue, %error, "cannot send records to a share consumer: they become dead letters after their attempts");
                continue;
            }
        };
        for message in messages {
            let receipt = std::mem::take(&mut message.receipt);
            let held = HeldRecord {
                queue: Arc::clone(queue),
                receipt,
                expires,
            };
            session
                .held
                .insert((partition, message.offset.cast_signed()), held);
        }
    }
}
