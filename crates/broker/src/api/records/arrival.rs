//! A produce request in progress, with the memory that it uses.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::limits::PRODUCE_TIMEOUT_MS_DEFAULT;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::limits::PRODUCE_TIMEOUT_MS_MAX;
use flotilla_types::{ErrorCode, PartitionIndex, TopicName};
use metrics::Gauge;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::appending::{Intent, Reply};
use super::payload;
use super::retry_gate::Succession;

/// A request that waits for its outcome.
#[derive(Debug)]
pub(crate) struct Arrival {
    pub(crate) payload: Payload,
    pub(crate) no_forward: bool,
    pub(crate) kafka_rules: bool,
    /// As of `started`.
    pub(crate) first_sent_ms_ago: Option<u64>,
    pub(crate) intent: Intent,
    pub(super) succession: Succession,
    pub(crate) started: Instant,
    pub(crate) deadline: Instant,
    /// The error of the last attempt, if there was one.
    pub(crate) last_error: Option<ApiError>,
    /// Released when the outcome is known.
    pub(crate) room: Option<Room>,
    pub(crate) reply: Reply,
    /// Marks the pipeline as busy.
    pub(crate) _pipeline: Arc<()>,
}

impl Arrival {
    /// The time since the client first sent the batch, if an earlier attempt may have been stored.
    pub(crate) fn age_ms(&self) -> Option<u64> {
        let waited_ms = self.started.elapsed().as_millis() as u64;
        Some(self.first_sent_ms_ago?.saturating_add(waited_ms))
    }

    /// Releases the memory of the request.
    pub(crate) fn into_reply(self) -> Reply {
        self.reply
    }

    /// Makes the pipeline respond with `error`. The response is sent in request order.
    pub(crate) fn give_up(&mut self, error: ApiError) {
        self.payload = Payload::Batch(Bytes::new());
        self.deadline = self.started;
        self.last_error = Some(error);
    }
}

/// Permits for the node's memory for produce requests.
#[derive(Debug)]
pub(crate) struct Room {
    permit: OwnedSemaphorePermit,
    gauge: Gauge,
}

impl Room {
    pub(crate) fn new(permit: OwnedSemaphorePermit, gauge: Gauge) -> Self {
        gauge.increment(permit.num_permits() as f64);
        Self { permit, gauge }
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.gauge.decrement(self.permit.num_permits() as f64);
    }
}

/// A request whose fields were parsed and validated.
#[derive(Debug)]
pub(crate) struct Parsed {
    pub(crate) name: TopicName,
    pub(crate) partition: Option<PartitionIndex>,
    pub(crate) payload: Payload,
    pub(crate) timeout: Duration,
    pub(crate) no_forward: bool,
    pub(crate) kafka_rules: bool,
    pub(crate) first_sent_ms_ago: Option<u64>,
    pub(crate) intent: Intent,
}

impl Parsed {
    pub(crate) fn read(request: v1::ProduceRequest) -> Result<Self, ApiError> {
        let name = TopicName::parse(&request.topic)?;
        let timeout_ms = match request.timeout_ms {
            0 => PRODUCE_TIMEOUT_MS_DEFAULT,
            millis if millis <= PRODUCE_TIMEOUT_MS_MAX => millis,
            millis => {
                let message =
                    format!("timeout_ms is {millis}, but must be at most {PRODUCE_TIMEOUT_MS_MAX}");
                return Err(ApiError::new(ErrorCode::InvalidArgument, message));
            }
        };
        if request.after_previous == Some(true) && request.partition.is_none() {
            let message = "after_previous refers to the previous request for a partition: set partition as well";
            return Err(ApiError::new(ErrorCode::InvalidArgument, message));
        }
        let intent = Intent::read(&request)?;
        let payload = request.payload.ok_or_else(|| {
            let message = "the produce request has neither records nor a batch";
            ApiError::new(ErrorCode::InvalidArgument, message)
        })?;
        payload::validate(&payload)?;
        Ok(Self {
            name,
            partition: request.partition.map(PartitionIndex::new),
            payload,
            timeout: Duration::from_millis(timeout_ms.into()),
            no_forward: request.no_forward,
            kafka_rules: request.kafka_rules,
            first_sent_ms_ago: request.first_sent_ms_ago,
            intent,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request() -> v1::ProduceRequest {
        v1::ProduceRequest {
            topic: "orders".to_owned(),
            payload: Some(Payload::Batch(Bytes::new())),
            ..v1::ProduceRequest::default()
        }
    }

    fn code(request: v1::ProduceRequest) -> Option<ErrorCode> {
        Parsed::read(request).err().map(|error| error.code)
    }

    #[test]
    fn a_request_without_timeout_has_the_default() {
        let parsed = Parsed::read(request()).unwrap();
        let default = Duration::from_millis(PRODUCE_TIMEOUT_MS_DEFAULT.into());
        assert_eq!(parsed.timeout, default);
        assert_eq!(parsed.partition, None);
    }

    #[test]
    fn invalid_produce_fields_have_specific_error_codes() {
        for name in ["", "..", "a/b", "../etc"] {
            let request = v1::ProduceRequest {
                topic: name.to_owned(),
                ..request()
            };
            assert_eq!(code(request), Some(ErrorCode::InvalidTopicName));
        }
        let longest = v1::ProduceRequest {
            timeout_ms: PRODUCE_TIMEOUT_MS_MAX,
            ..request()
        };
        assert_eq!(code(longest.clone()), None);
        let too_long = v1::ProduceRequest {
            timeout_ms: PRODUCE_TIMEOUT_MS_MAX + 1,
            ..longest
        };
        assert_eq!(code(too_long), Some(ErrorCode::InvalidArgument));
        let empty = v1::ProduceRequest {
            payload: None,
            ..request()
        };
        assert_eq!(code(empty), Some(ErrorCode::InvalidArgument));
    }
}
