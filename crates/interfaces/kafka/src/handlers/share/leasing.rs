//! Leases the next batch of a share session. A client that prefetches gets it only after it has acknowledged the previous one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_batch::TimestampType;
use flotilla_client::Client;
use flotilla_client::internal::share_groups::{
    self, QUEUE_LEASES_MAX, ReceiveRequest, ReceiveResponse,
};
use tokio::time::{Instant, sleep, sleep_until};

use super::acknowledgements::PartitionErrors;
use super::batches::Acquired;
use super::queues::{self, LeaderMoves, TopicFailure};
use super::sessions::{Blame, give_back};
use super::topic_choice::{self, Choice};
use crate::codec::errors::KafkaError;
use crate::handlers::Call;
use crate::handlers::response_error::ResponseError;
use crate::session::share::{HeldRecord, LeasedBatch, PartitionKey, ShareSession};

/// A longer wait is divided into rounds, between which the queues and the leaders are looked up.
const ROUND_MAX: Duration = Duration::from_secs(1);
/// The shortest round that brings nothing, for example because a queue fails.
const ROUND_MIN: Duration = Duration::from_millis(100);
/// Queues that do not respond must not keep the request until the client gives up.
const OVERTIME_MAX: Duration = Duration::from_secs(4);
const BUSY_WAIT_MIN: Duration = Duration::from_millis(2);
const BUSY_WAIT_MAX: Duration = Duration::from_millis(250);
/// The wait at a node that leases nothing for now. A client that asks one node at a time must go on to the others.
const SHORT_WAIT: Duration = Duration::from_millis(20);
/// For this time after a leader has moved, nothing is leased. Leaders move in bursts, and a client that is still refreshing
/// its metadata would find the next move during its batch.
const PAUSE_AFTER_MOVE: Duration = Duration::from_millis(400);

#[derive(Clone, Copy)]
pub(super) struct FetchLimits {
    pub(super) arrived_at: Instant,
    pub(super) deadline: Instant,
    pub(super) bytes_max: u32,
    /// 0 if the request only acknowledges.
    pub(super) records_max: u32,
}

#[derive(Default)]
pub(super) struct Leased {
    pub(super) acquired: BTreeMap<PartitionKey, Acquired>,
    pub(super) errors: PartitionErrors,
    pub(super) moves: LeaderMoves,
}

struct Leasing<'a> {
    call: &'a Call,
    client: &'a Client,
    session: &'a mut ShareSession,
    limits: FetchLimits,
    leased: Leased,
}

enum Round {
    Received(ReceivedBatch),
    /// The client should ask again, possibly another node.
    Redirected,
    Empty,
}

struct ReceivedBatch {
    topic: u128,
    queue: Arc<str>,
    response: ReceiveResponse,
}

/// Returns with the first records, at the deadline, or when the client has something better to do than to wait here.
pub(super) async fn lease(
    call: &Call,
    client: &Client,
    session: &mut ShareSession,
    limits: FetchLimits,
) -> Result<Leased, ResponseError> {
    let shares = &call.session.shares;
    let busy_since = if shares.prefetches() {
        session.busy_since()
    } else {
        None
    };
    let busy = busy_since.map(|since| busy_wait(since.elapsed()));
    let draining = shares.drain.begun.is_cancelled().then_some(SHORT_WAIT);
    if let Some(wait) = busy.or(draining) {
        sleep_until(limits.deadline.min(limits.arrived_at + wait)).await;
        return Ok(Leased::default());
    }
    let mut leasing = Leasing {
        call,
        client,
        session,
        limits,
        leased: Leased::default(),
    };
    // The broker takes back the leases of a call that is dropped.
    let batch = tokio::select! {
        biased;
        batch = leasing.next_batch() => batch?,
        () = shares.ended.cancelled() => None,
        () = shares.drain.begun.cancelled() => None,
        () = sleep_until(limits.deadline.max(Instant::now()) + OVERTIME_MAX) => None,
    };
    let Some(batch) = batch else {
        return Ok(leasing.leased);
    };
    if topic_choice::is_busy_elsewhere(client, leasing.session, &batch.queue).await
        || shares.ended.is_cancelled()
    {
        let receipts = Vec::from_iter(
            batch
                .response
                .messages
                .into_iter()
                .map(|message| message.receipt),
        );
        give_back(client, &batch.queue, &receipts, Blame::Nobody).await;
    } else {
        leasing.hold(batch);
    }
    Ok(leasing.leased)
}

/// The wait of a fetch whose member still works on a batch. franz-go fetches ahead, and can acknowledge only between two fetches.
/// On average, this delays its next batch by about 3 % of the time for the current one.
fn busy_wait(busy_for: Duration) -> Duration {
    (busy_for / 16).clamp(BUSY_WAIT_MIN, BUSY_WAIT_MAX)
}

impl Leasing<'_> {
    async fn next_batch(&mut self) -> Result<Option<ReceivedBatch>, ResponseError> {
        let deadline = self.limits.deadline;
        loop {
            let began_at = Instant::now();
            match self.run_round(deadline.min(began_at + ROUND_MAX)).await? {
                Round::Received(batch) => return Ok(Some(batch)),
                Round::Empty if Instant::now() < deadline => {
                    sleep_until(deadline.min(began_at + ROUND_MIN)).await
                }
                Round::Empty | Round::Redirected => return Ok(None),
            }
        }
    }

    async fn run_round(&mut self, end: Instant) -> Result<Round, ResponseError> {
        let is_pausing = self
            .session
            .leader_moved_at
            .is_some_and(|at| at.elapsed() < PAUSE_AFTER_MOVE);
        if is_pausing {
            sleep(SHORT_WAIT).await;
        }
        let leased = &mut self.leased;
        queues::look_up(self.call, self.client, self.session, &mut leased.errors).await?;
        leased.moves = queues::take_moves(self.call, self.client, self.session).await;
        for partition in leased.moves.leaders.keys() {
            let error = ResponseError::new(
                KafkaError::NOT_LEADER_OR_FOLLOWER,
                "another node leads this partition",
            );
            leased.errors.insert(*partition, error);
        }
        let moving = self.call.session.local.leader_pins().moving;
        let has_moves =
            !leased.moves.leaders.is_empty() || moving.has_any(&self.session.raft_groups(|_| true));
        if has_moves {
            self.session.leader_moved_at = Some(Instant::now());
        }
        if has_moves || is_pausing {
            return Ok(Round::Redirected);
        }
        if self.session.watchable.len() > 1 {
            return match topic_choice::next_queue(self.client, self.session, end).await {
                Choice::Queue(queue) => self.receive(&queue, Duration::ZERO, end).await,
                Choice::Outdated => Ok(Round::Redirected),
                Choice::Nothing => Ok(Round::Empty),
            };
        }
        let topics = self.session.topics.values();
        let queues =
            Vec::from_iter(topics.filter_map(|topic| Some(topic.queue.as_ref()?.queue.clone())));
        if let [queue] = &queues[..] {
            return self
                .receive(queue, end.saturating_duration_since(Instant::now()), end)
                .await;
        }
        self.poll_in_turn(queues, end).await
    }

    /// Below format level 4, queues cannot be watched. Waiting in all at once would lease more records than the client wants.
    async fn poll_in_turn(
        &mut self,
        mut queues: Vec<String>,
        end: Instant,
    ) -> Result<Round, ResponseError> {
        self.session.turn = (self.session.turn + 1) % queues.len().max(1);
        queues.rotate_left(self.session.turn);
        for queue in queues {
            if let round @ Round::Received(_) = self.receive(&queue, Duration::ZERO, end).await? {
                return Ok(round);
            }
        }
        Ok(Round::Empty)
    }

    /// An empty response before the `end` of the round means that the work of the member is at another node.
    async fn receive(
        &mut self,
        queue: &str,
        wait: Duration,
        end: Instant,
    ) -> Result<Round, ResponseError> {
        // A call without partitions gets nothing, but the queue notices if the member does not follow its redirections.
        let (topic, partitions) = self.session.partitions_of(queue).unwrap_or_default();
        let request = ReceiveRequest {
            queue: queue.to_owned(),
            max_messages: self.limits.records_max,
            max_bytes: self.limits.bytes_max,
            max_wait_ms: wait.as_micros().div_ceil(1_000) as u32,
            worker: self.session.worker.clone(),
            partitions,
            // Kafka's consumers have deserializers.
            original: true,
            one_batch: true,
            ..ReceiveRequest::default()
        };
        match share_groups::call(self.client, &request).await {
            Ok(response) if !response.messages.is_empty() => Ok(Round::Received(ReceivedBatch {
                topic,
                queue: queue.into(),
                response,
            })),
            Ok(response) if response.detail.is_empty() && Instant::now() < end => {
                Ok(Round::Redirected)
            }
            Ok(_) => Ok(Round::Empty),
            Err(error) => {
                let failure = TopicFailure::of(&error, KafkaError::TOPIC_AUTHORIZATION_FAILED);
                failure.report(topic, request.partitions, &mut self.leased.errors)?;
                Ok(Round::Empty)
            }
        }
    }

    /// Keeps the receipts of the messages in the session, and adds their records to the response.
    fn hold(&mut self, batch: ReceivedBatch) {
        let ReceivedBatch {
            topic,
            queue,
            response,
        } = batch;
        let session = &mut *self.session;
        let now = Instant::now();
        if session.held.len() > QUEUE_LEASES_MAX {
            session.held.retain(|_, held| held.expires > now);
        }
        let timestamps = match session
            .topics
            .get(&topic)
            .and_then(|topic| topic.queue.as_ref())
        {
            Some(queue) if queue.has_append_time => TimestampType::LogAppend,
            _ => TimestampType::Create,
        };
        let mut messages = response.messages;
        messages.sort_by_key(|message| (message.partition, message.offset));
        // A rewind and a redrive can offer the same offset. The second one comes again when its lease has expired.
        messages.dedup_by_key(|message| (message.partition, message.offset));
        session.lease_ms = response.lease_ms;
        let expires = now + Duration::from_millis(response.lease_ms.into());
        let mut awaited = session
            .batch
            .take()
            .map_or_else(BTreeSet::new, |earlier| earlier.awaited);
        awaited.retain(|position| {
            session
                .held
                .get(position)
                .is_some_and(|held| held.expires > now)
        });
        for messages in messages.chunk_by_mut(|one, next| one.partition == next.partition) {
            let partition = (topic, messages[0].partition);
            match Acquired::pack(messages, timestamps) {
                Ok(acquired) => self.leased.acquired.insert(partition, acquired),
                Err(error) => {
                    tracing::warn!(%queue, %error, "cannot send records to a share consumer: they become dead letters after their attempts");
                    continue;
                }
            };
            for message in messages {
                let position = (partition, message.offset.cast_signed());
                let held = HeldRecord {
                    queue: Arc::clone(&queue),
                    receipt: std::mem::take(&mut message.receipt),
                    expires,
                };
                session.held.insert(position, held);
                awaited.insert(position);
            }
        }
        let groups = session.raft_groups(|partition| self.leased.acquired.contains_key(&partition));
        session.batch = Some(LeasedBatch {
            leased_at: now,
            awaited,
            has_progress: false,
            pin: Some(self.call.session.local.leader_pins().held.mark(groups)),
        });
    }
}
