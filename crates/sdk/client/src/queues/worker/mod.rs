//! A worker: receives as many messages as it has free slots, runs a handler for each, renews the leases, and settles.
//!
//! A few receives, and one call for each action, can be open at a time. Only one receive waits for messages.

mod calls;
mod handler;
mod options;
mod slots;

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_protocol::v1::settlement::Action;
use flotilla_types::ErrorCode;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use self::calls::{CALL_TIMEOUT, Calls, is_permanent};
use self::handler::{Handler, handle};
pub use self::handler::{HandlerError, QueueJob};
pub use self::options::WorkerOptions;
use self::slots::{Demand, Slots};
use super::{Queue, Received, Settlement, SettlementOutcome};
use crate::{ClientError, deadline};

/// After the grace period, settlements are repeated for this time.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

struct Worker<'a> {
    calls: &'a Calls<'a>,
    options: &'a WorkerOptions,
    handler: Handler,
    slots: Slots,
    handlers: FuturesUnordered<BoxFuture<'static, Settlement>>,
    open_calls: FuturesUnordered<BoxFuture<'a, Response>>,
    /// The actions that have an open call.
    settling: Vec<Action>,
    is_renewing: bool,
    /// The length of a lease, as of the latest response.
    lease: Duration,
    renew_at: Option<Instant>,
    stopped_at: Option<Instant>,
    /// Why the queue gives out no messages.
    detail: String,
    grace_ended: CancellationToken,
    error: Option<ClientError>,
}

/// The result of a call, with the settlements that it has carried.
enum Response {
    Received(Demand, Result<Received, ClientError>),
    Settled(
        Action,
        Vec<Settlement>,
        Result<v1::SettleResponse, ClientError>,
    ),
    Renewed(Vec<Settlement>, Result<v1::SettleResponse, ClientError>),
}

pub(super) async fn run(
    queue: &Queue,
    options: &WorkerOptions,
    stop: BoxFuture<'_, ()>,
    handler: Handler,
) -> Result<(), ClientError> {
    options.validate()?;
    let calls = Calls::new(queue, options.unique_name());
    let worker = Worker {
        calls: &calls,
        options,
        handler,
        slots: Slots::new(options.concurrency),
        handlers: FuturesUnordered::new(),
        open_calls: FuturesUnordered::new(),
        settling: Vec::new(),
        is_renewing: false,
        lease: Duration::ZERO,
        renew_at: None,
        stopped_at: None,
        detail: String::new(),
        grace_ended: CancellationToken::new(),
        error: None,
    };
    worker.run(stop).await
}

impl Worker<'_> {
    async fn run(mut self, mut stop: BoxFuture<'_, ()>) -> Result<(), ClientError> {
        while self.stopped_at.is_none() || !self.slots.is_empty() {
            if self.stopped_at.is_none() {
                self.start_handlers();
                self.send_receive();
            } else {
                self.slots.defer_unstarted();
            }
            self.send_settlements();
            let grace_ends_at = self
                .stopped_at
                .map(|at| deadline::after(at, self.options.grace));
            tokio::select! {
                biased;
                () = &mut stop, if self.stopped_at.is_none() => self.stopped_at = Some(Instant::now()),
                () = wait_until(grace_ends_at), if !self.grace_ended.is_cancelled() => self.grace_ended.cancel(),
                () = wait_until(self.renew_at), if !self.is_renewing => self.send_renewals(),
                Some(settlement) = self.handlers.next() => self.slots.finish(settlement),
                Some(response) = self.open_calls.next() => match response {
                    Response::Received(demand, result) => self.on_received(demand, result),
                    Response::Settled(action, settlements, result) => self.on_settled(action, settlements, result),
                    Response::Renewed(renewals, result) => self.on_renewed(&renewals, result),
                },
            }
        }
        self.error.map_or(Ok(()), Err)
    }

    fn start_handlers(&mut self) {
        for (message, lease_lost) in self.slots.take_startable() {
            let handler = Arc::clone(&self.handler);
            let handling = handle(
                handler,
                message,
                self.options.timeout,
                lease_lost,
                self.grace_ended.clone(),
            );
            self.handlers.push(Box::pin(handling));
        }
    }

    fn send_receive(&mut self) {
        if let Some(demand) = self.slots.take_demand() {
            let calls = self.calls;
            self.open_calls.push(Box::pin(async move {
                let result = calls.receive(demand.count(), &demand.acceptances).await;
                Response::Received(demand, result)
            }));
        }
    }

    fn send_settlements(&mut self) {
        while let Some((action, settlements)) = self.slots.take_settlements(&self.settling) {
            self.settling.push(action);
            let calls = self.calls;
            self.open_calls.push(Box::pin(async move {
                let result = calls.settle(&settlements, CALL_TIMEOUT).await;
                Response::Settled(action, settlements, result)
            }));
        }
    }

    fn send_renewals(&mut self) {
        self.renew_at = None;
        let renewals = self.slots.renewals();
        if renewals.is_empty() {
            return;
        }
        self.is_renewing = true;
        self.plan_renewal(self.lease);
        let calls = self.calls;
        // Leaves time to try another node before the leases expire.
        let timeout = CALL_TIMEOUT.min(self.lease / 4);
        self.open_calls.push(Box::pin(async move {
            let result = calls.settle(&renewals, timeout).await;
            Response::Renewed(renewals, result)
        }));
    }

    fn on_received(&mut self, demand: Demand, result: Result<Received, ClientError>) {
        let settlements = self.slots.end_demand(demand);
        match result {
            Ok(received) => {
                self.slots.on_settled(&settlements, &received.outcomes);
                if !received.detail.is_empty() && self.detail.is_empty() {
                    tracing::info!(reason = received.detail, "the queue gives out no messages");
                }
                self.detail = received.detail;
                if !received.messages.is_empty() {
                    self.plan_renewal(received.lease);
                }
                for message in received.messages {
                    self.slots.add(message);
                }
            }
            Err(error) => {
                self.slots.send_again(settlements);
                // They must not depend on a receive, which is refused while too many calls wait.
                self.send_settlements();
                if is_permanent(&error) {
                    self.fail(error);
                }
            }
        }
    }

    fn on_settled(
        &mut self,
        action: Action,
        settlements: Vec<Settlement>,
        result: Result<v1::SettleResponse, ClientError>,
    ) {
        self.settling.retain(|open| *open != action);
        let error = match result {
            Ok(response) => {
                return self.slots.on_settled(&settlements, &outcomes(&response));
            }
            Err(error) => error,
        };
        let stop_timeout = self.options.grace.saturating_add(SETTLE_TIMEOUT);
        let is_late = self
            .stopped_at
            .is_some_and(|at| at.elapsed() >= stop_timeout);
        let is_unsupported = matches!(
            error.code(),
            ErrorCode::InvalidArgument | ErrorCode::ConfigInvalid
        );
        if is_unsupported && action == Action::Defer {
            tracing::warn!(
                "jobs cannot be deferred until all nodes are upgraded: releasing them, which uses an attempt"
            );
            self.slots
                .send_again(settlements.into_iter().map(Settlement::into_release));
        } else if is_late || is_permanent(&error) {
            // The messages come again when their leases have expired.
            self.slots.on_settled(&settlements, &[]);
            self.fail(error);
        } else {
            self.slots.send_again(settlements);
        }
    }

    fn on_renewed(
        &mut self,
        renewals: &[Settlement],
        result: Result<v1::SettleResponse, ClientError>,
    ) {
        self.is_renewing = false;
        match result {
            Ok(response) => {
                self.slots.on_renewed(renewals, &outcomes(&response));
                self.plan_renewal(Duration::from_millis(response.lease_ms.into()));
            }
            Err(error) if is_permanent(&error) => self.fail(error),
            Err(_) => self.renew_at = Some(Instant::now()),
        }
    }

    /// Leases of this length start now.
    fn plan_renewal(&mut self, lease: Duration) {
        self.lease = lease;
        let at = Instant::now() + lease / 3;
        self.renew_at = Some(self.renew_at.map_or(at, |planned| planned.min(at)));
    }

    fn fail(&mut self, error: ClientError) {
        self.stopped_at.get_or_insert_with(Instant::now);
        self.error.get_or_insert(error);
    }
}

fn outcomes(response: &v1::SettleResponse) -> Vec<SettlementOutcome> {
    response.outcomes().map(SettlementOutcome::read).collect()
}

async fn wait_until(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}
