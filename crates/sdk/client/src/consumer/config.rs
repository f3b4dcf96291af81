//! Consumer configuration.

use std::time::Duration;

use flotilla_protocol::limits::FETCH_BYTES_DEFAULT;
use flotilla_types::limits::FETCH_BYTES_MAX;

use crate::ClientError;

/// Settings of one [`Consumer`](crate::Consumer).
#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    /// Where to stop reading. Default: never.
    pub until: Until,
    /// What to do if the position is below the log start offset or above the high watermark. Default: fail.
    pub out_of_range: OutOfRange,
    /// Maximum size of the batches that are fetched ahead of `poll`, as stored (compressed). Each partition may
    /// exceed it by one response. Bytes, from 1, below 4 GiB; default 32 MiB.
    pub prefetch_bytes: usize,
    /// Size of the batches in one fetch response. Bytes, 1 to 8,388,608; default 1 MiB.
    pub fetch_bytes: usize,
    /// How long a partition may be unreachable before `poll` returns an error. The consumer continues to retry.
    /// Default 30 s.
    pub retry_timeout: Duration,
}

/// Where a consumer stops reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// Never: the consumer waits for new records.
    Forever,
    /// At the high watermark of each partition at the time of its first fetch.
    HighWatermark,
}

/// What to do if the position is below the log start offset or above the high watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutOfRange {
    /// `poll` returns the error, and the partition is not read any further.
    Fail,
    /// Continue at the log start offset.
    Earliest,
    /// Continue at the high watermark.
    Latest,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        Self {
            until: Until::Forever,
            out_of_range: OutOfRange::Fail,
            prefetch_bytes: 32 << 20,
            fetch_bytes: FETCH_BYTES_DEFAULT,
            retry_timeout: Duration::from_secs(30),
        }
    }
}

impl ConsumerConfig {
    pub(crate) fn validate(&self) -> Result<(), ClientError> {
        if !(1..=u32::MAX as usize).contains(&self.prefetch_bytes) {
            return Err(ClientError::invalid(
                "prefetch_bytes must be 1 to 4294967295",
            ));
        }
        if !(1..=FETCH_BYTES_MAX).contains(&self.fetch_bytes) {
            return Err(ClientError::invalid("fetch_bytes must be 1 to 8388608"));
        }
        Ok(())
    }
}
