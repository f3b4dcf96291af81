//! Sends requests to the leaders of groups, and late copies of them.

use std::collections::BTreeMap;

use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome, CoordinatorState};
use flotilla_types::RaftGroupId;
use rand::RngExt;

use crate::calls::{Request, Response};
use crate::clients::{ClientContext, Guess};
use crate::node::COORDINATOR;

pub(super) const ATTEMPTS: u32 = 6;
pub(super) const RETRY_DELAY_MS: u64 = 60;
/// One in this many requests is sent once more.
const COPY_ONE_IN: u32 = 4;
/// A late copy arrives during one of the next transactions of its producer. Milliseconds.
const COPY_DELAY_MS: u64 = 400;

pub(super) struct Caller {
    pub(super) field: ClientContext,
    guesses: BTreeMap<RaftGroupId, Guess>,
}

impl Caller {
    pub(super) const fn new(field: ClientContext) -> Self {
        Self {
            field,
            guesses: BTreeMap::new(),
        }
    }

    /// Repeats a request until the leader responds. `None` means that it may still take effect.
    pub(super) async fn call(
        &mut self,
        group: RaftGroupId,
        attempts: u32,
        request: impl Fn() -> Request,
    ) -> Option<Response> {
        let field = &mut self.field;
        let guess = self.guesses.entry(group);
        let guess = guess.or_insert_with(|| Guess::new(field));
        for _ in 0..attempts {
            let asking = field.ask(guess.0, request());
            match asking.await {
                Some(Response::Refused { leader, .. }) => guess.correct(field, leader),
                Some(Response::Unknown) | None => guess.correct(field, None),
                response => return response,
            }
            field.pause(RETRY_DELAY_MS).await;
        }
        None
    }

    /// Sends a request later, and ignores its response.
    pub(super) fn send_late(&mut self, group: RaftGroupId, request: Request) {
        let mut field = self.field.fork();
        let guess = self.guesses.get(&group);
        let node = guess.map_or_else(|| field.anyone(), |guess| guess.0);
        tokio::spawn(async move {
            field.pause(COPY_DELAY_MS).await;
            field.ask(node, request).await;
        });
    }

    /// As `call`, and sometimes with a late copy.
    pub(super) async fn call_with_copy(
        &mut self,
        group: RaftGroupId,
        attempts: u32,
        request: impl Fn() -> Request,
    ) -> Option<Response> {
        if self.field.rng.random_ratio(1, COPY_ONE_IN) {
            self.send_late(group, request());
        }
        self.call(group, attempts, request).await
    }

    pub(super) async fn coordinate(
        &mut self,
        command: CoordinatorCommand,
    ) -> Option<CoordinatorOutcome> {
        let request = || Request::Coordinate(command.clone());
        match self.call_with_copy(COORDINATOR, ATTEMPTS, request).await? {
            Response::Coordinated(outcome) => Some(*outcome),
            _ => None,
        }
    }

    /// The current state of the coordinator.
    pub(super) async fn look(&mut self) -> Option<Box<CoordinatorState>> {
        match self
            .call(COORDINATOR, ATTEMPTS, || Request::Coordination)
            .await?
        {
            Response::Coordination(state) => Some(state),
            _ => None,
        }
    }
}
