//! Leases the messages of a queue to workers. A lease is an attempt: it ends by a settlement or by its expiry.
//!
//! ```text
//!   backlog ──► offers ──┬──► lease ──► accepted, released, rejected or expired ──► as after any attempt
//!   calls ──► receivers ─┘      ▲ renewed
//! ```
//!
//! This module connects the calls with the parts: `batch` and `blame` choose messages, and `holdings` has the leases.

mod batch;
mod blame;
mod confirmations;
mod endings;
mod handover;
mod holdings;
mod lease;
mod leased_records;
mod members;
mod messages;
mod meters;
mod outbox;
mod receipt;
mod receivers;
mod table;
mod terms;

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{JobOwnership, NodeId, Timestamp};
use flotilla_local::{Demand, QueueCall, QueueCalls, QueueReply};
use flotilla_net::memory::budget;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::limits::QUEUE_LEASES_MAX;
use flotilla_protocol::v1::{self, SettlementOutcome};
use flotilla_types::WorkName;
use flotilla_types::limits::QUEUE_TAKEOVER_MS;
use tokio::time::Instant;

use self::batch::Room;
pub(crate) use self::confirmations::Confirmations;
pub(crate) use self::endings::EndedLease;
use self::handover::Inherited;
use self::holdings::Holdings;
pub(crate) use self::holdings::Settled;
use self::lease::Lease;
use self::leased_records::LeasedRecords;
use self::meters::Meters;
pub(crate) use self::meters::describe_metrics;
use self::outbox::{HOLD_MAX, Outbox, Outgoing};
use self::receipt::{Receipt, Receipts};
use self::receivers::{Receiver, Receivers};
pub(crate) use self::terms::Terms;
use crate::backlog::{Backlog, Message};
use crate::context::Context;
use crate::limits::QUEUE_LEASED_BYTES_MAX;
use crate::pace::Pace;
use crate::progress::{Event, Ledger, MessagePlace};
use crate::reading::Reading;
use crate::select::select;
use crate::settings::Settings;

/// How often a queue with calls or leases checks whether the ownership is confirmed again.
const OWNERSHIP_POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) struct Leases {
    node: NodeId,
    ownership: Arc<JobOwnership>,
    calls: QueueCalls,
    receipts: Receipts,
    holdings: Holdings,
    outbox: Outbox,
    max_in_flight: Option<u32>,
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

impl Leases {
    pub(crate) fn take_over(
        node: NodeId,
        ownership: Arc<JobOwnership>,
        calls: QueueCalls,
        (queue, created_at): (&WorkName, Timestamp),
        ledger: &Ledger,
    ) -> Self {
        let now = Instant::now();
        Self {
            node,
            ownership,
            calls,
            receipts: Receipts::new(queue, created_at),
            holdings: Holdings::new(now),
            outbox: Outbox::default(),
            max_in_flight: None,
            receivers: Receivers::default(),
            inherited: Inherited::new(ledger),
            pace: Pace::new(now),
            called_at: now,
            meters: Meters::new(queue),
        }
    }

    pub(crate) fn terms(&self, settings: &Settings, context: &Context) -> Terms {
        Terms::new(settings, context, self.calls.format())
    }

    pub(crate) fn count(&self) -> usize {
        self.holdings.held().count()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.holdings.held().bytes()
    }

    /// Whether no further message can be leased.
    pub(crate) fn is_full(&self) -> bool {
        self.room().is_used_up()
    }

    /// The maximum number of leases.
    pub(crate) fn count_max(&self) -> usize {
        self.max_in_flight
            .map_or(QUEUE_LEASES_MAX, |max| QUEUE_LEASES_MAX.min(max as usize))
    }

    /// Whether no other node can have taken over.
    pub(crate) fn is_sole_owner(&self) -> bool {
        self.ownership
            .is_renewed_within(Duration::from_millis(QUEUE_TAKEOVER_MS))
    }

    pub(crate) fn has_receivers(&self) -> bool {
        self.receivers.count() > 0
    }

    pub(crate) fn has_idle_worker(&self, backlog: &Backlog) -> bool {
        self.receivers.has_idle_worker(backlog)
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
        let takes_calls = !self.is_adopting();
        let call = select! {
            Some(records) = self.inherited.next() => return Some(LeaseEvent::Inherited(records)),
            call = self.calls.next(), if takes_calls => call?,
        };
        let is_of_worker = match &call {
            QueueCall::Watch(request, _) => !request.partitions.is_empty(),
            call => matches!(call, QueueCall::Receive(..) | QueueCall::Settle(..)),
        };
        if is_of_worker {
            self.ownership.renew_soon();
            self.called_at = Instant::now();
        }
        // A process that was paused must not deliver what its successor has finished. The dropped call is repeated there.
        (!self.ownership.is_lost()).then_some(LeaseEvent::Call(call))
    }

    /// When a lease expires or is saved, a call has waited long enough, or the next lease may be allowed.
    pub(crate) fn wakes_at(&self) -> Option<Instant> {
        if !self.is_sole_owner() && (self.has_receivers() || self.count() > 0) {
            return Some(Instant::now() + OWNERSHIP_POLL_INTERVAL);
        }
        let times = [
            self.holdings.wakes_at(),
            self.receivers.next_deadline(),
            self.outbox.next_deadline(),
            self.waits_for_rate().then(|| self.pace.next_start()),
        ];
        times.into_iter().flatten().min()
    }

    pub(crate) fn add_receiver(&mut self, demand: Demand, reply: QueueReply<v1::ReceiveResponse>) {
        self.receivers
            .add(Receiver { demand, reply }, self.holdings.held());
    }

    pub(crate) fn add_watcher(
        &mut self,
        request: internal::WatchQueueRequest,
        reply: QueueReply<internal::WatchQueueResponse>,
    ) {
        self.receivers.watch(request, reply, self.holdings.held());
    }

    pub(crate) fn notify_watchers(&mut self, backlog: &Backlog, is_paused: bool, terms: Terms) {
        let may_lease = !is_paused && self.may_lease(terms);
        self.receivers
            .notify_watchers(backlog, may_lease, terms.now);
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
        terms: Terms,
    ) {
        self.inherited
            .on_read(records, &mut self.holdings, reading, backlog, terms);
    }

    /// Offers a due message, unless the previous owner has leased it.
    pub(crate) fn offer(
        &mut self,
        place: MessagePlace,
        message: &Message,
        reading: &Reading,
        backlog: &mut Backlog,
        terms: impl FnOnce(&Self) -> Terms,
    ) {
        if !self.inherited.is_complete() {
            let terms = terms(self);
            if self
                .inherited
                .adopt(place, message, &mut self.holdings, reading, backlog, terms)
            {
                return;
            }
        }
        backlog.offer(place, message);
    }

    /// Leases offered messages to the calls that wait.
    pub(crate) fn hand_out(&mut self, reading: &Reading, backlog: &mut Backlog, terms: Terms) {
        self.max_in_flight = terms.max_in_flight;
        while backlog.offers().has_ready() && self.may_lease(terms) {
            let Some(receiver) = self.receivers.take_next(backlog, terms) else {
                return;
            };
            if !receiver.reply.is_closed() {
                self.serve(receiver, reading, backlog, terms);
            }
        }
    }

    /// Saves the leases of slow jobs, and sends the responses whose leases are saved.
    pub(crate) fn flush(&mut self, reading: &Reading, backlog: &mut Backlog, terms: Terms) {
        self.holdings.save_slow(backlog, terms);
        while let Some(mut outgoing) = self
            .outbox
            .take_ready(backlog.progress().saved(), terms.now)
        {
            outgoing.response.messages.retain(|message| {
                let receipt = self.receipts.read(&message.receipt);
                receipt.is_some_and(|receipt| self.holdings.restart(receipt, backlog, terms))
            });
            self.send(outgoing, reading, backlog);
        }
    }

    /// Ends a call whose response reaches no worker. Its messages are due again, and have used no attempt.
    pub(crate) fn cancel(&mut self, call_id: u64, reading: &Reading, backlog: &mut Backlog) {
        let waiting = self
            .receivers
            .demands()
            .find(|(_, demand)| demand.call_id == call_id);
        if let Some((turn, _)) = waiting {
            self.receivers.take(turn);
            return;
        }
        for place in self.holdings.take_back(call_id, backlog) {
            reading.requeue(place, 0, backlog);
            backlog.exempt_from_rate(place);
        }
    }

    /// Sends empty responses to the calls that have waited long enough. `detail` says why there are no messages.
    pub(crate) fn end_waits(&mut self, terms: Terms, detail: impl Fn(&Self) -> String) {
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
        backlog: &mut Backlog,
        terms: Terms,
    ) -> Settled {
        let Some(receipt) = self.receipts.read(&settlement.receipt) else {
            self.meters.refused.increment(1);
            return Settled::With(SettlementOutcome::Invalid);
        };
        if self.inherited.is_unread(receipt, backlog.ledger()) {
            return Settled::Unread;
        }
        self.holdings
            .settle(receipt, settlement, backlog, terms, &self.meters)
    }

    /// Pass the lease to [`keep_expired`](Self::keep_expired) after its attempt has ended.
    pub(crate) fn take_expired(
        &mut self,
        backlog: &Backlog,
        terms: Terms,
    ) -> Option<(EndedLease, Lease)> {
        // Workers may not reach a node that does not reach its coordinator.
        if !self.is_sole_owner() {
            return None;
        }
        let expired = self.holdings.take_expired(backlog, terms)?;
        self.meters.expired.increment(1);
        Some(expired)
    }

    pub(crate) fn keep_expired(&mut self, lease: Lease, backlog: &mut Backlog, terms: Terms) {
        self.holdings.keep_expired(lease, backlog, terms);
    }

    pub(crate) fn describe(
        &mut self,
        backlog: &Backlog,
        clock: Timestamp,
    ) -> v1::DescribeQueueResponse {
        self.tidy(backlog);
        messages::description(
            self.node,
            self.holdings.held(),
            &self.receivers,
            backlog.ledger(),
            clock,
        )
    }

    /// Forgets workers that have gone and leases that are superseded, keeps the ownership fresh, and updates the metrics.
    pub(crate) fn tidy(&mut self, backlog: &Backlog) {
        self.receivers.forget_gone();
        self.holdings.tidy(backlog);
        self.ownership.renew_soon();
        self.meters.leased.set(self.count() as f64);
        self.meters.waiting.set(self.receivers.count() as f64);
    }

    /// Saves the leases for the next owner, and sends all calls to look for it.
    pub(crate) fn hand_over(mut self, backlog: &mut Backlog, terms: Terms) {
        let canceled = self.calls.close();
        for call_id in self.outbox.call_ids().chain(canceled) {
            self.holdings.take_back(call_id, backlog);
        }
        self.holdings.tidy(backlog);
        handover::save_all(&self.holdings, backlog, terms);
    }

    fn room(&self) -> Room {
        let is_short = budget().subscriptions.is_short();
        let bytes_max = QUEUE_LEASED_BYTES_MAX / if is_short { 4 } else { 1 };
        let held = self.holdings.held();
        let count_max = QUEUE_LEASES_MAX.min(self.count_max() + held.overdue_count());
        Room {
            messages: count_max.saturating_sub(held.count()),
            bytes: bytes_max.saturating_sub(self.bytes()),
        }
    }

    fn may_lease(&self, terms: Terms) -> bool {
        !self.is_full() && self.pace.next_start() <= terms.now && self.is_sole_owner()
    }

    fn serve(
        &mut self,
        receiver: Receiver,
        reading: &Reading,
        backlog: &mut Backlog,
        terms: Terms,
    ) {
        let Receiver { demand, reply } = receiver;
        if terms.can_save && !backlog.ledger().has_leased {
            backlog.progress_mut().change(Event::FirstLease);
        }
        let saves_first = terms.can_save && self.outbox.count_response(terms.now);
        let mut response = v1::ReceiveResponse {
            lease_ms: terms.lease_ms(),
            ..v1::ReceiveResponse::default()
        };
        let leases = batch::lease(&demand, self.room(), &mut self.pace, backlog, terms);
        let operations = leases
            .iter()
            .map(|lease| (lease.message.record.partition, lease.operation));
        self.receivers
            .note_leased(&demand, operations.collect(), terms.clock);
        for mut lease in leases {
            let receipt = self.receipts.write(Receipt {
                place: lease.place(),
                nonce: lease.nonce,
            });
            response
                .messages
                .push(messages::leased_message(&lease, &demand, receipt));
            if saves_first {
                lease.expires += HOLD_MAX;
                lease.save(backlog, terms);
            }
            self.holdings.insert(lease, backlog, terms);
        }
        let outgoing = Outgoing {
            call_id: demand.call_id,
            response,
            reply,
        };
        if saves_first {
            self.outbox
                .hold(outgoing, backlog.progress().noted(), terms.now);
        } else {
            self.send(outgoing, reading, backlog);
        }
    }

    fn send(&mut self, outgoing: Outgoing, reading: &Reading, backlog: &mut Backlog) {
        let is_sent = self.is_sole_owner() && outgoing.reply.send(Ok(outgoing.response)).is_ok();
        if !is_sent {
            self.cancel(outgoing.call_id, reading, backlog);
        }
    }
}
