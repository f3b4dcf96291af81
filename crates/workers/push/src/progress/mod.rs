//! The progress of a subscription: the ledger in memory, and the journal that stores its events for the next owner.

mod body;
mod catch_up;
mod endpoint_state;
mod failing;
mod filter_failure;
mod former_ids;
mod handed_lease;
mod handled;
mod ledger;
mod letters;
mod lost_messages;
mod open_message;
mod totals;

use std::collections::BTreeMap;

use flotilla_client::admin::SubscriptionDescription;
use flotilla_client::{Client, ClientError, ProducerOwner, TopicName};
use flotilla_worker::{Journal, JournalPlace};

pub(crate) use self::catch_up::CatchUp;
pub(crate) use self::endpoint_state::EndpointState;
pub(crate) use self::failing::{FailedAttempt, Failing};
pub(crate) use self::filter_failure::FilterFailure;
pub(crate) use self::former_ids::FormerIds;
pub(crate) use self::handed_lease::{Grant, HandedLease, LeaseState};
pub(crate) use self::handled::{Fate, Rewound};
pub(crate) use self::ledger::{
    Event, Ledger, MARKED_OFFSETS_MAX, MARKS_MAX, MessagePlace, Origin, Redrive, Source,
    SourceProgress,
};
pub(crate) use self::letters::{Letters, Ranges, Selection, Selections};
pub(crate) use self::open_message::{FailedLease, OpenMessage, Waiting};
pub(crate) use self::totals::Ending;

/// Adds each event that changes the ledger to the journal.
pub(crate) struct Progress {
    ledger: Ledger,
    journal: Journal<Ledger>,
    /// The journal's number of the event that has completed the latest request.
    completed: u64,
}

impl Progress {
    /// Fences earlier owners and restores their progress.
    pub(crate) async fn take_over(
        client: Client,
        place: JournalPlace,
        owner: ProducerOwner,
        subscription: &SubscriptionDescription,
    ) -> Result<Self, ClientError> {
        let (mut journal, mut ledger) = Journal::take_over(client.clone(), place, owner).await?;
        if let Some(missed) = journal.missed_recoveries().await? {
            lost_messages::forget(&client, subscription, missed.known, &mut ledger).await?;
        }
        Ok(Self {
            ledger,
            journal,
            completed: 0,
        })
    }

    /// Stores which messages keep their former ids, unless that is stored already. All nodes must be upgraded.
    pub(crate) async fn begin_unique_ids(
        &mut self,
        client: &Client,
        topic: &TopicName,
    ) -> Result<(), ClientError> {
        if self.ledger.former_ids.is_some() {
            return Ok(());
        }
        let Some(&followed) = self.ledger.topics.get(&Origin::Topic) else {
            // Nothing was delivered yet. A successor that finds any later event also finds this one.
            self.change(Event::FormerIds(FormerIds::default()));
            return Ok(());
        };
        let sources = self.ledger.sources.iter();
        let sources = sources.filter(|(source, _)| source.origin == Origin::Topic);
        let read = sources
            .map(|(source, progress)| (source.partition, progress.next))
            .collect();
        let former = FormerIds::until_now(client, topic, followed, read).await?;
        self.change(Event::FormerIds(former));
        // Without the event, a successor would give a former id to a message that was sent with a suffix.
        while !self.is_saved() {
            self.save().await?;
        }
        Ok(())
    }

    pub(crate) fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Applies an event to the ledger and adds it to the journal.
    pub(crate) fn change(&mut self, event: Event) {
        let completes = matches!(
            event,
            Event::Rewind { .. }
                | Event::StartRedrive(_)
                | Event::EndRedrive
                | Event::CancelRedrives { .. }
        );
        self.ledger.apply(&event);
        let number = self.journal.note(event);
        if completes {
            self.completed = number;
        }
    }

    /// Replaces all saved leases.
    pub(crate) fn replace_leases(&mut self, leases: BTreeMap<MessagePlace, HandedLease>) {
        if leases != self.ledger.leases {
            self.change(Event::Leases(leases));
        }
    }

    /// Records that the next message was read. This is no event, because a successor reads the message again.
    pub(crate) fn note_read(&mut self, place: MessagePlace) {
        self.ledger.read(place);
    }

    pub(crate) fn note_filter_failure(&mut self, failure: FilterFailure) {
        match &mut self.ledger.filter_failure {
            Some(latest) if failure.repeats(latest) => *latest = failure,
            _ => self.change(Event::FilterFailed(Box::new(failure))),
        }
    }

    /// Returns when an append has completed. An error means that another node has taken over. Cancel safe.
    pub(crate) async fn save(&mut self) -> Result<(), ClientError> {
        if flotilla_types::Defect::ConfirmUnsaved.is_planted() {
            // Without a delay, a kill seldom falls between a confirmation and its append.
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        self.journal.save(&self.ledger).await
    }

    pub(crate) fn is_saved(&self) -> bool {
        self.journal.is_saved()
    }

    /// Number of the latest event.
    pub(crate) fn noted(&self) -> u64 {
        self.journal.noted()
    }

    /// All events up to this number are saved.
    pub(crate) fn saved(&self) -> u64 {
        self.journal.saved()
    }

    pub(crate) fn unsaved_count(&self) -> u64 {
        self.journal.unsaved_count()
    }

    /// Whether the completion of the latest request is saved.
    pub(crate) fn is_request_saved(&self) -> bool {
        self.journal.saved() >= self.completed
    }

    /// Whether the limit of unsaved events is reached.
    pub(crate) fn is_behind(&self) -> bool {
        self.journal.is_behind()
    }

    /// Why the latest append failed.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.journal.failure()
    }
}
