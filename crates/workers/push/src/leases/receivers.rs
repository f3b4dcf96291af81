//! The calls that wait for messages of a queue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::Timestamp;
use flotilla_local::{Demand, QueueReply};
use flotilla_protocol::internal::v1::{WatchQueueRequest, WatchQueueResponse};
use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_types::{ErrorCode, PartitionIndex};
use tokio::time::Instant;

use super::Terms;
use super::members::{CallPlan, Members, REDIRECTED_WAIT_MAX};
use super::table::LeaseTable;
use crate::backlog::{Backlog, Operation};
use crate::limits::QUEUE_RECEIVERS_MAX;

pub(super) struct Receiver {
    pub(super) demand: Demand,
    pub(super) reply: QueueReply<v1::ReceiveResponse>,
}

/// A call that waits until the state of a member changes.
struct Watcher {
    request: WatchQueueRequest,
    deadline: Instant,
    reply: QueueReply<WatchQueueResponse>,
}

/// Calls are served in the order of their deadlines. With equal waits, that is the order of their arrival.
#[derive(Default)]
pub(super) struct Receivers {
    waiting: BTreeMap<Turn, Receiver>,
    arrivals: u64,
    watchers: Vec<Watcher>,
    members: Members,
}

/// The deadline of a call, and the number of its arrival.
pub(super) type Turn = (Instant, u64);

impl Receivers {
    pub(super) fn count(&self) -> usize {
        self.waiting.len() + self.subscribed_watchers().count()
    }

    /// Whether a worker waits for messages. The calls of a member that holds a batch wait for that member.
    pub(super) fn has_idle_worker(&self, backlog: &Backlog) -> bool {
        let receiving = self.demands().map(|(_, demand)| &*demand.worker);
        let watching = self
            .subscribed_watchers()
            .filter(|request| !request.is_busy)
            .map(|request| request.worker.as_str());
        receiving
            .chain(watching)
            .any(|worker| !self.members.holds_batch(worker, backlog))
    }

    pub(super) fn demands(&self) -> impl Iterator<Item = (Turn, &Demand)> {
        self.waiting
            .iter()
            .map(|(turn, receiver)| (*turn, &receiver.demand))
    }

    /// Refuses the call if too many wait.
    pub(super) fn add(&mut self, receiver: Receiver, table: &LeaseTable) {
        if let Err(refusal) = self.require_room() {
            // Fails if the worker has gone.
            let _ = receiver.reply.send(Err(refusal));
            return;
        }
        let demand = &receiver.demand;
        if demand.one_batch {
            self.members
                .note_call(&demand.worker, &demand.partitions, table);
        }
        self.arrivals += 1;
        self.waiting
            .insert((demand.deadline, self.arrivals), receiver);
    }

    /// Refuses the call if too many wait.
    pub(super) fn watch(
        &mut self,
        request: WatchQueueRequest,
        reply: QueueReply<WatchQueueResponse>,
        table: &LeaseTable,
    ) {
        if let Err(refusal) = self.require_room() {
            // Fails if the member has gone.
            let _ = reply.send(Err(refusal));
            return;
        }
        let partitions = request.partitions.iter().copied().map(PartitionIndex::new);
        self.members
            .note_call(&request.worker, &partitions.collect(), table);
        let deadline = Instant::now() + Duration::from_millis(request.max_wait_ms.into());
        self.watchers.push(Watcher {
            request,
            deadline,
            reply,
        });
    }

    /// Takes the next call that gets messages. If there is none, the calls of members with work elsewhere end earlier.
    pub(super) fn take_next(&mut self, backlog: &Backlog, terms: Terms) -> Option<Receiver> {
        let mut ended = Vec::new();
        let mut served = None;
        let mut redirected: BTreeMap<(Arc<str>, PartitionIndex), Vec<Turn>> = BTreeMap::new();
        for (&turn, Receiver { demand, .. }) in &self.waiting {
            match plan(demand, turn, &mut self.members, backlog) {
                CallPlan::Serve => {
                    served = Some(turn);
                    break;
                }
                CallPlan::End => ended.push(turn),
                CallPlan::Wait => {}
                CallPlan::Redirect(to) => redirected
                    .entry((Arc::clone(&demand.worker), to))
                    .or_default()
                    .push(turn),
            }
        }
        self.end_by(&ended, terms.now);
        if let Some(turn) = served {
            return self.take_to_serve(turn, backlog, terms);
        }
        for ((worker, to), turns) in redirected {
            self.redirect(&worker, to, &turns, terms.now);
        }
        None
    }

    pub(super) fn note_leased(
        &mut self,
        demand: &Demand,
        batch: Vec<(PartitionIndex, Operation)>,
        clock: Timestamp,
    ) {
        if demand.one_batch
            && let Some(member) = self.members.get_mut(&demand.worker)
        {
            member.note_leased(batch, self.arrivals, clock);
        }
    }

    /// Responds to the watchers whose members have another state, or that have waited long enough.
    pub(super) fn notify_watchers(&mut self, backlog: &Backlog, may_lease: bool, now: Instant) {
        for watcher in std::mem::take(&mut self.watchers) {
            let mut response = WatchQueueResponse::default();
            if let Some(member) = self.members.get_mut(&watcher.request.worker) {
                response.set_state(member.state(backlog, may_lease));
                response.served_at_ms = member.served_at().map(Timestamp::as_millis);
            }
            if response.state != watcher.request.known_state || watcher.deadline <= now {
                // Fails if the member has gone.
                let _ = watcher.reply.send(Ok(response));
            } else if !watcher.reply.is_closed() {
                self.watchers.push(watcher);
            }
        }
    }

    pub(super) fn take(&mut self, turn: Turn) -> Option<Receiver> {
        self.waiting.remove(&turn)
    }

    pub(super) fn take_overdue(&mut self, now: Instant) -> Option<Receiver> {
        let first = self.waiting.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let first = self.waiting.keys().next().map(|(deadline, _)| *deadline);
        self.watchers
            .iter()
            .map(|watcher| watcher.deadline)
            .chain(first)
            .min()
    }

    /// Removes the calls whose workers have gone.
    pub(super) fn forget_gone(&mut self) {
        self.waiting
            .retain(|_, receiver| !receiver.reply.is_closed());
        self.members.forget_silent();
    }

    /// Members also watch the queues of their group whose topics they do not fetch.
    fn subscribed_watchers(&self) -> impl Iterator<Item = &WatchQueueRequest> {
        let requests = self.watchers.iter().map(|watcher| &watcher.request);
        requests.filter(|request| !request.partitions.is_empty())
    }

    fn require_room(&mut self) -> Result<(), ApiError> {
        if self.waiting.len() + self.watchers.len() >= QUEUE_RECEIVERS_MAX {
            self.forget_gone();
        }
        if self.waiting.len() + self.watchers.len() < QUEUE_RECEIVERS_MAX {
            return Ok(());
        }
        let message = format!(
            "{QUEUE_RECEIVERS_MAX} calls already wait for the messages of this queue: use fewer, with more messages in each"
        );
        Err(ApiError::new(ErrorCode::Overloaded, message)
            .with_reason(ErrorReason::TooManyReceivers))
    }

    fn take_to_serve(&mut self, turn: Turn, backlog: &Backlog, terms: Terms) -> Option<Receiver> {
        let mut receiver = self.take(turn)?;
        let demand = &mut receiver.demand;
        if demand.one_batch {
            let offered = backlog.offers().count();
            let available = terms
                .max_in_flight
                .map_or(offered, |limit| offered.min(limit as usize));
            demand.messages_max = demand
                .messages_max
                .min(self.members.fair_share(available, backlog, terms.now));
        }
        Some(receiver)
    }

    fn redirect(&mut self, worker: &str, to: PartitionIndex, turns: &[Turn], now: Instant) {
        let Some(member) = self.members.get_mut(worker) else {
            return;
        };
        let wait = member.redirect(to, now);
        // A member with several calls asks all nodes at once, so its missing call is on its way.
        let wait = if turns.len() > 1 {
            REDIRECTED_WAIT_MAX
        } else {
            wait
        };
        self.end_by(turns, now + wait);
    }

    fn end_by(&mut self, turns: &[Turn], end: Instant) {
        for &(deadline, arrival) in turns {
            if let Some(receiver) = self.take((deadline, arrival)) {
                self.waiting.insert((deadline.min(end), arrival), receiver);
            }
        }
    }
}

fn plan(demand: &Demand, (_, arrival): Turn, members: &mut Members, backlog: &Backlog) -> CallPlan {
    if demand.one_batch {
        let member = members.get_mut(&demand.worker);
        member.map_or(CallPlan::Wait, |member| {
            member.plan(&demand.partitions, arrival, backlog)
        })
    } else if backlog.offers().has_ready_in(&demand.partitions) {
        CallPlan::Serve
    } else {
        CallPlan::Wait
    }
}
