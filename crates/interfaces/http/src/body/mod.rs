//! Reads complete request bodies, with limits for size, time and the total memory of all bodies. The size limit also
//! applies to decompressed bodies.

mod encoding;

use std::io::{ErrorKind, Read};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, BodyDataStream, Bytes};
use axum::http::{HeaderMap, header};
use bytes::BytesMut;
use flotilla_client::ErrorCode;
use futures::StreamExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::yield_now;
use tokio::time;

use self::encoding::{ContentCoding, Decompressor};
use crate::problem::{Problem, ProblemCode};

/// Amount of shared memory that is reserved at a time.
const STEP: usize = 64 << 10;
/// Bodies up to this size, such as those of administrators, have a reserve of a fraction of the shared memory.
const SMALL_BYTES_MAX: usize = 16 << 10;
const RESERVE_DIVISOR: usize = 16;

/// Reads the bodies of all requests.
#[derive(Clone, Debug)]
pub(crate) struct Bodies {
    timeout: Duration,
    memory: Arc<Semaphore>,
    for_small: Arc<Semaphore>,
}

/// A body, with its reserved memory.
#[derive(Debug)]
pub(crate) struct ReadBody {
    pub(crate) bytes: Bytes,
    _memory: OwnedSemaphorePermit,
}

impl Bodies {
    /// `timeout` applies to one body. `bytes_max` is the maximum size of all bodies together.
    pub(crate) fn new(timeout: Duration, bytes_max: usize) -> Self {
        Self {
            timeout,
            memory: Arc::new(Semaphore::new(bytes_max.min(Semaphore::MAX_PERMITS))),
            for_small: Arc::new(Semaphore::new(bytes_max / RESERVE_DIVISOR)),
        }
    }

    /// Reads and decompresses a body of at most `max` bytes. If the body is too large, the error contains `reason`,
    /// which explains the limit.
    pub(crate) async fn read(
        &self,
        headers: &HeaderMap,
        body: Body,
        max: usize,
        reason: &str,
    ) -> Result<ReadBody, Problem> {
        let coding = ContentCoding::of(headers)?;
        let declared = declared_length(headers);
        if let Some(length) = declared.filter(|length| *length > max) {
            return Err(too_large(format!("{length} bytes: {reason}")));
        }
        let reading = self.collect(body.into_data_stream(), declared.unwrap_or(0), max, reason);
        let read = time::timeout(self.timeout, reading).await.map_err(|_| {
            let detail = format!("the time limit is {} ms", self.timeout.as_millis());
            Problem::new(ProblemCode::BodyTimeout, detail)
        })??;
        let Some(coding) = coding else {
            return Ok(read);
        };
        match coding.decompress(&read.bytes) {
            Ok(decompressor) => self.decompress(decompressor, max, reason).await,
            Err(error) => Err(corrupt(&error)),
        }
    }

    /// Decompresses a body. Stops at the size limit, because a small body can decompress to more than the available
    /// memory.
    async fn decompress(
        &self,
        mut compressed: Decompressor<'_>,
        max: usize,
        reason: &str,
    ) -> Result<ReadBody, Problem> {
        let mut memory = self.reserve(1)?;
        let mut read = Vec::new();
        let mut step = vec![0; STEP];
        loop {
            let length = match compressed.read(&mut step) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    yield_now().await;
                    continue;
                }
                length => length.map_err(|error| corrupt(&error))?,
            };
            if length == 0 {
                return Ok(ReadBody {
                    bytes: read.into(),
                    _memory: memory,
                });
            }
            if read.len() + length > max {
                return Err(too_large(format!(
                    "the decompressed body has more than {max} bytes: {reason}"
                )));
            }
            if read.len() + length > memory.num_permits() {
                memory.merge(self.reserve(length.max(STEP))?);
            }
            read.extend_from_slice(step.get(..length).unwrap_or_default());
            // Lets other tasks run.
            yield_now().await;
        }
    }

    async fn collect(
        &self,
        chunks: BodyDataStream,
        declared: usize,
        max: usize,
        reason: &str,
    ) -> Result<ReadBody, Problem> {
        let mut chunks = pin!(chunks);
        let mut memory = match self.reserve(declared.max(1)) {
            // A body never exceeds its declared length, so no other permit is merged into this one.
            Err(full) if (1..=SMALL_BYTES_MAX).contains(&declared) => {
                let reserved = Arc::clone(&self.for_small).try_acquire_many_owned(declared as u32);
                reserved.map_err(|_| full)?
            }
            reserved => reserved?,
        };
        let mut read = BytesMut::new();
        let mut first = None;
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|_| Problem::invalid("the request body is incomplete"))?;
            let length = first.as_ref().map_or(read.len(), Bytes::len) + chunk.len();
            if length > max {
                return Err(too_large(format!("more than {max} bytes: {reason}")));
            }
            if length > memory.num_permits() {
                memory.merge(self.reserve((length - memory.num_permits()).max(STEP))?);
            }
            // Most bodies arrive in one piece, which is not copied.
            match first.take() {
                None if read.is_empty() => first = Some(chunk),
                before => {
                    if let Some(before) = before {
                        read.reserve(declared.max(before.len() + chunk.len()));
                        read.extend_from_slice(&before);
                    }
                    read.extend_from_slice(&chunk);
                }
            }
        }
        Ok(ReadBody {
            bytes: first.unwrap_or_else(|| read.freeze()),
            _memory: memory,
        })
    }

    fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Problem> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let memory = Arc::clone(&self.memory).try_acquire_many_owned(bytes);
        memory.map_err(|_| {
            let detail = "the request bodies in progress use all available memory (http.bodies_bytes_max): \
                          try again later";
            Problem::of_code(ErrorCode::Overloaded, detail.to_owned())
        })
    }
}

/// The value of `Content-Length`, if it is given.
pub(crate) fn declared_length(headers: &HeaderMap) -> Option<usize> {
    let length = headers.get(header::CONTENT_LENGTH)?;
    length.to_str().ok()?.parse().ok()
}

fn corrupt(error: &std::io::Error) -> Problem {
    Problem::invalid(format!(
        "cannot decompress the body according to Content-Encoding: {error}"
    ))
}

fn too_large(detail: String) -> Problem {
    Problem::new(ProblemCode::BodyTooLarge, detail)
}
