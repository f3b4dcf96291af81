//! Processes the requests of one stream for one partition, in order.
//!
//! Batches are sent to the leader one after the other without waiting for their outcomes. If the leader
//! changes or its lease expires, batches that were definitely not stored are retried until their deadline, so that
//! clients rarely notice. This is done only if no later batch may have been stored, because the order would otherwise
//! change. A pipeline sends nothing to a new leader until all requests to the old one have an outcome.
//!
//! No batch overtakes one that has failed and will be retried. Until the pipeline knows of the failure, the leader
//! enforces this: with an [`AppendChain`] on this node, or with `after_previous` on another one. From then on, the
//! [`RetryGate`] does.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_compute::Share;
use flotilla_otlp::Produced;
use flotilla_protocol::{ApiError, OffsetRange, v1};
use flotilla_raft::{AppendChain, AppendError, Partition, ProposeError};
use flotilla_state::metadata::OWN_TOPICS;
use flotilla_state::partition::Rejection;
use flotilla_types::{ErrorCode, LeaderEpoch, NodeId, PartitionIndex, TopicName};
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::appending::{BatchRules, Finished, InFlight, Recipient};
use super::arrival::Arrival;
use super::forward::Forward;
use super::produce::ProduceService;
use super::response::{Outcome, Stored, not_checked_in_time, timed_out};
use super::retry_gate::RetryGate;
use super::submission::{Submission, SubmitError};
use super::unknown_producer::UnknownProducer;
use super::validation::SchemasInForce;
use crate::api::transactions::TransactionService;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::parts::RecordRoom;
use crate::core::router::{Forwarding, LeaderLocation, Located};
use crate::core::standing;

/// Delay before another attempt, so that a leader can be elected.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// A pipeline ends after a whole interval without a request, because it takes tens of kilobytes.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The same with a stream to another node, which takes a round trip to open again.
const FORWARDING_IDLE_INTERVAL: Duration = Duration::from_secs(30);

/// The entrance of a pipeline. Requests are sent under its lock, so none is lost when the pipeline ends.
pub(super) enum Inlet {
    /// A channel allocates space for many requests at once, so they are boxed.
    Running(mpsc::Sender<Box<Arrival>>),
    /// The next request starts a pipeline with this gate.
    Idle(RetryGate),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PipelineKey {
    pub(crate) name: TopicName,
    pub(crate) index: PartitionIndex,
}

pub(crate) struct Pipeline {
    node: Arc<Node>,
    schemas: Arc<SchemasInForce>,
    transactions: Arc<TransactionService>,
    origin: Origin,
    share: Share,
    key: PipelineKey,
    recipient: Recipient,
    /// Requests to process before newly received ones.
    backlog: VecDeque<Arrival>,
    in_flight: InFlight,
    /// The leader that the requests in flight were sent to.
    target: Option<Target>,
    forward: Option<Forward>,
    /// The chain of the requests in flight, if this node leads.
    chain: AppendChain,
    /// While it is closed, no request is in flight.
    gate: RetryGate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Target {
    leader: NodeId,
    epoch: LeaderEpoch,
}

type PendingOutcome = BoxFuture<'static, Outcome>;

impl Pipeline {
    pub(super) fn new(
        service: &ProduceService,
        origin: Origin,
        key: PipelineKey,
        recipient: Recipient,
        gate: RetryGate,
    ) -> Self {
        Self {
            node: Arc::clone(&service.node),
            schemas: Arc::clone(&service.schemas),
            transactions: Arc::clone(&service.transactions),
            share: origin.share(),
            origin,
            key,
            recipient,
            backlog: VecDeque::new(),
            in_flight: InFlight::default(),
            target: None,
            forward: None,
            chain: AppendChain::default(),
            gate,
        }
    }

    /// Runs until all requests have a response and no more can arrive, the client has disconnected, or it is idle.
    pub(super) async fn run(
        mut self,
        mut arrivals: mpsc::Receiver<Box<Arrival>>,
        inlet: Weak<Mutex<Inlet>>,
    ) {
        let mut idle_check = pin!(sleep(IDLE_INTERVAL));
        let mut was_used = false;
        let mut more = true;
        while more || !self.in_flight.is_empty() || !self.backlog.is_empty() {
            if self.recipient.is_closed() {
                return;
            }
            if let Some(arrival) = self.backlog.pop_front() {
                self.start(arrival).await;
                continue;
            }
            tokio::select! {
                biased;
                Some(finished) = self.in_flight.next_finished() => self.on_finished(finished).await,
                arrival = arrivals.recv(), if more => match arrival {
                    Some(arrival) => {
                        was_used = true;
                        self.start(*arrival).await;
                    }
                    None => more = false,
                },
                () = &mut idle_check, if self.in_flight.is_empty() => {
                    if !was_used && self.try_suspend(&mut arrivals, &inlet) {
                        return;
                    }
                    was_used = false;
                    idle_check.as_mut().reset(Instant::now() + self.idle_interval());
                }
            }
        }
    }

    fn idle_interval(&self) -> Duration {
        if self.forward.is_some() {
            FORWARDING_IDLE_INTERVAL
        } else {
            IDLE_INTERVAL
        }
    }

    /// Leaves the gate for the next pipeline. Returns false if a request has just arrived, or the stream is ending.
    fn try_suspend(
        &mut self,
        arrivals: &mut mpsc::Receiver<Box<Arrival>>,
        inlet: &Weak<Mutex<Inlet>>,
    ) -> bool {
        let Some(inlet) = inlet.upgrade() else {
            return false;
        };
        let mut inlet = inlet.lock();
        if let Ok(arrival) = arrivals.try_recv() {
            self.backlog.push_back(*arrival);
            return false;
        }
        *inlet = Inlet::Idle(std::mem::take(&mut self.gate));
        true
    }

    async fn on_finished(&mut self, finished: Finished) {
        if matches!(finished.outcome, Outcome::Elsewhere(_)) {
            let mut all = VecDeque::from([finished]);
            while let Some(finished) = self.in_flight.next_finished().await {
                all.push_back(finished);
            }
            self.settle(all).await;
        } else {
            self.respond(finished).await;
            if self.gate.is_closed() {
                let all = self.drain().await;
                self.settle(all).await;
            }
        }
    }

    async fn start(&mut self, arrival: Arrival) {
        if let Err(refusal) = self.gate.admit(&arrival.succession, Instant::now()) {
            return self.send_response(arrival, Err(refusal)).await;
        }
        if self.in_flight.is_empty() {
            self.chain = AppendChain::default();
        }
        match self.try_start(&arrival).await {
            Ok(Started::InFlight(outcome)) => self.in_flight.push(arrival, outcome),
            Ok(Started::NoRoom) => self.wait_for_room(arrival).await,
            Ok(Started::OtherTarget) => {
                let all = self.drain().await;
                self.target = None;
                self.backlog.push_front(arrival);
                self.settle(all).await;
            }
            Err(outcome) if is_retried(&arrival, &outcome) => {
                let mut all = self.drain().await;
                all.push_back(Finished { arrival, outcome });
                self.settle(all).await;
            }
            Err(outcome) => self.in_flight.push(arrival, ready(outcome).boxed()),
        }
    }

    /// Waits until the journal has space, the outcome of a request in flight is known, or the timeout is
    /// reached. The request is then tried again.
    async fn wait_for_room(&mut self, mut arrival: Arrival) {
        let deadline = arrival.deadline;
        arrival.last_error = Some(errors::journal_full(self.node.id));
        self.backlog.push_front(arrival);
        let mut room = self.node.watch_room();
        let has_room = async {
            let changed = room.wait_for(|room| *room != RecordRoom::CatchingUp);
            changed.await.is_ok()
        };
        let node = self.node.clone();
        tokio::select! {
            Some(finished) = self.in_flight.next_finished() => self.on_finished(finished).await,
            _ = has_room => {}
            () = node.stop.cancelled() => {}
            () = self.recipient.closed() => {}
            () = sleep_until(deadline) => {}
        }
    }

    /// Waits for the outcomes of all requests in flight. Responds to those before the first one that can be retried,
    /// and returns the others.
    async fn drain(&mut self) -> VecDeque<Finished> {
        let mut all = VecDeque::new();
        while let Some(finished) = self.in_flight.next_finished().await {
            if all.is_empty() && !matches!(finished.outcome, Outcome::Elsewhere(_)) {
                self.respond(finished).await;
            } else {
                all.push_back(finished);
            }
        }
        all
    }

    /// Responds to the requests that have an outcome. Requests that can be retried are placed before all waiting
    /// ones.
    async fn settle(&mut self, mut all: VecDeque<Finished>) {
        let outcomes: Vec<&Outcome> = all.iter().map(|finished| &finished.outcome).collect();
        // If another node has forwarded the request, that node retries it, because it may know the leader
        // better.
        let retried = if self.origin.is_node() {
            all.len()
        } else {
            retry_start(&outcomes)
        };
        let retries = all.split_off(retried);
        for finished in all {
            self.respond(finished).await;
        }
        if retries.is_empty() {
            return;
        }
        for Finished {
            mut arrival,
            outcome,
        } in retries.into_iter().rev()
        {
            arrival.last_error = outcome.into_result().err();
            self.backlog.push_front(arrival);
        }
        sleep(RETRY_DELAY).await;
    }

    async fn respond(&mut self, finished: Finished) {
        let result = finished.outcome.into_result();
        if let Err(error) = &result {
            let succession = &finished.arrival.succession;
            self.gate.on_error(succession, error, Instant::now());
        }
        self.send_response(finished.arrival, result).await;
    }

    async fn send_response(&mut self, arrival: Arrival, result: Result<Stored, ApiError>) {
        let reply = arrival.into_reply();
        reply.send(Some(self.key.index), result).await;
    }

    async fn try_start(&mut self, arrival: &Arrival) -> Result<Started, Outcome> {
        if Instant::now() >= arrival.deadline {
            return Err(Outcome::Failed(too_late(arrival)));
        }
        self.node.refuse_when_stopping().map_err(Outcome::Failed)?;
        let located = self.node.locate(&self.key.name, self.key.index).await;
        let located = Arc::new(located.map_err(Outcome::Failed)?);
        let forwarding = Forwarding::of(&self.origin, arrival.no_forward);
        let route = self
            .node
            .route_to_leader(&located, forwarding, arrival.deadline);
        let route = route.await.map_err(|error| match error.code {
            _ if error.missing_majority().is_some() => Outcome::Failed(error),
            ErrorCode::LeaderNotAvailable => Outcome::Elsewhere(error),
            _ => Outcome::Failed(error),
        })?;
        let target = self.target_of(&route);
        // Requests on a new stream could overtake those on the old one.
        let is_new_stream = matches!(route, LeaderLocation::At(leader) if !self.is_open_to(leader));
        if (self.target != Some(target) || is_new_stream) && !self.in_flight.is_empty() {
            return Ok(Started::OtherTarget);
        }
        self.target = Some(target);
        let in_flight = match route {
            LeaderLocation::Here(_) if self.node.room() == RecordRoom::CatchingUp => {
                return Ok(Started::NoRoom);
            }
            LeaderLocation::Here(partition) => {
                let partition = partition.in_chain(&self.chain);
                self.start_here(arrival, &located, partition).await?
            }
            LeaderLocation::At(leader) => self.start_at(arrival, &located, leader).await?,
        };
        Ok(Started::InFlight(in_flight))
    }

    fn target_of(&self, route: &LeaderLocation) -> Target {
        match route {
            LeaderLocation::Here(partition) => Target {
                leader: self.node.id,
                epoch: partition.leadership().epoch,
            },
            // The other node preserves the order itself when its leadership changes.
            LeaderLocation::At(leader) => Target {
                leader: *leader,
                epoch: LeaderEpoch::new(0),
            },
        }
    }

    async fn start_here(
        &mut self,
        arrival: &Arrival,
        located: &Arc<Located>,
        partition: Partition,
    ) -> Result<PendingOutcome, Outcome> {
        if self.node.room() == RecordRoom::DiskFull {
            return Err(Outcome::Failed(errors::disk_full(self.node.id)));
        }
        let state = self.node.state();
        let is_handed_over = !OWN_TOPICS.contains(&located.name.as_str());
        if arrival.intent.transaction.is_some() {
            standing::admit_step(&state).map_err(Outcome::Failed)?;
        } else if is_handed_over {
            standing::admit_write(&state).map_err(Outcome::Failed)?;
        }
        if is_handed_over {
            standing::admit_records(&self.node, &state, located.topic).map_err(Outcome::Failed)?;
        }
        let (now, payload) = (self.node.now(), &arrival.payload);
        let rules = BatchRules::of(arrival, &state, located.topic);
        let reading = Submission::read(
            &self.node,
            &self.schemas,
            payload,
            located,
            rules,
            now,
            &self.share,
        );
        let submission = match timeout_at(arrival.deadline, pin!(reading)).await {
            Ok(submission) => submission.map_err(Outcome::Failed)?,
            Err(_) => return Err(Outcome::Failed(not_checked_in_time())),
        };
        let submitted = Instant::now();
        let unknown = UnknownProducer::of(arrival, state.format_level(), now);
        let rule = unknown.rule(self.in_flight.len());
        let (started, deadline, intent) = (arrival.started, arrival.deadline, &arrival.intent);
        let terms = intent.terms(rule, &self.transactions, located, deadline);
        let mut submitting = Box::pin(submission.submit(partition.clone(), terms, now));
        let taken = match timeout_at(arrival.deadline, &mut submitting).await {
            Ok(Ok(taken)) => taken,
            Ok(Err(SubmitError::Refused(error))) => return Err(Outcome::Failed(error)),
            Ok(Err(SubmitError::Append(error))) => {
                return Err(outcome_of(&self.node, located, &partition, unknown, &error));
            }
            Err(_) => {
                // Runs as a separate task, because the partition depends on a batch that it has started to
                // propose.
                self.node.tasks.spawn(submitting.map(drop));
                return Err(Outcome::Failed(timed_out()));
            }
        };
        let (node, located) = (self.node.clone(), located.clone());
        let batch = taken.batch.as_ref();
        let (record_count, bytes) =
            batch.map_or((0, 0), |batch| (batch.record_count(), batch.len()));
        let traced = node.config.tracer.as_ref().and(batch).cloned();
        let outcome = async move {
            match timeout_at(deadline, taken.wait()).await {
                Ok(Ok(stored)) => {
                    if is_handed_over
                        && let Err(error) = standing::admit_stored_records(&node, located.topic)
                    {
                        return Outcome::Failed(error);
                    }
                    node.meters
                        .on_stored(&located.name, record_count, bytes, started.elapsed());
                    if let (Some(tracer), Some(batch)) = (&node.config.tracer, traced)
                        && !stored.duplicate
                    {
                        let produced = Produced {
                            base_offset: stored.base_offset,
                            received: started,
                            submitted,
                        };
                        tracer.on_produced((&located.name, located.index), batch, produced);
                    }
                    let log_start = Some(partition.trimmed_to());
                    Outcome::Stored(Stored {
                        log_start,
                        ..stored
                    })
                }
                Ok(Err(error)) => outcome_of(&node, &located, &partition, unknown, &error),
                Err(_) => Outcome::Failed(timed_out()),
            }
        };
        Ok(outcome.boxed())
    }

    fn is_open_to(&self, leader: NodeId) -> bool {
        let forward = self.forward.as_ref();
        forward.is_some_and(|forward| forward.is_open_to(leader))
    }

    async fn start_at(
        &mut self,
        arrival: &Arrival,
        located: &Located,
        leader: NodeId,
    ) -> Result<PendingOutcome, Outcome> {
        if !self.is_open_to(leader) {
            self.forward = None;
            let opened = timeout_at(
                arrival.deadline,
                Forward::open(&self.node, leader, located.group, &self.origin),
            );
            let opened = opened.await.map_err(|_| {
                Outcome::Elsewhere(errors::no_leader(&self.key.name, self.key.index))
            })?;
            self.forward = Some(opened.map_err(Outcome::Elsewhere)?);
        }
        let forward = self
            .forward
            .as_mut()
            .expect("invariant: it was opened above");
        let left = arrival.deadline.saturating_duration_since(Instant::now());
        let request = v1::ProduceRequest {
            // The stream sets the correlation id.
            correlation_id: 0,
            topic: self.key.name.as_str().to_owned(),
            partition: Some(self.key.index.get()),
            timeout_ms: u32::try_from(left.as_millis()).unwrap_or(u32::MAX).max(1),
            no_forward: false,
            after_previous: Some(!self.in_flight.is_empty()),
            kafka_rules: arrival.kafka_rules,
            first_sent_ms_ago: arrival.age_ms(),
            payload: Some(arrival.payload.clone()),
            ..arrival.intent.to_request()
        };
        let response = forward.send(request).await.map_err(Outcome::Elsewhere)?;
        self.node.meters.forwarded.increment(1);
        let deadline = arrival.deadline;
        let outcome = async move {
            match timeout_at(deadline, response).await {
                Ok(outcome) => outcome,
                Err(_) => Outcome::Failed(timed_out()),
            }
        };
        Ok(outcome.boxed())
    }
}

enum Started {
    InFlight(PendingOutcome),
    /// This node cannot accept more records until it has caught up.
    NoRoom,
    /// The leader, or the stream to it, differs from the one that the requests in flight were sent to.
    OtherTarget,
}

/// Whether the pipeline or the client sends the request again.
fn is_retried(arrival: &Arrival, outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Stored(_) => false,
        Outcome::Elsewhere(_) => true,
        Outcome::Failed(error) => arrival.succession.is_retried_after(error.code),
    }
}

/// Returns the index of the first request to retry: the first one that was not stored and has no later request
/// that may have been stored. All later requests are retried as well, because they may have been refused only
/// because of it.
fn retry_start(outcomes: &[&Outcome]) -> usize {
    let stored_end = outcomes
        .iter()
        .rposition(|outcome| outcome.may_be_stored())
        .map_or(0, |position| position + 1);
    let elsewhere = outcomes[stored_end..]
        .iter()
        .position(|outcome| matches!(outcome, Outcome::Elsewhere(_)));
    elsewhere.map_or(outcomes.len(), |position| stored_end + position)
}

fn outcome_of(
    node: &Node,
    located: &Located,
    partition: &Partition,
    unknown: UnknownProducer,
    error: &AppendError,
) -> Outcome {
    let api_error = match error {
        AppendError::Propose(ProposeError::NotLeader { leadership, .. }) => {
            node.not_leader(located, *leadership)
        }
        // Kafka's Java client starts over after this error only if it is told the log start offset.
        AppendError::Rejected(Rejection::UnknownProducer { .. }) => errors::from_append(error)
            .with_offsets(OffsetRange {
                log_start: partition.trimmed_to(),
                high_watermark: partition.high_watermark(),
            }),
        _ => errors::from_append(error),
    };
    if errors::may_go_elsewhere(error) || unknown.resumes_after(error) {
        Outcome::Elsewhere(api_error)
    } else {
        Outcome::Failed(api_error)
    }
}

fn too_late(arrival: &Arrival) -> ApiError {
    arrival.last_error.clone().unwrap_or_else(|| {
        let message = "the request waited too long for earlier requests of its stream, and was not applied: retry it";
        ApiError::new(ErrorCode::Overloaded, message)
    })
}

#[cfg(test)]
mod tests {
    use flotilla_types::Offset;

    use super::*;

    fn stored() -> Outcome {
        Outcome::Stored(Stored {
            base_offset: Offset::ZERO,
            end_offset: Offset::new(1),
            leader_epoch: LeaderEpoch::new(1),
            duplicate: false,
            records: Vec::new(),
            append_time: None,
            log_start: None,
        })
    }

    fn elsewhere() -> Outcome {
        Outcome::Elsewhere(ApiError::new(ErrorCode::NotLeader, "no"))
    }

    fn failed(code: ErrorCode) -> Outcome {
        Outcome::Failed(ApiError::new(code, "no"))
    }

    fn retried(outcomes: &[Outcome]) -> usize {
        outcomes.len() - retry_start(&outcomes.iter().collect::<Vec<_>>())
    }

    #[test]
    fn batches_after_last_stored_one_are_retried() {
        assert_eq!(retried(&[elsewhere(), elsewhere()]), 2);
        assert_eq!(retried(&[stored(), elsewhere(), elsewhere()]), 2);
        assert_eq!(retried(&[stored(), stored()]), 0);
        assert_eq!(retried(&[]), 0);
    }

    #[test]
    fn retries_never_reorder_batches() {
        assert_eq!(retried(&[elsewhere(), stored()]), 0);
        assert_eq!(retried(&[elsewhere(), failed(ErrorCode::ResultUnknown)]), 0);
        assert_eq!(
            retried(&[elsewhere(), failed(ErrorCode::Timeout), elsewhere()]),
            1
        );
    }

    #[test]
    fn batches_refused_after_a_retried_one_are_retried_too() {
        let out_of_order = || failed(ErrorCode::OutOfOrderSequence);
        assert_eq!(retried(&[elsewhere(), out_of_order()]), 2);
        assert_eq!(retried(&[out_of_order(), elsewhere()]), 1);
        assert_eq!(retried(&[out_of_order(), out_of_order()]), 0);
    }
}
