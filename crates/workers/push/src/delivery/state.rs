//! Tells in which state a message is.

use flotilla_client::Timestamp;
use flotilla_client::admin::{DeliveryState, MessagePosition};

use super::Delivery;
use crate::progress::ledger::{MessagePlace, Origin, Source};
use crate::trace::StateQuestion;

impl Delivery {
    pub(super) fn tell_state(&self, question: StateQuestion) {
        let state = match question.letter {
            Some(letter) => self.state_at(letter),
            None => self.state_of(&question.message),
        };
        // Fails if nobody waits for the answer any more.
        let _ = question.answer.send((state, self.filter.clone()));
    }

    fn state_of(&self, message: &MessagePosition) -> DeliveryState {
        let partition = message.source.partition;
        let source = Source {
            origin: Origin::Topic,
            partition,
        };
        let state = self.state_at(MessagePlace {
            source,
            offset: message.offset,
        });
        let start = self.subscription.start_offsets.get(&partition);
        let is_older = start.is_some_and(|start| message.offset < *start);
        if self.subscription.topic != message.source.topic
            || (is_older && state == DeliveryState::Finished)
        {
            return DeliveryState::NotSubscribed;
        }
        state
    }

    fn state_at(&self, place: MessagePlace) -> DeliveryState {
        match self.ledger.open(place) {
            Some(_) if self.busy.contains_key(&place) => DeliveryState::InFlight,
            Some(open) if open.first_attempt_ms > 0 => DeliveryState::WaitingForRetry {
                next_attempt_at: Timestamp::from_millis(open.due_ms),
            },
            Some(_) => DeliveryState::Waiting,
            None if place.source.origin == Origin::DeadLetters => self.state_of_letter(place),
            None if place.offset < self.ledger.next(place.source) => DeliveryState::Finished,
            None => DeliveryState::Waiting,
        }
    }

    /// The state of a dead letter that is not being delivered at the moment.
    fn state_of_letter(&self, place: MessagePlace) -> DeliveryState {
        let MessagePlace { source, offset } = place;
        let redrive = self.ledger.redrive.as_ref();
        let selected = redrive.and_then(|redrive| redrive.offsets(source.partition));
        let is_selected = selected.is_some_and(|offsets| offsets.contains(offset));
        if is_selected && offset >= self.ledger.next(source) {
            return DeliveryState::Waiting;
        }
        let letters = self.ledger.letters.get(&source.partition);
        let is_redriven = letters.is_some_and(|letters| {
            offset < letters.seen
                && !letters.left.contains(offset)
                && !letters.held.contains(offset)
        });
        if is_redriven {
            DeliveryState::Finished
        } else {
            DeliveryState::DeadLettered
        }
    }
}
