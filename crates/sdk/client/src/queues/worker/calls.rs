//! The calls of a worker. Each is a single attempt, so that a repetition has the current receipts and respects a stop.

use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::ErrorCode;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::backoff::Backoff;
use crate::{ClientError, Queue, Received, Settlement};

/// A stop waits for the open receive, because its response can have leases.
const WAIT_MS: u32 = 2_000;
/// How long a node may take apart from that wait.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Calls<'a> {
    queue: &'a Queue,
    worker: String,
    /// All calls go to one node until it fails.
    address: Mutex<String>,
    backoff: Mutex<Backoff>,
}

impl<'a> Calls<'a> {
    pub(super) fn new(queue: &'a Queue, worker: String) -> Self {
        Self {
            queue,
            worker,
            address: Mutex::new(queue.core.nth_address(0)),
            backoff: Mutex::new(Backoff::new(&queue.core.config)),
        }
    }

    pub(super) async fn receive(
        &self,
        max_messages: u32,
        settlements: &[Settlement],
    ) -> Result<Received, ClientError> {
        let request = v1::ReceiveRequest {
            queue: self.queue.name.to_string(),
            max_messages,
            // A wait would delay the confirmation of the settlements.
            max_wait_ms: if settlements.is_empty() { WAIT_MS } else { 0 },
            worker: self.worker.clone(),
            settlements: settlements.iter().map(Settlement::to_message).collect(),
            ..v1::ReceiveRequest::default()
        };
        let timeout = Duration::from_millis(WAIT_MS.into()) + CALL_TIMEOUT;
        let address = self.address.lock().clone();
        let response = self.queue.core.attempt(&address, timeout, request).await;
        Received::read(self.on_response(&address, response).await?)
    }

    pub(super) async fn settle(
        &self,
        settlements: &[Settlement],
        timeout: Duration,
    ) -> Result<v1::SettleResponse, ClientError> {
        let request = v1::SettleRequest {
            queue: self.queue.name.to_string(),
            settlements: settlements.iter().map(Settlement::to_message).collect(),
        };
        let address = self.address.lock().clone();
        let response = self.queue.core.attempt(&address, timeout, request).await;
        self.on_response(&address, response).await
    }

    /// After an error, turns to the next node and pauses.
    async fn on_response<T>(
        &self,
        address: &str,
        response: Result<T, ApiError>,
    ) -> Result<T, ClientError> {
        let metadata = &self.queue.core.metadata;
        metadata.keep_fresh();
        let error = match response {
            Ok(response) => {
                self.backoff.lock().reset();
                return Ok(response);
            }
            Err(error) => error,
        };
        tracing::warn!(queue = %self.queue.name, address, %error, "a call of the worker has failed");
        let mut addresses = metadata.addresses();
        addresses.sort_unstable();
        let next = addresses.iter().position(|other| other.as_str() > address);
        *self.address.lock() = addresses.swap_remove(next.unwrap_or(0));
        let pause = self.backoff.lock().next_pause();
        sleep(pause).await;
        Err(error.into())
    }
}

/// Whether a repetition would fail in the same way.
pub(super) fn is_permanent(error: &ClientError) -> bool {
    error.is_definite() && !error.is_retryable() && error.code() != ErrorCode::Internal
}
