//! The requests of a pipeline that wait for their outcomes.

use std::collections::VecDeque;

use futures::future::BoxFuture;

use crate::api::records::arrival::Arrival;
use crate::api::records::response::Outcome;

/// Only the oldest request is polled, so a pipeline has one timer, however many requests it has. `FuturesOrdered` would also
/// wake its own task for each new request.
#[derive(Default)]
pub(crate) struct InFlight {
    requests: VecDeque<(Arrival, BoxFuture<'static, Outcome>)>,
}

pub(crate) struct Finished {
    pub(crate) arrival: Arrival,
    pub(crate) outcome: Outcome,
}

impl InFlight {
    pub(crate) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(crate) fn push(&mut self, arrival: Arrival, outcome: BoxFuture<'static, Outcome>) {
        self.requests.push_back((arrival, outcome));
    }

    /// Waits for the outcome of the oldest request. `None` if there is none. Cancelling this loses nothing.
    pub(crate) async fn next_finished(&mut self) -> Option<Finished> {
        let (_, outcome) = self.requests.front_mut()?;
        let outcome = outcome.await;
        let (arrival, _) = self.requests.pop_front()?;
        Some(Finished { arrival, outcome })
    }
}
