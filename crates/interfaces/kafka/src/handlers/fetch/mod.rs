//! Fetch: the stored batches of several partitions. [`crate::session::fetches`] keeps the session and the readers.

mod rack;
mod reading;

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::Client;
use flotilla_ingress::Rate;
use flotilla_local::ReadIsolation;

use self::reading::{Limits, Reading};
use super::topic_key::TopicKey;
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::session::fetches::{FetchPartition, FetchSet, Selection, Source, Wanted};
use crate::session::throttle::fetch_bytes_max;

/// Maximum size of all batches in a response, unless the first one is larger. Clients ask for the rest in their next request.
const RESPONSE_BYTES_MAX: usize = 8 << 20;
/// Maximum size of the batches of one partition, approximately.
const PARTITION_BYTES_MAX: usize = 2 << 20;
const WAIT_MAX: Duration = Duration::from_secs(30);
/// The first versions with sessions, with a rack, and with topic ids.
const SESSION_SINCE: i16 = 7;
const RACK_SINCE: i16 = 11;
const TOPIC_ID_SINCE: i16 = 13;
/// The isolation level of a request. The other one is 0.
pub(super) const READ_COMMITTED: i8 = 1;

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
    let selection = read_selection(call, request)?;
    let caller = call.session.caller().await?;
    let allowance = call.session.allowance()?;
    limits.bytes_max = limits.bytes_max.min(fetch_bytes_max(&allowance).await);
    let mut kept = call.session.fetches.lock().await;
    let set = &mut kept.set;
    let names_session = selection.session_id > 0;
    let is_incremental = match set.begin(selection, &caller.principal) {
        Ok(is_incremental) => is_incremental,
        Err(error) => {
            write_head(response, version, error, 0);
            response.empty_array();
            response.end();
            return Ok(());
        }
    };
    // Java's consumer ends its session with an empty fetch, and its `close` waits for the response.
    if names_session && set.partitions.is_empty() {
        limits.wait = Duration::ZERO;
    }
    let mut reading = Reading::new(call, client, &caller.principal, limits);
    let is_closing = call
        .unless_closing(Box::pin(reading.run(set)))
        .await
        .is_none();
    let has_copy = set.partitions.iter().any(FetchPartition::is_copy);
    // No further records come to a cluster that is superseded.
    let is_drained = reading.bytes() == 0 && call.session.local.is_superseded();
    if is_closing || ((has_copy || is_drained) && call.session.take_redirect()) {
        redirect_waiting(&mut set.partitions);
        if is_drained {
            call.session.turn_away(&call.client_id);
        }
    }
    if reading.bytes() > 0 {
        allowance.pace(Rate::Read, reading.bytes()).await;
    }
    response.throttle_for(allowance.debt(Rate::Read));
    write_head(response, version, KafkaError::NONE, set.session_id());
    // After the head, because some clients never ask for a session again once they have got none.
    set.release_refused();
    response.send_through(reading.take_pipe());
    write_topics(response, set, is_incremental, version);
    response.end();
    set.end();
    Ok(())
}

fn read_limits(request: &mut Reader) -> Read<Limits> {
    Ok(Limits {
        wait: Duration::from_millis(request.i32()?.max(0) as u64).min(WAIT_MAX),
        bytes_min: (request.i32()?.max(0) as usize).min(RESPONSE_BYTES_MAX),
        bytes_max: (request.i32()?.max(1) as usize).min(RESPONSE_BYTES_MAX),
    })
}

fn read_selection(call: &Call, request: &mut Reader) -> Read<Selection> {
    let (version, topic_id) = (call.version, call.field_since(TOPIC_ID_SINCE));
    let isolation = match request.i8()? {
        READ_COMMITTED => ReadIsolation::Committed,
        _ => ReadIsolation::Uncommitted,
    };
    let has_sessions = version >= SESSION_SINCE;
    let (session_id, epoch) = match has_sessions {
        true => (request.i32()?, request.i32()?),
        false => (0, -1),
    };
    let topics = TopicKey::read_all(request, topic_id, |request| {
        read_partition(request, version)
    })?;
    let forgotten = match has_sessions {
        true => TopicKey::read_all(request, topic_id, Reader::i32)?,
        false => None,
    };
    let rack = match version >= RACK_SINCE {
        true => request.nullable_string()?,
        false => None,
    };
    Ok(Selection {
        session_id,
        epoch,
        isolation,
        has_topic_ids: version >= TOPIC_ID_SINCE,
        topics: topics.unwrap_or_default(),
        forgotten: forgotten.unwrap_or_default(),
        rack: rack.filter(|rack| !rack.is_empty()),
    })
}

fn read_partition(request: &mut Reader, version: i16) -> Read<Wanted> {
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
    Ok(Wanted {
        index,
        leader_epoch,
        start,
        bytes_max: bytes_max.min(PARTITION_BYTES_MAX),
    })
}

/// Makes the client ask for the leaders of the partitions in which it has read everything.
fn redirect_waiting(partitions: &mut [FetchPartition]) {
    for fetched in partitions.iter_mut().map(|one| &mut one.fetched) {
        if fetched.bytes == 0 {
            fetched
                .error
                .get_or_insert(KafkaError::NOT_LEADER_OR_FOLLOWER);
        }
    }
}

fn write_head(response: &mut Writer, version: i16, error: KafkaError, session_id: i32) {
    response.throttle_time();
    if version >= SESSION_SINCE {
        response.i16(error.0);
        response.i32(session_id);
    }
}

/// An incremental response has only the partitions about which there is news.
fn write_topics(response: &mut Writer, set: &mut FetchSet, is_incremental: bool, version: i16) {
    let mut topics: Vec<(TopicKey, Vec<&mut FetchPartition>)> = Vec::new();
    let mut last_topic: Option<Arc<TopicKey>> = None;
    for partition in &mut set.partitions {
        if !partition.note_sent() && is_incremental {
            partition.fetched.source = Source::Here;
            continue;
        }
        match topics.last_mut() {
            Some((_, partitions)) if last_topic.as_ref() == Some(&partition.topic) => {
                partitions.push(partition);
            }
            _ => {
                last_topic = Some(Arc::clone(&partition.topic));
                topics.push((TopicKey::clone(&partition.topic), vec![partition]));
            }
        }
    }
    TopicKey::write_all(response, topics, |response, partition| {
        write_partition(response, partition, version);
    });
}

fn write_partition(response: &mut Writer, partition: &mut FetchPartition, version: i16) {
    let log = partition.log();
    let fetched = std::mem::take(&mut partition.fetched);
    let error = fetched.error.unwrap_or(KafkaError::NONE);
    response.i32(partition.wanted.index);
    response.i16(error.0);
    response.i64(log.map_or(-1, |log| log.high_watermark.get() as i64));
    response.i64(log.map_or(-1, |log| log.last_stable.get() as i64));
    if version >= 5 {
        response.i64(log.map_or(-1, |log| log.log_start.get() as i64));
    }
    // The broker has removed aborted batches, so clients need neither a list of them nor control batches.
    response.empty_array();
    if version >= RACK_SINCE {
        let preferred_replica = match (log, fetched.source) {
            (Some(_), Source::Preferred(node)) => node,
            _ => -1,
        };
        response.i32(preferred_replica);
    }
    response.parts(fetched.batches);
    response.end();
}
