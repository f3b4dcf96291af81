//! Reads the inbox of a service from the cluster, as `service_messages.proto` describes it.
//!
//! An offset is committed only if all records below it are handled or dead-lettered. After a crash or a rebalance, the records
//! since the last commit are handled again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{
    Client, ClientError, Consumer, ConsumerConfig, ConsumerRecord, GroupConfig, GroupConsumer,
    Inbox, InboxMessage, Offset, OutOfRange, PartitionIndex, PartitionName, Subscription,
};
use flotilla_types::ErrorChain;
use tokio::time::{self, Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::dispatcher::Dispatcher;
use super::ledger::Ledger;
use super::work::Work;
use crate::Recipient;
use crate::instance::Instance;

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

/// An inbox whose `start` is the first unfinished record of the partition that every instance reads.
pub(super) struct Bookmark {
    pub(super) inbox: Inbox,
    /// When the clock of the inbox was compared with that of the cluster.
    pub(super) opened_at: Instant,
}

/// One period in which an instance reads its inbox.
pub(super) struct Period {
    /// Cancelled when the instance becomes unhealthy.
    pub(super) healthy: CancellationToken,
    /// Cancelled with `healthy`, and when the service stops.
    pub(super) end: CancellationToken,
}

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
    period: Period,
}

struct Held {
    turn: Turn,
    ledger: Ledger,
    committed: Option<Offset>,
    /// Cancelled when the partition is lost, or the instance becomes unhealthy.
    lost: CancellationToken,
    /// Cancelled with `lost`, and when the service stops.
    interrupt: CancellationToken,
}

impl InboxReader {
    pub(super) fn new(
        instance: Arc<Instance>,
        client: Client,
        Bookmark { inbox, opened_at }: Bookmark,
        period: Period,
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
            held: BTreeMap::from([(OWN, Held::new(0, inbox.start, &period))]),
            own_committed: None,
            inbox: Arc::new(inbox),
            opened_at,
            paused_until: [None; 2],
            turns: 0,
            dispatcher: Dispatcher::new(),
            instance,
            client,
            group,
            own,
            period,
        })
    }

    /// Reads until the period ends, and then leaves the group.
    pub(super) async fn run(mut self) -> Bookmark {
        let mut ticks = interval(COMMIT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !self.period.end.is_cancelled() {
            let room = self.dispatcher.room().min(POLL_MAX);
            let [reads_group, reads_own] =
                self.paused_until.map(|until| until.is_none() && room > 0);
            tokio::select! {
                () = self.period.end.cancelled() => {}
                Some(ended) = self.dispatcher.next() => self.on_ended(ended),
                polled = self.group.poll(room), if reads_group => self.on_group(polled).await,
                polled = self.own.poll(room), if reads_own => self.on_own(polled).await,
                _ = ticks.tick() => self.on_tick(reads_group).await,
            }
        }
        self.finish().await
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
            healthy: self.period.healthy.clone(),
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
            .insert(partition, Held::new(self.turns, start, &self.period))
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
        if self.own_committed != Some(position) {
            commit_own(&self.instance, &self.client, &self.inbox, position).await?;
            self.own_committed = Some(position);
        }
        Ok(())
    }

    async fn finish(mut self) -> Bookmark {
        let config = self.instance.context.config();
        let timeout = if self.period.healthy.is_cancelled() {
            config.failover_timeout
        } else {
            config.stop_timeout
        };
        let finishing = async {
            while let Some(ended) = self.dispatcher.next().await {
                self.on_ended(ended);
            }
        };
        if time::timeout(timeout, finishing).await.is_err() {
            warn!(
                messages = self.dispatcher.len(),
                "the instance gives up unfinished messages: they are delivered again"
            );
        }
        self.dispatcher = Dispatcher::new();
        let mut bookmark = Bookmark {
            inbox: Inbox::clone(&self.inbox),
            opened_at: self.opened_at,
        };
        // The offset of the group moves on, past what is addressed to this instance.
        bookmark.inbox.start = self.held[&OWN].ledger.position();
        let leaving = async {
            let committed = self.commit().await;
            committed.and(self.group.leave().await)
        };
        if !matches!(time::timeout(LEAVE_TIMEOUT, leaving).await, Ok(Ok(()))) {
            warn!("cannot commit the last offsets: some messages are delivered again");
        }
        bookmark
    }
}

/// Stores the position in the partition that every instance reads. An instance with a random id never comes back to use it.
pub(super) async fn commit_own(
    instance: &Instance,
    client: &Client,
    inbox: &Inbox,
    position: Offset,
) -> Result<(), ClientError> {
    if instance.context.config().instance_id.is_none() {
        return Ok(());
    }
    let offsets = BTreeMap::from([(PartitionName::new(inbox.topic.clone(), OWN), position)]);
    let admin = client.admin();
    let outcomes = admin
        .commit_offsets(&inbox.instance_group, &offsets)
        .await?;
    outcomes.into_iter().try_for_each(|(_, outcome)| outcome)
}

fn has_expired(read: &InboxMessage) -> bool {
    read.request
        .as_ref()
        .is_some_and(|(_, deadline)| *deadline <= Instant::now())
}

impl Held {
    fn new(turn: Turn, start: Offset, period: &Period) -> Self {
        Self {
            turn,
            ledger: Ledger::starting_at(start),
            committed: None,
            lost: period.healthy.child_token(),
            interrupt: period.end.child_token(),
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.lost.cancel();
        self.interrupt.cancel();
    }
}
