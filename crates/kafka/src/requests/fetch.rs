//! Fetch: the stored batches of several partitions. There are no fetch sessions: every request names all partitions.

use std::time::Duration;

use flotilla_client::{BatchQuery, Client, Offset, PartitionIndex, StoredBatches};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until};

use super::topic_key::TopicKey;
use super::{Call, Exchange};
use crate::empty_batch::empty_batch;
use crate::errors::KafkaError;
use crate::reader::{Malformed, Read, Reader};
use crate::writer::Writer;

/// Maximum size of all batches in a response, approximately. Clients ask for the rest in their next request.
const RESPONSE_BYTES_MAX: usize = 8 << 20;
/// Maximum size of the batches of one partition, approximately.
const PARTITION_BYTES_MAX: usize = 2 << 20;
const WAIT_MAX: Duration = Duration::from_secs(30);
/// How often partitions are read again if they have fewer bytes than the client wants.
const PAUSE: Duration = Duration::from_millis(20);

type Topic = (TopicKey, Vec<Partition>);

struct Partition {
    index: i32,
    query: Result<BatchQuery, KafkaError>,
    read: Result<StoredBatches, KafkaError>,
}

struct Limits {
    wait: Duration,
    bytes_min: usize,
    bytes_max: usize,
}

pub(super) async fn answer(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Result<(), Malformed> {
    let version = call.version;
    if version <= 14 {
        let _replica = request.i32()?;
    }
    let limits = Limits {
        wait: Duration::from_millis(request.i32()?.max(0) as u64).min(WAIT_MAX),
        bytes_min: request.i32()?.max(0) as usize,
        bytes_max: (request.i32()?.max(1) as usize).min(RESPONSE_BYTES_MAX),
    };
    let _isolation = request.i8()?;
    if version >= 7 {
        let (_session, _epoch) = (request.i32()?, request.i32()?);
    }
    let wanted = TopicKey::read_all(request, (version, 13), |request| {
        read_partition(request, version)
    })?;
    let mut topics = Vec::new();
    for (key, wanted) in wanted.unwrap_or_default() {
        let name = key.name(call, client, KafkaError::of_read).await;
        let partitions = wanted.into_iter().map(|(index, start, bytes_max)| {
            let query = name.clone().and_then(|topic| {
                Ok(BatchQuery {
                    topic,
                    partition: PartitionIndex::new(index as u32),
                    start: Offset::new(
                        u64::try_from(start).map_err(|_| KafkaError::OFFSET_OUT_OF_RANGE)?,
                    ),
                    bytes_max,
                    wait: Duration::ZERO,
                })
            });
            // This remains if the node stops before the partition is read.
            let read = Err(KafkaError::NOT_LEADER_OR_FOLLOWER);
            Partition { index, query, read }
        });
        topics.push((key, partitions.collect()));
    }
    call.unless_closing(read_all(client, &mut topics, &limits))
        .await;
    write(answer, topics, version);
    Ok(())
}

/// The index, the first offset, and the maximum size of the batches.
fn read_partition(request: &mut Reader, version: i16) -> Read<(i32, i64, usize)> {
    let index = request.i32()?;
    if version >= 9 {
        let _leader_epoch = request.i32()?;
    }
    let start = request.i64()?;
    if version >= 12 {
        let _last_epoch = request.i32()?;
    }
    if version >= 5 {
        let _log_start = request.i64()?;
    }
    let bytes_max = request.i32()?.max(1) as usize;
    request.end()?;
    Ok((index, start, bytes_max.min(PARTITION_BYTES_MAX)))
}

async fn read_all(client: &Client, topics: &mut [Topic], limits: &Limits) {
    let waits_until = Instant::now() + limits.wait;
    loop {
        let found = read_now(client, topics, limits.bytes_max).await;
        let left = waits_until.saturating_duration_since(Instant::now());
        if found.is_none_or(|bytes| bytes >= limits.bytes_min.max(1)) || left.is_zero() {
            return;
        }
        if found > Some(0) {
            sleep(left.min(PAUSE)).await;
        } else {
            wait_for_any(client, topics, left).await;
        }
    }
}

/// Reads what there is. Returns its size, or `None` if a partition has an error, which the client should know at once.
async fn read_now(client: &Client, topics: &mut [Topic], bytes_max: usize) -> Option<usize> {
    let (mut bytes, mut has_error) = (0, false);
    for partition in topics.iter_mut().flat_map(|(_, partitions)| partitions) {
        partition.read = match &partition.query {
            Err(error) => Err(*error),
            // The first batch of a response may be larger.
            Ok(query) => {
                let left = bytes_max.saturating_sub(bytes);
                let query = BatchQuery {
                    bytes_max: query.bytes_max.min(left).max(1),
                    ..query.clone()
                };
                let mut read = read(client, &query).await;
                // A full response still has the high watermark of every partition.
                if let Ok(read) = &mut read
                    && left == 0
                {
                    read.pieces.clear();
                }
                read
            }
        };
        match &partition.read {
            Ok(read) => bytes += read.bytes(),
            Err(_) => has_error = true,
        }
    }
    (!has_error).then_some(bytes)
}

async fn read(client: &Client, query: &BatchQuery) -> Result<StoredBatches, KafkaError> {
    let mut read = client.read_batches(query).await;
    if let Ok(read) = &mut read
        && read.pieces.is_empty()
        && read.next > query.start
    {
        read.pieces.push(empty_batch(
            query.start,
            read.next.distance_from(query.start),
        ));
    }
    read.map_err(|error| {
        let code = KafkaError::of_read(&error);
        if code == KafkaError::UNKNOWN_SERVER_ERROR {
            tracing::warn!(%error, topic = %query.topic, partition = %query.partition, "a Kafka client cannot read a partition");
        }
        code
    })
}

/// Waits until one of the partitions has a record or an error.
async fn wait_for_any(client: &Client, topics: &[Topic], left: Duration) {
    let partitions = topics.iter().flat_map(|(_, partitions)| partitions);
    let queries = partitions.filter_map(|partition| partition.query.as_ref().ok());
    let mut waiting: FuturesUnordered<_> = queries
        .map(|query| async move {
            let query = BatchQuery {
                wait: left,
                bytes_max: 1,
                ..query.clone()
            };
            read(client, &query).await
        })
        .collect();
    let deadline = Instant::now() + left;
    while let Some(read) = waiting.next().await {
        match read {
            Ok(read) if read.bytes() == 0 => {}
            Ok(_) => return,
            Err(_) => return sleep(PAUSE).await,
        }
    }
    // A request without partitions waits, too.
    sleep_until(deadline).await;
}

fn write(answer: &mut Writer, topics: Vec<Topic>, version: i16) {
    answer.i32(0);
    if version >= 7 {
        answer.i16(KafkaError::NONE.0);
        let no_session = 0;
        answer.i32(no_session);
    }
    TopicKey::write_all(answer, topics, |answer, partition| {
        write_partition(answer, partition, version)
    });
    answer.end();
}

fn write_partition(answer: &mut Writer, partition: Partition, version: i16) {
    let error = partition.read.as_ref().err().copied();
    let read = partition.read.unwrap_or(StoredBatches::NONE);
    let end = match error {
        Some(_) => -1,
        None => read.high_watermark.get() as i64,
    };
    answer.i32(partition.index);
    answer.i16(error.unwrap_or(KafkaError::NONE).0);
    answer.i64(end);
    let last_stable_offset = end;
    answer.i64(last_stable_offset);
    if version >= 5 {
        answer.i64(read.log_start.get() as i64);
    }
    answer.empty_array(); // aborted transactions
    if version >= 11 {
        let preferred_replica = -1;
        answer.i32(preferred_replica);
    }
    answer.bytes(read.pieces);
    answer.end();
}
