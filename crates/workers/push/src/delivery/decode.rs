//! Connects the decoding of messages with the other parts.

use std::sync::Arc;

use flotilla_client::{ConsumerRecord, Decoding};

use super::Delivery;
use crate::backlog::Message;
use crate::decoding::{Batch, Decision};
use crate::progress::MessagePlace;
use crate::reading::READ_AHEAD_BYTES_MAX;

/// A message that waits for a schema is tried again after the first of these delays, and a millisecond more for each other one
/// that waits, up to the second.
const HOLD_MS_MIN: usize = 1_000;
const HOLD_MS_MAX: usize = 30_000;

impl Delivery {
    /// Returns whether an attempt can start now. Otherwise the message is decoded, and is due again afterwards.
    pub(super) fn apply_decoding(&mut self, place: MessagePlace, message: &Message) -> bool {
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
            Decision::Selected { decoded } => {
                self.on_selected(place, message, decoded.map(Arc::from))
            }
            Decision::Unselected { .. } => self.note_filtered(place, false),
            Decision::OverBudget(error) => self.on_over_budget(place, &message, error),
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
            self.note_filtered(place, true);
        }
        self.backlog.replace(place, Message { decoded, ..message });
        self.backlog.note_selected(place);
        self.resume(place);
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
