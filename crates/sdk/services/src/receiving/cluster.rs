//! Reads the inbox of a service from the cluster, as `service_messages.proto` describes it.
//!
//! An offset is committed only if all records below it are handled or dead-lettered. After a crash or a rebalance, the records
//! since the last commit are handled again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{
    Client, ClientError, Consumer, ConsumerConfig, ConsumerRecord, GroupConfig, GroupConsumer,
    Inbox, InboxMessage, Offset, OutOfRange, PartitionIndex, PartitionName, ServiceReply,
    Subscription,
};
use flotilla_types::ErrorChain;
use flotilla_types::limits::RECORD_BYTES_DEFAULT;
use tokio::time::{self, Instant, MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::attempts::{Outcome, try_message};
use super::dispatcher::Dispatcher;
use super::ledger::Ledger;
use crate::instance::Instance;
use crate::{Message, Recipient, ServiceError};

const COMMIT_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout for a call to the cluster, during which no messages are taken.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the last commit and for leaving the group.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay after an error, and minimum time between two comparisons with the clock of the cluster.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of records that are taken at once.
const POLL_MAX: usize = 64;
const OWN: PartitionIndex = Inbox::INSTANCES_PARTITION;

/// A number for each time that this instance gets a partition.
type Turn = u64;

pub(super) struct InboxReader {
    instance: Arc<Instance>,
    client: Client,
    inbox: Arc<Inbox>,
    opened_at: Instant,
    /// Reads the partitions that the instances share.
    group: GroupConsumer,
    /// Reads the partition that every instance reads.
    own: Consumer,
    /// When the two are read again after an error.
    paused_until: [Option<Instant>; 2],
    held: BTreeMap<PartitionIndex, Held>,
    turns: Turn,
    /// The last offset that was committed to the group of this instance.
    own_committed: Option<Offset>,
    dispatcher: Dispatcher<(Turn, Option<bytes::Bytes>), (PartitionIndex, Turn, Offset)>,
    stop: CancellationToken,
}

struct Held {
    turn: Turn,
    ledger: Ledger,
    committed: Option<Offset>,
    /// Cancelled when the partition is lost.
    lost: CancellationToken,
    /// Cancelled when the partition is lost, or the service stops.
    interrupt: CancellationToken,
}

/// One record, and what its handling needs.
struct Work {
    instance: Arc<Instance>,
    inbox: Arc<Inbox>,
    record: ConsumerRecord,
    lost: CancellationToken,
    interrupt: CancellationToken,
}

impl InboxReader {
    pub(super) fn new(
        instance: Arc<Instance>,
        client: Client,
        inbox: Inbox,
        stop: CancellationToken,
    ) -> Result<Self, ClientError> {
        let group = client.group_consumer(GroupConfig {
            client_name: instance.context.instance_id().to_string(),
            session_timeout: instance.context.config().lease,
            auto_commit: None,
            ..GroupConfig::new(
                inbox.group.clone(),
                Subscription::Topics(vec![inbox.topic.clone()]),
            )
        })?;
        let mut own = client.consumer(ConsumerConfig {
            out_of_range: OutOfRange::Earliest,
            ..ConsumerConfig::default()
        })?;
        inbox.assign(&mut own, inbox.start);
        Ok(Self {
            held: BTreeMap::from([(OWN, Held::new(0, inbox.start, &stop))]),
            own_committed: None,
            inbox: Arc::new(inbox),
            opened_at: Instant::now(),
            paused_until: [None; 2],
            turns: 0,
            dispatcher: Dispatcher::new(),
            instance,
            client,
            group,
            own,
            stop,
        })
    }

    pub(super) async fn run(mut self) {
        let mut ticks = interval(COMMIT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !self.stop.is_cancelled() {
            let room = self.dispatcher.room().min(POLL_MAX);
            let [reads_group, reads_own] =
                self.paused_until.map(|until| until.is_none() && room > 0);
            tokio::select! {
                () = self.stop.cancelled() => {}
                Some(ended) = self.dispatcher.next() => self.on_ended(ended),
                polled = self.group.poll(room), if reads_group => self.on_group(polled).await,
                polled = self.own.poll(room), if reads_own => self.on_own(polled).await,
                _ = ticks.tick() => self.on_tick(reads_group).await,
            }
        }
        self.finish().await;
    }

    fn on_ended(&mut self, ended: Option<(PartitionIndex, Turn, Offset)>) {
        if let Some((partition, turn, offset)) = ended
            && let Some(held) = self
                .held
                .get_mut(&partition)
                .filter(|held| held.turn == turn)
        {
            held.ledger.finish(offset);
        }
    }

    async fn on_group(&mut self, polled: Result<Vec<ConsumerRecord>, ClientError>) {
        match polled {
            Ok(records) => {
                for record in records.into_iter().filter(|record| record.partition != OWN) {
                    self.take(record).await;
                }
            }
            Err(error) => {
                warn!(error = %ErrorChain(&error), "cannot read the inbox: trying again");
                self.paused_until[0] = Some(Instant::now() + RETRY_DELAY);
            }
        }
    }

    async fn on_own(&mut self, polled: Result<Vec<ConsumerRecord>, ClientError>) {
        match polled {
            Ok(records) if !records.is_empty() => {
                for record in records {
                    self.take(record).await;
                }
            }
            ended => {
                debug!(
                    ?ended,
                    "cannot read the messages for this instance: trying again"
                );
                self.paused_until[1] = Some(Instant::now() + RETRY_DELAY);
            }
        }
    }

    async fn on_tick(&mut self, has_read_group: bool) {
        let now = Instant::now();
        self.paused_until[0].take_if(|until| *until <= now);
        if self.paused_until[1]
            .take_if(|until| *until <= now)
            .is_some()
        {
            self.reopen().await;
            self.inbox
                .assign(&mut self.own, self.held[&OWN].ledger.next());
        }
        if let Ok(Err(error)) = time::timeout(CALL_TIMEOUT, self.commit()).await {
            debug!(%error, "cannot commit offsets: trying again");
        }
        if !has_read_group {
            // A member that does not poll keeps revoked partitions, and finally leaves its group.
            let _ = time::timeout(CALL_TIMEOUT, self.group.poll(0)).await;
        }
        let assigned = self.group.assignment();
        let is_lost = |partition: &PartitionIndex, _: &mut Held| {
            *partition != OWN && assigned.iter().all(|one| one.partition != *partition)
        };
        for (_, lost) in self.held.extract_if(.., is_lost) {
            self.dispatcher.retain_keys(|(turn, _)| *turn != lost.turn);
        }
        for missed in self.group.take_missed() {
            tracing::error!(partition = %missed.name, start = %missed.start, end = %missed.end, "messages were deleted before they were handled");
        }
    }

    async fn take(&mut self, record: ConsumerRecord) {
        let read = self.read(&record).await;
        let (partition, offset) = (record.partition, record.offset);
        // A partition that is read from an earlier offset again was lost in between.
        if self
            .held
            .get(&partition)
            .is_none_or(|held| offset < held.ledger.next())
        {
            self.begin_turn(partition, offset);
        }
        let held = self
            .held
            .get_mut(&partition)
            .expect("invariant: it was just inserted");
        held.ledger.take(offset);
        let is_for_another = |read: &InboxMessage| matches!(&read.message.recipient, Recipient::Instance(id) if id != self.instance.context.instance_id());
        if read
            .as_ref()
            .is_ok_and(|read| is_for_another(read) || has_expired(read))
        {
            return held.ledger.finish(offset);
        }
        let is_request = read.as_ref().is_ok_and(|read| read.request.is_some());
        let (turn, bytes) = (
            held.turn,
            record.value.as_ref().map_or(0, bytes::Bytes::len),
        );
        let key = (!is_request).then(|| (turn, record.key.clone()));
        let (instance, inbox) = (Arc::clone(&self.instance), Arc::clone(&self.inbox));
        let work = Work {
            instance,
            inbox,
            record,
            lost: held.lost.clone(),
            interrupt: held.interrupt.clone(),
        };
        self.dispatcher.add(key, bytes, async move {
            work.run(read).await.map(|()| (partition, turn, offset))
        });
    }

    /// Before a request is skipped as expired, the clocks are compared again, because one of them may have been set.
    async fn read(&mut self, record: &ConsumerRecord) -> Result<InboxMessage, ClientError> {
        let read = self.inbox.read(record)?;
        if !has_expired(&read) || self.opened_at.elapsed() < RETRY_DELAY {
            return Ok(read);
        }
        self.reopen().await;
        self.inbox.read(record)
    }

    async fn reopen(&mut self) {
        let (context, messages) = (&self.instance.context, self.client.service_messages());
        let opened = time::timeout(
            CALL_TIMEOUT,
            messages.open_inbox(context.service_type(), context.instance_id()),
        )
        .await;
        self.opened_at = Instant::now();
        let Ok(Ok(inbox)) = opened else { return };
        // The service was deleted while this instance had no lease.
        if inbox.topic_id != self.inbox.topic_id {
            self.begin_turn(OWN, inbox.start);
            self.own_committed = None;
            inbox.assign(&mut self.own, inbox.start);
        }
        self.inbox = Arc::new(inbox);
    }

    fn begin_turn(&mut self, partition: PartitionIndex, start: Offset) {
        self.turns += 1;
        if let Some(lost) = self
            .held
            .insert(partition, Held::new(self.turns, start, &self.stop))
        {
            self.dispatcher.retain_keys(|(turn, _)| *turn != lost.turn);
        }
    }

    async fn commit(&mut self) -> Result<(), ClientError> {
        let changed = self.group.assignment().into_iter().filter_map(|name| {
            let held = self.held.get(&name.partition)?;
            Some((name, held.ledger.position()))
                .filter(|(_, position)| held.committed != Some(*position))
        });
        let offsets: BTreeMap<_, _> = changed.collect();
        self.group.commit_offsets(&offsets).await?;
        for (name, offset) in offsets {
            self.held
                .entry(name.partition)
                .and_modify(|held| held.committed = Some(offset));
        }
        let position = self.held[&OWN].ledger.position();
        if self.instance.context.config().instance_id.is_some()
            && self.own_committed != Some(position)
        {
            let offsets =
                BTreeMap::from([(PartitionName::new(self.inbox.topic.clone(), OWN), position)]);
            let outcomes = self
                .client
                .admin()
                .commit_offsets(&self.inbox.instance_group, &offsets)
                .await?;
            outcomes.into_iter().try_for_each(|(_, outcome)| outcome)?;
            self.own_committed = Some(position);
        }
        Ok(())
    }

    async fn finish(mut self) {
        let timeout = self.instance.context.config().stop_timeout;
        let finishing = async {
            while let Some(ended) = self.dispatcher.next().await {
                self.on_ended(ended);
            }
        };
        if time::timeout(timeout, finishing).await.is_err() {
            warn!(
                messages = self.dispatcher.len(),
                "the service stops with unfinished messages: they are delivered again"
            );
        }
        self.dispatcher = Dispatcher::new();
        let leaving = async {
            let committed = self.commit().await;
            committed.and(self.group.leave().await)
        };
        if !matches!(time::timeout(LEAVE_TIMEOUT, leaving).await, Ok(Ok(()))) {
            warn!("cannot commit the last offsets: some messages are delivered again");
        }
    }
}

fn has_expired(read: &InboxMessage) -> bool {
    read.request
        .as_ref()
        .is_some_and(|(_, deadline)| *deadline <= Instant::now())
}

impl Held {
    fn new(turn: Turn, start: Offset, stop: &CancellationToken) -> Self {
        Self {
            turn,
            ledger: Ledger::starting_at(start),
            committed: None,
            lost: CancellationToken::new(),
            interrupt: stop.child_token(),
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.lost.cancel();
        self.interrupt.cancel();
    }
}

impl Work {
    /// `None` if the record is left for the next owner of its partition.
    async fn run(self, read: Result<InboxMessage, ClientError>) -> Option<()> {
        if self.lost.is_cancelled() {
            return None;
        }
        match read {
            Ok(InboxMessage {
                message,
                request: Some((correlation_id, deadline)),
                ..
            }) => {
                self.handle_request(message, &correlation_id, deadline)
                    .await;
                Some(())
            }
            Ok(InboxMessage { message, .. }) => {
                match try_message(&self.instance, &message, &self.interrupt).await {
                    Outcome::Handled => Some(()),
                    Outcome::Failed { reason, attempts } => {
                        self.dead_letter(Some(message), &reason, attempts).await
                    }
                    Outcome::Interrupted => None,
                }
            }
            Err(error) => {
                self.dead_letter(
                    None,
                    &format!("the record is not a message for a service: {error}"),
                    0,
                )
                .await
            }
        }
    }

    async fn handle_request(&self, request: Message, correlation_id: &str, deadline: Instant) {
        let result = self
            .instance
            .handle_request(request, deadline)
            .await
            .and_then(|payload| match payload.len() {
                ..=RECORD_BYTES_DEFAULT => Ok(payload),
                bytes => Err(ServiceError::new(
                    ServiceError::INTERNAL,
                    format!("the reply has {bytes} bytes, and 1 MiB is allowed"),
                )),
            });
        let reply = ServiceReply {
            instance: self.instance.context.instance_id().clone(),
            result,
        };
        if deadline > Instant::now()
            && let Err(error) = self
                .inbox
                .reply((self.record.partition, correlation_id), reply, deadline)
                .await
        {
            warn!(error = %ErrorChain(&error), "cannot send a reply");
        }
    }

    /// Tries until the letter is stored, because the message would otherwise be lost.
    async fn dead_letter(
        &self,
        message: Option<Message>,
        reason: &str,
        attempts: u32,
    ) -> Option<()> {
        while let Err(error) = self.inbox.dead_letter(&self.record, reason, attempts).await {
            warn!(error = %ErrorChain(&error), "cannot store a dead letter: trying again");
            self.interrupt
                .run_until_cancelled(sleep(RETRY_DELAY))
                .await?;
        }
        let (from, message_id) = message.map_or((None, None), |message| (message.from, message.id));
        warn!(
            message_id,
            reason, attempts, "a message is now a dead letter"
        );
        let context = &self.instance.context;
        context
            .router
            .meters
            .on_dead_letter(from, context.service_type());
        Some(())
    }
}
