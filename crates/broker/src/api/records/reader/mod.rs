//! Reads a partition's replica on this node and produces fetch responses.
//!
//! A response is created when HTTP/2 flow control has space for it. If the client is far from the end of the
//! log, the next responses are read in advance, so that the disk, the network and the client work in parallel.
//! A client that stops reading uses the memory of only a few responses, which it takes from the budget of the node.

mod ahead;
mod local;
mod memory;
mod replica;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_batch::RecordBatch;
use flotilla_compute::Share;
use flotilla_net::memory::{Lease, budget};
use flotilla_protocol::{ApiError, Pieces, v1};
use flotilla_raft::{Batches, Cursor, Ends, Isolation, Partition};
use flotilla_types::{ErrorCode, Offset};
use futures::Stream;
use tokio::time::{Instant, timeout};
use tonic::Status;

use self::ahead::{Ahead, AheadPlan};
pub(crate) use self::local::LocalReader;
use self::memory::ReadMemory;
use self::replica::{Served, require_leader, require_readable};
use super::fetch_request::FetchOptions;
use super::gaps;
use crate::core::errors;
use crate::core::node::{Node, shutting_down};
use crate::core::origin::Origin;
use crate::core::router::Located;
use crate::limits::GRPC_RECEIVED_BYTES_DEFAULT;

/// Maximum time for this replica to catch up with the leader.
const LAG_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of a response with several batches, in bytes. Together with the other fields, it is within the
/// default message limit of gRPC clients.
const RESPONSE_BYTES_MAX: usize = GRPC_RECEIVED_BYTES_DEFAULT - 1_024;

/// The range of the log at the start of a fetch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub(crate) start: Offset,
    /// The end for this reader at the start of the call, according to the leader if that matters.
    pub(crate) log_end: Offset,
    /// Start at the log start offset, even if it changes before the first record is read.
    pub(crate) from_log_start: bool,
    /// There is no majority, and the client is told that this replica may be behind.
    pub(crate) is_copy: bool,
}

/// Where a fetch ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// At this offset. All records before it already exist.
    At(Offset),
    /// At the high watermark when the first records arrive, but at most at this offset.
    AfterWait(Option<Offset>),
    /// At this offset, or never.
    Follow(Option<Offset>),
}

pub(crate) struct Reader {
    node: Arc<Node>,
    partition: Partition,
    located: Located,
    position: Offset,
    cursor: Option<Cursor>,
    /// Data after the current position that is being read in advance.
    ahead: Option<Ahead>,
    memory: ReadMemory,
    end: End,
    /// The end of the log. This replica may not have all records up to it yet.
    log_end: Offset,
    bytes_max: usize,
    wait: Duration,
    records_left: Option<u64>,
    /// The first available record was requested, so the position follows the log start offset.
    from_log_start: bool,
    is_copy: bool,
    has_responded: bool,
    /// Time spent waiting for this replica since the last response.
    waited: Duration,
    accepts_gaps: bool,
    accepts_transactional: bool,
    isolation: Isolation,
    share: Share,
    /// The rest of a response that was divided for a client that does not accept gaps.
    divided: VecDeque<v1::FetchResponse>,
    /// It cannot change while a node runs.
    last_recovery: u64,
}

impl Reader {
    pub(crate) fn new(
        node: Arc<Node>,
        partition: Partition,
        located: Located,
        options: &FetchOptions,
        span: Span,
        origin: &Origin,
    ) -> Self {
        Self {
            last_recovery: node.state().last_recovery().into(),
            node,
            partition,
            located,
            position: span.start,
            cursor: None,
            ahead: None,
            memory: ReadMemory::new(options, origin),
            end: end_of(options, span),
            log_end: span.log_end,
            bytes_max: options.bytes_max,
            wait: options.wait,
            records_left: options.records_max,
            from_log_start: span.from_log_start,
            is_copy: span.is_copy,
            has_responded: false,
            waited: Duration::ZERO,
            share: origin.share(),
            accepts_gaps: options.accepts_gaps,
            accepts_transactional: options.accepts_transactional,
            isolation: options.isolation,
            divided: VecDeque::new(),
        }
    }

    pub(crate) fn into_stream(
        self,
    ) -> impl Stream<Item = Result<v1::FetchResponse, Status>> + Send {
        futures::stream::unfold(Some(self), |reader| async move {
            let mut reader = reader?;
            match reader.next().await {
                Ok(Some(response)) => Some((Ok(response), Some(reader))),
                Ok(None) => None,
                Err(error) => Some((Err(error.into()), None)),
            }
        })
    }

    async fn next(&mut self) -> Result<Option<v1::FetchResponse>, ApiError> {
        if let Some(part) = self.divided.pop_front() {
            return Ok(Some(part));
        }
        if self.has_responded && (self.is_complete() || self.memory.ends_stream()) {
            return Ok(None);
        }
        self.memory.release();
        require_readable(&self.node, &self.located, &self.partition)?;
        if self.here_end() <= self.position && !self.is_complete() {
            self.wait_for_records().await?;
        }
        // Determined once per response, so that the reported log start offset matches the records that can be
        // read.
        let log_start = self.node.log_start(&self.partition, self.located.topic);
        let log_start = log_start.await?;
        if self.from_log_start {
            self.position = self.position.max(log_start);
        }
        let start_offset = self.position.get();
        let (batches, has_gaps) = self.read(log_start).await?;
        self.has_responded = true;
        // Clients that read to the end rely on this value, so it must not depend on the progress of this replica.
        let ends = Ends::of(&self.partition);
        let mut end = ends.at(self.isolation).max(self.log_end);
        let mut open = None;
        if ends.stable < ends.high_watermark {
            end = end.max(log_start);
            let stable = match self.isolation {
                Isolation::Committed => end,
                Isolation::Uncommitted => ends.stable.max(log_start),
            };
            open = Some((stable.get(), ends.high_watermark.max(end).get()));
        }
        let (last_stable_offset, uncommitted_end) = open.unzip();
        let response = v1::FetchResponse {
            start_offset,
            partition: self.located.index.get(),
            log_start: log_start.get(),
            high_watermark: end.get(),
            next_offset: self.position.get(),
            records: Vec::new(),
            last_recovery: self.last_recovery,
            last_stable_offset,
            uncommitted_end,
            batches,
        };
        if self.accepts_gaps || !has_gaps {
            return Ok(Some(response));
        }
        self.divided = gaps::divide(response, &self.share).await?;
        Ok(self.divided.pop_front())
    }

    /// The offset after the last record that this replica has for the reader.
    fn here_end(&self) -> Offset {
        self.isolation.end(&self.partition)
    }

    fn is_complete(&self) -> bool {
        let is_at_end = self.end_offset().is_some_and(|end| self.position >= end);
        self.records_left == Some(0) || is_at_end
    }

    fn end_offset(&self) -> Option<Offset> {
        match self.end {
            End::At(end) => Some(end),
            End::AfterWait(end) | End::Follow(end) => end,
        }
    }

    /// Waits for new records. There is none at the position on any replica.
    async fn wait_for_records(&mut self) -> Result<(), ApiError> {
        let lags = self.position < self.log_end;
        match self.end {
            End::At(_) => self.wait_for_replica().await,
            // The first response is sent immediately, so that the client learns its position.
            End::Follow(_) if !self.has_responded && self.is_copy => Ok(()),
            End::Follow(_) if !self.has_responded => require_leader(&self.node, &self.located),
            End::Follow(_) if self.wait_readable(self.wait).await? => Ok(()),
            End::Follow(_) if lags => {
                self.waited += self.wait;
                if self.waited < LAG_TIMEOUT {
                    require_leader(&self.node, &self.located)
                } else {
                    Err(replica_lags())
                }
            }
            End::Follow(_) => require_leader(&self.node, &self.located),
            End::AfterWait(_) if lags => self.wait_for_replica().await,
            End::AfterWait(end) => {
                self.wait_readable(self.wait).await?;
                let here_end = self.here_end();
                let end = end.map_or(here_end, |end| end.min(here_end));
                self.end = End::At(end.max(self.position));
                Ok(())
            }
        }
    }

    /// Waits for this replica to catch up with the leader.
    async fn wait_for_replica(&self) -> Result<(), ApiError> {
        if self.wait_readable(LAG_TIMEOUT).await? {
            Ok(())
        } else {
            Err(replica_lags())
        }
    }

    /// Waits until there is a record at the position. Returns false if there is none within `wait`.
    async fn wait_readable(&self, wait: Duration) -> Result<bool, ApiError> {
        let mut state = self.node.watch_state();
        let deleted = state.wait_for(|state| state.topic(self.located.topic).is_none());
        tokio::select! {
            readable = timeout(wait, self.isolation.wait_readable(&self.partition, self.position)) => {
                return Ok(readable.is_ok());
            }
            () = self.node.stop.cancelled() => {}
            _ = deleted => {}
            () = self.partition.wait_stopped() => {}
        }
        require_readable(&self.node, &self.located, &self.partition)?;
        // The replica was closed and opened again.
        Err(errors::replica_reopened())
    }

    /// The next batches, and whether there may be gaps in them.
    async fn read(&mut self, log_start: Offset) -> Result<(Pieces, bool), ApiError> {
        if self.here_end() <= self.position || self.is_complete() {
            return Ok((Pieces::new(), false));
        }
        let began = Instant::now();
        let Some((mut read, lease)) = self.read_with_memory(log_start).await? else {
            return Ok((Pieces::new(), false));
        };
        // Without gaps, the number of records follows from the offsets.
        let limit = if read.has_gaps {
            self.end_offset()
        } else {
            self.limit()
        };
        if let Some(limit) = limit {
            cut(&mut read, limit)?;
        }
        if let Some(left) = self.records_left.filter(|_| read.has_gaps) {
            cut_records(&mut read, self.position, left)?;
        }
        cut_bytes(&mut read, RESPONSE_BYTES_MAX)?;
        let record_count = record_count(&read, self.position)?;
        self.memory.hold(lease, &read, record_count);
        self.records_left = self
            .records_left
            .map(|left| left.saturating_sub(record_count));
        let served = Served {
            batches: &read.batches,
            offsets: self.position..read.next_offset,
            record_count,
            began,
        };
        served.record(&self.node, &self.located);
        self.position = read.next_offset;
        self.cursor = read.cursor;
        self.from_log_start = false;
        self.waited = Duration::ZERO;
        if !self.accepts_transactional {
            gaps::clear_transactional(&mut read.batches)?;
        }
        let batches: Pieces = read.batches.into_iter().collect();
        // Many clients take only the first response.
        if self.has_responded && self.ahead.is_none() && batches.len() >= self.bytes_max / 2 {
            self.read_ahead(log_start);
        }
        Ok((batches, read.has_gaps))
    }

    /// The batches at the position, with their memory. `None` if the client should first get an empty response.
    async fn read_with_memory(
        &mut self,
        log_start: Offset,
    ) -> Result<Option<(Batches, Lease)>, ApiError> {
        if let Some(ahead) = self.ahead.as_mut().filter(|_| self.position >= log_start)
            && let Some(read) = ahead.take(self.position).await
        {
            return Ok(Some(read));
        }
        self.ahead = None;
        let reserving = self.memory.reserve(self.bytes_max, self.has_responded);
        let reserved = self.node.stop.run_until_cancelled(reserving).await;
        let Some((lease, bytes_max)) = reserved.ok_or_else(shutting_down)? else {
            return Ok(None);
        };
        let from = (self.position, self.cursor);
        let read = self
            .isolation
            .read(&self.partition, from, bytes_max, log_start);
        Ok(Some((read.await.map_err(errors::from_read)?, lease)))
    }

    /// Starts to read the next data in advance, up to the current end of the log.
    fn read_ahead(&mut self, log_start: Offset) {
        let here_end = self.here_end();
        let end = self.limit().unwrap_or(here_end).min(here_end);
        if end <= self.position || budget().responses.is_short() {
            return;
        }
        self.ahead = Some(Ahead::start(AheadPlan {
            partition: self.partition.clone(),
            isolation: self.isolation,
            position: self.position,
            cursor: self.cursor,
            end,
            log_start,
            bytes_max: self.bytes_max,
            connection: self.memory.connection.clone(),
        }));
    }

    /// The offset from which on no more batches are needed.
    fn limit(&self) -> Option<Offset> {
        let end = self.end_offset();
        let by_count = self
            .records_left
            .map(|left| Offset::new(self.position.get().saturating_add(left)));
        match (end, by_count) {
            (Some(end), Some(by_count)) => Some(end.min(by_count)),
            (end, by_count) => end.or(by_count),
        }
    }
}

fn replica_lags() -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "this replica has not caught up with the leader in time: continue at another node",
    )
}

fn end_of(options: &FetchOptions, span: Span) -> End {
    if options.follow {
        return End::Follow(options.end_offset);
    }
    let nothing_there = span.start >= span.log_end;
    if nothing_there && !options.wait.is_zero() {
        return End::AfterWait(options.end_offset);
    }
    let end = options.end_offset.unwrap_or(span.log_end);
    End::At(end.min(span.log_end))
}

/// Number of records from `position` on. With gaps, there are fewer records than offsets.
fn record_count(read: &Batches, position: Offset) -> Result<u64, ApiError> {
    if !read.has_gaps {
        return Ok(read.next_offset.distance_from(position));
    }
    let batches = read.batches.iter();
    let counts = batches.map(|bytes| records_from(bytes, position));
    counts.sum()
}

fn records_from(batch: &Bytes, position: Offset) -> Result<u64, ApiError> {
    let batch = RecordBatch::parse_trusted(batch.clone())?;
    let all = u64::from(batch.record_count());
    let below = position.get().saturating_sub(batch.base_offset().get());
    if below == 0 || !batch.has_gaps() {
        return Ok(all.saturating_sub(below));
    }
    let mut count = 0;
    batch.visit_records(|record| count += u64::from(record.offset >= position))?;
    Ok(count)
}

/// Removes the batches after the one with the last of `count` records.
fn cut_records(read: &mut Batches, position: Offset, count: u64) -> Result<(), ApiError> {
    let mut records = 0;
    for (at, bytes) in read.batches.iter().enumerate() {
        records += records_from(bytes, position)?;
        if records >= count && at + 1 < read.batches.len() {
            read.next_offset = RecordBatch::parse_trusted(bytes.clone())?.end_offset();
            read.batches.truncate(at + 1);
            read.cursor = None;
            return Ok(());
        }
    }
    Ok(())
}

/// Removes the batches that start at or after `limit`.
fn cut(read: &mut Batches, limit: Offset) -> Result<(), ApiError> {
    if read.next_offset <= limit {
        return Ok(());
    }
    for (position, bytes) in read.batches.iter().enumerate() {
        let batch = RecordBatch::parse_trusted(bytes.clone())?;
        if batch.end_offset() >= limit {
            read.next_offset = batch.end_offset();
            read.batches.truncate(position + 1);
            // It refers to a position after the removed batches.
            read.cursor = None;
            return Ok(());
        }
    }
    Ok(())
}

/// Removes batches so that the response is not larger than this. The first one is always kept.
fn cut_bytes(read: &mut Batches, bytes_max: usize) -> Result<(), ApiError> {
    let mut bytes = 0;
    let fitting = read.batches.iter().take_while(|batch| {
        bytes += batch.len();
        bytes <= bytes_max
    });
    let count = fitting.count().max(1);
    if count >= read.batches.len() {
        return Ok(());
    }
    let last = RecordBatch::parse_trusted(read.batches[count - 1].clone())?;
    read.next_offset = last.end_offset();
    read.batches.truncate(count);
    read.cursor = None;
    Ok(())
}

#[cfg(test)]
mod reader_test;
