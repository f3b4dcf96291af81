//! Status of a delivery, for subscription listings, metrics and the log.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use flotilla_client::admin::{
    DeliveryAttempt, SubscriptionAnswer, SubscriptionPhase, SubscriptionState,
};
use flotilla_client::internal::subscription_report;
use flotilla_client::{ClientError, JobOwnership, NodeId, Offset, PartitionIndex, TopicName};
use flotilla_filter::OverBudget;
use flotilla_protocol::v1;
use flotilla_types::{SchemaId, WorkName};
use flotilla_worker::Clock;
use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};
use tokio::time::Instant;

use crate::attempted::Attempted;
use crate::endpoint::Verdict;
use crate::progress::{FilterFailure, Ledger, MessagePlace};
use crate::queue_health::{self, Expiries, QueueGauges, Stalls, UNKNOWN};
use crate::selection_meter::{self, SelectionMeter};
use crate::throttle::Restriction;
use crate::topic::{Blocked, Lag, LagHistory};

/// The state of a job is small. With more ranges, some redriven dead letters still count as waiting.
const REDRIVEN_RANGES_MAX: usize = 32;
const ATTEMPTS_KEPT: usize = 20;
const RESULTS_KEPT: usize = 8;
const ATTEMPTS: &str = "flotilla_push_attempts_total";
const DEAD_LETTERS: &str = "flotilla_push_dead_letters_total";
const EXPIRED: &str = "flotilla_push_expired_messages_total";
const LAG_MESSAGES: &str = "flotilla_push_lag_messages";
const LAG_SECONDS: &str = "flotilla_push_lag_seconds";
const WINDOW: &str = "flotilla_push_window";
const BREAKER: &str = "flotilla_push_breaker_open";
const RECOVERY_RATE: &str = "flotilla_push_recovery_rate";
const ACCESS_LOST: &str = "flotilla_push_access_lost";
const PAUSED_BY_FAILURE: &str = "flotilla_push_paused_by_failure";

pub(crate) fn describe_metrics() {
    queue_health::describe_metrics();
    selection_meter::describe_metrics();
    describe_counter!(
        ATTEMPTS,
        "Requests to endpoints of subscriptions, by the class of the answer's status"
    );
    describe_counter!(
        DEAD_LETTERS,
        "Messages that were written to a dead-letter topic"
    );
    describe_counter!(
        EXPIRED,
        "Messages that were past their retention before they could be delivered"
    );
    describe_gauge!(
        LAG_MESSAGES,
        "Messages that a subscription has neither delivered nor dead-lettered"
    );
    describe_gauge!(
        LAG_SECONDS,
        "Age of the oldest message that a subscription has not finished"
    );
    describe_gauge!(
        WINDOW,
        "Requests of a subscription that may be open at a time"
    );
    describe_gauge!(
        BREAKER,
        "1 while the endpoint of a subscription counts as down"
    );
    describe_gauge!(
        RECOVERY_RATE,
        "Requests per second to which a subscription is limited after an outage, or 0"
    );
    describe_gauge!(
        ACCESS_LOST,
        "1 while a subscription is stopped because its owner lacks a right"
    );
    describe_gauge!(
        PAUSED_BY_FAILURE,
        "1 while a subscription is paused because its endpoint has failed persistently"
    );
}

pub(crate) struct Report {
    ownership: Arc<JobOwnership>,
    node: NodeId,
    name: WorkName,
    clock: Clock,
    /// A problem that prevents all deliveries, for example an unreadable secret.
    problem: Option<String>,
    /// A failure that is being retried.
    failure: Option<String>,
    lag: LagHistory,
    last_attempts: VecDeque<DeliveryAttempt>,
    /// Why the latest attempt has failed, if it has.
    last_cause: Option<String>,
    results: VecDeque<SubscriptionAnswer>,
    delivered: u64,
    refused: u64,
    dead_lettered: u64,
    was_down: bool,
    gauges: Gauges,
    queue_gauges: Option<QueueGauges>,
    pub(crate) expiries: Expiries,
    pub(crate) stalls: Stalls,
    pub(crate) selection: SelectionMeter,
}

/// The condition of a delivery at the time of a report.
pub(crate) struct Status {
    pub(crate) phase: SubscriptionPhase,
    pub(crate) detail: String,
    pub(crate) restriction: Option<Restriction>,
    /// Number of requests that may be in flight.
    pub(crate) window: usize,
    pub(crate) in_flight: usize,
    /// Number of messages that wait for a retry.
    pub(crate) retrying: usize,
    pub(crate) saved_before: BTreeMap<PartitionIndex, Offset>,
    /// Whether all partitions were measured recently.
    pub(crate) is_lag_complete: bool,
    pub(crate) queue: Option<v1::QueueStatus>,
    /// Only if it is of the present filter.
    pub(crate) filter_failure: Option<FilterFailure>,
    pub(crate) recent_schemas: Vec<SchemaId>,
}

struct Gauges {
    lag_messages: Gauge,
    lag_seconds: Gauge,
    window: Gauge,
    breaker: Gauge,
    recovery_rate: Gauge,
    access_lost: Gauge,
    paused_by_failure: Gauge,
    dead_letters: Counter,
    expired: Counter,
}

impl Gauges {
    fn set_lag(&self, lag: Option<Lag>) {
        self.lag_messages
            .set(lag.map_or(UNKNOWN, |lag| lag.messages as f64));
        self.lag_seconds
            .set(lag.map_or(UNKNOWN, |lag| lag.age.as_secs_f64()));
    }
}

impl Drop for Gauges {
    /// Another node may deliver now.
    fn drop(&mut self) {
        self.set_lag(None);
        let gauges = [
            &self.window,
            &self.breaker,
            &self.recovery_rate,
            &self.access_lost,
            &self.paused_by_failure,
        ];
        for gauge in gauges {
            gauge.set(0.0);
        }
    }
}

impl Report {
    pub(crate) fn new(
        ownership: Arc<JobOwnership>,
        node: NodeId,
        name: WorkName,
        clock: Clock,
    ) -> Self {
        let label = name.to_string();
        let gauges = Gauges {
            lag_messages: gauge!(LAG_MESSAGES, "subscription" => label.clone()),
            lag_seconds: gauge!(LAG_SECONDS, "subscription" => label.clone()),
            window: gauge!(WINDOW, "subscription" => label.clone()),
            breaker: gauge!(BREAKER, "subscription" => label.clone()),
            recovery_rate: gauge!(RECOVERY_RATE, "subscription" => label.clone()),
            access_lost: gauge!(ACCESS_LOST, "subscription" => label.clone()),
            paused_by_failure: gauge!(PAUSED_BY_FAILURE, "subscription" => label.clone()),
            dead_letters: counter!(DEAD_LETTERS, "subscription" => label.clone()),
            expired: counter!(EXPIRED, "subscription" => label),
        };
        gauges.set_lag(None);
        Self {
            selection: SelectionMeter::new(&name),
            ownership,
            node,
            name,
            clock,
            problem: None,
            failure: None,
            lag: LagHistory::default(),
            last_attempts: VecDeque::new(),
            last_cause: None,
            results: VecDeque::new(),
            delivered: 0,
            refused: 0,
            dead_lettered: 0,
            was_down: false,
            gauges,
            queue_gauges: None,
            expiries: Expiries::new(Instant::now()),
            stalls: Stalls::new(Instant::now()),
        }
    }

    /// An attempt that was a request to the endpoint.
    pub(crate) fn note_request(&mut self, attempted: &Attempted) {
        let ended = &attempted.ended;
        let class = match ended.status {
            Some(status) => format!("{}xx", status / 100),
            None => "none".to_owned(),
        };
        counter!(ATTEMPTS, "subscription" => self.name.to_string(), "status" => class).increment(1);
        self.note_attempt(attempted);
        self.last_cause = (ended.verdict != Verdict::Done).then(|| ended.cause());
    }

    pub(crate) fn note_attempt(&mut self, attempted: &Attempted) {
        let place = attempted.operation.place();
        let ended = &attempted.ended;
        match (ended.status, ended.verdict) {
            (Some(200..300), _) | (None, Verdict::Done) => {
                self.delivered += 1;
                self.expiries.note_accepted();
            }
            _ => self.refused += 1,
        }
        self.last_attempts.push_front(DeliveryAttempt {
            partition: place.source.partition,
            offset: place.offset,
            attempt: attempted.attempt,
            at: attempted.started_at,
            duration: attempted.duration,
            status: ended.status,
            detail: ended.detail.clone(),
        });
        self.last_attempts.truncate(ATTEMPTS_KEPT);
    }

    pub(crate) fn note_expired_lease(&mut self) {
        self.expiries.note_expired();
    }

    pub(crate) fn last_cause(&self) -> Option<&str> {
        self.last_cause.as_deref()
    }

    pub(crate) fn note_result(&mut self, result: SubscriptionAnswer) {
        self.results.push_front(result);
        self.results.truncate(RESULTS_KEPT);
    }

    pub(crate) fn has_result(&self, request: u64) -> bool {
        self.results.iter().any(|result| result.request == request)
    }

    pub(crate) fn note_dead_letter(&mut self) {
        self.dead_lettered += 1;
        self.gauges.dead_letters.increment(1);
    }

    pub(crate) fn note_over_budget(&self, place: MessagePlace, error: OverBudget) {
        let (partition, offset) = (place.source.partition, place.offset);
        tracing::warn!(subscription = %self.name, %partition, %offset, %error, "the filter is too expensive: the message becomes a dead letter");
    }

    /// The reasons can quote the messages, so they are not logged.
    pub(crate) fn note_undecodable(&self, count: usize) {
        tracing::warn!(subscription = %self.name, count, "messages cannot be decoded: they become dead letters, which have the reason");
    }

    /// Counts messages that expired before they were delivered.
    pub(crate) fn note_expired(&self, count: u64) {
        self.gauges.expired.increment(count);
        tracing::warn!(subscription = %self.name, count, "messages were past their retention before they could be delivered");
    }

    pub(crate) fn note_access(&self, is_lost: bool) {
        self.gauges.access_lost.set(u8::from(is_lost));
    }

    pub(crate) fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }

    pub(crate) fn note_problem(&mut self, problem: String) {
        if self.problem.as_ref() != Some(&problem) {
            tracing::error!(subscription = %self.name, problem, "cannot deliver messages");
        }
        self.problem = Some(problem);
    }

    pub(crate) fn clear_problem(&mut self) {
        self.problem = None;
    }

    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    pub(crate) fn note_failure(&mut self, failure: String) {
        if self.failure.as_ref() != Some(&failure) {
            tracing::warn!(subscription = %self.name, failure, "trying again");
        }
        self.failure = Some(failure);
    }

    pub(crate) fn note_unreadable(&mut self, topic: &TopicName, error: &ClientError) {
        self.note_failure(format!("cannot read {topic}: {error}"));
    }

    pub(crate) fn clear_failure(&mut self) {
        self.failure = None;
    }

    pub(crate) fn knows_lag(&self) -> bool {
        !self.lag.is_empty()
    }

    pub(crate) fn blocked(&self) -> Option<Blocked> {
        self.lag.latest.blocked
    }

    pub(crate) fn note_lag(&mut self, lag: Lag, now: Instant) {
        self.lag.note(lag, now);
    }

    pub(crate) fn publish(&mut self, ledger: &Ledger, status: Status) {
        let (size, in_flight) = (
            u32::try_from(status.window).unwrap_or(u32::MAX),
            status.in_flight,
        );
        let is_down = status.restriction.is_some_and(Restriction::is_outage);
        let is_lag_known = status.is_lag_complete || self.lag.latest.messages > 0;
        self.gauges.set_lag(is_lag_known.then_some(self.lag.latest));
        if !status.is_lag_complete && self.lag.latest.age.is_zero() {
            self.gauges.lag_seconds.set(UNKNOWN);
        }
        if let Some(queue) = &status.queue {
            self.queue_gauges
                .get_or_insert_with(|| QueueGauges::new(&self.name))
                .set(queue);
        }
        self.gauges.window.set(size);
        self.gauges.breaker.set(u8::from(is_down));
        self.gauges.recovery_rate.set(match status.restriction {
            Some(Restriction::Recovering { rate, .. }) => rate,
            _ => 0.0,
        });
        self.gauges
            .paused_by_failure
            .set(u8::from(ledger.is_paused_by_failure()));
        if is_down != self.was_down {
            self.was_down = is_down;
            if is_down {
                tracing::warn!(subscription = %self.name, cause = self.last_cause(), "the endpoint is down: messages wait");
            } else {
                tracing::info!(subscription = %self.name, "the endpoint no longer counts as down");
            }
        }
        let caught_up_in = if is_down || !status.is_lag_complete {
            None
        } else {
            self.lag.caught_up_in(status.retrying as u64)
        };
        let state = SubscriptionState {
            node: self.node,
            phase: status.phase,
            detail: status.detail,
            reported_at: (self.clock)(),
            lag_messages: self.lag.latest.messages,
            lag: self.lag.latest.age,
            caught_up_in,
            waiting_for_retry: status.retrying as u64,
            in_flight: u32::try_from(in_flight).unwrap_or(u32::MAX),
            window: size,
            delivered: self.delivered,
            refused: self.refused,
            dead_lettered: self.dead_lettered,
            last_attempts: self.last_attempts.iter().cloned().collect(),
            redrive: ledger.redriven(),
            held_dead_letters: ledger.held_count(),
            answers: self.results.iter().cloned().collect(),
            saved_before: status.saved_before,
            redriven: ledger
                .redriven_letters()
                .take(REDRIVEN_RANGES_MAX)
                .collect(),
        };
        let outcomes = ledger.handled.outcomes();
        let state = v1::SubscriptionState {
            lag_incomplete: !status.is_lag_complete,
            queue: status.queue,
            totals: Some(v1::MessageTotals {
                delivered: ledger.totals.delivered,
                filtered: ledger.totals.filtered,
                undecided: ledger.totals.undecided,
                dead_lettered: ledger.totals.dead_lettered,
            }),
            filter_failure: status.filter_failure.map(|failure| v1::FilterFailure {
                partition: failure.partition,
                offset: failure.offset,
                redriven: failure.is_redriven,
                at_ms: failure.at_ms,
                error: failure.error,
            }),
            undecoded_keys: self.selection.undecoded_key_count(),
            schema_ids: status.recent_schemas.iter().map(|id| id.get()).collect(),
            ..subscription_report(&state, &outcomes)
        };
        self.ownership.report(state.to_bytes());
    }
}
