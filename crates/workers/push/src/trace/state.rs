//! Determines the delivery state of a message.

use flotilla_client::Timestamp;
use flotilla_client::admin::{DeliveryState, MessagePosition, SubscriptionDescription};
use flotilla_selection::Rules;
use tokio::sync::oneshot;

use crate::backlog::Backlog;
use crate::progress::{Ledger, MessagePlace, Origin, Source};
use crate::settings::Settings;

/// Asks the delivery for the state of a message.
pub(crate) struct StateQuestion {
    pub(super) message: MessagePosition,
    /// The latest dead letter of the message.
    pub(super) letter: Option<MessagePlace>,
    pub(super) sender: oneshot::Sender<(DeliveryState, Rules)>,
}

impl StateQuestion {
    pub(crate) fn reply(self, settings: &Settings, backlog: &Backlog) {
        let state = match self.letter {
            Some(letter) => state_at(letter, backlog),
            None => state_of(&self.message, settings.subscription(), backlog),
        };
        // Fails if the caller no longer waits for the reply.
        let _ = self.sender.send((state, settings.rules().clone()));
    }
}

fn state_of(
    message: &MessagePosition,
    subscription: &SubscriptionDescription,
    backlog: &Backlog,
) -> DeliveryState {
    let (partition, offset) = (message.source.partition, message.offset);
    let source = Source {
        origin: Origin::Topic,
        partition,
    };
    let state = state_at(MessagePlace { source, offset }, backlog);
    let start = subscription.start_offsets.get(&partition);
    let is_older = start.is_some_and(|start| offset < *start);
    if subscription.topic != message.source.topic || (is_older && state == DeliveryState::Finished)
    {
        return DeliveryState::NotSubscribed;
    }
    state
}

fn state_at(place: MessagePlace, backlog: &Backlog) -> DeliveryState {
    let ledger = backlog.ledger();
    match ledger.open(place) {
        Some(_) if backlog.is_busy(place) => DeliveryState::InFlight,
        Some(open) if open.is_attempted() => DeliveryState::WaitingForRetry {
            next_attempt_at: Timestamp::from_millis(open.due_ms),
        },
        Some(_) => DeliveryState::Waiting,
        None if ledger.is_finished(place) => DeliveryState::Finished,
        None if place.source.origin == Origin::DeadLetters => state_of_letter(place, ledger),
        None => DeliveryState::Waiting,
    }
}

/// The state of a dead letter that is neither finished nor being delivered.
fn state_of_letter(place: MessagePlace, ledger: &Ledger) -> DeliveryState {
    let MessagePlace { source, offset } = place;
    let selected = ledger.redriven_offsets(source.partition);
    let is_selected = selected.is_some_and(|offsets| offsets.contains(offset));
    if is_selected && offset >= ledger.next(source) {
        DeliveryState::Waiting
    } else {
        DeliveryState::DeadLettered
    }
}
