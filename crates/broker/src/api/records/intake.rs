//! Receives the requests of one produce stream. Each request gets a share of the node's memory and is passed to
//! the pipeline of its partition.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, PartitionIndex, TopicName};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};
use tonic::{Status, Streaming};

use super::arrival::{Arrival, Parsed, Room};
use super::paced::{await_turn, written_bytes};
use super::payload;
use super::pipeline::{Pipeline, PipelineKey};
use super::produce::ProduceService;
use super::response::Response;
use super::retry_gate::{RetryGate, Succession};
use crate::core::node::shutting_down;
use crate::core::origin::Origin;
use crate::core::quotas::storage;
use crate::core::unreadable;
use crate::limits::PRODUCE_STREAM_IN_FLIGHT_MAX;

/// Number of idle pipelines that one stream keeps.
const IDLE_PIPELINES_MAX: usize = 512;

/// If no request arrives for this long, none is in transit.
const REFUSE_QUIET: Duration = Duration::from_millis(20);
/// Timeout for refusing the requests of a client that continues to send. After that, the stream is ended.
const REFUSE_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) type ResponseSender = mpsc::Sender<Result<Response, Status>>;

/// What to do if the node has no memory for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnFull {
    /// Refuse it immediately.
    Reject,
    /// Wait, and read no further requests. HTTP/2 flow control blocks the client, and the order of its requests
    /// is preserved.
    Wait,
}

/// The receiving side of one stream.
pub(crate) struct Intake {
    service: ProduceService,
    origin: Origin,
    on_full: OnFull,
    responses: ResponseSender,
    slots: Arc<Semaphore>,
    pipelines: HashMap<PipelineKey, PipelineHandle>,
    /// The topics for which a request has failed before its partition was chosen.
    unplaced: HashMap<TopicName, RetryGate>,
}

struct PipelineHandle {
    arrivals: mpsc::Sender<Arrival>,
    /// Each request in the pipeline holds a clone.
    busy: Arc<()>,
}

impl PipelineHandle {
    fn is_idle(&self) -> bool {
        Arc::strong_count(&self.busy) == 1
    }
}

impl Intake {
    pub(crate) fn new(
        service: ProduceService,
        origin: Origin,
        on_full: OnFull,
        responses: ResponseSender,
    ) -> Self {
        Self {
            service,
            origin,
            on_full,
            responses,
            slots: Arc::new(Semaphore::new(PRODUCE_STREAM_IN_FLIGHT_MAX)),
            pipelines: HashMap::new(),
            unplaced: HashMap::new(),
        }
    }

    /// Accepts requests until the client ends the stream, disconnects or sends an invalid message, or the node
    /// stops. The pipelines complete the accepted requests.
    pub(crate) async fn run(mut self, mut requests: Streaming<v1::ProduceRequest>) {
        let stop = self.service.node.stop.clone();
        let slots = self.slots.clone();
        loop {
            let next = next_with_slot(&slots, &mut requests);
            let mut request = match stop.run_until_cancelled(next).await {
                Some(Ok(Some(request))) => request,
                Some(Ok(None)) => return,
                Some(Err(status)) => {
                    let explained = unreadable::explain(&status);
                    return self.end(explained.unwrap_or(status)).await;
                }
                None => {
                    self.refuse_rest(&slots, &mut requests).await;
                    return self.end(shutting_down().into()).await;
                }
            };
            tokio::select! {
                biased;
                () = await_turn(&self.origin, &mut request) => {}
                // The request is then refused.
                () = stop.cancelled() => {}
                () = self.responses.closed() => return,
            }
            self.take(request).await;
            if self.responses.is_closed() {
                return;
            }
        }
    }

    /// When the node stops, refuses the requests in transit, so that the client knows that they were not
    /// applied and can send them to another node.
    async fn refuse_rest(
        &mut self,
        slots: &Semaphore,
        requests: &mut Streaming<v1::ProduceRequest>,
    ) {
        let deadline = Instant::now() + REFUSE_TIMEOUT;
        loop {
            let quiet = Instant::now() + REFUSE_QUIET;
            match timeout_at(quiet.min(deadline), next_with_slot(slots, requests)).await {
                Ok(Ok(Some(request))) => self.take(request).await,
                Ok(Ok(None) | Err(_)) | Err(_) => return,
            }
        }
    }

    /// Waits until the responses of all pipelines are sent, and ends the call with a status.
    async fn end(mut self, status: Status) {
        self.pipelines.clear();
        let all = PRODUCE_STREAM_IN_FLIGHT_MAX as u32;
        let all_sent = self.slots.clone().acquire_many_owned(all);
        tokio::select! {
            // The semaphore is never closed.
            _ = all_sent => {}
            () = self.responses.closed() => {}
        }
        // Fails if the client has disconnected.
        let _ = self.responses.send(Err(status)).await;
    }

    /// Accepts one request. The response is sent here or by its pipeline.
    pub(crate) async fn take(&mut self, request: v1::ProduceRequest) {
        self.service.node.meters.produce_requests.increment(1);
        let correlation_id = request.correlation_id;
        let slot = self.slots.clone().acquire_owned().await;
        let mut slot = Some(slot.expect("invariant: the semaphore is never closed"));
        if let Err((partition, error)) = self.enqueue(request, &mut slot).await {
            let response = Response {
                correlation_id,
                partition,
                result: Err(error),
                _slot: slot,
            };
            // Fails if the client has disconnected.
            let _ = self.responses.send(Ok(response)).await;
        }
    }

    async fn enqueue(
        &mut self,
        request: v1::ProduceRequest,
        slot: &mut Option<OwnedSemaphorePermit>,
    ) -> Result<(), (Option<PartitionIndex>, ApiError)> {
        let started = Instant::now();
        let correlation_id = request.correlation_id;
        let mut succession = Succession::of(&request, started);
        let parsed = Parsed::read(request).map_err(|error| (None, error))?;
        let topic = Resource::Topic(parsed.name.as_str());
        let allowed = self
            .service
            .node
            .allow(&self.origin, AccessAction::Publish, topic);
        allowed.map_err(|error| (None, error))?;
        let index = self
            .partition_of(&parsed, succession)
            .await
            .map_err(|error| (None, error))?;
        let deadline = started + parsed.timeout;
        let bytes = written_bytes(&parsed.payload);
        let room = match storage::admit(&self.service.node, &self.origin, &parsed.name, bytes) {
            Ok(()) => {
                self.take_room(payload::held_bytes(&parsed.payload), deadline)
                    .await
            }
            Err(error) => Err(error),
        };
        let pipeline = self.pipeline(parsed.name, index);
        succession.is_pipelined = !pipeline.is_idle();
        let mut arrival = Arrival {
            correlation_id,
            payload: parsed.payload,
            no_forward: parsed.no_forward,
            kafka_rules: parsed.kafka_rules,
            first_sent_ms_ago: parsed.first_sent_ms_ago,
            succession,
            started,
            deadline,
            last_error: None,
            room: None,
            slot: slot.take(),
            _pipeline: pipeline.busy.clone(),
        };
        match room {
            Ok(room) => arrival.room = Some(room),
            Err(error) => arrival.give_up(error),
        }
        pipeline
            .arrivals
            .try_send(arrival)
            .map_err(|_| (Some(index), shutting_down()))
    }

    async fn partition_of(
        &mut self,
        parsed: &Parsed,
        mut succession: Succession,
    ) -> Result<PartitionIndex, ApiError> {
        if let Some(index) = parsed.partition {
            return Ok(index);
        }
        // Requests that were sent in the meantime are not read until this one has its response.
        succession.is_pipelined = true;
        if let Some(gate) = self.unplaced.get_mut(&parsed.name) {
            gate.admit(&succession, Instant::now())?;
            self.unplaced.remove(&parsed.name);
        }
        let counted = self.service.node.partition_count(&parsed.name).await;
        if let Err(error) = &counted
            && succession.is_retried_after(error.code)
        {
            if self.unplaced.len() >= IDLE_PIPELINES_MAX {
                self.unplaced.clear();
            }
            let gate = self.unplaced.entry(parsed.name.clone()).or_default();
            gate.on_error(&succession, error, Instant::now());
        }
        payload::choose_partition(&parsed.payload, counted?, self.service.next_turn())
    }

    async fn take_room(&self, bytes: usize, deadline: Instant) -> Result<Room, ApiError> {
        self.service.node.refuse_when_stopping()?;
        // A message is smaller than the limit, so there will be space for it eventually.
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let room = self.service.room.clone();
        let permit = match self.on_full {
            OnFull::Reject => room.try_acquire_many_owned(bytes).ok(),
            OnFull::Wait => {
                let permit = timeout_at(deadline, room.acquire_many_owned(bytes)).await;
                permit.ok().and_then(Result::ok)
            }
        };
        let permit = permit.ok_or_else(|| {
            let message =
                "the node has reached its limit for produce requests in progress: retry later";
            ApiError::new(ErrorCode::Overloaded, message)
        })?;
        Ok(Room::new(
            permit,
            self.service.node.meters.produce_bytes_in_flight.clone(),
        ))
    }

    fn pipeline(&mut self, name: TopicName, index: PartitionIndex) -> &PipelineHandle {
        if self.pipelines.len() >= IDLE_PIPELINES_MAX {
            self.pipelines.retain(|_, pipeline| !pipeline.is_idle());
        }
        let key = PipelineKey { name, index };
        self.pipelines.entry(key.clone()).or_insert_with(|| {
            // The stream has the same number of slots, so a pipeline is never full.
            let (arrivals, receiver) = mpsc::channel(PRODUCE_STREAM_IN_FLIGHT_MAX);
            let pipeline = Pipeline::new(
                &self.service,
                self.origin.clone(),
                key,
                self.responses.clone(),
            );
            self.service.node.tasks.spawn(pipeline.run(receiver));
            PipelineHandle {
                arrivals,
                busy: Arc::default(),
            }
        })
    }
}

/// Reads the next request when a slot is free, so that `take` does not have to wait.
async fn next_with_slot(
    slots: &Semaphore,
    requests: &mut Streaming<v1::ProduceRequest>,
) -> Result<Option<v1::ProduceRequest>, Status> {
    let slot = slots.acquire().await;
    drop(slot);
    requests.message().await
}
