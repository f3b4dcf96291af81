//! Handles the requests of operators, which are listed in the metadata of the subscription.
//!
//! [`Requests`] handles rewinds in their order, and redrives in theirs. A redrive starts when the previous one has attempted all
//! its messages, and takes over those that wait for a retry. [`Queries`] handles the requests that do not change the progress.

mod prepare;
mod queries;

use std::sync::Arc;

use flotilla_client::ClientError;
use flotilla_client::admin::{RequestDetails, SubscriptionDescription, SubscriptionRequest};
use flotilla_worker::Tasks;

use self::prepare::{Redriven, Target, Topics};
pub(crate) use self::queries::{Queries, QueryResult};
use crate::backlog::Backlog;
use crate::context::Context;
use crate::metadata_changes::MetadataChanges;
use crate::progress::{Event, Ledger, Progress, Redrive};
use crate::reading::Rewind;

pub(crate) struct Requests {
    context: Arc<Context>,
    rewinds: Tasks<Result<Rewind, ClientError>>,
    redrives: Tasks<Result<Redrive, ClientError>>,
}

/// A request whose messages are known.
pub(crate) enum Prepared {
    Rewind(Rewind),
    Redrive(Redrive),
}

/// The requests in the metadata.
#[derive(Clone, Copy)]
pub(crate) struct Listed<'a> {
    pub(crate) subscription: &'a SubscriptionDescription,
    pub(crate) details: &'a RequestDetails,
}

impl Requests {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            rewinds: Tasks::new(),
            redrives: Tasks::new(),
        }
    }

    /// The event for a new cancellation. It must be applied before the next [`start`](Self::start).
    pub(crate) fn cancellation(&mut self, listed: Listed<'_>, ledger: &Ledger) -> Option<Event> {
        let last = ledger.handled.last_redrive;
        let number = *listed.details.cancellations.last()?;
        if number <= last {
            return None;
        }
        self.redrives = Tasks::new();
        let queued = listed.subscription.requests.range(last + 1..number);
        let queued = queued
            .filter(|(_, request)| matches!(request, SubscriptionRequest::Redrive(_)))
            .map(|(number, _)| *number)
            .collect();
        Some(Event::CancelRedrives { number, queued })
    }

    /// Starts to prepare the next rewind and the next redrive.
    pub(crate) fn start(&mut self, listed: Listed<'_>, backlog: &Backlog) {
        let ledger = backlog.ledger();
        let (requests, handled) = (&listed.subscription.requests, &ledger.handled);
        let mut later = requests.range(handled.last_rewind + 1..);
        let rewind = later.find_map(|(&number, request)| match request {
            SubscriptionRequest::RewindToTime(at) => Some((number, Target::Time(*at))),
            SubscriptionRequest::RewindToOffsets(offsets) => {
                Some((number, Target::Offsets(offsets.clone())))
            }
            _ => None,
        });
        if let Some((number, target)) = rewind.filter(|_| self.rewinds.is_empty()) {
            let topics = Topics::of(&self.context);
            let skips = listed.details.skips.contains(&number);
            self.rewinds
                .spawn(async move { prepare::rewind(&topics, number, target, skips).await });
        }
        let mut later = requests.range(handled.last_redrive + 1..);
        let redrive = later.find_map(|(&number, request)| match request {
            SubscriptionRequest::Redrive(options) => Some((number, options)),
            _ => None,
        });
        if let Some((number, options)) = redrive
            && self.redrives.is_empty()
            && ledger.is_redrive_attempted(|place| backlog.queue().is_blocked(place))
            && !backlog.has_exclusive_letters()
        {
            let (topics, options) = (Topics::of(&self.context), options.clone());
            let redriven = Redriven::of(ledger);
            self.redrives
                .spawn(async move { prepare::redrive(&topics, number, options, redriven).await });
        }
    }

    /// The next request that is prepared, or `None` if none is being prepared. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Result<Prepared, ClientError>> {
        tokio::select! {
            Some(rewind) = self.rewinds.join_next() => Some(rewind.map(Prepared::Rewind)),
            Some(redrive) = self.redrives.join_next() => Some(redrive.map(Prepared::Redrive)),
            else => None,
        }
    }
}

impl Listed<'_> {
    /// Removes a request from the list whose completion is saved.
    pub(crate) fn remove_completed(self, progress: &Progress, metadata: &mut MetadataChanges) {
        let ledger = progress.ledger();
        let running = ledger.redrive.as_ref().map(|redrive| redrive.number);
        let is_redriven =
            |number: u64| number <= ledger.handled.last_redrive && running != Some(number);
        let requests = self.subscription.requests.iter();
        let completed = requests.filter(|(number, request)| match request {
            SubscriptionRequest::RewindToTime(_) | SubscriptionRequest::RewindToOffsets(_) => {
                **number <= ledger.handled.last_rewind
            }
            SubscriptionRequest::Redrive(_) => is_redriven(**number),
            SubscriptionRequest::RedriveDryRun(_) | SubscriptionRequest::Test => false,
        });
        let cancellations = self.details.cancellations.iter();
        let mut completed = completed
            .map(|(number, _)| number)
            .chain(cancellations.filter(|number| is_redriven(**number)));
        if let Some(number) = completed.next().filter(|_| progress.is_request_saved()) {
            metadata.remove_request(*number);
        }
    }
}
