//! Reads the responses to [`requests`](super::requests). They are untrusted input.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;

use super::error::{KafkaCode, Refusal};
use super::wire::{Read, Reader, WireError};
use crate::partition::Partition;

/// The source of a setting that is set on the topic itself.
const SET_ON_TOPIC: i8 = 1;
const NAME_BYTES_MAX: usize = flotilla_types::limits::NAME_BYTES_MAX;

/// The content of a response, unless the broker has refused the request.
pub(super) type Response<T> = Read<Result<T, Refusal>>;

#[derive(Clone, Debug)]
pub(crate) struct Metadata {
    pub(crate) cluster_id: String,
    /// Their addresses, by id.
    pub(crate) brokers: BTreeMap<i32, String>,
    pub(crate) topics: BTreeMap<String, TopicMetadata>,
}

#[derive(Clone, Debug)]
pub(crate) struct TopicMetadata {
    pub(crate) error: Option<KafkaCode>,
    /// Changes when the topic is created again.
    pub(crate) id: String,
    pub(crate) is_internal: bool,
    /// The id and the epoch of the leader of each partition.
    pub(crate) leaders: BTreeMap<u32, (i32, i32)>,
}

pub(super) enum Fetched {
    Partitions(ByPartition<FetchedPartition>),
    /// The user has exceeded a quota, and must wait for so long.
    Throttled(Duration),
}

#[derive(Clone, Debug)]
pub(crate) struct FetchedPartition {
    pub(crate) stable_end: u64,
    pub(crate) end: u64,
    /// The producer and the first offset of each aborted transaction.
    pub(crate) aborted: Vec<(i64, i64)>,
    pub(crate) records: Bytes,
}

/// The effective value of a setting of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) name: String,
    pub(crate) value: Option<String>,
    /// Otherwise it is inherited from the broker.
    pub(crate) is_set_on_topic: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct ListedGroup {
    pub(crate) name: String,
    pub(crate) is_share_group: bool,
    pub(crate) has_members: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommittedOffset {
    pub(crate) offset: u64,
    pub(crate) metadata: String,
}

/// The numbers are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Acl {
    pub(crate) resource_type: i8,
    pub(crate) name: String,
    pub(crate) pattern_type: i8,
    pub(crate) principal: String,
    pub(crate) host: String,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

#[derive(Clone, Debug)]
pub(crate) struct Quota {
    /// Types and names. No name means the default.
    pub(crate) entity: Vec<(String, Option<String>)>,
    pub(crate) values: Vec<(String, f64)>,
}

pub(crate) type ByPartition<T> = BTreeMap<Partition, Result<T, KafkaCode>>;

pub(super) fn api_versions(reader: &mut Reader) -> Response<BTreeMap<i16, RangeInclusive<i16>>> {
    let refusal = code(reader)?.map(Refusal::from);
    let apis = reader.list(|reader| Ok((reader.i16()?, reader.i16()?..=reader.i16()?)))?;
    Ok(unless(refusal, apis.into_iter().collect()))
}

pub(super) fn sasl_handshake(reader: &mut Reader) -> Response<()> {
    let code = code(reader)?;
    let mechanisms = reader.list(Reader::string)?;
    let refusal = code.map(|code| Refusal {
        code,
        message: Some(format!("it offers {}", mechanisms.join(", "))),
    });
    Ok(unless(refusal, ()))
}

pub(super) fn sasl_authenticate(reader: &mut Reader) -> Response<Bytes> {
    let refusal = refusal(reader)?;
    Ok(unless(refusal, reader.bytes()?))
}

pub(super) fn metadata(reader: &mut Reader) -> Response<Metadata> {
    let _throttle_ms = reader.i32()?;
    let brokers = reader.list(|reader| {
        let id = reader.i32()?;
        let host = reader.string()?;
        let port = reader.i32()?;
        let _rack = reader.nullable_string()?;
        if host.contains(':') && !host.starts_with('[') {
            return Ok((id, format!("[{host}]:{port}")));
        }
        Ok((id, format!("{host}:{port}")))
    })?;
    let cluster_id = reader.nullable_string()?.unwrap_or_default();
    let _controller = reader.i32()?;
    let topics = reader.list(topic_metadata)?;
    Ok(Ok(Metadata {
        cluster_id,
        brokers: brokers.into_iter().collect(),
        topics: topics.into_iter().collect(),
    }))
}

fn topic_metadata(reader: &mut Reader) -> Read<(String, TopicMetadata)> {
    let error = code(reader)?;
    let name = topic_name(reader)?;
    let id = format!("{:032x}", reader.uuid()?);
    let is_internal = reader.i8()? != 0;
    let leaders = reader.list(|reader| {
        let _error = reader.i16()?;
        let leader = (reader.index()?, (reader.i32()?, reader.i32()?));
        // All replicas, those in sync, and those that are offline.
        for _ in 0..3 {
            reader.skip_numbers()?;
        }
        Ok(leader)
    })?;
    let _operations = reader.i32()?;
    let topic = TopicMetadata {
        error,
        id,
        is_internal,
        leaders: leaders.into_iter().collect(),
    };
    Ok((name, topic))
}

pub(super) fn fetch(reader: &mut Reader) -> Response<Fetched> {
    let throttle_ms = u64::try_from(reader.i32()?).unwrap_or(0);
    let refusal = code(reader)?.map(Refusal::from);
    let _session = reader.i32()?;
    let partitions = by_partition(reader, |reader| {
        let error = code(reader)?;
        let end = reader.offset()?;
        let stable_end = reader.offset()?;
        let _start = reader.offset()?;
        let aborted = reader.list(|reader| Ok((reader.i64()?, reader.i64()?)))?;
        let records = reader.bytes()?;
        if let Some(error) = error {
            return Ok(Err(error));
        }
        Ok(Ok(FetchedPartition {
            stable_end: stable_end.ok_or(WireError::Invalid)?,
            end: end.ok_or(WireError::Invalid)?,
            aborted,
            records,
        }))
    })?;
    let fetched = if partitions.is_empty() && throttle_ms > 0 {
        Fetched::Throttled(Duration::from_millis(throttle_ms))
    } else {
        Fetched::Partitions(partitions.into_iter().collect())
    };
    Ok(unless(refusal, fetched))
}

pub(super) fn list_offsets(reader: &mut Reader) -> Response<ByPartition<u64>> {
    let _throttle_ms = reader.i32()?;
    let partitions = by_partition(reader, |reader| {
        let error = code(reader)?;
        let _timestamp = reader.i64()?;
        match (error, reader.offset()?) {
            (Some(error), _) => Ok(Err(error)),
            (None, offset) => offset.map(Ok).ok_or(WireError::Invalid),
        }
    })?;
    Ok(Ok(partitions.into_iter().collect()))
}

pub(super) fn describe_configs(
    reader: &mut Reader,
) -> Response<BTreeMap<String, Result<Vec<Setting>, Refusal>>> {
    let _throttle_ms = reader.i32()?;
    let topics = reader.list(|reader| {
        let refusal = refusal(reader)?;
        let _resource_type = reader.i8()?;
        let topic = topic_name(reader)?;
        let settings = reader.list(|reader| {
            let name = reader.string()?;
            let value = reader.nullable_string()?;
            let _is_read_only = reader.i8()?;
            let is_set_on_topic = reader.i8()? == SET_ON_TOPIC;
            let _is_sensitive = reader.i8()?;
            let _synonyms = reader
                .list(|reader| Ok((reader.string()?, reader.nullable_string()?, reader.i8()?)))?;
            Ok(Setting {
                name,
                value,
                is_set_on_topic,
            })
        })?;
        Ok((topic, unless(refusal, settings)))
    })?;
    Ok(Ok(topics.into_iter().collect()))
}

/// The size of each replica, in bytes.
pub(super) fn describe_log_dirs(reader: &mut Reader) -> Response<Vec<(Partition, u64)>> {
    let _throttle_ms = reader.i32()?;
    let directories = reader.list(|reader| {
        let _error = reader.i16()?;
        let _path = reader.string()?;
        by_partition(reader, |reader| {
            let bytes = reader.offset()?;
            let _lag = reader.i64()?;
            let _is_future = reader.i8()?;
            Ok(bytes.unwrap_or(0))
        })
    })?;
    Ok(Ok(directories.into_iter().flatten().collect()))
}

pub(super) fn list_groups(reader: &mut Reader) -> Response<Vec<ListedGroup>> {
    let _throttle_ms = reader.i32()?;
    let refusal = code(reader)?.map(Refusal::from);
    let groups = reader.list(|reader| {
        Ok(ListedGroup {
            name: reader.string()?,
            is_share_group: reader.string()? == "share",
            has_members: !matches!(reader.string()?.as_str(), "Empty" | "Dead"),
        })
    })?;
    Ok(unless(refusal, groups))
}

pub(super) fn offset_fetch(reader: &mut Reader) -> Response<ByPartition<CommittedOffset>> {
    let _throttle_ms = reader.i32()?;
    let partitions = by_partition(reader, |reader| {
        let offset = reader.offset()?;
        let _leader_epoch = reader.i32()?;
        let metadata = reader.nullable_string()?.unwrap_or_default();
        Ok(match code(reader)? {
            Some(error) => Some(Err(error)),
            None => offset.map(|offset| Ok(CommittedOffset { offset, metadata })),
        })
    })?;
    let committed = partitions
        .into_iter()
        .filter_map(|(partition, offset)| Some((partition, offset?)));
    Ok(unless(
        code(reader)?.map(Refusal::from),
        committed.collect(),
    ))
}

pub(super) fn describe_acls(reader: &mut Reader) -> Response<Vec<Acl>> {
    let _throttle_ms = reader.i32()?;
    let refusal = refusal(reader)?;
    // The name is repeated in each ACL, so the limit on the response does not bound their memory.
    let mut name_bytes_left = crate::limits::KAFKA_IMPORT_RESPONSE_BYTES_MAX;
    let resources = reader.list(|reader| {
        let resource_type = reader.i8()?;
        let name = reader.string()?;
        let pattern_type = reader.i8()?;
        reader.list(|reader| {
            let left = name_bytes_left.checked_sub(name.len());
            name_bytes_left = left.ok_or(WireError::Invalid)?;
            Ok(Acl {
                resource_type,
                name: name.clone(),
                pattern_type,
                principal: reader.string()?,
                host: reader.string()?,
                operation: reader.i8()?,
                permission: reader.i8()?,
            })
        })
    })?;
    Ok(unless(refusal, resources.into_iter().flatten().collect()))
}

pub(super) fn describe_quotas(reader: &mut Reader) -> Response<Vec<Quota>> {
    let _throttle_ms = reader.i32()?;
    let refusal = refusal(reader)?;
    let quotas = reader.list(|reader| {
        Ok(Quota {
            entity: reader.list(|reader| Ok((reader.string()?, reader.nullable_string()?)))?,
            values: reader.list(|reader| Ok((reader.string()?, reader.f64()?)))?,
        })
    })?;
    Ok(unless(refusal, quotas))
}

/// The names of the users that have a password for SCRAM.
pub(super) fn describe_users(reader: &mut Reader) -> Response<Vec<String>> {
    let _throttle_ms = reader.i32()?;
    let refused = refusal(reader)?;
    let users = reader.list(|reader| {
        let name = reader.string()?;
        let _refusal = refusal(reader)?;
        let _credentials = reader.list(|reader| Ok((reader.i8()?, reader.i32()?)))?;
        Ok(name)
    })?;
    Ok(unless(refused, users))
}

/// A list of topics, each with a list of partitions. `fields` reads what follows the index.
fn by_partition<T>(
    reader: &mut Reader,
    mut fields: impl FnMut(&mut Reader) -> Read<T>,
) -> Read<Vec<(Partition, T)>> {
    let topics = reader.list(|reader| {
        let topic = topic_name(reader)?;
        reader.list(|reader| Ok((Partition::new(&topic, reader.index()?), fields(reader)?)))
    })?;
    Ok(topics.into_iter().flatten().collect())
}

/// The name is repeated for each partition, so its length needs a bound.
fn topic_name(reader: &mut Reader) -> Read<String> {
    let name = reader.string()?;
    if name.len() > NAME_BYTES_MAX {
        return Err(WireError::Invalid);
    }
    Ok(name)
}

fn code(reader: &mut Reader) -> Read<Option<KafkaCode>> {
    let code = reader.i16()?;
    Ok((code != 0).then_some(KafkaCode(code)))
}

/// An error code with a message.
fn refusal(reader: &mut Reader) -> Read<Option<Refusal>> {
    let code = code(reader)?;
    let message = reader.nullable_string()?;
    Ok(code.map(|code| Refusal { code, message }))
}

fn unless<T>(refusal: Option<Refusal>, content: T) -> Result<T, Refusal> {
    refusal.map_or(Ok(content), Err)
}
