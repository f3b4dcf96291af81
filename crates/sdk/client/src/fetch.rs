//! Reads a few records of a partition without a consumer.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::time::Duration;

use bytes::{Buf, Bytes};
use flotilla_batch::{BatchError, Record, RecordBatch};
use flotilla_protocol::limits::{FETCH_BYTES_DEFAULT, GRPC_MESSAGE_BYTES_MAX};
use flotilla_protocol::{
    ApiError, FetchResponses, MissingMajority, OffsetSpec, Pieces, fetch_request, v1,
};
use flotilla_types::limits::FETCH_BYTES_MAX;
use flotilla_types::{FencingToken, NodeId, Offset, PartitionIndex, TopicName};
use futures::future::BoxFuture;
use tokio::time::Instant;
use tonic::codegen::Service;
use tonic::{Response, Status};

use crate::core::{Core, Repeat, copies};
use crate::{ClientError, ConsumerRecord, NodeChannel, deadline};

/// Maximum time that a single node is asked to wait, so that another one can be tried if it fails.
const WAIT_AT_A_TIME: Duration = Duration::from_secs(1);

/// Options for [`Client::fetch`](crate::Client::fetch).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchOptions {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    pub start: OffsetSpec,
    /// Maximum number of records to return. At least 1; default 1,000.
    pub records_max: usize,
    /// Maximum total size of the returned keys, values and headers. The first record is returned even if it is
    /// larger. Bytes, 1 to 8,388,608; default 1 MiB.
    pub bytes_max: usize,
    /// How long to wait if there is no record yet. Default: do not wait.
    pub wait: Duration,
    /// Read from the replica on this node only, for example to compare replicas. The node is asked once.
    /// Default: any node can respond.
    pub replica: Option<NodeId>,
}

/// The result of [`Client::fetch`](crate::Client::fetch).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedRecords {
    pub records: Vec<ConsumerRecord>,
    /// The offset that the start position resolved to.
    pub start: Offset,
    /// The offset at which to continue.
    pub next: Offset,
    /// The log start offset: the first offset that can be read.
    pub log_start: Offset,
    /// The high watermark: all offsets below it can be read.
    pub high_watermark: Offset,
}

impl FetchOptions {
    /// The default options with this start position.
    pub fn new(topic: TopicName, partition: PartitionIndex, start: OffsetSpec) -> Self {
        Self {
            topic,
            partition,
            start,
            records_max: 1_000,
            bytes_max: FETCH_BYTES_DEFAULT,
            wait: Duration::ZERO,
            replica: None,
        }
    }

    fn validate(&self) -> Result<(), ClientError> {
        if self.records_max == 0 {
            return Err(ClientError::invalid("records_max must be at least 1"));
        }
        if !(1..=FETCH_BYTES_MAX).contains(&self.bytes_max) {
            return Err(ClientError::invalid("bytes_max must be 1 to 8388608"));
        }
        Ok(())
    }

    fn request(&self, core: &Core, wait: Duration) -> v1::FetchRequest {
        v1::FetchRequest {
            topic: self.topic.to_string(),
            partition: self.partition.get(),
            start: Some(self.start.into()),
            max_bytes: self.bytes_max as u32,
            max_wait_ms: wait.as_millis() as u32,
            max_records: Some(self.records_max as u64),
            no_forward: self.replica.is_some(),
            accepts_gaps: true,
            accepts_transactional: true,
            isolation: core.isolation.into(),
            ..v1::FetchRequest::default()
        }
    }
}

/// The first offset of each batch, with the token of the job owner that has written it.
#[cfg_attr(
    not(feature = "internal"),
    allow(unreachable_pub, reason = "only the module `internal` exports it")
)]
pub type BatchOwners = Vec<(Offset, Option<FencingToken>)>;

pub(crate) async fn fetch(
    core: &Core,
    options: FetchOptions,
) -> Result<FetchedRecords, ClientError> {
    Ok(fetch_with_owners(core, options).await?.0)
}

pub(crate) fn fetch_with_owners(
    core: &Core,
    mut options: FetchOptions,
) -> BoxFuture<'_, Result<(FetchedRecords, BatchOwners), ClientError>> {
    Box::pin(async move {
        options.validate()?;
        let waits_until = deadline::after(Instant::now(), options.wait);
        loop {
            let left = waits_until.saturating_duration_since(Instant::now());
            let (fetched, owners) = look(core, &options, left.min(WAIT_AT_A_TIME)).await?;
            if !fetched.records.is_empty() || left.is_zero() {
                return Ok((fetched, owners));
            }
            // Use the offset that the start position resolved to in the first response.
            options.start = OffsetSpec::Offset(fetched.next);
        }
    })
}

async fn look(
    core: &Core,
    options: &FetchOptions,
    wait: Duration,
) -> Result<(FetchedRecords, BatchOwners), ClientError> {
    let send = |channel, _| async move {
        let opened = open(channel, &options.request(core, wait)).await?;
        let (headers, responses, extensions) = opened.into_parts();
        let fetched = read_responses(core, options, responses).await?;
        Ok(Response::from_parts(headers, fetched, extensions))
    };
    let Some(replica) = options.replica else {
        let timeout = core.config.attempt_timeout;
        let retried = core
            .send_with_retries(core.deadline(), timeout, Repeat::ReadOnly, send)
            .await?;
        return Ok(retried.response);
    };
    let deadline = core.deadline();
    let address = core.metadata.node_address(replica, deadline).await?;
    let left = deadline.saturating_duration_since(Instant::now());
    Ok(copies::accept(core.send_once(&address, left, &send).await?))
}

/// Opens a stream of fetch responses.
pub(crate) async fn open(
    mut channel: NodeChannel,
    request: &v1::FetchRequest,
) -> Result<Response<FetchResponses>, Status> {
    let failed = |error: tonic::transport::Error| Status::from_error(error.into());
    let ready = poll_fn(|context| channel.poll_ready(context)).await;
    ready.map_err(failed)?;
    let response = channel.call(fetch_request(request)).await.map_err(failed)?;
    let missing = MissingMajority::read(response.headers());
    let mut opened = Response::new(FetchResponses::open(response, GRPC_MESSAGE_BYTES_MAX)?);
    if let Some(missing) = missing {
        missing.write(opened.metadata_mut().as_mut());
    }
    Ok(opened)
}

/// Parses the batches of a response. A batch is copied only if it arrived in several pieces.
pub(crate) fn read_batches(mut pieces: Pieces) -> Result<VecDeque<RecordBatch>, BatchError> {
    let mut batches = VecDeque::new();
    while !pieces.is_empty() {
        let batch_bytes = match pieces.peek() {
            Some(head) => RecordBatch::declared_bytes(&head)?.min(pieces.len()),
            // Too short for a batch; the parser returns the error.
            None => pieces.len(),
        };
        batches.push_back(RecordBatch::parse(pieces.copy_to_bytes(batch_bytes))?);
    }
    Ok(batches)
}

/// Reads until the stream ends or the requested number of records or bytes is reached.
async fn read_responses(
    core: &Core,
    options: &FetchOptions,
    mut responses: FetchResponses,
) -> Result<(FetchedRecords, BatchOwners), Status> {
    let mut owners = BatchOwners::new();
    let mut fetched: Option<FetchedRecords> = None;
    let mut room = options.bytes_max;
    let is_in_node = core.channels.principal_share().is_some();
    'responses: while let Some(response) = responses.message().await? {
        let fetched = fetched.get_or_insert_with(|| FetchedRecords {
            records: Vec::new(),
            start: Offset::new(response.start_offset),
            next: Offset::new(response.start_offset),
            log_start: Offset::new(response.log_start),
            high_watermark: Offset::new(response.high_watermark),
        });
        fetched.high_watermark = Offset::new(response.high_watermark);
        let response_end = Offset::new(response.next_offset);
        for batch in read_batches(response.batches).map_err(invalid_batch)? {
            owners.push((
                batch.base_offset(),
                batch.producer().and_then(|producer| producer.id.token()),
            ));
            let records = match batch.records_briefly() {
                Some(records) => records.map_err(invalid_batch)?,
                // Many readers of a node can wait for their turn to decode, and the records that they hold are not counted.
                None if is_in_node && !fetched.records.is_empty() => break 'responses,
                None => decode_large(core, batch).await?,
            };
            for record in records {
                if record.offset < fetched.next {
                    continue;
                }
                let bytes = payload_bytes(&record);
                let is_full = fetched.records.len() == options.records_max || bytes > room;
                if is_full && !fetched.records.is_empty() {
                    break 'responses;
                }
                room = room.saturating_sub(bytes);
                fetched.next = record.offset.advance(1);
                let (topic, partition) = (options.topic.clone(), options.partition);
                let record = ConsumerRecord::new(topic, partition, record);
                fetched.records.push(record);
            }
        }
        fetched.next = fetched.next.max(response_end);
    }
    let fetched =
        fetched.ok_or_else(|| Status::internal("the node's response lacks its start offset"))?;
    Ok((fetched, owners))
}

/// A batch of a kilobyte can contain megabytes, which must not delay the other tasks of the thread.
async fn decode_large(core: &Core, batch: RecordBatch) -> Result<Vec<Record>, Status> {
    let share = core.channels.compute_share();
    let decoded = flotilla_compute::run(&share, move || batch.records()).await;
    let records = decoded.map_err(|error| Status::internal(error.to_string()))?;
    records.map_err(invalid_batch)
}

fn payload_bytes(record: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter();
    let headers: usize = headers
        .map(|header| header.key.len() + length(&header.value))
        .sum();
    length(&record.key) + length(&record.value) + headers
}

fn invalid_batch(error: BatchError) -> Status {
    ApiError::from(error).into()
}
