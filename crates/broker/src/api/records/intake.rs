//! Receives the requests of one produce stream.

use std::time::Duration;

use flotilla_protocol::v1;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use tonic::{Status, Streaming};

use super::appending::{Dispatch, OnFull, Reply, ResponseSender};
use super::arrival::Parsed;
use super::paced::await_turn;
use super::produce::ProduceService;
use super::retry_gate::Succession;
use crate::core::node::shutting_down;
use crate::core::origin::Origin;
use crate::core::unreadable;
use crate::limits::PRODUCE_STREAM_IN_FLIGHT_MAX;

/// If no request arrives for this long, none is in transit.
const REFUSE_QUIET: Duration = Duration::from_millis(20);
/// Timeout for refusing the requests of a client that continues to send. After that, the stream is ended.
const REFUSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The receiving side of one stream.
pub(crate) struct Intake {
    dispatch: Dispatch,
    responses: ResponseSender,
}

impl Intake {
    pub(crate) fn new(
        service: ProduceService,
        origin: Origin,
        on_full: OnFull,
        responses: ResponseSender,
    ) -> Self {
        Self {
            dispatch: Dispatch::for_stream(service, origin, on_full, responses.clone()),
            responses,
        }
    }

    /// Accepts requests until the client ends the stream, disconnects or sends an invalid message, or the node
    /// stops. The pipelines complete the accepted requests.
    pub(crate) async fn run(mut self, mut requests: Streaming<v1::ProduceRequest>) {
        let stop = self.dispatch.node().stop.clone();
        let slots = self.dispatch.slots();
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
                () = await_turn(self.dispatch.origin(), &mut request) => {}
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
    async fn end(self, status: Status) {
        let slots = self.dispatch.slots();
        drop(self.dispatch);
        let all = PRODUCE_STREAM_IN_FLIGHT_MAX as u32;
        let all_sent = slots.acquire_many_owned(all);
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
        let slot = self.dispatch.take_slot().await;
        let reply = Reply::Stream {
            responses: self.responses.clone(),
            correlation_id: request.correlation_id,
            slot,
        };
        let succession = Succession::of(&request, Instant::now());
        match Parsed::read(request) {
            Ok(parsed) => self.dispatch.enqueue(parsed, succession, reply).await,
            Err(error) => reply.send(None, Err(error)).await,
        }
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
