//! Publishes the messages of one partition, on the node that owns its job.
//!
//! ```text
//!   log ──► index ──► prepare: read payloads, choose partitions ──► store the round ──► publish ──► finish
//! ```
//!
//! A single task owns the index. Each topic has its own rounds, one after the other, so a topic that cannot be written does not
//! delay the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{
    ClientError, Consumer, ConsumerConfig, ConsumerRecord, JobQuestion, Offset, OffsetSpec,
    PartitionIndex, SourceWriter, TopicName,
};
use flotilla_protocol::internal::v1::ScheduleAnswer;
use flotilla_protocol::scheduled_topic;
use flotilla_worker::{Journal, Tasks, receive_questions};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::cleanup::Cleanup;
use crate::context::Context;
use crate::copies;
use crate::index::{Event, Id, Index, Round};
use crate::labels::Labels;
use crate::questions::{self, Reaction, Replies};
use crate::reading::{self, Inherited};
use crate::report::Meters;
use crate::rounds::{self, MESSAGES_MAX, Prepared, Publishing, Records};

/// Interval for reports, and for checks whether the log can be deleted.
const TICK: Duration = Duration::from_secs(1);
/// Maximum time to wait for rounds in progress when the node stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay after messages could not be read.
const RETRY_DELAY_MS: i64 = 500;
const READ_AT_A_TIME: usize = 1_000;
const QUESTIONS_MAX: usize = 64;
/// How long a question waits until the log is read.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of target partitions whose writers are kept.
const WRITERS_MAX: usize = 1_000;

/// An action that waits until an event is stored.
enum Pending {
    Publish(Publishing),
    Reply(JobQuestion, ScheduleAnswer),
    /// Delete the log before this offset.
    Delete(Offset),
}

pub(crate) struct Dispatcher {
    context: Context,
    index: Index,
    labels: Labels,
    journal: Journal<Index>,
    log: Consumer,
    /// The end of the log at the takeover. Nothing is published until it is read, because an unread message may be due first.
    first_log_end: Offset,
    /// Reads the messages that an earlier owner has indexed.
    inheriting: Tasks<Result<Inherited, ClientError>>,
    pending: BTreeMap<u64, Vec<Pending>>,
    /// Rounds in progress by topic, from their preparation on.
    busy: BTreeMap<TopicName, usize>,
    /// When topics whose messages could not be read are tried again, in milliseconds since 1970.
    retry_at_ms: BTreeMap<TopicName, i64>,
    preparing: Tasks<(TopicName, Result<Prepared, ClientError>)>,
    publishing: Tasks<Result<Publishing, ClientError>>,
    writers: BTreeMap<(TopicName, PartitionIndex), SourceWriter>,
    /// Receives questions and sends replies.
    side_tasks: Tasks<()>,
    copying: Tasks<Result<(), ClientError>>,
    replies: Replies,
    /// Questions about messages that may not be read yet, and until when they wait.
    early: Vec<(Instant, JobQuestion)>,
    /// The number of the event of the latest cancellation.
    last_cancel: u64,
    cleanup: Cleanup,
    meters: Meters,
}

impl Dispatcher {
    pub(crate) fn new(
        context: Context,
        journal: Journal<Index>,
        index: Index,
        first_log_end: Offset,
    ) -> Result<Self, ClientError> {
        let mut log = context.client.consumer(ConsumerConfig::default())?;
        log.assign(
            &scheduled_topic(),
            context.partition,
            OffsetSpec::Offset(index.next),
        );
        let mut dispatcher = Self {
            meters: Meters::new(context.partition),
            labels: Labels::new(&index),
            replies: Replies::new(context.partition),
            cleanup: Cleanup::new(),
            last_cancel: 0,
            first_log_end,
            inheriting: Tasks::new(),
            context,
            journal,
            log,
            pending: BTreeMap::new(),
            busy: BTreeMap::new(),
            retry_at_ms: BTreeMap::new(),
            preparing: Tasks::new(),
            publishing: Tasks::new(),
            writers: BTreeMap::new(),
            side_tasks: Tasks::new(),
            copying: Tasks::new(),
            early: Vec::new(),
            index,
        };
        // The previous owner may have published some of their messages.
        for (number, round) in dispatcher.index.rounds.clone() {
            *dispatcher.busy.entry(round.topic.clone()).or_default() += 1;
            dispatcher.publish(Publishing {
                number,
                round,
                records: None,
                writer: None,
                refused: 0,
                due_ms: None,
            });
        }
        Ok(dispatcher)
    }

    /// Publishes until `stop` is cancelled. Fails if another node has taken over.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<(), ClientError> {
        let (sender, mut asked) = mpsc::channel(QUESTIONS_MAX);
        let ownership = Arc::clone(&self.context.ownership);
        self.side_tasks.spawn(receive_questions(ownership, sender));
        let outcome = self.run_until(&stop, &mut asked).await;
        drop(asked);
        // These tasks refer to the ownership, which can be released only without them.
        self.side_tasks.shutdown().await;
        self.publishing.shutdown().await;
        outcome
    }

    async fn run_until(
        &mut self,
        stop: &CancellationToken,
        asked: &mut mpsc::Receiver<JobQuestion>,
    ) -> Result<(), ClientError> {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let wakes_at = self.start_due();
            let may_read = !self.journal.is_behind();
            tokio::select! {
                () = stop.cancelled() => return self.drain().await,
                saved = self.journal.save(&self.index) => {
                    saved?;
                    self.on_saved();
                }
                Some((topic, prepared)) = self.preparing.join_next() => self.on_prepared(&topic, prepared),
                Some(published) = self.publishing.join_next() => self.on_published(published?),
                records = self.log.poll(READ_AT_A_TIME), if may_read => self.on_read(&records?),
                Some(inherited) = self.inheriting.join_next() => self.on_inherited(inherited),
                Some(question) = asked.recv() => self.on_question(question, Instant::now() + QUESTION_TIMEOUT),
                Some(()) = self.side_tasks.join_next() => {}
                Some(copied) = self.copying.join_next() => {
                    if let Err(error) = copied {
                        tracing::debug!(%error, "cannot copy waiting messages: trying again later");
                    }
                }
                _ = ticks.tick() => self.on_tick(),
                () = sleep_until(wakes_at) => {}
            }
        }
    }

    fn now_ms(&self) -> i64 {
        (self.context.clock)().as_millis()
    }

    /// Applies an event to the index and adds it to the journal.
    fn change(&mut self, event: Event) -> u64 {
        self.index.apply(&event);
        self.journal.note(event)
    }

    /// Starts to publish due messages, and returns when the next ones are due.
    fn start_due(&mut self) -> Instant {
        if self.index.next < self.first_log_end {
            return Instant::now() + TICK;
        }
        let now_ms = self.now_ms();
        let mut next_ms = now_ms + TICK.as_millis() as i64;
        let mut due = BTreeSet::new();
        for (topic, due_ms) in self.index.next_due() {
            if self.busy.contains_key(topic) {
                continue;
            }
            let retry_at_ms = self.retry_at_ms.get(topic).copied().unwrap_or(i64::MIN);
            match due_ms.max(retry_at_ms) {
                start_ms if start_ms <= now_ms => due.extend([topic.clone()]),
                start_ms => next_ms = next_ms.min(start_ms),
            }
        }
        for topic in due {
            let messages = self.index.due_for(&topic, now_ms, MESSAGES_MAX);
            self.retry_at_ms.remove(&topic);
            self.busy.insert(topic.clone(), 1);
            let (client, source) = (self.context.client.clone(), self.context.partition);
            self.preparing
                .spawn(rounds::prepare(client, source, topic, messages));
        }
        let wait_ms = u64::try_from(next_ms - now_ms).unwrap_or_default();
        Instant::now() + Duration::from_millis(wait_ms)
    }

    fn on_prepared(&mut self, topic: &TopicName, prepared: Result<Prepared, ClientError>) {
        match prepared {
            Ok(prepared) => {
                for id in prepared.lost {
                    tracing::error!(%topic, %id, "a scheduled message cannot be read: it is skipped");
                    self.change(Event::Cancel(id));
                }
                for (round, records) in prepared.rounds {
                    self.start_round(round, records);
                }
            }
            Err(error) => {
                tracing::warn!(%topic, %error, "cannot read scheduled messages: trying again");
                self.retry_at_ms
                    .insert(topic.clone(), self.now_ms() + RETRY_DELAY_MS);
            }
        }
        self.finish_one(topic);
    }

    /// Stores the round, and publishes it after that.
    fn start_round(&mut self, mut round: Round, records: Records) {
        // Some messages may have been canceled in the meantime.
        let messages = round.messages.into_iter().zip(records);
        let waiting = messages.filter(|((id, _), _)| self.index.offset(*id).is_some());
        let (messages, records): (Vec<_>, Vec<_>) = waiting.unzip();
        round.messages = messages;
        // They are in the order in which they are due.
        let first = round.messages.first();
        let Some(first) = first.and_then(|(id, _)| self.index.find(*id)) else {
            return;
        };
        let number = self.index.last_round + 1;
        *self.busy.entry(round.topic.clone()).or_default() += 1;
        let event = self.change(Event::Start(number, round.clone()));
        let publishing = Publishing {
            number,
            round,
            records: Some(records),
            writer: None,
            refused: 0,
            due_ms: Some(first.due_ms),
        };
        self.after(event, Pending::Publish(publishing));
    }

    fn finish_one(&mut self, topic: &TopicName) {
        if let Some(count) = self.busy.get_mut(topic) {
            *count -= 1;
            if *count == 0 {
                self.busy.remove(topic);
            }
        }
    }

    fn publish(&mut self, mut publishing: Publishing) {
        let round = &publishing.round;
        let target = (round.topic.clone(), round.partition);
        publishing.writer = self.writers.remove(&target);
        self.publishing
            .spawn(rounds::publish(self.context.clone(), publishing));
    }

    fn on_published(&mut self, published: Publishing) {
        self.change(Event::Finish(published.number));
        let round = published.round;
        if let Some(due_ms) = published.due_ms {
            let delay_ms = u64::try_from(self.now_ms() - due_ms).unwrap_or_default();
            let messages = round.messages.len() as u64;
            self.meters
                .note_round(messages, published.refused, Duration::from_millis(delay_ms));
        }
        self.finish_one(&round.topic);
        if self.writers.len() >= WRITERS_MAX {
            self.writers.clear();
        }
        if let Some(writer) = published.writer {
            self.writers.insert((round.topic, round.partition), writer);
        }
    }

    fn on_read(&mut self, records: &[ConsumerRecord]) {
        if let Some(event) = reading::new_records(records, &mut self.labels) {
            self.index.apply(&event);
            self.journal.note_later(event);
            self.retry_early();
        }
    }

    fn read_inherited(&mut self) {
        let messages = self.labels.next_unread(&self.index);
        if !messages.is_empty() && self.inheriting.is_empty() {
            let (client, partition) = (self.context.client.clone(), self.context.partition);
            self.inheriting
                .spawn(reading::read_inherited(client, partition, messages));
        }
    }

    fn on_inherited(&mut self, inherited: Result<Inherited, ClientError>) {
        match inherited {
            Ok(messages) => {
                reading::add_inherited(&messages, &mut self.index, &mut self.labels);
                self.read_inherited();
                self.retry_early();
            }
            // The next tick tries again.
            Err(error) => tracing::warn!(%error, "cannot read scheduled messages: trying again"),
        }
    }

    fn retry_early(&mut self) {
        for (until, question) in std::mem::take(&mut self.early) {
            self.on_question(question, until);
        }
    }

    fn on_question(&mut self, question: JobQuestion, until: Instant) {
        let is_late = Instant::now() >= until;
        match (self.replies).react(&self.index, &self.labels, &question, is_late) {
            Reaction::Reply(reply) => self.reply(question, reply),
            Reaction::Cancel(ids, reply) => {
                for id in ids {
                    self.last_cancel = self.change(Event::Cancel(id));
                }
                self.after(self.last_cancel, Pending::Reply(question, reply));
                self.on_saved();
            }
            Reaction::Wait => self.early.push((until, question)),
        }
    }

    fn reply(&mut self, question: JobQuestion, reply: ScheduleAnswer) {
        let ownership = Arc::clone(&self.context.ownership);
        self.side_tasks.spawn(async move {
            if let Err(error) = ownership.answer(&question, reply.to_bytes()).await {
                tracing::debug!(%error, "cannot answer a question about scheduled messages");
            }
        });
    }

    /// Defers an action until the event with this number is stored.
    fn after(&mut self, event: u64, pending: Pending) {
        self.pending.entry(event).or_default().push(pending);
    }

    fn on_saved(&mut self) {
        let later = self.pending.split_off(&(self.journal.saved() + 1));
        for pending in std::mem::replace(&mut self.pending, later)
            .into_values()
            .flatten()
        {
            match pending {
                Pending::Publish(publishing) => self.publish(publishing),
                Pending::Reply(question, reply) => self.reply(question, reply),
                Pending::Delete(before) => self.cleanup.start(&self.context, before),
            }
        }
    }

    fn on_tick(&mut self) {
        self.meters.waiting.set(self.index.len() as f64);
        let total = questions::total(&self.index);
        self.context.ownership.report(total.to_bytes());
        self.retry_early();
        self.read_inherited();
        self.labels.remove_obsolete(&self.index);
        let topics: BTreeSet<_> = self
            .index
            .next_due()
            .map(|(topic, _)| topic.clone())
            .collect();
        self.retry_at_ms.retain(|topic, _| topics.contains(topic));
        let log_start = self.index.log_start();
        if self.cleanup.poll(&mut self.index, log_start) {
            // The successor may still need the messages of the events that are not stored yet.
            let event = self.journal.noted();
            self.after(event, Pending::Delete(log_start));
            self.on_saved();
        }
        if self.copying.is_empty() {
            let messages: Vec<(Id, Offset)> = copies::to_copy(&self.index, log_start);
            if !messages.is_empty() {
                let (client, partition) = (self.context.client.clone(), self.context.partition);
                self.copying
                    .spawn(copies::copy(client, partition, messages));
            }
        }
    }

    /// Waits for rounds in progress and stores that they are finished, so that the next owner does not check them again.
    async fn drain(&mut self) -> Result<(), ClientError> {
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        while !(self.publishing.is_empty() && self.pending.is_empty() && self.journal.is_saved()) {
            tokio::select! {
                () = sleep_until(deadline) => return Ok(()),
                saved = self.journal.save(&self.index) => {
                    saved?;
                    self.on_saved();
                }
                Some(published) = self.publishing.join_next() => self.on_published(published?),
            }
        }
        Ok(())
    }
}
