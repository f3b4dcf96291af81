//! Connects the filtering and the decoding of messages with the other parts.

use std::sync::Arc;

use flotilla_client::{ConsumerRecord, Decoding, FilterErrorPolicy};
use flotilla_filter::Evaluation;
use flotilla_selection::Decision;

use super::Delivery;
use crate::backlog::Message;
use crate::decoding::Batch;
use crate::filtering::{Check, Filtered};
use crate::progress::{Ending, FilterFailure, MessagePlace};
use crate::reading::READ_AHEAD_BYTES_MAX;

/// A message that waits for a schema is tried again after the first of these delays, and a millisecond more for each other one
/// that waits, up to the second.
const HOLD_MS_MIN: usize = 1_000;
const HOLD_MS_MAX: usize = 30_000;

impl Delivery {
    /// Returns whether an attempt can start now. A message that is filtered in the background is due again afterwards.
    pub(super) fn apply_rules(&mut self, place: MessagePlace, message: &Message) -> bool {
        let rules = self.settings.rules();
        if rules.decodes(&message.record) {
            return self.apply_decoding(place, message);
        }
        let Some(filter) = &rules.filter else {
            return true;
        };
        match self
            .filtering
            .check(filter, place, message, &mut self.backlog)
        {
            Check::Evaluated(Evaluation::True) => {
                self.throttle.recovery_mut().note_filtered(true);
                return true;
            }
            Check::SelectedEarlier => return true,
            Check::Evaluated(Evaluation::False) => self.on_unselected(place),
            Check::Evaluated(Evaluation::Undecided(error)) => {
                self.on_undecided(place, message, error);
            }
            Check::Pending => {}
        }
        false
    }

    pub(super) fn on_filtered(&mut self, filtered: Filtered) {
        if self.backlog.end(filtered.operation) {
            self.apply_decision(
                filtered.operation.place(),
                filtered.message,
                filtered.decision,
            );
        }
    }

    /// Returns whether an attempt can start now. Otherwise the message is decoded, and is due again afterwards.
    fn apply_decoding(&mut self, place: MessagePlace, message: &Message) -> bool {
        if self.backlog.take_selected(place) {
            return true;
        }
        let operation = self.backlog.begin(place);
        self.batches.add(operation, message.clone());
        false
    }

    pub(super) fn start_decoding(&mut self) {
        // Every message of a batch can become a dead letter.
        if !self.dead_letters.is_behind() {
            self.batches.start(self.settings.rules());
        }
    }

    /// Every message can become a dead letter without an attempt, so the window does not limit their number.
    pub(super) fn has_too_many_letters(&self) -> bool {
        self.settings.rules().on_filter_error != FilterErrorPolicy::Skip
            && self.dead_letters.is_behind()
    }

    /// Whether the attempts have to make room first. JSON can be much larger than the records that were read ahead.
    pub(super) fn has_too_much_json(&self) -> bool {
        self.settings.rules().decoding == Decoding::Body
            && self.attempts.in_flight() > 0
            && self.backlog.cached_bytes() > 2 * READ_AHEAD_BYTES_MAX
    }

    pub(super) fn on_decoded(&mut self, batch: Batch) {
        let mut decisions = match batch.decisions {
            Ok(decisions) if batch.rules == *self.settings.rules() => decisions,
            Ok(_) => Vec::new(),
            Err(error) => {
                for (operation, _) in batch.messages {
                    if self.backlog.end(operation) {
                        self.hold(
                            operation.place(),
                            format!("messages cannot be decoded: {error}"),
                        );
                    }
                }
                return;
            }
        }
        .into_iter();
        let mut undecodable = 0;
        for (operation, message) in batch.messages {
            let decision = decisions.next();
            if !self.backlog.end(operation) {
                continue;
            }
            let place = operation.place();
            undecodable += usize::from(matches!(decision, Some(Decision::Undecodable(_))));
            match decision {
                Some(decision) => self.apply_decision(place, message, decision),
                None => self.resume(place),
            }
        }
        if undecodable > 0 {
            self.report.note_undecodable(undecodable);
        }
    }

    fn apply_decision(&mut self, place: MessagePlace, message: Message, decision: Decision) {
        self.batches.release(place);
        match decision {
            Decision::Selected {
                decoded,
                has_undecoded_key,
            } => {
                let open = self.backlog.ledger().open(place);
                if has_undecoded_key && open.is_some_and(|open| !open.is_attempted()) {
                    self.report.selection.note_undecoded_key();
                }
                self.on_selected(place, message, decoded.map(Arc::from));
            }
            Decision::Unselected => self.on_unselected(place),
            Decision::Undecided(error) => self.on_undecided(place, &message, error),
            Decision::OverBudget(error) => {
                self.report.note_over_budget(place, error);
                let reason = format!("{error}: simplify the filter, then redrive the message");
                self.write_unattempted_letter(place, &message, reason);
            }
            Decision::Undecodable(error) => {
                self.write_unattempted_letter(place, &message, error.to_string());
            }
            Decision::Held(error) => {
                let remedy = if error.is_denied() {
                    ". Allow the owner of the subscription to describe the subject of this schema"
                } else {
                    ""
                };
                self.hold(
                    place,
                    format!("messages wait for their schema: {error}{remedy}"),
                );
            }
        }
    }

    fn on_selected(
        &mut self,
        place: MessagePlace,
        message: Message,
        decoded: Option<Arc<ConsumerRecord>>,
    ) {
        if self.settings.rules().filter.is_some() {
            self.throttle.recovery_mut().note_filtered(true);
        }
        self.backlog.replace(place, Message { decoded, ..message });
        self.backlog.note_selected(place);
        self.resume(place);
    }

    fn on_unselected(&mut self, place: MessagePlace) {
        self.throttle.recovery_mut().note_filtered(false);
        self.report.selection.note_filtered();
        self.finish_as(place, Ending::Filtered);
    }

    fn on_undecided(&mut self, place: MessagePlace, message: &Message, error: String) {
        let rules = self.settings.rules();
        let Some(filter) = &rules.filter else {
            // The filter was removed during the evaluation.
            return self.resume(place);
        };
        let policy = rules.on_filter_error;
        let reason = format!("the filter has failed: {error}");
        let failure = FilterFailure::new(filter, place, error, self.context.now());
        self.backlog.progress_mut().note_filter_failure(failure);
        self.throttle.recovery_mut().note_filtered(false);
        self.report.selection.note_undecided(policy);
        if policy == FilterErrorPolicy::Skip {
            self.finish_as(place, Ending::Undecided);
        } else {
            self.write_unattempted_letter(place, message, reason);
        }
    }

    /// The message keeps its attempts, and its place in its group.
    fn hold(&mut self, place: MessagePlace, cause: String) {
        let delay_ms = (HOLD_MS_MIN + self.batches.held_count()).min(HOLD_MS_MAX);
        let due_ms = self.context.now().as_millis() + delay_ms as i64;
        self.batches.hold(place, cause);
        self.reading.requeue(place, due_ms, &mut self.backlog);
        self.backlog.evict_if_full(place);
    }
}
