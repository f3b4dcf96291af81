//! Delivers the messages of one subscription, on the node that owns its job.
//!
//! ```text
//!   topic ──► read ──► queue ──► attempts ──► done | retry later | dead letter
//!                        ▲            │
//!                        └── ledger ◄─┴──► journal ──► progress topic
//! ```
//!
//! A single task owns all state. It waits for the next event, updates the ledger, and starts the operations that
//! are possible.

mod answers;
mod attempts;
mod control;
mod dead_letters;
mod filtering;
mod pausing;
mod reading;
mod sorting;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::{SubscriptionDescription, SubscriptionResult};
use flotilla_client::{Client, ClientError, PartitionIndex, TopicName};
use flotilla_filter::{Filter, FilterError};
use flotilla_net::OutboundClient;
use flotilla_otlp::Tracer;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use self::attempts::Attempted;
use self::dead_letters::{Expiring, Letter};
use self::filtering::Filtered;
pub(crate) use self::filtering::accepts;
use self::sorting::Sorting;
use crate::backlog::messages::Messages;
use crate::backlog::queue::Queue;
use crate::endpoint::recipient::Recipient;
use crate::endpoint::recipients::Recipients;
use crate::endpoint::secret::Secrets;
use crate::progress::ledger::{Event, Ledger, MessagePlace};
use crate::reading::reader::Reader;
use crate::reading::refetches::Refetches;
use crate::report::Report;
use crate::throttle::window::Window;
use crate::topic::lag::{self, Arrivals, Measured};
use crate::topic::survey::{Questions, Survey, survey};
use crate::trace::{Recorder, StateQuestion};
use flotilla_worker::{Clock, Journal};

/// Interval for status reports and for checks for new partitions and requests.
const TICK: Duration = Duration::from_secs(1);
/// Maximum time to wait for open attempts when the node stops.
const DRAIN_LIMIT: Duration = Duration::from_secs(5);
/// Limits on the rate of attempts make up for delays up to this one.
const DELAY_MADE_UP: Duration = Duration::from_millis(20);
/// Delay after a failure that was not caused by the endpoint.
const PAUSE: Duration = Duration::from_secs(1);

/// Clients and settings that a delivery gets from its node.
#[derive(Clone)]
pub(crate) struct Tools {
    /// Client with the identity of the node.
    pub(crate) node_client: Client,
    /// Client with the identity of the subscription's creator.
    pub(crate) client: Client,
    pub(crate) outbound: OutboundClient,
    pub(crate) tracer: Option<Tracer>,
    pub(crate) clock: Clock,
    pub(crate) dead_letters: TopicName,
    pub(crate) secrets: Secrets,
}

pub(crate) struct Delivery {
    tools: Tools,
    config: watch::Receiver<SubscriptionDescription>,
    /// The latest applied value of `config`.
    subscription: SubscriptionDescription,
    recipient: Arc<Recipient>,
    recipients: Recipients,
    /// Parsed from the configuration.
    filter: Option<Arc<Filter>>,
    filtering: JoinSet<Filtered>,
    /// Large messages that the filter has selected, and that are not attempted yet.
    selected: BTreeSet<MessagePlace>,
    ledger: Ledger,
    journal: Journal<Ledger>,
    queue: Queue,
    messages: Messages,
    reader: Reader,
    refetches: Refetches,
    sorting: Sorting,
    window: Window,
    /// Messages that are being sent to the endpoint or to the dead-letter topic, with the number of the operation.
    /// Outcomes of operations that are not listed here are ignored, for example after a rewind.
    busy: BTreeMap<MessagePlace, u64>,
    operations: u64,
    /// The journal's number of the event that has completed the latest request.
    completed: u64,
    attempts: JoinSet<Attempted>,
    letters: JoinSet<(Letter, Result<(), ClientError>)>,
    expiring: JoinSet<Expiring>,
    preparing: JoinSet<Result<Event, ClientError>>,
    /// Listed requests that only ask, if this node has started with them.
    asked: BTreeSet<u64>,
    answering: JoinSet<(u64, Option<SubscriptionResult>)>,
    /// Changes of this subscription in the metadata: finished requests, and an automatic pause.
    metadata_changes: JoinSet<()>,
    measuring: JoinSet<Result<Measured, ClientError>>,
    arrivals: Arrivals,
    /// Partitions with a leader and unfinished messages.
    readable: BTreeSet<PartitionIndex>,
    surveying: JoinSet<Result<Survey, ClientError>>,
    /// `None` until the topic is found and the open messages of the previous owner are queued.
    surveyed: Option<Survey>,
    /// Earliest start of the next attempt, according to the limit on attempts per second.
    next_start: Instant,
    report: Report,
    recorder: Recorder,
    state_questions: mpsc::Receiver<StateQuestion>,
}

impl Delivery {
    pub(crate) fn new(
        tools: Tools,
        (subscription, config): (
            SubscriptionDescription,
            watch::Receiver<SubscriptionDescription>,
        ),
        (journal, ledger): (Journal<Ledger>, Ledger),
        report: Report,
        (recorder, state_questions): (Recorder, mpsc::Receiver<StateQuestion>),
    ) -> Result<Self, ClientError> {
        let reader = Reader::new(
            (subscription.topic.clone(), &tools.client),
            (tools.dead_letters.clone(), &tools.node_client),
        )?;
        let now = Instant::now();
        let mut delivery = Self {
            recipient: Arc::new(Recipient {
                config: subscription.config.clone(),
                signing_secrets: Vec::new(),
                bearer_token: None,
                access_tokens: None,
                client: None,
            }),
            recipients: Recipients::new(tools.secrets.clone(), tools.outbound.clone()),
            window: Window::new(subscription.config.max_in_flight, now),
            filter: None,
            filtering: JoinSet::new(),
            selected: BTreeSet::new(),
            tools,
            config,
            subscription,
            ledger,
            journal,
            queue: Queue::default(),
            messages: Messages::default(),
            reader,
            refetches: Refetches::default(),
            sorting: Sorting::default(),
            busy: BTreeMap::new(),
            operations: 0,
            completed: 0,
            attempts: JoinSet::new(),
            letters: JoinSet::new(),
            expiring: JoinSet::new(),
            preparing: JoinSet::new(),
            asked: BTreeSet::new(),
            answering: JoinSet::new(),
            metadata_changes: JoinSet::new(),
            measuring: JoinSet::new(),
            arrivals: Arrivals::default(),
            readable: BTreeSet::new(),
            surveying: JoinSet::new(),
            surveyed: None,
            next_start: now,
            report,
            recorder,
            state_questions,
        };
        let clock = (delivery.tools.clock)();
        if let Some(limit) = delivery.ledger.catch_up {
            delivery.window.resume(limit, (now, clock));
        }
        if let Some(failing) = &delivery.ledger.failing {
            let failing_ms = clock.as_millis() - failing.since_ms;
            let failing_for = Duration::from_millis(u64::try_from(failing_ms).unwrap_or_default());
            delivery.window.note_outage(failing_for, now);
        }
        // Messages must not be sent before the filter and the secrets are known.
        delivery.read_config();
        Ok(delivery)
    }

    /// Delivers until `stop` is cancelled, then waits for open attempts. Returns earlier if the subscription was
    /// recreated, and with an error if another node has taken over.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<(), ClientError> {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            self.start_attempts();
            let wakes_at = self.wakes_at();
            let may_read = self.may_read();
            tokio::select! {
                () = stop.cancelled() => return self.drain().await,
                saved = self.journal.save(&self.ledger) => {
                    saved?;
                    self.finish_redrive();
                    self.take_requests();
                }
                Some(Ok(attempted)) = self.attempts.join_next() => self.on_attempted(&attempted),
                Some(Ok(filtered)) = self.filtering.join_next() => self.on_filtered(&filtered),
                Some(Ok((letter, written))) = self.letters.join_next() => self.on_letter(letter, written),
                Some(sorted) = self.sorting.next() => self.on_sorted(sorted),
                Some(refetched) = self.refetches.next() => self.on_refetched(refetched),
                (origin, records) = self.reader.next(), if may_read => self.on_read(origin, records),
                Some(Ok(expiring)) = self.expiring.join_next() => self.on_expiring(expiring),
                Some(Ok(event)) = self.preparing.join_next() => self.on_prepared(event),
                Some(Ok((request, result))) = self.answering.join_next() => self.on_answered(request, result),
                Some(Ok(surveyed)) = self.surveying.join_next() => self.on_surveyed(surveyed),
                Some(Ok(Ok(measured))) = self.measuring.join_next() => self.on_measured(measured),
                Some(_) = self.metadata_changes.join_next() => {}
                Some(question) = self.state_questions.recv() => self.tell_state(question),
                Ok(()) = self.config.changed() => {
                    if !self.on_configured() {
                        return Ok(());
                    }
                }
                _ = ticks.tick() => self.on_tick(),
                () = sleep_until(wakes_at) => {}
            }
        }
    }

    fn is_paused(&self) -> bool {
        self.recipient.config.is_paused
            || self.is_paused_by_failure()
            || self.report.problem().is_some()
    }

    /// Applies an event to the ledger and adds it to the journal.
    fn change(&mut self, event: Event) {
        let completes = matches!(event, Event::Rewind { .. } | Event::EndRedrive);
        self.ledger.apply(&event);
        let number = self.journal.note(event);
        if completes {
            self.completed = number;
        }
    }

    /// Marks a message as done: delivered, dropped or dead-lettered.
    fn finish(&mut self, place: MessagePlace) {
        self.change(Event::Done(place));
        self.queue.finish(place);
        self.messages.remove(place);
        self.busy.remove(&place);
        if !self.reader.reads(place.source) {
            self.read_on(place.source);
        }
    }

    fn on_tick(&mut self) {
        // Secret files may have changed.
        self.read_config();
        self.settle_pause();
        self.save_limit();
        self.finish_redrive();
        self.take_requests();
        self.answer_requests();
        self.sort_on();
        self.read_all();
        let topic = self.subscription.topic.clone();
        if self.surveying.is_empty() {
            let is_redriving = self.ledger.redrive.is_some();
            let questions = Questions {
                dead_letters: is_redriving.then(|| self.tools.dead_letters.clone()),
                expiring: self.timestamps_of_expiry(),
            };
            let client = self.tools.node_client.clone();
            self.surveying
                .spawn(survey(client, topic.clone(), questions));
        }
        if self.measuring.is_empty() && self.surveyed.is_some() {
            let unfinished = lag::unfinished(&self.ledger);
            let (client, now) = (self.tools.client.clone(), (self.tools.clock)());
            self.measuring
                .spawn(lag::measure(client, topic, unfinished, now));
        }
        if let Some(failure) = self.journal.failure() {
            self.report.note_failure(failure.to_owned());
        }
        self.publish_state();
    }

    /// A successor has to limit the rate of attempts as well.
    fn save_limit(&mut self) {
        let limit = self.window.limit((Instant::now(), (self.tools.clock)()));
        let is_saved = match (&limit, &self.ledger.catch_up) {
            (Some(limit), Some(saved)) => limit.is_like(saved),
            (limit, saved) => limit.is_none() && saved.is_none(),
        };
        if !is_saved {
            self.change(Event::CatchUp(limit));
        }
    }

    fn publish_state(&mut self) {
        let in_flight = self.attempts.len();
        let waiting = self.ledger.open_count().saturating_sub(in_flight);
        let pause = self
            .is_paused()
            .then(|| self.pause_detail().unwrap_or_default());
        let saved_before = self.saved_before();
        let progress = (&self.ledger, saved_before);
        self.report
            .publish(progress, &self.window, (waiting, in_flight), pause);
    }

    fn on_measured(&mut self, measured: Measured) {
        let now = Instant::now();
        let arrived = self.arrivals.note(&measured.high_watermarks);
        self.mark(&measured);
        self.window.note_lag(measured.lag.messages, arrived, now);
        self.report.note_lag(measured.lag, now);
        self.readable = measured.ends.into_keys().collect();
        self.save_expiring();
    }

    /// When the next attempt can start, if one starts now.
    fn next_start_after(&self, now: Instant) -> Instant {
        let configured = self.recipient.config.max_per_second.map(f64::from);
        let rates = configured.into_iter().chain(self.window.rate_max());
        match rates.reduce(f64::min) {
            Some(rate) => {
                // Short delays are made up for, or else the rate would be lower.
                let earliest = now.checked_sub(DELAY_MADE_UP).unwrap_or(now);
                let planned = self.next_start.max(earliest);
                planned + Duration::from_secs_f64(1.0 / rate)
            }
            None => now,
        }
    }

    /// When to check again for attempts that can be started.
    fn wakes_at(&self) -> Instant {
        let now = Instant::now();
        let due = self.queue.next_due_ms().map(|due_ms| {
            let left = due_ms.saturating_sub((self.tools.clock)().as_millis());
            now + Duration::from_millis(u64::try_from(left).unwrap_or_default())
        });
        let due = due.unwrap_or(now + TICK).max(self.next_start);
        match self.window.closed_until() {
            Some(until) if until > now => due.max(until),
            _ if self.is_full(now) => now + TICK,
            _ => due,
        }
    }

    /// Waits for open attempts and saves their outcomes, so that the next owner does not repeat them.
    async fn drain(mut self) -> Result<(), ClientError> {
        let deadline = Instant::now() + DRAIN_LIMIT;
        while !(self.attempts.is_empty() && self.letters.is_empty() && self.journal.is_saved()) {
            tokio::select! {
                () = sleep_until(deadline) => return Ok(()),
                saved = self.journal.save(&self.ledger) => saved?,
                Some(Ok(attempted)) = self.attempts.join_next() => self.on_attempted(&attempted),
                Some(Ok((letter, written))) = self.letters.join_next() => self.on_letter(letter, written),
            }
        }
        Ok(())
    }

    /// Loads the filter, the secrets and the certificates. Delivery is suspended while one of them cannot be read.
    fn read_config(&mut self) {
        let recipient = self.recipients.read(&self.subscription.config);
        let problem = match (recipient, self.read_filter()) {
            (Ok(recipient), Ok(())) => {
                self.recipient = Arc::new(recipient);
                return self.report.clear_problem();
            }
            (Err(error), _) => error.to_string(),
            (Ok(_), Err(error)) => format!("the filter is invalid: {error}"),
        };
        self.report.note_problem(problem);
    }

    /// Parses the filter if it is new.
    fn read_filter(&mut self) -> Result<(), FilterError> {
        let wanted = &self.subscription.config.filter;
        if self.filter.as_deref().map(Filter::text) != wanted.as_deref() {
            let filter = wanted.as_deref().map(Filter::parse).transpose()?;
            self.filter = filter.map(Arc::new);
            self.selected.clear();
            self.window.forget_filtered();
        }
        Ok(())
    }
}
