//! Metadata and DescribeTopicPartitions: the nodes, and the leaders of the partitions.

use std::collections::{BTreeSet, HashMap};

use flotilla_client::admin::{TopicDescription, TopicPartition};
use flotilla_client::internal::list_lagging_replicas;
use flotilla_client::{
    Client, ClientError, ErrorCode, ErrorReason, NewTopic, NodeId, PartitionName, TopicName,
};
use futures::FutureExt;
use tokio::sync::OnceCell;

use super::acl_checks;
use super::authorized::{Authorized, NOT_ASKED};
use super::cluster::{Brokers, NO_NODE, number, write_broker};
use super::each_topic::{NO_TIMEOUT, change_all};
use super::repeats::distinct;
use super::response_error::ResponseError;
use super::topics::is_reserved;
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::session::topic_ids::to_uuid;

/// The first version of Metadata with leader epochs.
const LEADER_EPOCH_SINCE: i16 = 7;

/// A topic that the client asks for.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Wanted {
    id: u128,
    name: Option<String>,
}

/// The replicas that are not current.
type Lagging = BTreeSet<(PartitionName, NodeId)>;

struct Found {
    wanted: Wanted,
    topic: Result<TopicDescription, KafkaError>,
    /// Those that the caller may perform.
    operations: i32,
}

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let wanted = request.nullable_array(|request| read_wanted(request, version))?;
    // In version 0, an empty list means all topics.
    let wanted = wanted.filter(|wanted| version > 0 || !wanted.is_empty());
    let may_create = version < 4 || request.bool()?;
    let mut on_cluster =
        Authorized::new(call, client, (8..=10).contains(&version) && request.bool()?);
    let on_topics = Authorized::new(call, client, version >= 8 && request.bool()?);
    let (mut brokers, mut topics) = find(call, client, wanted, may_create).await?;
    let successor = call.session.successor_for(&call.client_id).await;
    let is_moved = brokers.move_to(&successor, call.session.config.listener);
    add_operations(&mut topics, on_topics).await;
    let operations = on_cluster.on_cluster().await;
    let lagging = list_lagging_replicas(&client.admin()).await?;
    if version >= 3 {
        response.throttle_time();
    }
    response.array(&brokers.brokers, |response, broker| {
        write_broker(response, broker);
        if version >= 1 {
            response.nullable_string(broker.rack.as_deref());
        }
        response.end();
    });
    if version >= 2 {
        response.nullable_string(Some(&brokers.cluster_id));
    }
    if version >= 1 {
        // Every node handles administrative requests.
        response.i32(number(call.session.config.node));
    }
    response.array(&topics, |response, found| {
        write_topic(response, found, &brokers, &lagging, version);
    });
    if (8..=10).contains(&version) {
        response.i32(operations);
    }
    if version >= 13 {
        let error = if !is_moved && call.session.must_bootstrap_again(&call.client_id) {
            KafkaError::REBOOTSTRAP_REQUIRED
        } else {
            KafkaError::NONE
        };
        response.i16(error.0);
    }
    response.end();
    Ok(())
}

pub(super) async fn describe_partitions(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let names = request.structures(Reader::string)?;
    let partitions_max = request.i32()?.max(1) as usize;
    let (first_topic, first_index) = match request.i8()? {
        ..0 => (String::new(), 0),
        _ => (request.string()?, request.u32()? as usize),
    };
    let named = names.into_iter().map(|name| Wanted {
        id: 0,
        name: Some(name),
    });
    let wanted = (named.len() > 0).then(|| named.collect());
    let (brokers, mut topics) = find(call, client, wanted, false).await?;
    let lagging = list_lagging_replicas(&client.admin()).await?;
    topics.retain(|found| found.wanted.name.as_ref() >= Some(&first_topic));
    topics.sort_by(|one, other| one.wanted.name.cmp(&other.wanted.name));
    let next = cut_page(
        &mut topics,
        (first_topic.as_str(), first_index),
        partitions_max,
    );
    add_operations(&mut topics, Authorized::new(call, client, true)).await;
    response.throttle_time();
    response.array(&topics, |response, found| {
        let topic = found.topic.as_ref();
        response.i16(topic.err().unwrap_or(&KafkaError::NONE).0);
        response.nullable_string(found.wanted.name.as_deref());
        response.uuid(topic.map_or(0, |topic| to_uuid(topic.id)));
        let is_internal = false;
        response.bool(is_internal);
        let partitions = topic.map_or(&[][..], |topic| &topic.partitions);
        response.array(partitions, |response, partition| {
            let offline = write_partition(
                response,
                partition,
                &brokers,
                &behind(found, partition, &lagging),
                LEADER_EPOCH_SINCE,
            );
            response.empty_array(); // eligible leader replicas
            response.empty_array(); // the last known ones
            response.array(offline, Writer::i32);
            response.end();
        });
        response.i32(found.operations);
        response.end();
    });
    response.nullable_structure(next, |response, (name, index)| {
        response.string(&name);
        response.i32(index as i32);
    });
    response.end();
    Ok(())
}

/// Keeps at most so many partitions, from the given one on. Returns the place of the first one that does not fit.
fn cut_page(
    topics: &mut Vec<Found>,
    first: (&str, usize),
    partitions_max: usize,
) -> Option<(String, u32)> {
    let (mut room, mut next) = (partitions_max, None);
    topics.retain_mut(|found| {
        let is_open = next.is_none();
        let Some(topic) = found.topic.as_mut().ok().filter(|_| is_open) else {
            return is_open;
        };
        if topic.name.as_str() == first.0 {
            topic
                .partitions
                .retain(|one| one.index.get() as usize >= first.1);
        }
        let beyond = topic.partitions.get(room);
        next = beyond.map(|partition| (topic.name.to_string(), partition.index.get()));
        topic.partitions.truncate(room);
        room -= topic.partitions.len();
        next.is_none() || !topic.partitions.is_empty()
    });
    next
}

async fn add_operations(topics: &mut [Found], mut authorized: Authorized<'_>) {
    for found in topics {
        let name = match (&found.topic, &found.wanted.name) {
            (Ok(topic), _) => topic.name.as_str(),
            (Err(KafkaError::UNKNOWN_TOPIC_OR_PARTITION), Some(name)) => name.as_str(),
            _ => continue,
        };
        found.operations = authorized.on_topic(name).await;
    }
}

fn read_wanted(request: &mut Reader, version: i16) -> Read<Wanted> {
    let id = if version >= 10 { request.uuid()? } else { 0 };
    // With an id, the name has no meaning, and must not make a repeated topic look new.
    let name = request
        .nullable_string()?
        .filter(|name| id == 0 || name.is_empty());
    request.end()?;
    Ok(Wanted { id, name })
}

async fn find(
    call: &Call,
    client: &Client,
    wanted: Option<Vec<Wanted>>,
    may_create: bool,
) -> Result<(Brokers, Vec<Found>), ClientError> {
    let brokers = Brokers::read(call, client).await?;
    let Some(wanted) = wanted else {
        let all = client.admin().describe_topics(&[]).await?;
        let found = all.into_iter().filter_map(|(name, topic)| {
            let wanted = Wanted {
                id: 0,
                name: Some(name.to_string()),
            };
            let topic = Ok(topic.ok()?);
            Some(Found {
                wanted,
                topic,
                operations: NOT_ASKED,
            })
        });
        return Ok((brokers, found.collect()));
    };
    let wanted = distinct(wanted);
    let creates = may_create && call.session.config.creates_topics;
    let existing = &OnceCell::new();
    let topics = change_all(
        &wanted,
        |wanted| wanted,
        |wanted| {
            let finding = find_one(call, client, wanted, creates, existing);
            finding
                .map(|topic| topic.map_err(|code| ResponseError::new(code, "")))
                .boxed()
        },
        NO_TIMEOUT,
    )
    .await;
    let found = topics.into_iter().map(|(wanted, topic)| Found {
        wanted: wanted.clone(),
        operations: NOT_ASKED,
        topic: topic.map_err(|error| error.code),
    });
    Ok((brokers, found.collect()))
}

async fn find_one(
    call: &Call,
    client: &Client,
    wanted: &Wanted,
    creates: bool,
    existing: &OnceCell<HashMap<String, TopicName>>,
) -> Result<TopicDescription, KafkaError> {
    let of = |error: ClientError| KafkaError::of(&error);
    // With an id, the name is absent or empty.
    let Some(name) = wanted.name.as_ref().filter(|_| wanted.id == 0) else {
        let name = acl_checks::topic_name(call, client, wanted.id).await;
        let name = name.map_err(of)?.ok_or(KafkaError::UNKNOWN_TOPIC_ID)?;
        return client.admin().describe_topic(&name).await.map_err(of);
    };
    let name = TopicName::parse(name).map_err(|_| KafkaError::INVALID_TOPIC)?;
    match client.admin().describe_topic(&name).await {
        // Producers keep their records until the promotion, and would drop those of a topic that no longer exists.
        Err(error) if error.reason() == Some(ErrorReason::ClusterStandby) => {
            call.session.turn_away(&call.client_id);
            Err(KafkaError::LEADER_NOT_AVAILABLE)
        }
        Err(error) if error.code() == ErrorCode::UnknownTopic => {
            // A client asks for a missing topic several times a second.
            if creates || call.session.topic_names.is_first_miss() {
                let existing = existing.get_or_init(|| by_lowercase_name(client));
                warn_of_other_case(existing.await, &name);
            }
            let created = if creates && !is_reserved(&name) {
                create(client, name, call.session.config.default_partitions).await
            } else {
                Err(error)
            };
            // Metadata has no error message, and most clients retry until they time out.
            if let Err(error) = &created
                && error.exceeded_quota().is_some()
                && call.session.topic_names.is_first_miss()
            {
                tracing::warn!(topic = wanted.name.as_deref(), %error, "a quota prevents a Kafka client from creating a topic");
            }
            created.map_err(of)
        }
        described => described.map_err(of),
    }
}

async fn by_lowercase_name(client: &Client) -> HashMap<String, TopicName> {
    let topics = client.admin().list_topics().await.unwrap_or_default();
    let names = topics.into_iter().map(|topic| topic.name);
    names
        .map(|name| (name.as_str().to_ascii_lowercase(), name))
        .collect()
}

fn warn_of_other_case(topics: &HashMap<String, TopicName>, name: &TopicName) {
    let similar = topics.get(&name.as_str().to_ascii_lowercase());
    if let Some(existing) = similar.filter(|existing| *existing != name) {
        tracing::warn!(topic = %name, %existing, "a Kafka client asks for a topic whose name differs only in case from an existing one: these are two topics");
    }
}

/// Creates a topic with the defaults of the cluster, unless another client is faster.
async fn create(
    client: &Client,
    name: TopicName,
    partitions: u32,
) -> Result<TopicDescription, ClientError> {
    let admin = client.admin();
    match admin
        .create_topic(NewTopic::new(name.clone()).partitions(partitions))
        .await
    {
        Err(error) if error.code() == ErrorCode::TopicExists => admin.describe_topic(&name).await,
        created => created,
    }
}

fn write_topic(
    response: &mut Writer,
    found: &Found,
    brokers: &Brokers,
    lagging: &Lagging,
    version: i16,
) {
    let topic = found.topic.as_ref();
    let error = topic.err().copied();
    response.i16(error.unwrap_or(KafkaError::NONE).0);
    let name = match topic {
        Ok(topic) => Some(topic.name.as_str()),
        Err(_) => found.wanted.name.as_deref(),
    };
    if version >= 12 {
        response.nullable_string(name);
    } else {
        response.string(name.unwrap_or_default());
    }
    if version >= 10 {
        response.uuid(topic.map_or(found.wanted.id, |topic| to_uuid(topic.id)));
    }
    if version >= 1 {
        let is_internal = false;
        response.bool(is_internal);
    }
    let partitions = topic.map_or(&[][..], |topic| &topic.partitions);
    response.array(partitions, |response, partition| {
        let offline = write_partition(
            response,
            partition,
            brokers,
            &behind(found, partition, lagging),
            version,
        );
        if version >= 5 {
            response.array(offline, Writer::i32);
        }
        response.end();
    });
    if version >= 8 {
        response.i32(found.operations);
    }
    response.end();
}

/// The followers that are not current. Kafka's list of the replicas that keep up leaves them out.
fn behind(found: &Found, partition: &TopicPartition, lagging: &Lagging) -> Vec<i32> {
    let Some(topic) = found.topic.as_ref().ok().filter(|_| !lagging.is_empty()) else {
        return Vec::new();
    };
    let name = PartitionName::new(topic.name.clone(), partition.index);
    let leader = partition.leader.map(|leader| leader.node);
    let followers = partition
        .replicas
        .iter()
        .copied()
        .filter(|node| Some(*node) != leader);
    followers
        .filter(|node| lagging.contains(&(name.clone(), *node)))
        .map(number)
        .collect()
}

/// Writes the fields that both responses begin with, and returns the replicas that are offline.
fn write_partition(
    response: &mut Writer,
    partition: &TopicPartition,
    brokers: &Brokers,
    behind: &[i32],
    version: i16,
) -> Vec<i32> {
    let leader = partition
        .leader
        .filter(|leader| brokers.has(number(leader.node)));
    // Clients read only from a leader. Without an epoch, they do not compare their position with the end of its copy.
    let node = leader.map(|leader| number(leader.node));
    let node = node.or_else(|| brokers.remaining_replica(&partition.replicas));
    let error = match node {
        Some(_) => KafkaError::NONE,
        None => KafkaError::LEADER_NOT_AVAILABLE,
    };
    response.i16(error.0);
    response.i32(partition.index.get() as i32);
    response.i32(node.unwrap_or(NO_NODE));
    if version >= LEADER_EPOCH_SINCE {
        response.i32(leader.map_or(-1, |leader| leader.epoch.get() as i32));
    }
    let replicas: Vec<_> = partition.replicas.iter().copied().map(number).collect();
    let (mut current, offline): (Vec<_>, Vec<_>) =
        replicas.iter().partition(|replica| brokers.has(**replica));
    current.retain(|replica: &i32| !behind.contains(replica));
    response.array(replicas, Writer::i32);
    response.array(current, Writer::i32);
    offline
}
