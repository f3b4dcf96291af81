//! Fetch: the stored batches of several partitions. There are no fetch sessions: every request names all partitions.

use std::collections::HashSet;
use std::time::Duration;

use flotilla_batch::empty_batch;
use flotilla_client::{
    BatchQuery, BatchReader, Client, ClientError, Offset, PartitionIndex, StaleReads,
    StoredBatches, TopicName,
};
use flotilla_ingress::Rate;
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, budget};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::rack::{Source, read_rack, sources};
use super::response_size::limit_size;
use super::topic_key::TopicKey;
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::session::throttle::fetch_bytes_max;

/// Maximum size of all batches in a response, unless the first one is larger. Clients ask for the rest in their next request.
const RESPONSE_BYTES_MAX: usize = 8 << 20;
/// Maximum size of the batches of one partition, approximately.
const PARTITION_BYTES_MAX: usize = 2 << 20;
const WAIT_MAX: Duration = Duration::from_secs(30);
/// The first version with topic ids.
const TOPIC_ID_SINCE: i16 = 13;

type Topic = (TopicKey, Vec<Partition>);

/// A partition as the request names it.
struct PartitionRequest {
    index: i32,
    /// Negative if the client knows none.
    leader_epoch: i32,
    start: i64,
    bytes_max: usize,
}

struct Partition {
    index: i32,
    query: Result<BatchQuery, KafkaError>,
    read: Result<StoredBatches, KafkaError>,
    source: Source,
}

struct Limits {
    wait: Duration,
    bytes_min: usize,
    bytes_max: usize,
}

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    if version <= 14 {
        let _replica = request.i32()?;
    }
    let mut limits = read_limits(request)?;
    let allowance = call.session.allowance()?;
    limits.bytes_max = limits.bytes_max.min(fetch_bytes_max(&allowance).await);
    let _isolation = request.i8()?;
    if version >= 7 {
        let (_session, _epoch) = (request.i32()?, request.i32()?);
    }
    let wanted = TopicKey::read_all(request, call.field_since(TOPIC_ID_SINCE), |request| {
        read_partition(request, version)
    })?;
    let rack = read_rack(request, version, version >= TOPIC_ID_SINCE)?;
    let mut topics: Vec<Topic> = Vec::new();
    let mut named = HashSet::new();
    for (key, wanted) in wanted.unwrap_or_default() {
        let name = key.name(call, client, KafkaError::of_read).await;
        let mut partitions = Vec::with_capacity(wanted.len());
        for wanted in wanted {
            let index = wanted.index;
            let query = match &name {
                Ok(topic) if named.insert((topic.clone(), index)) => {
                    wanted.into_query(call, client, topic).await
                }
                Ok(_) => Err(KafkaError::INVALID_REQUEST),
                Err(error) => Err(*error),
            };
            // This remains if the node stops before the partition is read.
            let read = Err(KafkaError::NOT_LEADER_OR_FOLLOWER);
            partitions.push(Partition {
                index,
                query,
                read,
                source: Source::Here,
            });
        }
        topics.push((key, partitions));
    }
    if let Some(rack) = rack {
        choose_sources(call, client, &rack, &mut topics).await;
    }
    let partitions = topics.iter_mut().flat_map(|(_, partitions)| partitions);
    let reading = read_all(client, partitions.collect(), &limits);
    let stale = StaleReads::default();
    call.unless_closing(stale.observe(reading)).await;
    if stale.get().is_some() && call.session.take_redirect() {
        redirect_waiting(&mut topics);
    }
    let partitions = topics.iter_mut().flat_map(|(_, partitions)| partitions);
    let read = partitions.filter_map(|partition| partition.read.as_mut().ok());
    limit_size(read.map(|read| &mut read.pieces), limits.bytes_max);
    let partitions = topics.iter().flat_map(|(_, partitions)| partitions);
    let bytes = partitions
        .flat_map(|partition| &partition.read)
        .map(StoredBatches::bytes)
        .sum();
    if bytes > 0 {
        let _memory = hold(bytes);
        allowance.pace(Rate::Read, bytes).await;
    }
    response.throttle_for(allowance.debt(Rate::Read));
    write(response, topics, version);
    Ok(())
}

fn read_limits(request: &mut Reader) -> Read<Limits> {
    Ok(Limits {
        wait: Duration::from_millis(request.i32()?.max(0) as u64).min(WAIT_MAX),
        bytes_min: (request.i32()?.max(1) as usize).min(RESPONSE_BYTES_MAX),
        bytes_max: (request.i32()?.max(1) as usize).min(RESPONSE_BYTES_MAX),
    })
}

/// Makes the client ask for the leaders of the partitions in which it has read everything.
fn redirect_waiting(topics: &mut [Topic]) {
    for partition in topics.iter_mut().flat_map(|(_, partitions)| partitions) {
        if partition.read.as_ref().is_ok_and(|read| read.bytes() == 0) {
            partition.read = Err(KafkaError::NOT_LEADER_OR_FOLLOWER);
        }
    }
}

fn read_partition(request: &mut Reader, version: i16) -> Read<PartitionRequest> {
    let index = request.i32()?;
    let leader_epoch = if version >= 9 { request.i32()? } else { -1 };
    let start = request.i64()?;
    if version >= 12 {
        let _last_epoch = request.i32()?;
    }
    if version >= 5 {
        let _log_start = request.i64()?;
    }
    let bytes_max = request.i32()?.max(1) as usize;
    request.end()?;
    Ok(PartitionRequest {
        index,
        leader_epoch,
        start,
        bytes_max: bytes_max.min(PARTITION_BYTES_MAX),
    })
}

impl PartitionRequest {
    async fn into_query(
        self,
        call: &Call,
        client: &Client,
        topic: &TopicName,
    ) -> Result<BatchQuery, KafkaError> {
        let (partition, epoch) = (PartitionIndex::new(self.index as u32), self.leader_epoch);
        let recoveries = &call.session.recoveries;
        recoveries.check(client, topic, partition, epoch).await?;
        let start = u64::try_from(self.start).map_err(|_| KafkaError::OFFSET_OUT_OF_RANGE)?;
        Ok(BatchQuery {
            topic: topic.clone(),
            partition,
            start: Offset::new(start),
            bytes_max: self.bytes_max,
        })
    }
}

async fn choose_sources(call: &Call, client: &Client, rack: &str, topics: &mut [Topic]) {
    let partitions = topics.iter_mut().flat_map(|(_, partitions)| partitions);
    let valid: Vec<_> = partitions.filter(|one| one.query.is_ok()).collect();
    let queries: Vec<_> = valid.iter().flat_map(|one| &one.query).collect();
    let sources = sources(call, client, rack, &queries).await;
    for (partition, source) in valid.into_iter().zip(sources) {
        partition.source = source;
    }
}

async fn read_all(client: &Client, partitions: Vec<&mut Partition>, limits: &Limits) {
    let deadline = Instant::now() + limits.wait;
    let (mut bytes, mut is_urgent) = (0, false);
    let mut waiting = FuturesUnordered::new();
    for partition in partitions {
        let room = if is_enough(bytes) {
            0
        } else {
            limits.bytes_max.saturating_sub(bytes)
        };
        match partition.open(client, room).await {
            Ok((reader, read)) => {
                bytes += read.bytes();
                is_urgent |= matches!(partition.source, Source::Preferred(_));
                partition.read = Ok(read);
                waiting.push(next_of(partition, reader));
            }
            Err(error) => (partition.read, is_urgent) = (Err(error), true),
        }
    }
    // The client should know of an error or of a nearer replica at once.
    if is_urgent || bytes >= limits.bytes_min.min(limits.bytes_max) || limits.wait.is_zero() {
        return;
    }
    // A reader gives up the memory of its batches when it is asked for more.
    let mut memory = hold(0);
    while !is_enough(bytes) {
        memory.settle(bytes);
        // With enough bytes, other partitions are added only if they need no wait.
        let next = if bytes < limits.bytes_min {
            timeout_at(deadline, waiting.next()).await.ok()
        } else {
            waiting.next().now_or_never()
        };
        let (partition, reader, more) = match next {
            Some(Some(next)) => next,
            // A request without partitions waits, too.
            Some(None) => return sleep_until(deadline).await,
            None => return,
        };
        let Some(added) = partition.extend(more) else {
            return;
        };
        bytes += added;
        if bytes >= limits.bytes_max {
            return;
        }
        waiting.push(next_of(partition, reader));
    }
}

/// Counts batches that wait in the node before their response is written.
fn hold(bytes: usize) -> Lease {
    let connection = ConnectionHandle::current();
    let lease = budget().responses.charge(bytes, connection.as_ref());
    lease.detach();
    lease
}

/// A request that holds batches must not wait for more memory, because all requests could be doing the same.
fn is_enough(bytes: usize) -> bool {
    bytes > 0 && budget().responses.is_short()
}

async fn next_of(
    partition: &mut Partition,
    mut reader: BatchReader,
) -> (
    &mut Partition,
    BatchReader,
    Result<StoredBatches, ClientError>,
) {
    let more = reader.next().await;
    (partition, reader, more)
}

impl Partition {
    /// Reads the available batches. The first batch may exceed `room`, unless that is 0.
    async fn open(
        &self,
        client: &Client,
        room: usize,
    ) -> Result<(BatchReader, StoredBatches), KafkaError> {
        let mut query = self.query.clone()?;
        query.bytes_max = match self.source {
            // The offset is checked all the same: clients return to the leader if a follower calls it out of range.
            Source::Preferred(_) => 0,
            Source::Here | Source::CutOff => query.bytes_max.min(room),
        };
        let refused = |error| refusal(&query, &error);
        let mut reader = client.batch_reader(&query).await.map_err(refused)?;
        let read = reader.next().await.map_err(refused)?;
        if self.source == Source::CutOff && query.start >= read.high_watermark {
            return Err(KafkaError::NOT_LEADER_OR_FOLLOWER);
        }
        Ok((reader, without_gap(read, query.start)))
    }

    /// Adds later batches, and returns their size. `None` if they do not fit or are an error, which ends the wait.
    fn extend(&mut self, more: Result<StoredBatches, ClientError>) -> Option<usize> {
        let (query, read) = (self.query.as_ref().ok()?, self.read.as_mut().ok()?);
        let mut more = match more {
            Ok(more) => without_gap(more, read.next),
            Err(error) => {
                if read.pieces.is_empty() {
                    self.read = Err(refusal(query, &error));
                }
                return None;
            }
        };
        let added = more.bytes();
        if !read.pieces.is_empty() && read.bytes() + added > query.bytes_max {
            return None;
        }
        more.pieces.splice(..0, read.pieces.drain(..));
        *read = more;
        Some(added)
    }
}

/// Clients advance only by batches, so they get an empty one for offsets at the end that compaction has removed.
fn without_gap(mut read: StoredBatches, start: Offset) -> StoredBatches {
    if read.pieces.is_empty() && read.next > start {
        let count = read.next.distance_from(start);
        read.pieces.push(empty_batch(start, count));
    }
    read
}

fn refusal(query: &BatchQuery, error: &ClientError) -> KafkaError {
    let code = KafkaError::of_read(error);
    if code == KafkaError::UNKNOWN_SERVER_ERROR {
        tracing::warn!(%error, topic = %query.topic, partition = %query.partition, "a Kafka client cannot read a partition");
    }
    code
}

fn write(response: &mut Writer, topics: Vec<Topic>, version: i16) {
    response.throttle_time();
    if version >= 7 {
        response.i16(KafkaError::NONE.0);
        let no_session = 0;
        response.i32(no_session);
    }
    TopicKey::write_all(response, topics, |response, partition| {
        write_partition(response, partition, version)
    });
    response.end();
}

fn write_partition(response: &mut Writer, partition: Partition, version: i16) {
    let error = partition.read.as_ref().err().copied();
    let read = partition.read.unwrap_or(StoredBatches::NONE);
    let end = match error {
        Some(_) => -1,
        None => read.high_watermark.get() as i64,
    };
    response.i32(partition.index);
    response.i16(error.unwrap_or(KafkaError::NONE).0);
    response.i64(end);
    let last_stable_offset = end;
    response.i64(last_stable_offset);
    if version >= 5 {
        response.i64(read.log_start.get() as i64);
    }
    response.empty_array(); // aborted transactions
    if version >= 11 {
        let preferred_replica = match (error, partition.source) {
            (None, Source::Preferred(node)) => node,
            _ => -1,
        };
        response.i32(preferred_replica);
    }
    response.bytes(read.pieces);
    response.end();
}
