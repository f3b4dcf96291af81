//! Leases the messages of a queue to workers. A lease is an attempt: it ends by a settlement or by its expiry.
//!
//! ```text
//!   backlog ──► offers ──┬──► lease ──► accepted, released, rejected or expired ──► as after any attempt
//!   calls ──► receivers ─┘      ▲ renewed
//! ```
//!
//! Leases are in memory, so the next owner after a crash offers their messages again. Only an orderly move saves them.

mod confirmations;
mod endings;
mod handover;
mod messages;
mod meters;
mod receipt;
mod receivers;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{JobOwnership, NodeId, SubscriptionConfig, Timestamp};
use flotilla_local::{Demand, QueueCall, QueueCalls, QueueReply};
use flotilla_net::memory::budget;
use flotilla_protocol::limits::QUEUE_LEASES_MAX;
use flotilla_protocol::v1::settlement::Action;
use flotilla_protocol::v1::{self, SettlementOutcome};
use flotilla_types::WorkName;
use tokio::time::Instant;

pub(crate) use self::confirmations::Confirmations;
use self::endings::Ending;
use self::handover::{Inherited, LeasedRecords};
use self::meters::Meters;
pub(crate) use self::meters::describe_metrics;
use self::receipt::{Receipt, Receipts};
use self::receivers::{Receiver, Receivers};
use self::table::{Lease, LeaseTable};
use crate::attempted::Attempted;
use crate::backlog::{Backlog, Message, Operation, payload_bytes};
use crate::context::Context;
use crate::limits::{QUEUE_LEASE_MS_MAX, QUEUE_LEASED_BYTES_MAX};
use crate::pace::Pace;
use crate::progress::{Event, HandedLease, MessagePlace};
use crate::reading::Reading;

/// Longer names of workers are cut in a handover, so that all leases fit into one record.
const HANDED_NAME_BYTES_MAX: usize = 64;

pub(crate) struct Leases {
    node: NodeId,
    ownership: Arc<JobOwnership>,
    calls: QueueCalls,
    receipts: Receipts,
    table: LeaseTable,
    receivers: Receivers,
    inherited: Inherited,
    pace: Pace,
    /// When a worker has last called, or else when this node took over.
    called_at: Instant,
    meters: Meters,
}

pub(crate) enum LeaseEvent {
    Call(QueueCall),
    /// The messages that the previous owner has leased were read.
    Inherited(LeasedRecords),
}

/// What a settlement has done.
pub(crate) enum Settled {
    /// It has ended this attempt.
    Ended(Attempted),
    /// It has changed nothing, because the message is finished as soon as this operation has written its dead letter.
    AfterLetter(Operation),
    /// It has ended no attempt.
    With(SettlementOutcome),
}

/// The time, and the configuration at that time.
#[derive(Clone, Copy)]
pub(crate) struct Terms<'a> {
    pub(crate) config: &'a SubscriptionConfig,
    pub(crate) now: Instant,
    pub(crate) clock: Timestamp,
}

impl Terms<'_> {
    pub(crate) fn lease_ms(self) -> u32 {
        u32::try_from(self.config.attempt_timeout.as_millis()).unwrap_or(u32::MAX)
    }
}

impl Leases {
    pub(crate) fn take_over(
        node: NodeId,
        ownership: Arc<JobOwnership>,
        calls: QueueCalls,
        (queue, created_at): (&WorkName, Timestamp),
        handed: BTreeMap<MessagePlace, HandedLease>,
    ) -> Self {
        let now = Instant::now();
        Self {
            node,
            ownership,
            calls,
            receipts: Receipts::new(queue, created_at),
            table: LeaseTable::default(),
            receivers: Receivers::default(),
            inherited: Inherited::new(handed),
            pace: Pace::new(now),
            called_at: now,
            meters: Meters::new(queue),
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.table.count()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.table.bytes()
    }

    /// Whether no further message can be leased.
    pub(crate) fn is_full(&self) -> bool {
        let is_short = budget().subscriptions.is_short();
        let bytes_max = QUEUE_LEASED_BYTES_MAX / if is_short { 4 } else { 1 };
        self.table.count() >= QUEUE_LEASES_MAX || self.table.bytes() >= bytes_max
    }

    pub(crate) fn has_receivers(&self) -> bool {
        self.receivers.count() > 0
    }

    /// For how long no worker has called, waited or held a message.
    pub(crate) fn idle_for(&self) -> Duration {
        if self.has_receivers() || self.count() > 0 {
            return Duration::ZERO;
        }
        self.called_at.elapsed()
    }

    /// Whether calls wait for the leases of the previous owner.
    pub(crate) fn is_adopting(&self) -> bool {
        self.inherited.is_awaited()
    }

    /// Whether `max_per_second` keeps a worker waiting.
    pub(crate) fn waits_for_rate(&self) -> bool {
        self.has_receivers() && self.pace.next_start() > Instant::now()
    }

    /// Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<LeaseEvent> {
        if self.is_adopting() {
            return self.inherited.next().await.map(LeaseEvent::Inherited);
        }
        let call = self.calls.next().await?;
        if !matches!(call, QueueCall::Describe(_)) {
            self.called_at = Instant::now();
        }
        // A process that was paused must not deliver what its successor has finished. The dropped call is repeated there.
        (!self.ownership.is_lost()).then_some(LeaseEvent::Call(call))
    }

    /// When a lease expires, a call has waited long enough, or the rate allows the next lease.
    pub(crate) fn wakes_at(&self) -> Option<Instant> {
        let paced = self.waits_for_rate().then(|| self.pace.next_start());
        let times = [
            self.table.next_expiry(),
            self.receivers.next_deadline(),
            paced,
        ];
        times.into_iter().flatten().min()
    }

    pub(crate) fn add_receiver(&mut self, demand: Demand, reply: QueueReply<v1::ReceiveResponse>) {
        self.receivers.add(Receiver { demand, reply });
    }

    /// The topic is known, so the messages that the previous owner has leased can be read.
    pub(crate) fn on_surveyed(&mut self, context: &Arc<Context>) {
        self.inherited.start(context);
    }

    /// Continues the leases of the previous owner.
    pub(crate) fn adopt(
        &mut self,
        records: LeasedRecords,
        reading: &Reading,
        backlog: &mut Backlog,
        clock: Timestamp,
    ) {
        let mut leases = self.inherited.take_all();
        for (place, record) in records {
            let is_waiting = backlog.ledger().open(place).is_some() && !backlog.is_busy(place);
            let Some(handed) = leases.remove(&place).filter(|_| is_waiting) else {
                continue;
            };
            let message = reading.message(record, place.source.origin);
            backlog.restore_leased(place, message.clone());
            let left_ms = handed.expires_ms.saturating_sub(clock.as_millis());
            self.table.insert(Lease {
                attempt: next_attempt(place, backlog),
                operation: backlog.begin_lease(place),
                message,
                nonce: handed.nonce,
                worker: handed.worker.into(),
                leased_at: Timestamp::from_millis(handed.leased_ms),
                expires: Instant::now()
                    + Duration::from_millis(left_ms.try_into().unwrap_or_default()),
            });
        }
    }

    /// Leases offered messages to the calls that wait.
    pub(crate) fn hand_out(&mut self, backlog: &mut Backlog, terms: Terms<'_>) {
        while backlog.offers().has_ready() && self.may_lease(terms) && !self.ownership.is_lost() {
            let served = self
                .receivers
                .demands()
                .find(|(_, demand)| backlog.offers().has_ready_in(&demand.partitions));
            let turn = served.map(|(turn, _)| turn);
            let Some(Receiver { demand, reply }) = turn.and_then(|turn| self.receivers.take(turn))
            else {
                return;
            };
            if reply.is_closed() {
                continue;
            }
            let response = v1::ReceiveResponse {
                messages: self.lease_for(&demand, backlog, terms),
                lease_ms: terms.lease_ms(),
                ..v1::ReceiveResponse::default()
            };
            if let Err(Ok(unsent)) = reply.send(Ok(response)) {
                self.take_back(&unsent.messages, backlog);
            }
        }
    }

    /// Sends empty responses to the calls that have waited long enough. `detail` says why there are no messages.
    pub(crate) fn end_waits(&mut self, terms: Terms<'_>, detail: impl Fn(&Self) -> String) {
        while let Some(receiver) = self.receivers.take_overdue(terms.now) {
            let response = v1::ReceiveResponse {
                lease_ms: terms.lease_ms(),
                detail: detail(self),
                ..v1::ReceiveResponse::default()
            };
            // Fails if the worker has gone.
            let _ = receiver.reply.send(Ok(response));
        }
    }

    pub(crate) fn settle(
        &mut self,
        settlement: &v1::Settlement,
        backlog: &Backlog,
        terms: Terms<'_>,
    ) -> Settled {
        let action = settlement.action();
        let reason = settlement.reason.as_str();
        let Some(receipt) = self.receipts.read(&settlement.receipt) else {
            self.meters.refused.increment(1);
            return Settled::With(SettlementOutcome::Invalid);
        };
        let lease = self.table.take(receipt);
        let Some(mut lease) = lease.filter(|lease| backlog.is_current(lease.operation)) else {
            return self.without_lease(action, receipt.place, backlog);
        };
        let (ending, counter) = match action {
            Action::Accept => (Ending::Accepted, &self.meters.accepted),
            Action::Reject => (Ending::Rejected { reason }, &self.meters.rejected),
            Action::Release => {
                let delay = settlement
                    .delay_ms
                    .map(|ms| Duration::from_millis(ms.into()));
                (Ending::Released { delay, reason }, &self.meters.released)
            }
            Action::Renew | Action::Unspecified => {
                let outcome = renew(&mut lease, terms);
                self.table.insert(lease);
                return Settled::With(outcome);
            }
        };
        counter.increment(1);
        Settled::Ended(ending.of(lease, terms.clock))
    }

    pub(crate) fn take_expired(&mut self, terms: Terms<'_>) -> Option<Attempted> {
        let lease = self.table.take_expired(terms.now)?;
        self.meters.expired.increment(1);
        Some(Ending::Expired.of(lease, terms.clock))
    }

    pub(crate) fn describe(
        &mut self,
        backlog: &Backlog,
        clock: Timestamp,
    ) -> v1::DescribeQueueResponse {
        self.tidy(backlog);
        messages::description(
            self.node,
            &self.table,
            &self.receivers,
            backlog.ledger(),
            clock,
        )
    }

    /// Forgets workers that have gone and leases that a rewind or an expiry has superseded, and updates the metrics.
    pub(crate) fn tidy(&mut self, backlog: &Backlog) {
        self.receivers.forget_gone();
        let operations = self.table.iter().map(|lease| lease.operation);
        let superseded: Vec<_> = operations
            .filter(|operation| !backlog.is_current(*operation))
            .collect();
        for operation in superseded {
            self.table.remove(operation.place());
        }
        self.meters.leased.set(self.table.count() as f64);
        self.meters.waiting.set(self.receivers.count() as f64);
    }

    /// Saves the leases for the next owner, and sends all calls to look for it.
    pub(crate) fn hand_over(mut self, backlog: &mut Backlog, clock: Timestamp) {
        self.calls.close();
        self.tidy(backlog);
        let mut handed = self.inherited.take_all();
        handed.extend(self.table.iter().map(|lease| {
            let handed = HandedLease {
                nonce: lease.nonce,
                worker: lease.worker[..lease.worker.floor_char_boundary(HANDED_NAME_BYTES_MAX)]
                    .to_owned(),
                leased_ms: lease.leased_at.as_millis(),
                expires_ms: messages::expires_at(lease, clock).as_millis(),
            };
            (lease.operation.place(), handed)
        }));
        if !handed.is_empty() {
            backlog.progress_mut().change(Event::Leases(handed));
        }
    }

    fn may_lease(&self, terms: Terms<'_>) -> bool {
        !self.is_full() && self.pace.next_start() <= terms.now
    }

    /// A response has as few partitions as possible, so that Kafka's consumers get few batches.
    fn lease_for(
        &mut self,
        demand: &Demand,
        backlog: &mut Backlog,
        terms: Terms<'_>,
    ) -> Vec<v1::LeasedMessage> {
        let mut leased = Vec::new();
        let mut bytes = 0;
        while let Some(partition) = backlog.offers_mut().next_partition(&demand.partitions) {
            while let Some(place) = backlog.offers().first_of(partition) {
                let message = backlog.message(place).cloned();
                let message = message.expect("invariant: an offered message stays in memory");
                bytes += payload_bytes(messages::record_for(&message, demand));
                if bytes > demand.bytes_max && !leased.is_empty() {
                    return leased;
                }
                leased.push(self.lease(place, message, demand, backlog, terms));
                if leased.len() == demand.messages_max || !self.may_lease(terms) {
                    return leased;
                }
            }
        }
        leased
    }

    fn lease(
        &mut self,
        place: MessagePlace,
        message: Message,
        demand: &Demand,
        backlog: &mut Backlog,
        terms: Terms<'_>,
    ) -> v1::LeasedMessage {
        self.pace
            .on_start(terms.now, terms.config.max_per_second.map(f64::from));
        let nonce = rand::random();
        let lease = Lease {
            attempt: next_attempt(place, backlog),
            operation: backlog.begin_lease(place),
            message,
            nonce,
            worker: Arc::clone(&demand.worker),
            leased_at: terms.clock,
            expires: terms.now + terms.config.attempt_timeout,
        };
        let receipt = self.receipts.write(Receipt { place, nonce });
        let leased = messages::leased_message(&lease, demand, receipt);
        self.table.insert(lease);
        leased
    }

    /// Offers messages again that no worker has seen. That uses up no attempt.
    fn take_back(&mut self, unsent: &[v1::LeasedMessage], backlog: &mut Backlog) {
        for message in unsent {
            let receipt = self.receipts.read(&message.receipt);
            if let Some(lease) = receipt.and_then(|receipt| self.table.take(receipt)) {
                backlog.end(lease.operation);
                backlog.offer(lease.operation.place(), &lease.message);
            }
        }
    }

    fn without_lease(&self, action: Action, place: MessagePlace, backlog: &Backlog) -> Settled {
        let finishes = matches!(action, Action::Accept | Action::Reject);
        if finishes && backlog.ledger().is_finished(place) {
            return Settled::With(SettlementOutcome::AlreadyFinished);
        }
        if finishes && let Some(letter) = backlog.pending_letter(place) {
            return Settled::AfterLetter(letter);
        }
        self.meters.refused.increment(1);
        Settled::With(SettlementOutcome::Stale)
    }
}

fn next_attempt(place: MessagePlace, backlog: &Backlog) -> u32 {
    let open = backlog.ledger().open(place).unwrap_or_default();
    open.sent_count() + 1
}

fn renew(lease: &mut Lease, terms: Terms<'_>) -> SettlementOutcome {
    if endings::age(lease, terms.clock) >= Duration::from_millis(QUEUE_LEASE_MS_MAX) {
        return SettlementOutcome::NotRenewed;
    }
    lease.expires = terms.now + terms.config.attempt_timeout;
    SettlementOutcome::Settled
}
