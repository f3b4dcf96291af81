//! Applies changes from outside: of the configuration and the topics, and by requests of operators.

use std::ops::ControlFlow;

use flotilla_client::{ClientError, TopicId};
use tokio::time::Instant;

use super::{AddressCheck, Delivery, Exit};
use crate::progress::{Origin, Waiting};
use crate::requests::{Listed, Prepared, QueryResult};
use crate::settings::Update;
use crate::topic::{Measured, Survey};
use crate::{expiry, pausing, retries};

/// A change of any other key may have repaired the endpoint.
const KEYS_WITHOUT_REPAIR: [&str; 9] = [
    "filter",
    "max_attempts",
    "max_in_flight",
    "max_per_second",
    "max_redrives",
    "on_filter_error",
    "ordering",
    "pause_after_ms",
    "share_group",
];

impl Delivery {
    pub(super) fn on_tick(&mut self) {
        // Secret files may have changed.
        self.load_settings();
        self.settle_pause();
        self.check_address();
        self.save_throttle();
        if let Some(leases) = &mut self.leases {
            leases.tidy(&self.backlog);
            self.reading.top_up(self.backlog.ledger());
        }
        self.batches.tidy(self.backlog.ledger());
        self.reading.finish_redrive(&mut self.backlog);
        self.advance_requests();
        self.advance_queries();
        self.reading.read_keys(self.backlog.ledger(), &self.lag);
        self.reading.read_all(&mut self.backlog);
        if self.surveyor.is_idle() {
            self.surveyor.start(self.backlog.ledger());
        }
        if self.surveyor.latest().is_some() {
            self.lag.start(self.backlog.ledger());
        }
        if let Some(failure) = self.backlog.progress().failure() {
            self.report.note_failure(failure.to_owned());
        }
        self.publish_state();
    }

    pub(super) fn on_configured(&mut self) -> ControlFlow<Exit> {
        let (version, before) = (
            self.settings.subscription().version,
            self.settings.entries(),
        );
        match self.settings.update() {
            Update::Applied => {}
            Update::Recreated => return ControlFlow::Break(Exit::Recreated),
            // The next delivery reads with the identity of the new owner.
            Update::OtherOwner => return ControlFlow::Break(Exit::Stopped),
            Update::OtherMode => return ControlFlow::Break(Exit::Stopped),
            // The next delivery stores which messages keep their ids.
            Update::Upgraded => return ControlFlow::Break(Exit::Stopped),
        }
        let config = &self.settings.subscription().config;
        self.throttle.set_max(config.max_in_flight);
        self.settle_pause();
        self.load_settings();
        let entries = self.settings.entries();
        // A pause and its end can arrive as one update.
        let is_changed_back = self.settings.subscription().version != version && entries == before;
        let mut changed = entries.iter().filter(|entry| !before.contains(entry));
        if is_changed_back || changed.any(|(key, _)| !KEYS_WITHOUT_REPAIR.contains(key)) {
            self.on_corrected();
        }
        self.save_throttle();
        self.advance_requests();
        self.advance_queries();
        ControlFlow::Continue(())
    }

    /// The endpoint may work now, so nothing waits for it any longer.
    pub(super) fn on_corrected(&mut self) {
        let (outage_after, now) = (self.settings.delivery().outage_after, self.context.now());
        self.throttle.on_corrected(outage_after, now);
        self.attempts.on_corrected();
        self.address = AddressCheck::default();
        self.check_address();
        // The workers of a queue have chosen their delays, and no change of the queue repairs them.
        if self.leases.is_none() {
            retries::expedite(Waiting::All, now, &mut self.backlog, &self.reading);
        }
    }

    pub(super) fn save_throttle(&mut self) {
        let (version, now) = (self.settings.subscription().version, self.context.now());
        self.throttle
            .save(version, self.backlog.progress_mut(), now);
    }

    pub(super) fn load_settings(&mut self) {
        let has_new_rules = self.settings.load(&mut self.report);
        if has_new_rules {
            self.backlog.clear_selected();
            self.batches.release_all();
            self.throttle.recovery_mut().forget_filtered();
        }
        self.reading.set_reports_expired(self.saves_expiring());
        let additions = self.settings.partitions_added_at();
        let is_other_order = self.reading.configure(self.settings.config(), additions);
        if is_other_order && self.surveyor.latest().is_some() {
            self.reading.rebuild_queue(&mut self.backlog, &self.lag);
        }
    }

    pub(super) fn on_saved(&mut self) {
        let was_redriving = self.backlog.ledger().redrive.is_some();
        self.reading.finish_redrive(&mut self.backlog);
        self.advance_requests();
        if was_redriving && self.backlog.ledger().redrive.is_none() {
            self.publish_state();
        }
    }

    pub(super) fn on_request(&mut self, prepared: Result<Prepared, ClientError>) {
        match prepared {
            Ok(Prepared::Rewind(rewind)) => {
                let rewound = self.reading.rewind(&rewind, &mut self.backlog);
                tracing::info!(subscription = %self.context.subscription, rewound.repeated, rewound.skipped, "rewound");
                self.expiry.reset();
                if self.reading.has_moved_keys() {
                    self.reading.rebuild_queue(&mut self.backlog, &self.lag);
                }
            }
            // It is prepared again later, because it would end the attempts of the current one.
            Ok(Prepared::Redrive(_)) if self.backlog.has_exclusive_letters() => {}
            Ok(Prepared::Redrive(redrive)) => {
                self.reading.start_redrive(redrive, &mut self.backlog);
            }
            Err(error) => {
                self.report
                    .note_failure(format!("cannot carry out a request: {error}"));
            }
        }
        self.reading.read_all(&mut self.backlog);
        self.publish_state();
    }

    pub(super) fn on_query(&mut self, result: QueryResult) {
        if self.queries.on_result(result, &mut self.report) {
            self.publish_state();
            self.advance_queries();
        }
    }

    /// Applies changes of the topics. The first call also queues the open messages of the previous owner.
    pub(super) fn on_surveyed(&mut self, surveyed: Result<Survey, ClientError>) {
        let survey = match surveyed {
            Ok(survey) => survey,
            Err(error) => return self.report.note_unreadable(&self.context.topic, &error),
        };
        if self.backlog.progress().failure().is_none() {
            self.report.clear_failure();
        }
        let mut is_recreated = self.follow(Origin::Topic, survey.topic, &survey);
        if let Some(dead_letters) = &survey.dead_letters {
            is_recreated |= self.follow(Origin::DeadLetters, dead_letters.topic, &survey);
            // A later redrive can have found a new topic since the survey.
            if self.backlog.ledger().topics.get(&Origin::DeadLetters) == Some(&dead_letters.topic) {
                self.reading.drop_deleted(
                    Origin::DeadLetters,
                    &dead_letters.starts,
                    &mut self.backlog,
                    &self.report,
                );
            }
            self.reading.finish_redrive(&mut self.backlog);
        }
        if self.surveyor.latest().is_none() || is_recreated {
            self.reading.rebuild_queue(&mut self.backlog, &self.lag);
        }
        self.reading.note_survey(&survey);
        if let Some(leases) = &mut self.leases {
            leases.on_surveyed(&self.context);
        }
        self.surveyor.keep(survey);
        self.reading.read_all(&mut self.backlog);
        if !self.report.knows_lag() {
            self.lag.start(self.backlog.ledger());
        }
    }

    pub(super) fn on_measured(&mut self, measured: &Measured) {
        let now = Instant::now();
        let arrived = self.lag.note(measured);
        self.reading.note_whole(&measured.whole);
        self.expiry
            .look_for_deleted(measured, self.backlog.ledger());
        if let Some(survey) = self.surveyor.latest()
            && self.saves_expiring()
        {
            self.expiry
                .look_for_overdue(survey, measured, self.backlog.ledger());
            expiry::mark(survey, measured, &self.lag, self.backlog.progress_mut());
        }
        if measured.lag.messages == 0 && !self.backlog.ledger().has_open(Origin::Topic) {
            self.throttle.on_idle();
        }
        let recovery = self.throttle.recovery_mut();
        recovery.note_lag(measured.lag.messages, arrived, now);
        let mut lag = self.lag.whole_lag(measured, now);
        // The number of workers often follows the lag, and without them a redrive never ends.
        if self.leases.is_some()
            && let Some((finished, total)) = self.backlog.ledger().redriven()
        {
            lag.messages += total - finished;
        }
        let is_first = !self.report.knows_lag();
        self.report.note_lag(lag, now);
        self.read_expiring();
        if is_first {
            self.publish_state();
        }
    }

    /// Returns whether the topic was created again or restored.
    fn follow(&mut self, origin: Origin, topic: TopicId, survey: &Survey) -> bool {
        let start_offsets = &self.settings.subscription().start_offsets;
        let is_recreated = self.reading.follow(
            origin,
            topic,
            &survey.recoveries,
            start_offsets,
            &mut self.backlog,
        );
        if is_recreated {
            // Pending results belong to the earlier topic.
            self.expiry.reset();
            if origin == Origin::Topic {
                self.lag.forget_offsets();
            }
        }
        is_recreated
    }

    fn check_address(&mut self) {
        if self.report.problem().is_none() && self.leases.is_none() {
            self.address
                .start(self.settings.recipient(), &self.context.outbound);
        }
    }

    fn settle_pause(&mut self) {
        let (subscription, progress) = (self.settings.subscription(), self.backlog.progress_mut());
        pausing::settle(subscription, progress, &mut self.metadata);
    }

    fn advance_requests(&mut self) {
        let listed = Listed {
            subscription: self.settings.subscription(),
            details: self.settings.requests(),
        };
        if let Some(event) = self.requests.cancellation(listed, self.backlog.ledger()) {
            self.reading.replace_redrive(event, &mut self.backlog);
        }
        if self.surveyor.latest().is_some() {
            self.requests.start(listed, &self.backlog);
        }
        listed.remove_completed(self.backlog.progress(), &mut self.metadata);
    }

    fn advance_queries(&mut self) {
        let ledger = self.backlog.ledger();
        self.queries
            .advance(&self.settings, ledger, &self.report, &mut self.metadata);
    }
}
