//! Determines the phase of a delivery, and explains it to operators.

mod queue;

use std::time::Duration;

use flotilla_client::admin::SubscriptionPhase;
use flotilla_client::{DeliveryOrder, Timestamp};
use tokio::time::Instant;

use super::Delivery;
use crate::endpoint::rfc_3339;
use crate::leases::Leases;
use crate::progress::FilterFailure;
use crate::report::Status;
use crate::throttle::Restriction;

/// Younger transactions are not worth a remark.
const TRANSACTION_AGE_USUAL: Duration = Duration::from_secs(3);
const WAITS_FOR_RATE: &str = "messages wait because of max_per_second";

impl Delivery {
    pub(super) fn publish_state(&mut self) {
        let restriction = self.restriction();
        let (phase, mut detail) = self.phase(restriction);
        let mut queue = self.queue_counts();
        if let Some(queue) = &mut queue
            && let Some((problem, explanation)) = self.check_queue(queue)
            && matches!(
                phase,
                SubscriptionPhase::Starting | SubscriptionPhase::Delivering
            )
        {
            queue.set_problem(problem);
            detail = explanation;
        }
        let filter_failure = self.filter_failure().cloned();
        if let Some(failure) = &filter_failure
            && phase == SubscriptionPhase::Delivering
            && detail.is_empty()
        {
            let at = rfc_3339(Timestamp::from_millis(failure.at_ms));
            detail = format!("the filter fails for some messages, most recently at {at}");
        }
        let ledger = self.backlog.ledger();
        let status = Status {
            phase,
            detail,
            restriction,
            window: self.window_size(),
            in_flight: self.attempts.in_flight() + self.leases.as_ref().map_or(0, Leases::count),
            retrying: self.backlog.retrying_count(),
            saved_before: self.saved_before(),
            is_lag_complete: self.lag.is_complete(),
            queue,
            filter_failure,
            recent_schemas: self.context.decider.recent_schemas(),
        };
        self.report.publish(ledger, status);
    }

    fn filter_failure(&self) -> Option<&FilterFailure> {
        let filter = self.settings.rules().filter.as_deref()?;
        let failure = self.backlog.ledger().filter_failure.as_ref()?;
        failure.is_of(filter).then_some(failure)
    }

    pub(super) fn restriction(&self) -> Option<Restriction> {
        let (config, now) = (self.settings.config(), self.context.now());
        self.throttle.restriction(config, now)
    }

    /// The most serious condition comes first.
    fn phase(&self, restriction: Option<Restriction>) -> (SubscriptionPhase, String) {
        let (ledger, name) = (self.backlog.ledger(), self.context.subscription.as_str());
        if let Some(problem) = self.report.problem() {
            return (SubscriptionPhase::Failing, problem.to_owned());
        }
        if self.is_paused() {
            let reason = ledger.pause_detail(name).unwrap_or_default();
            return (SubscriptionPhase::Paused, reason);
        }
        let (cause, ordering) = (self.report.last_cause(), self.settings.config().ordering);
        if let Some(outage) = restriction.filter(|restriction| restriction.is_outage()) {
            let cause = cause.map(|cause| format!(". Last failure: {cause}"));
            let detail = explain(outage, name, ordering) + &cause.unwrap_or_default();
            return (SubscriptionPhase::BreakerOpen, detail);
        }
        let failure = (self.dead_letters.failure())
            .or_else(|| self.report.failure())
            .or_else(|| self.batches.failure())
            .or_else(|| self.address.failure());
        if let Some(failure) = failure {
            return (SubscriptionPhase::Failing, failure.to_owned());
        }
        let checks_address = self.leases.is_none() && self.address.is_pending();
        // Otherwise the lag of 0 would say that nothing is left to do.
        if checks_address || !self.report.knows_lag() {
            return (SubscriptionPhase::Starting, String::new());
        }
        if let Some(outage) = self.lag.outage() {
            return (SubscriptionPhase::Delivering, outage);
        }
        let blocked = self.report.blocked();
        if let Some(blocked) = blocked.filter(|blocked| blocked.age >= TRANSACTION_AGE_USUAL) {
            let detail = format!(
                "{} messages wait for an open transaction, which begins at offset {} of partition {}: its producer or an \
                 administrator can end it",
                blocked.messages, blocked.offset, blocked.partition
            );
            return (SubscriptionPhase::Delivering, detail);
        }
        if let Some(detail) = self.reading.order_detail(ledger) {
            return (SubscriptionPhase::Delivering, detail);
        }
        if let Some(leases) = &self.leases {
            return (SubscriptionPhase::Delivering, self.queue_detail(leases));
        }
        let detail = match (restriction, cause) {
            (Some(recovery), _) => explain(recovery, name, ordering),
            (None, Some(cause)) if ledger.open_count() > 0 => {
                format!("the last attempt has failed: {cause}")
            }
            (None, _) if self.waits_for_rate() => WAITS_FOR_RATE.to_owned(),
            (None, _) => String::new(),
        };
        (SubscriptionPhase::Delivering, detail)
    }

    fn waits_for_rate(&self) -> bool {
        let now_ms = self.context.now().as_millis();
        self.settings.config().max_per_second.is_some()
            && self.attempts.next_start() > Instant::now()
            && self.backlog.queue().ready_count(now_ms, 1) > 0
    }
}

fn explain(restriction: Restriction, name: &str, ordering: DeliveryOrder) -> String {
    match restriction {
        Restriction::Quiet { until } => format!(
            "the endpoint has asked for no requests until {}: messages wait and keep their attempts",
            rfc_3339(until)
        ),
        Restriction::Unavailable => {
            "the endpoint is down or overloaded: messages wait and keep their attempts".to_owned()
        }
        Restriction::Refusing { since } => {
            let exception = match ordering {
                DeliveryOrder::None => "",
                DeliveryOrder::Key | DeliveryOrder::Partition => {
                    " After 15 minutes, messages that hold up others use up their attempts slowly."
                }
            };
            format!(
                "the endpoint counts as down, because it has refused every message since {}: messages wait and keep their \
                 attempts until it accepts one.{exception} If the messages are the cause, set outage_after=off",
                rfc_3339(since)
            )
        }
        Restriction::Recovering { rate, until } => format!(
            "after an outage, delivery is limited to {rate:.0} requests per second, until {} at the latest. To choose \
             another rate: flotilla subscription alter {name} --max-per-second RATE",
            rfc_3339(until)
        ),
    }
}
