//! Delivers the messages of one subscription, on the node that owns its job.
//!
//! ```text
//!   topic ──► reading ──► backlog ──► filtering ──► attempts ──► done
//!                          │  ▲                        │
//!                          │  └─────── retries ◄───────┼──► dead letters ◄── expiry
//!                          ▼
//!                       progress ──► progress topic
//! ```
//!
//! A single task owns all parts, and each part owns its state and its tasks. The loop waits for the next event of any
//! part and applies it. `pipeline` moves messages between the parts, and `control` applies changes from outside. In a queue,
//! leases take the place of attempts, and `pull` connects them. `selection` applies the results of `filtering`, and of
//! `decoding` for messages that need a schema.

mod address_check;
mod control;
mod pipeline;
mod pull;
mod selection;
mod status;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::ClientError;
use flotilla_client::internal::compute_share;
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until};
use tokio_util::sync::CancellationToken;

use self::address_check::AddressCheck;
use crate::attempted::Attempted;
use crate::attempts::Attempts;
use crate::backlog::Backlog;
use crate::context::Context;
use crate::dead_letters::{DeadLetters, Written};
use crate::decoding::{Batch, Batches};
use crate::expiry::{Expiry, ExpiryEvent};
use crate::filtering::{Filtered, Filtering};
use crate::leases::{Confirmations, LeaseEvent, Leases};
use crate::metadata_changes::MetadataChanges;
use crate::progress::{Ledger, Progress};
use crate::reading::{Read, Reading};
use crate::report::Report;
use crate::requests::{Prepared, Queries, QueryResult, Requests};
use crate::select::select;
use crate::settings::Settings;
use crate::throttle::Throttle;
use crate::topic::{LagMeter, Measured, Survey, Surveyor};
use crate::trace::{Recorder, StateQuestion};

/// Interval for status reports and for checks for new partitions and requests.
const TICK: Duration = Duration::from_secs(1);
/// Maximum time to wait for open attempts when the node stops.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Delivery {
    context: Arc<Context>,
    settings: Settings,
    backlog: Backlog,
    reading: Reading,
    filtering: Filtering,
    batches: Batches,
    throttle: Throttle,
    address: AddressCheck,
    attempts: Attempts,
    /// Only a queue has them.
    leases: Option<Leases>,
    confirmations: Confirmations,
    dead_letters: DeadLetters,
    expiry: Expiry,
    requests: Requests,
    queries: Queries,
    metadata: MetadataChanges,
    surveyor: Surveyor,
    lag: LagMeter,
    report: Report,
    state_questions: mpsc::Receiver<StateQuestion>,
}

enum DeliveryEvent {
    Stop,
    Saved(Result<(), ClientError>),
    Attempted(Attempted),
    Lease(LeaseEvent),
    Filtered(Filtered),
    Decoded(Batch),
    DeadLetter(Written),
    Read(Read),
    Expiry(ExpiryEvent),
    Request(Result<Prepared, ClientError>),
    Query(QueryResult),
    Surveyed(Result<Survey, ClientError>),
    Measured(Measured),
    StateQuestion(StateQuestion),
    AddressChecked,
    Configured,
    Tick,
    /// Nothing has to be applied, but attempts may be due.
    Wake,
}

/// Why the loop ends.
enum Exit {
    Stopped,
    /// The subscription was recreated under the same name. The new one has its own progress.
    Recreated,
    TakenOver(ClientError),
}

impl Delivery {
    pub(crate) fn new(
        context: Context,
        settings: Settings,
        progress: Progress,
        leases: Option<Leases>,
        report: Report,
        recorder: Recorder,
        state_questions: mpsc::Receiver<StateQuestion>,
    ) -> Result<Self, ClientError> {
        let (context, config) = (Arc::new(context), settings.config());
        let shared = || Arc::clone(&context);
        let outage_after = settings.delivery().outage_after;
        let now = context.now();
        // A queue does not wait for the endpoint that it had before.
        let no_outage = Ledger::default();
        let ledger = if leases.is_some() {
            &no_outage
        } else {
            progress.ledger()
        };
        let mut delivery = Self {
            reading: Reading::new(shared(), config)?,
            throttle: Throttle::restore(config.max_in_flight, outage_after, ledger, now),
            address: AddressCheck::default(),
            backlog: Backlog::new(progress),
            filtering: Filtering::new(compute_share(&context.client)),
            batches: Batches::new(context.decider.clone()),
            attempts: Attempts::new(shared(), recorder.clone()),
            leases,
            confirmations: Confirmations::default(),
            dead_letters: DeadLetters::new(shared(), recorder),
            expiry: Expiry::new(shared()),
            requests: Requests::new(shared()),
            queries: Queries::new(shared()),
            metadata: MetadataChanges::new(shared()),
            surveyor: Surveyor::new(shared()),
            lag: LagMeter::new(shared()),
            context,
            settings,
            report,
            state_questions,
        };
        // Messages must not be sent before the filter and the secrets are known.
        delivery.load_settings();
        // The configuration can have changed while no node delivered.
        let known = delivery.backlog.ledger().endpoint;
        if known.is_some_and(|known| known.version < delivery.settings.subscription().version) {
            delivery.on_corrected();
        }
        Ok(delivery)
    }

    /// Delivers until `stop` is cancelled, then waits for open attempts. Returns earlier if the subscription was
    /// recreated or has another owner, and with an error if another node has taken over.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<(), ClientError> {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let exit = loop {
            self.expire_leases();
            self.start_attempts().await;
            self.serve_workers();
            let event = self.next_event(&stop, &mut ticks).await;
            if let ControlFlow::Break(exit) = self.apply(event) {
                break exit;
            }
        };
        match exit {
            Exit::Stopped => self.drain().await,
            Exit::Recreated => Ok(()),
            Exit::TakenOver(error) => Err(error),
        }
    }

    /// All branches are cancel safe.
    async fn next_event(
        &mut self,
        stop: &CancellationToken,
        ticks: &mut Interval,
    ) -> DeliveryEvent {
        let wakes_at = self.wakes_at();
        let may_read = self.may_read();
        let of_leases = async { self.leases.as_mut()?.next().await };
        select! {
            () = stop.cancelled() => DeliveryEvent::Stop,
            Some(event) = of_leases => DeliveryEvent::Lease(event),
            saved = self.backlog.progress_mut().save() => DeliveryEvent::Saved(saved),
            Some(attempted) = self.attempts.next() => DeliveryEvent::Attempted(attempted),
            Some(filtered) = self.filtering.next() => DeliveryEvent::Filtered(filtered),
            Some(batch) = self.batches.next() => DeliveryEvent::Decoded(batch),
            Some(written) = self.dead_letters.next() => DeliveryEvent::DeadLetter(written),
            read = self.reading.next(may_read) => DeliveryEvent::Read(read),
            Some(event) = self.expiry.next() => DeliveryEvent::Expiry(event),
            Some(prepared) = self.requests.next() => DeliveryEvent::Request(prepared),
            Some(result) = self.queries.next() => DeliveryEvent::Query(result),
            Some(surveyed) = self.surveyor.next() => DeliveryEvent::Surveyed(surveyed),
            Some(measured) = self.lag.next() => DeliveryEvent::Measured(measured),
            Some(()) = self.metadata.next() => DeliveryEvent::Wake,
            Some(()) = self.address.next() => DeliveryEvent::AddressChecked,
            Some(question) = self.state_questions.recv() => DeliveryEvent::StateQuestion(question),
            Some(()) = self.settings.changed() => DeliveryEvent::Configured,
            _ = ticks.tick() => DeliveryEvent::Tick,
            () = sleep_until(wakes_at) => DeliveryEvent::Wake,
        }
    }

    fn apply(&mut self, event: DeliveryEvent) -> ControlFlow<Exit> {
        match event {
            DeliveryEvent::Stop => return ControlFlow::Break(Exit::Stopped),
            DeliveryEvent::Saved(Err(error)) => return ControlFlow::Break(Exit::TakenOver(error)),
            DeliveryEvent::Saved(Ok(())) => self.on_saved(),
            DeliveryEvent::Attempted(attempted) => self.on_attempted(&attempted),
            DeliveryEvent::Lease(event) => self.on_lease_event(event),
            DeliveryEvent::Filtered(filtered) => self.on_filtered(filtered),
            DeliveryEvent::Decoded(batch) => self.on_decoded(batch),
            DeliveryEvent::DeadLetter(written) => self.on_dead_letter(written),
            DeliveryEvent::Read(read) => self.on_read(read),
            DeliveryEvent::Expiry(event) => self.on_expiry(event),
            DeliveryEvent::Request(prepared) => self.on_request(prepared),
            DeliveryEvent::Query(result) => self.on_query(result),
            DeliveryEvent::Surveyed(surveyed) => self.on_surveyed(surveyed),
            DeliveryEvent::Measured(measured) => self.on_measured(&measured),
            DeliveryEvent::StateQuestion(question) => question.reply(&self.settings, &self.backlog),
            DeliveryEvent::AddressChecked => self.publish_state(),
            DeliveryEvent::Configured => return self.on_configured(),
            DeliveryEvent::Tick => self.on_tick(),
            DeliveryEvent::Wake => {}
        }
        ControlFlow::Continue(())
    }

    /// Waits for open attempts and saves their outcomes, so that the next owner does not repeat them.
    async fn drain(mut self) -> Result<(), ClientError> {
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        self.save_throttle();
        self.hand_over_leases();
        while !self.is_drained() {
            select! {
                () = sleep_until(deadline) => return Ok(()),
                saved = self.backlog.progress_mut().save() => saved?,
                Some(attempted) = self.attempts.next() => self.on_attempted(&attempted),
                Some(written) = self.dead_letters.next() => self.on_dead_letter(written),
            }
            self.confirmations.send_saved(&self.backlog);
        }
        Ok(())
    }

    fn is_drained(&self) -> bool {
        self.attempts.in_flight() == 0
            && self.dead_letters.is_idle()
            && self.backlog.progress().is_saved()
    }

    /// Maximum number of open requests or leases at this time.
    fn window_size(&self) -> usize {
        if let Some(leases) = &self.leases {
            return leases.count_max();
        }
        self.throttle.size(Instant::now(), self.context.now())
    }

    fn is_paused(&self) -> bool {
        self.settings.config().is_paused
            || self.backlog.ledger().is_paused_by_failure()
            || self.report.problem().is_some()
    }
}
