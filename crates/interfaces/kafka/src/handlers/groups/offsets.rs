//! OffsetCommit, OffsetFetch and OffsetDelete. The offsets are those that our own clients use.

use std::collections::{HashMap, HashSet};

use flotilla_client::admin::TopicDescription;
use flotilla_client::internal::group_names::{name_if_shortened, stored_id};
use flotilla_client::internal::kafka_transactions::KafkaTransactions;
use flotilla_client::internal::{CommittedOffset, committed_offsets};
use flotilla_client::kafka_groups::{
    DeleteOffsetsRequest, KafkaCommitRequest, KafkaOffset, Refusal, TopicPartitions,
};
use flotilla_client::{Client, ClientError, ErrorCode, TopicId};
use flotilla_types::limits::OFFSET_METADATA_BYTES_MAX;
use futures::future::join;

use super::{error_of, group_error, parse_group, read_claim};
use crate::codec::apis::{Api, NEVER};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::concurrent::{self, LARGE_PARTS_MAX};
use crate::handlers::repeats::{merged, merged_distinct};
use crate::handlers::response_error::{ResponseError, code_of};
use crate::handlers::topic_key::{Partitions, TopicKey};
use crate::handlers::{Call, FatalRequestError, Handled};
use crate::session::topic_ids::to_uuid;

/// The first version of OffsetCommit and OffsetFetch with topic ids.
const TOPIC_ID_SINCE: i16 = 10;
/// The first version of OffsetCommit with an instance id.
const INSTANCE_ID_SINCE: i16 = 7;
/// The first version of OffsetCommit with leader epochs.
const LEADER_EPOCH_SINCE: i16 = 6;
/// The first version of OffsetFetch with `require_stable`.
const STABLE_SINCE: i16 = 7;

/// The index of each partition, and its error if it has one of its own.
pub(in crate::handlers) type Outcomes = Partitions<(u32, Option<KafkaError>)>;

/// The offsets of a group.
#[derive(Default)]
struct Committed {
    offsets: Vec<CommittedOffset>,
    /// The partitions whose offsets an unfinished transaction may change, if the client has asked for stable ones.
    unstable: Vec<TopicPartitions>,
}

pub(in crate::handlers) async fn commit(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let group = request.string()?;
    let claim = match version {
        0 => None,
        _ => Some(read_claim(request, call.field_since(INSTANCE_ID_SINCE))?),
    };
    let claim = claim.filter(|claim| claim.generation > 0);
    if (2..=4).contains(&version) {
        let _retention = request.i64()?;
    }
    let (offsets, checked) =
        read_offsets(call, client, request, TOPIC_ID_SINCE, LEADER_EPOCH_SINCE).await?;
    let request = KafkaCommitRequest {
        group_id: stored_id(&group),
        full_name: name_if_shortened(&group),
        claim,
        offsets,
        connected_at_ms: call.session.connected_at.as_millis().try_into().ok(),
    };
    let committed = client.kafka_groups().commit(&request).await;
    if matches!(&committed, Ok(outcome) if outcome.refusal() == Refusal::LateCommit) {
        return Err(FatalRequestError::PossiblyDelayed("OffsetCommit"));
    }
    let whole = error_of(committed);
    if version >= 3 {
        response.throttle_time();
    }
    write_outcomes(response, checked, whole);
    Ok(())
}

pub(in crate::handlers) async fn delete(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let group_id = stored_id(&request.string()?);
    let topics = TopicKey::read_all(request, call.field_since(NEVER), Reader::u32)?;
    let (mut whole, mut outcomes) = (KafkaError::NONE, Vec::new());
    for (key, indexes) in merged_distinct(topics.unwrap_or_default()) {
        let topic = describe(call, client, &key).await;
        let partitions = topic.iter().map(|topic| TopicPartitions {
            topic: String::new(),
            topic_id: topic.id.get(),
            partitions: indexes.clone(),
        });
        let request = DeleteOffsetsRequest {
            group_id: group_id.clone(),
            partitions: partitions.collect(),
        };
        let error = error_of(client.kafka_groups().delete_offsets(&request).await);
        if ![KafkaError::NONE, KafkaError::GROUP_SUBSCRIBED_TO_TOPIC].contains(&error) {
            whole = error;
            break;
        }
        let of_topic = indexes
            .into_iter()
            .map(|index| (index, id_with(&topic, index).err().or(Some(error))));
        outcomes.push((key, of_topic.collect()));
    }
    response.i16(whole.0);
    response.throttle_time();
    write_outcomes(response, outcomes, whole);
    Ok(())
}

pub(in crate::handlers) async fn fetch(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let read_group = |request: &mut Reader| {
        let id = request.string()?;
        if version >= 9 {
            let (_member, _epoch) = (request.nullable_string()?, request.i32()?);
        }
        Ok((
            id,
            TopicKey::read_all(request, call.field_since(TOPIC_ID_SINCE), Reader::u32)?,
        ))
    };
    if version >= 3 {
        response.throttle_time();
    }
    if version < 8 {
        let (id, wanted) = read_group(request)?;
        let requires_stable = version >= STABLE_SINCE && request.bool()?;
        let committed = committed(client, &id, requires_stable).await;
        let refused = refused_topics(call, client, wanted.as_ref()).await;
        write_committed(response, &committed, wanted, &refused, version);
    } else {
        let mut asked = request.structures(read_group)?;
        let requires_stable = request.bool()?;
        let mut ids = HashSet::new();
        asked.retain(|(id, _)| ids.insert(id.clone()));
        let found = concurrent::each(&asked, LARGE_PARTS_MAX, |(id, wanted)| {
            Box::pin(join(
                committed(client, id, requires_stable),
                refused_topics(call, client, wanted.as_ref()),
            ))
        })
        .await;
        let groups = Vec::from_iter(found.into_iter().zip(asked));
        response.array(groups, |response, ((committed, refused), (id, wanted))| {
            response.string(&id);
            write_committed(response, &committed, wanted, &refused, version);
            response.end();
        });
    }
    response.end();
    Ok(())
}

/// Reads the topics of a commit. Returns the offsets that can be committed, and all partitions with the errors of the others.
pub(in crate::handlers) async fn read_offsets(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    topic_id_since: i16,
    leader_epoch_since: i16,
) -> Read<(Vec<KafkaOffset>, Outcomes)> {
    let topics = TopicKey::read_all(request, call.field_since(topic_id_since), |request| {
        let (index, offset) = (request.u32()?, request.i64()?);
        let epoch = if call.version >= leader_epoch_since {
            request.i32()?
        } else {
            -1
        };
        if call.facts.api == Api::OffsetCommit && call.version == 1 {
            let _committed_at = request.i64()?;
        }
        let metadata = request.nullable_string()?.unwrap_or_default();
        request.end()?;
        Ok((index, offset, epoch, metadata))
    })?;
    let (mut offsets, mut checked) = (Vec::new(), Vec::new());
    for (key, partitions) in merged(topics.unwrap_or_default()) {
        let topic = describe(call, client, &key).await;
        let partitions = partitions
            .into_iter()
            .map(|(partition, offset, epoch, metadata)| {
                let topic_id = match id_with(&topic, partition) {
                    // Kafka counts the characters of a Java string.
                    Ok(_) if metadata.encode_utf16().count() > OFFSET_METADATA_BYTES_MAX => {
                        return (partition, Some(KafkaError::OFFSET_METADATA_TOO_LARGE));
                    }
                    Err(error) => return (partition, Some(error)),
                    Ok(id) => id,
                };
                // Some clients commit a negative offset to reset a group.
                let offset = u64::try_from(offset).ok();
                offsets.push(KafkaOffset {
                    topic_id,
                    partition,
                    offset,
                    metadata,
                    leader_epoch: u32::try_from(epoch).ok(),
                });
                (partition, None)
            });
        checked.push((key, partitions.collect()));
    }
    Ok((offsets, checked))
}

async fn describe(
    call: &Call,
    client: &Client,
    key: &TopicKey,
) -> Result<TopicDescription, KafkaError> {
    let name = key.name(call, client, topic_error).await?;
    let described = client.admin().describe_topic(&name).await;
    described.map_err(|error| topic_error(&error))
}

fn topic_error(error: &ClientError) -> KafkaError {
    match error.code() {
        ErrorCode::PermissionDenied | ErrorCode::UnknownTopic => KafkaError::of(error),
        _ => KafkaError::of_group(error),
    }
}

/// The topics whose offsets the caller's ACLs hide.
async fn refused_topics(
    call: &Call,
    client: &Client,
    wanted: Option<&Partitions<u32>>,
) -> HashSet<TopicKey> {
    let mut refused = HashSet::new();
    let Some(wanted) = wanted else {
        return refused;
    };
    if !call.session.local.uses_acls() {
        return refused;
    }
    for (key, _) in wanted {
        let is_refused = match key.name(call, client, topic_error).await {
            Ok(name) => acl_checks::require_describable(call, [name.as_str()]).is_err(),
            Err(error) => error == KafkaError::TOPIC_AUTHORIZATION_FAILED,
        };
        if is_refused {
            refused.insert(key.clone());
        }
    }
    refused
}

/// The id of a topic, if it has this partition.
fn id_with(topic: &Result<TopicDescription, KafkaError>, index: u32) -> Result<u64, KafkaError> {
    match topic {
        Ok(topic) if (index as usize) < topic.partitions.len() => Ok(topic.id.get()),
        Ok(_) => Err(KafkaError::UNKNOWN_TOPIC_OR_PARTITION),
        Err(error) => Err(*error),
    }
}

/// A partition without an outcome of its own has that of the whole request. A refusal of the whole request replaces all.
pub(in crate::handlers) fn write_outcomes(
    response: &mut Writer,
    outcomes: Outcomes,
    whole: KafkaError,
) {
    let is_refused = matches!(
        whole,
        KafkaError::GROUP_AUTHORIZATION_FAILED | KafkaError::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    );
    TopicKey::write_all(response, outcomes, |response, (index, error)| {
        let error = if is_refused { None } else { error };
        response.i32(index as i32);
        response.i16(error.unwrap_or(whole).0);
        response.end();
    });
    response.end();
}

async fn committed(
    client: &Client,
    id: &str,
    requires_stable: bool,
) -> Result<Committed, ResponseError> {
    let group = parse_group(id)?;
    let mut unstable = Vec::new();
    if requires_stable {
        // An earlier release needs two calls. This one is first, or a transaction that commits in between would be in neither.
        let transactions = KafkaTransactions::new(client);
        let pending = transactions.pending_offsets(group.as_str()).await;
        let pending = pending.map_err(group_error)?;
        unstable = pending.partitions;
        if let Some(committed) = pending.committed {
            let offsets = committed.offsets;
            return Ok(Committed { offsets, unstable });
        }
    }
    // A consumer would skip or repeat records if it started from the offsets of a copy, and cannot be warned.
    let admin = client.with_confirmed_reads().admin();
    let offsets = match committed_offsets(&admin, &group).await {
        Err(error) if error.code() == ErrorCode::UnknownGroup => Vec::new(),
        committed => committed.map_err(group_error)?.offsets,
    };
    Ok(Committed { offsets, unstable })
}

/// Without `wanted`, all committed offsets are written.
fn write_committed(
    response: &mut Writer,
    committed: &Result<Committed, ResponseError>,
    wanted: Option<Partitions<u32>>,
    refused: &HashSet<TopicKey>,
    version: i16,
) {
    let key_of = |topic_id: u64, name: &str| match version {
        TOPIC_ID_SINCE.. => TopicKey::Id(to_uuid(TopicId::new(topic_id))),
        _ => TopicKey::Name(name.to_owned()),
    };
    let nothing = Committed::default();
    let Committed { offsets, unstable } = committed.as_ref().unwrap_or(&nothing);
    let unstable: HashMap<TopicKey, HashSet<u32>> = unstable
        .iter()
        .map(|one| {
            (
                key_of(one.topic_id, &one.topic),
                one.partitions.iter().copied().collect(),
            )
        })
        .collect();
    let topics = offsets.chunk_by(|one, next| one.topic_id == next.topic_id);
    let topics = topics.map(|topic| (key_of(topic[0].topic_id, &topic[0].topic), topic));
    let index_of = |one: &CommittedOffset| one.partition;
    let all = topics
        .clone()
        .map(|(key, topic)| (key, topic.iter().map(index_of).collect()));
    let known: HashMap<_, _> = topics.collect();
    let found = wanted
        .map_or_else(|| all.collect(), merged_distinct)
        .into_iter()
        .map(|(key, indexes)| {
            let (topic, pending) = (
                known.get(&key).copied().unwrap_or_default(),
                unstable.get(&key),
            );
            let is_refused = committed.is_ok() && refused.contains(&key);
            let find = |index: u32| {
                if is_refused {
                    return (index, None, KafkaError::TOPIC_AUTHORIZATION_FAILED.0);
                }
                if pending.is_some_and(|pending| pending.contains(&index)) {
                    return (index, None, KafkaError::UNSTABLE_OFFSET_COMMIT.0);
                }
                let at = topic.binary_search_by_key(&index, index_of).ok();
                (index, at.map(|at| &topic[at]), code_of(committed))
            };
            (key, indexes.into_iter().map(find).collect())
        });
    TopicKey::write_all(
        response,
        found.collect(),
        |response, (index, found, error): (u32, Option<&CommittedOffset>, i16)| {
            response.i32(index as i32);
            response.i64(found.map_or(-1, |found| found.offset as i64));
            if version >= 5 {
                let epoch = found.and_then(|found| found.leader_epoch);
                response.i32(epoch.map_or(-1, |epoch| epoch as i32));
            }
            response.string(found.map_or("", |found| &found.metadata));
            response.i16(error);
            response.end();
        },
    );
    if version >= 2 {
        response.i16(code_of(committed));
    }
}
