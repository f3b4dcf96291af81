//! Admits the requests of one producer. Each request passes the access check and the quota on stored bytes, gets a share of
//! the node's memory, and goes to the pipeline of its partition.

use std::collections::HashMap;
use std::sync::Arc;

use flotilla_batch::BatchError;
use flotilla_batch::limits::BATCH_BYTES_MAX;
use flotilla_protocol::ApiError;
use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, PartitionIndex, TopicName};
use parking_lot::Mutex;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};

use super::pipeline_set::PipelineStarter;
use super::reply::{Recipient, Reply, ResponseSender};
use crate::api::records::arrival::{Arrival, Parsed, Room};
use crate::api::records::paced::written_bytes;
use crate::api::records::payload;
use crate::api::records::pipeline::{Inlet, Pipeline, PipelineKey};
use crate::api::records::produce::ProduceService;
use crate::api::records::retry_gate::{RetryGate, Succession};
use crate::api::work_quota;
use crate::core::node::{Node, shutting_down};
use crate::core::origin::Origin;
use crate::core::quotas::storage;
use crate::limits::{KAFKA_BATCHES_IN_FLIGHT_MAX, PRODUCE_STREAM_IN_FLIGHT_MAX};

/// Number of topics for which a stream remembers a failure before the partition was chosen.
const UNPLACED_TOPICS_MAX: usize = 512;

/// What to do if the node has no memory for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnFull {
    /// Refuse it immediately.
    Reject,
    /// Wait, and read no further requests. Flow control blocks the client, and the order of its requests is preserved.
    Wait,
}

/// The pipelines of one stream or connection.
pub(crate) struct Dispatch {
    service: ProduceService,
    origin: Origin,
    on_full: OnFull,
    recipient: Recipient,
    /// `None` if each pipeline has its own task.
    starter: Option<Arc<PipelineStarter>>,
    /// One permit for each request without a response.
    slots: Arc<Semaphore>,
    slot_count: usize,
    pipelines: HashMap<PipelineKey, PipelineHandle>,
    /// The topics for which a request has failed before its partition was chosen.
    unplaced: HashMap<TopicName, RetryGate>,
}

struct PipelineHandle {
    inlet: Arc<Mutex<Inlet>>,
    /// Each request in the pipeline holds a clone.
    busy: Arc<()>,
}

impl PipelineHandle {
    fn is_idle(&self) -> bool {
        Arc::strong_count(&self.busy) == 1
    }
}

impl Dispatch {
    pub(crate) fn for_stream(
        service: ProduceService,
        origin: Origin,
        on_full: OnFull,
        responses: ResponseSender,
    ) -> Self {
        Self {
            service,
            origin,
            on_full,
            recipient: Recipient::Stream(responses),
            starter: None,
            slots: Arc::new(Semaphore::new(PRODUCE_STREAM_IN_FLIGHT_MAX)),
            slot_count: PRODUCE_STREAM_IN_FLIGHT_MAX,
            pipelines: HashMap::new(),
            unplaced: HashMap::new(),
        }
    }

    pub(super) fn for_connection(
        service: ProduceService,
        origin: Origin,
        starter: Arc<PipelineStarter>,
    ) -> Self {
        Self {
            service,
            origin,
            on_full: OnFull::Wait,
            recipient: Recipient::Local(starter.closed.clone()),
            starter: Some(starter),
            slots: Arc::new(Semaphore::new(KAFKA_BATCHES_IN_FLIGHT_MAX)),
            slot_count: KAFKA_BATCHES_IN_FLIGHT_MAX,
            pipelines: HashMap::new(),
            unplaced: HashMap::new(),
        }
    }

    pub(crate) fn node(&self) -> &Node {
        &self.service.node
    }

    pub(crate) fn origin(&self) -> &Origin {
        &self.origin
    }

    pub(crate) fn slots(&self) -> Arc<Semaphore> {
        Arc::clone(&self.slots)
    }

    /// Counts a new request, and waits until it may be in flight.
    pub(crate) async fn take_slot(&self) -> OwnedSemaphorePermit {
        self.node().meters.produce_requests.increment(1);
        // Unlike waiting, this never yields to the scheduler between the batches of one request.
        if let Ok(slot) = self.slots().try_acquire_owned() {
            return slot;
        }
        let slot = self.slots().acquire_owned().await;
        slot.expect("invariant: the semaphore is never closed")
    }

    /// The response is sent here or by the pipeline of the request.
    pub(crate) async fn enqueue(
        &mut self,
        parsed: Parsed,
        mut succession: Succession,
        reply: Reply,
    ) {
        let index = match self.admit(&parsed, succession).await {
            Ok(index) => index,
            Err(error) => return reply.send(None, Err(error)).await,
        };
        let started = succession.arrived;
        let deadline = started + parsed.timeout;
        let room = self.take_room(&parsed, deadline).await;
        let key = PipelineKey {
            name: parsed.name,
            index,
        };
        let pipeline = self.pipeline(key.clone());
        let inlet = Arc::clone(&pipeline.inlet);
        succession.is_pipelined = !pipeline.is_idle();
        let mut arrival = Arrival {
            payload: parsed.payload,
            no_forward: parsed.no_forward,
            kafka_rules: parsed.kafka_rules,
            first_sent_ms_ago: parsed.first_sent_ms_ago,
            intent: parsed.intent,
            succession,
            started,
            deadline,
            last_error: None,
            room: None,
            reply,
            _pipeline: pipeline.busy.clone(),
        };
        match room {
            Ok(room) => arrival.room = Some(room),
            Err(error) => arrival.give_up(error),
        }
        if let Err(refused) = self.send(key, &inlet, Box::new(arrival)) {
            let reply = refused.into_inner().into_reply();
            reply.send(Some(index), Err(shutting_down())).await;
        }
    }

    /// Checks access, and returns the partition of the request.
    async fn admit(
        &mut self,
        parsed: &Parsed,
        mut succession: Succession,
    ) -> Result<PartitionIndex, ApiError> {
        let topic = Resource::Topic(parsed.name.as_str());
        self.node()
            .allow(&self.origin, AccessAction::Publish, topic)?;
        parsed
            .intent
            .admit(&self.service.node, &self.origin)
            .await?;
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
            if self.unplaced.len() >= UNPLACED_TOPICS_MAX {
                self.unplaced.clear();
            }
            let gate = self.unplaced.entry(parsed.name.clone()).or_default();
            gate.on_error(&succession, error, Instant::now());
        }
        payload::choose_partition(&parsed.payload, counted?, self.service.next_turn())
    }

    async fn take_room(&self, parsed: &Parsed, deadline: Instant) -> Result<Room, ApiError> {
        let node = self.node();
        // A request of a Kafka client can be larger than all memory for produce requests.
        if let Payload::Batch(batch) = &parsed.payload
            && batch.len() > GRPC_MESSAGE_BYTES_MAX
        {
            let (bytes, bytes_max) = (batch.len(), BATCH_BYTES_MAX);
            return Err(BatchError::TooLarge { bytes, bytes_max }.into());
        }
        let written = written_bytes(&parsed.payload);
        storage::admit(node, &self.origin, &parsed.name, written)?;
        work_quota::admit(node, &self.origin, &parsed.name, &parsed.payload, written)?;
        node.refuse_when_stopping()?;
        // A message is smaller than the limit, so there will be space for it eventually.
        let bytes = u32::try_from(payload::held_bytes(&parsed.payload)).unwrap_or(u32::MAX);
        let room = &self.service.room;
        let mut permit = Arc::clone(room).try_acquire_many_owned(bytes).ok();
        if permit.is_none() && self.on_full == OnFull::Wait {
            let waited = timeout_at(deadline, Arc::clone(room).acquire_many_owned(bytes)).await;
            permit = waited.ok().and_then(Result::ok);
        }
        let permit = permit.ok_or_else(|| {
            let message =
                "the node has reached its limit for produce requests in progress: retry later";
            ApiError::new(ErrorCode::Overloaded, message)
        })?;
        let gauge = node.meters.produce_bytes_in_flight.clone();
        Ok(Room::new(permit, gauge))
    }

    fn pipeline(&mut self, key: PipelineKey) -> &PipelineHandle {
        // A busy pipeline has a slot, so this removes at least half of them.
        if self.pipelines.len() >= 2 * self.slot_count {
            self.pipelines.retain(|_, pipeline| !pipeline.is_idle());
        }
        self.pipelines.entry(key).or_insert_with(|| PipelineHandle {
            inlet: Arc::new(Mutex::new(Inlet::Idle(RetryGate::default()))),
            busy: Arc::default(),
        })
    }

    /// Starts the pipeline if it does not run.
    fn send(
        &self,
        key: PipelineKey,
        inlet: &Arc<Mutex<Inlet>>,
        arrival: Box<Arrival>,
    ) -> Result<(), TrySendError<Box<Arrival>>> {
        let mut current = inlet.lock();
        let gate = match &mut *current {
            Inlet::Running(arrivals) => return arrivals.try_send(arrival),
            Inlet::Idle(gate) => std::mem::take(gate),
        };
        // The producer has the same number of slots, so a pipeline is never full.
        let (arrivals, receiver) = mpsc::channel(self.slot_count);
        let pipeline = Pipeline::new(
            &self.service,
            self.origin.clone(),
            key,
            self.recipient.clone(),
            gate,
        );
        let running = pipeline.run(receiver, Arc::downgrade(inlet));
        match &self.starter {
            Some(starter) => starter.start(Box::pin(running)),
            None => drop(self.service.node.tasks.spawn(running)),
        }
        let sent = arrivals.try_send(arrival);
        *current = Inlet::Running(arrivals);
        sent
    }
}
