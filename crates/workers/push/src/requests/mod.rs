//! Handles the requests of operators, which are listed in the metadata of the subscription.
//!
//! [`Requests`] handles rewinds and redrives, one at a time and in their order. [`Queries`] handles the requests that do
//! not change the progress.

mod prepare;
mod queries;

use std::sync::Arc;

use flotilla_client::ClientError;
use flotilla_client::admin::SubscriptionDescription;
use tokio::task::JoinSet;

use self::prepare::{Redriven, Topics, prepare};
pub(crate) use self::queries::{Queries, QueryResult};
use crate::context::Context;
use crate::metadata_changes::MetadataChanges;
use crate::progress::{Event, Progress};

pub(crate) struct Requests {
    context: Arc<Context>,
    preparing: JoinSet<Result<Event, ClientError>>,
}

impl Requests {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        let preparing = JoinSet::new();
        Self { context, preparing }
    }

    /// Starts the next request if the topic is known, and removes a completed one from the list.
    pub(crate) fn advance(
        &mut self,
        subscription: &SubscriptionDescription,
        is_topic_known: bool,
        progress: &Progress,
        metadata: &mut MetadataChanges,
    ) {
        let ledger = progress.ledger();
        let running = ledger.redrive.as_ref().map(|redrive| redrive.number);
        let is_idle = running.is_none() && self.preparing.is_empty() && is_topic_known;
        let requests = subscription.requests.iter();
        let mut completed = None;
        for (number, request) in requests.filter(|(_, request)| !request.only_asks()) {
            if *number > ledger.last_request {
                if is_idle {
                    let (topics, redriven) = (Topics::of(&self.context), Redriven::of(ledger));
                    self.preparing
                        .spawn(prepare(topics, *number, request.clone(), redriven));
                }
                break;
            }
            if running != Some(*number) && progress.is_request_saved() {
                completed = completed.or(Some(*number));
            }
        }
        if let Some(number) = completed {
            metadata.remove_request(number);
        }
    }

    /// The event for the next request, or `None` if none is being prepared. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Result<Event, ClientError>> {
        self.preparing.join_next().await?.ok()
    }
}
