//! Producer configuration.

use std::time::Duration;

use flotilla_batch::Compression;
use flotilla_protocol::limits::PRODUCE_TIMEOUT_MS_DEFAULT;
use flotilla_types::limits::{
    PRODUCE_TIMEOUT_MS_MAX, PRODUCER_BATCHES_IN_FLIGHT_MAX, RECORD_BYTES_MAX,
};
use flotilla_types::{FencingToken, JobName};

use crate::ClientError;

/// Settings of one [`Producer`](crate::Producer).
#[derive(Clone, Debug)]
pub struct ProducerConfig {
    /// How long a batch that is not full waits for more records while an earlier batch of its partition is in
    /// flight. If none is in flight, the batch is sent immediately. Default 5 ms.
    pub linger: Duration,
    /// Size at which a batch is full and no longer lingers, before compression. While the partition has the
    /// maximum number of batches in flight, a full batch continues to grow, up to twice this size. A record
    /// that is larger is sent in its own batch. Bytes, 1 to 8,388,608; default 131,072.
    pub batch_bytes: usize,
    /// Compression codec of the batches. Default none.
    pub compression: Compression,
    /// Whether retries are deduplicated by producer id, epoch and sequence. If true, all retryable errors are
    /// retried, in order and without duplicates. If false, only definite errors are retried. Default true.
    pub idempotent: bool,
    /// Maximum memory for records that are not acknowledged yet. When it is used up, `send` waits. Bytes, from
    /// 1, below 4 GiB; default 64 MiB.
    pub buffer_bytes: usize,
    /// Maximum number of batches in flight per partition, 1 to 5. Without `idempotent` it is always 1, because
    /// otherwise the order could not be guaranteed. Default 5.
    pub batches_in_flight_max: usize,
    /// Timeout for a node to respond to one batch. Default 30 s, at most 120 s.
    pub request_timeout: Duration,
    /// Maximum time to deliver a batch, including retries, measured from its first record. While a quota delays the
    /// producer, it is measured from the latest stored batch. Default 120 s.
    pub delivery_timeout: Duration,
    /// The job owner on whose behalf the producer writes. Before its first batch to a partition, the producer
    /// fences the earlier owners of the job there. Once a later owner has done the same, all sends fail with
    /// `PRODUCER_FENCED`. Requires `idempotent`. Default none.
    pub owner: Option<ProducerOwner>,
}

/// The job owner on whose behalf a producer writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerOwner {
    pub job: JobName,
    pub token: FencingToken,
}

impl Default for ProducerConfig {
    fn default() -> Self {
        Self {
            linger: Duration::from_millis(5),
            batch_bytes: 128 << 10,
            compression: Compression::None,
            idempotent: true,
            buffer_bytes: 64 << 20,
            batches_in_flight_max: PRODUCER_BATCHES_IN_FLIGHT_MAX,
            request_timeout: Duration::from_millis(PRODUCE_TIMEOUT_MS_DEFAULT.into()),
            delivery_timeout: Duration::from_secs(120),
            owner: None,
        }
    }
}

impl ProducerConfig {
    pub(super) fn validate(&self) -> Result<(), ClientError> {
        let request_timeout_max = Duration::from_millis(PRODUCE_TIMEOUT_MS_MAX.into());
        if !(1..=RECORD_BYTES_MAX).contains(&self.batch_bytes) {
            return Err(ClientError::invalid("batch_bytes must be 1 to 8388608"));
        }
        if !(1..=u32::MAX as usize).contains(&self.buffer_bytes) {
            return Err(ClientError::invalid("buffer_bytes must be 1 to 4294967295"));
        }
        if !(1..=PRODUCER_BATCHES_IN_FLIGHT_MAX).contains(&self.batches_in_flight_max) {
            return Err(ClientError::invalid("batches_in_flight_max must be 1 to 5"));
        }
        if self.request_timeout < Duration::from_millis(1)
            || self.request_timeout > request_timeout_max
        {
            return Err(ClientError::invalid(
                "request_timeout must be 1 ms to 120 s",
            ));
        }
        if self.owner.is_some() && !self.idempotent {
            return Err(ClientError::invalid(
                "idempotent must be true if owner is set",
            ));
        }
        Ok(())
    }

    pub(super) fn window_size(&self) -> usize {
        if self.idempotent {
            self.batches_in_flight_max
        } else {
            1
        }
    }
}
