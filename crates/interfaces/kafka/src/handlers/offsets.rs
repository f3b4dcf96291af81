//! ListOffsets and OffsetForLeaderEpoch.

use std::collections::HashSet;

use flotilla_client::{
    Client, ClientError, FetchOptions, Offset, OffsetSpec, PartitionIndex, StaleReads, Timestamp,
    TopicName,
};

use super::concurrent::{LARGE_PARTS_MAX, SMALL_PARTS_MAX, each_partition};
use super::fetch::READ_COMMITTED;
use super::repeats::merged_distinct;
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::session::recoveries::recovery_of;

/// Special timestamps.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;
const NONE: i64 = -1;

/// An offset, and the timestamp of its record if it was looked up by time.
type Found = Result<(i64, i64), KafkaError>;

/// The clients of one request, with its isolation level.
struct Lookup {
    /// Finds offsets, which needs the right to describe the topic.
    caller: Client,
    /// Reads the timestamp of a record that `caller` has found. As in Kafka, that needs no right to consume.
    node: Client,
}

pub(super) async fn list(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let _replica = request.i32()?;
    if version == 0 {
        return list_in_version_0(client, request, response).await;
    }
    let is_committed = version >= 2 && request.i8()? == READ_COMMITTED;
    let isolated = |client: &Client| {
        if is_committed {
            client.clone()
        } else {
            client.with_uncommitted_reads()
        }
    };
    let lookup = &Lookup {
        caller: isolated(client),
        node: isolated(call.session.node_client()?),
    };
    let topics = request.array(|request| {
        let name = request.string()?;
        let partitions = request.array(|request| {
            let index = request.i32()?;
            if version >= 4 {
                let _leader_epoch = request.i32()?;
            }
            let timestamp = request.i64()?;
            request.end()?;
            Ok((index, timestamp))
        })?;
        request.end()?;
        Ok((name, partitions))
    })?;
    if version >= 2 {
        response.throttle_time();
    }
    let searches = |(_, timestamp): &(i32, i64)| *timestamp >= 0 || *timestamp == MAX_TIMESTAMP;
    let running_max = if topics
        .iter()
        .flat_map(|(_, partitions)| partitions)
        .any(searches)
    {
        LARGE_PARTS_MAX
    } else {
        SMALL_PARTS_MAX
    };
    let topics = merged_distinct(topics).into_iter();
    let topics =
        Vec::from_iter(topics.map(|(name, partitions)| (name, refuse_repeats(partitions))));
    let found = each_partition(&topics, running_max, |name, &(index, timestamp)| {
        Box::pin(async move { look_up(lookup, name, index, timestamp?).await })
    });
    response.array(found.await, |response, (name, offsets)| {
        response.string(name);
        response.array(offsets, |response, (&(index, _), found)| {
            let (offset, timestamp) = found.unwrap_or((NONE, NONE));
            response.i32(index);
            response.i16(found.err().unwrap_or(KafkaError::NONE).0);
            response.i64(timestamp);
            response.i64(offset);
            if version >= 4 {
                let unknown_epoch = -1;
                response.i32(unknown_epoch);
            }
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

/// Version 0 asks for the offsets at which segments begin, newest first. The log of a partition counts as one segment.
async fn list_in_version_0(
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let topics = request.array(|request| {
        let name = request.string()?;
        let partitions =
            request.array(|request| Ok((request.i32()?, (request.i64()?, request.i32()?))))?;
        Ok((name, partitions))
    })?;
    let client = &client.with_uncommitted_reads();
    let topics = merged_distinct(topics).into_iter();
    let topics =
        Vec::from_iter(topics.map(|(name, partitions)| (name, refuse_repeats(partitions))));
    let found = each_partition(&topics, LARGE_PARTS_MAX, |name, &(index, wanted)| {
        Box::pin(async move {
            let (timestamp, count_max) = wanted?;
            boundaries(client, name, index, timestamp, count_max).await
        })
    });
    response.array(found.await, |response, (name, partitions)| {
        response.string(name);
        response.array(partitions, |response, (&(index, _), found)| {
            response.i32(index);
            response.i16(found.as_ref().err().unwrap_or(&KafkaError::NONE).0);
            response.array(found.unwrap_or_default(), |response, offset| {
                response.i64(offset.get() as i64);
            });
        });
    });
    Ok(())
}

/// The offset for a timestamp, and then the start of the log.
async fn boundaries(
    client: &Client,
    name: &str,
    index: i32,
    timestamp: i64,
    count_max: i32,
) -> Result<Vec<Offset>, KafkaError> {
    let (topic, partition) = place(name, index)?;
    let wanted = match timestamp {
        LATEST => OffsetSpec::Latest,
        EARLIEST => OffsetSpec::Earliest,
        0.. => OffsetSpec::Timestamp(Timestamp::from_millis(timestamp)),
        _ => return Err(KafkaError::UNSUPPORTED_VERSION),
    };
    let count_max = usize::try_from(count_max).unwrap_or(0);
    let mut offsets = Vec::new();
    for spec in [wanted, OffsetSpec::Earliest].into_iter().take(count_max) {
        offsets.push(offset_of(client, &topic, partition, spec).await?);
    }
    offsets.dedup();
    Ok(offsets)
}

/// As in Kafka, a request has one timestamp for a partition. Each one can take a search.
fn refuse_repeats<T>(partitions: Vec<(i32, T)>) -> Vec<(i32, Result<T, KafkaError>)> {
    let mut indexes = HashSet::new();
    let checked = partitions.into_iter().map(|(index, timestamp)| {
        if indexes.insert(index) {
            (index, Ok(timestamp))
        } else {
            (index, Err(KafkaError::INVALID_REQUEST))
        }
    });
    checked.collect()
}

pub(super) fn place(name: &str, index: i32) -> Result<(TopicName, PartitionIndex), KafkaError> {
    let name = TopicName::parse(name).ok();
    let index = u32::try_from(index).ok().map(PartitionIndex::new);
    name.zip(index)
        .ok_or(KafkaError::UNKNOWN_TOPIC_OR_PARTITION)
}

async fn look_up(lookup: &Lookup, name: &str, index: i32, timestamp: i64) -> Found {
    let (topic, partition) = place(name, index)?;
    let spec = match timestamp {
        LATEST | MAX_TIMESTAMP => OffsetSpec::Latest,
        EARLIEST | EARLIEST_LOCAL | LATEST_TIERED | EARLIEST_PENDING_UPLOAD => OffsetSpec::Earliest,
        0.. => return first_since(lookup, &topic, partition, timestamp).await,
        _ => return Err(KafkaError::UNSUPPORTED_VERSION),
    };
    let offset = offset_of(&lookup.caller, &topic, partition, spec).await?;
    match timestamp {
        MAX_TIMESTAMP => with_max_timestamp(lookup, &topic, partition, offset).await,
        // Only `DescribeArchive` reports the offsets of the archive.
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => Ok((NONE, NONE)),
        _ => Ok((offset.get() as i64, NONE)),
    }
}

/// Bisects the timestamps. The first guess is that of the last record, which is usually right.
async fn with_max_timestamp(
    lookup: &Lookup,
    topic: &TopicName,
    partition: PartitionIndex,
    end: Offset,
) -> Found {
    let Some(last) = end.get().checked_sub(1) else {
        return Ok((NONE, NONE));
    };
    let guess = record_at(&lookup.node, topic, partition, Offset::new(last)).await;
    let guess = guess.map_or(0, |(_, timestamp)| timestamp.max(0));
    let mut best = first_since(lookup, topic, partition, guess).await?;
    // No record is later than `high`.
    let (mut high, mut is_first) = (i64::MAX, true);
    while best.0 != NONE && (0..high).contains(&best.1) {
        let probe = best.1 + 1 + if is_first { 0 } else { (high - best.1 - 1) / 2 };
        is_first = false;
        match first_since(lookup, topic, partition, probe).await? {
            found if found.1 >= probe => best = found,
            _ => high = probe - 1,
        }
    }
    Ok(best)
}

/// The first record whose timestamp is at least this one.
async fn first_since(
    lookup: &Lookup,
    topic: &TopicName,
    partition: PartitionIndex,
    timestamp: i64,
) -> Found {
    let spec = OffsetSpec::Timestamp(Timestamp::from_millis(timestamp));
    let offset = offset_of(&lookup.caller, topic, partition, spec).await?;
    record_at(&lookup.node, topic, partition, offset).await
}

/// The first record from this offset on.
async fn record_at(
    client: &Client,
    topic: &TopicName,
    partition: PartitionIndex,
    offset: Offset,
) -> Found {
    let of = |error: ClientError| KafkaError::of_read(&error);
    let options = FetchOptions {
        records_max: 1,
        ..FetchOptions::new(topic.clone(), partition, OffsetSpec::Offset(offset))
    };
    let stale = StaleReads::default();
    let fetched = stale.observe(client.fetch(options)).await.map_err(of)?;
    // A copy cannot show that there is no such record.
    if fetched.records.is_empty() && stale.get().is_some() {
        return Err(KafkaError::NOT_LEADER_OR_FOLLOWER);
    }
    Ok(fetched.records.first().map_or((NONE, NONE), |record| {
        (record.offset.get() as i64, record.timestamp.as_millis())
    }))
}

async fn offset_of(
    client: &Client,
    topic: &TopicName,
    partition: PartitionIndex,
    spec: OffsetSpec,
) -> Result<Offset, KafkaError> {
    let of = |error: ClientError| KafkaError::of_read(&error);
    let listed = client
        .admin()
        .list_offsets(topic, &[partition], spec)
        .await
        .map_err(of)?;
    let offset = listed.into_iter().next().map(|listed| listed.offset);
    offset.unwrap_or_else(|| Ok(Offset::new(0))).map_err(of)
}

/// Clients ask where the records of an earlier leader end, to find out whether some of those that they have read were
/// removed.
pub(super) async fn of_epochs(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    if call.version >= 3 {
        let _replica = request.i32()?;
    }
    let topics = request.array(|request| {
        let name = request.string()?;
        let partitions = request.array(|request| read_epoch(call, request))?;
        request.end()?;
        Ok((name, partitions))
    })?;
    // A client that has read beyond the end of a copy would conclude that the log was truncated.
    let client = &client.with_confirmed_reads().with_uncommitted_reads();
    let topics = merged_distinct(topics);
    let found = each_partition(&topics, SMALL_PARTS_MAX, |name, &(index, epoch)| {
        Box::pin(end_of_epoch(client, name, index, epoch))
    });
    if call.version >= 2 {
        response.throttle_time();
    }
    response.array(found.await, |response, (name, ends)| {
        response.string(name);
        response.array(ends, |response, (&(index, epoch), found)| {
            response.i16(found.err().unwrap_or(KafkaError::NONE).0);
            response.i32(index);
            if call.version >= 1 {
                response.i32(epoch);
            }
            response.i64(found.unwrap_or(NONE));
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

/// Only a recovery from a lost majority removes records. Without one since the epoch, the response is the end of the log.
async fn end_of_epoch(
    client: &Client,
    name: &str,
    index: i32,
    epoch: i32,
) -> Result<i64, KafkaError> {
    let (topic, partition) = place(name, index)?;
    let end = offset_of(client, &topic, partition, OffsetSpec::Latest).await?;
    let recoveries = client.admin().topic_recoveries(&topic).await;
    let recoveries = recoveries.map_err(|error| KafkaError::of_read(&error))?;
    let survived =
        recovery_of(epoch).and_then(|known| recoveries.surviving_end_since(partition, known));
    Ok(survived.unwrap_or(end).get() as i64)
}

fn read_epoch(call: &Call, request: &mut Reader) -> Read<(i32, i32)> {
    let index = request.i32()?;
    if call.version >= 2 {
        let _current_epoch = request.i32()?;
    }
    let epoch = request.i32()?;
    request.end()?;
    Ok((index, epoch))
}
