//! DescribeLogDirs and AlterReplicaLogDirs: the disk space of the replicas on this node, which has one directory for them.

use std::collections::{BTreeMap, HashSet};

use flotilla_client::Client;
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;

use super::acl_checks;
use super::admin::{Placements, require_alter_cluster};
use super::repeats::{merged, merged_distinct};
use super::response_error::ResponseError;
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;

const DIRECTORY: &str = "data";

/// The index and the size of each replica on this node, by topic.
type Sizes = BTreeMap<String, Vec<(i32, i64)>>;

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let wanted = request.nullable_array(|request| {
        let wanted = (request.string()?, request.array(Reader::i32)?);
        request.end()?;
        Ok(wanted)
    })?;
    let sizes = read_sizes(call, client).await.map(|mut sizes| {
        if let Some(wanted) = wanted {
            let wanted = merged(wanted).into_iter();
            let wanted = wanted.map(|(topic, indexes)| (topic, HashSet::from_iter(indexes)));
            let wanted: BTreeMap<_, HashSet<_>> = wanted.collect();
            sizes.retain(|name, partitions| {
                partitions
                    .retain(|(index, _)| wanted.get(name).is_some_and(|all| all.contains(index)));
                !partitions.is_empty()
            });
        }
        sizes
    });
    let error = sizes.as_ref().err().copied().unwrap_or(KafkaError::NONE);
    response.throttle_time();
    if call.version >= 3 {
        response.i16(error.0);
    }
    // As in Kafka, a caller that is refused gets no directory.
    let directory =
        (error != KafkaError::CLUSTER_AUTHORIZATION_FAILED).then(|| sizes.unwrap_or_default());
    response.array(directory, |response, sizes| {
        response.i16(error.0);
        response.string(DIRECTORY);
        response.array(sizes, |response, (name, partitions)| {
            response.string(&name);
            response.array(partitions, |response, (index, bytes)| {
                response.i32(index);
                response.i64(bytes);
                let (lag, is_future) = (0, false);
                response.i64(lag);
                response.bool(is_future);
                response.end();
            });
            response.end();
        });
        if call.version >= 4 {
            const UNKNOWN: i64 = -1;
            response.i64(UNKNOWN);
            response.i64(UNKNOWN);
        }
        if call.version >= 5 {
            let is_cordoned = false;
            response.bool(is_cordoned);
        }
        response.end();
    });
    response.end();
    Ok(())
}

/// Nothing moves. `kafka-reassign-partitions` sends this for a file that names the directory of each replica, as its rollback does.
pub(super) async fn alter(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let directories = request.structures(|request| {
        let is_known = request.string()? == DIRECTORY;
        request.structures(|request| {
            let topic = request.string()?;
            Ok((
                topic,
                request.array(|request| Ok((request.u32()?, is_known)))?,
            ))
        })
    })?;
    let topics = merged_distinct(directories.into_iter().flatten().collect());
    let placements = read_placements(call, client, &topics).await;
    let check = |topic: &str, index: u32, is_known: bool| match &placements {
        Err(error) => error.code,
        Ok(_) if !is_known => KafkaError::LOG_DIR_NOT_FOUND,
        Ok(placements) => match placements.find(topic, index) {
            // A replica that arrives later is in this directory too.
            Ok(_) => KafkaError::NONE,
            Err(error) => error.code,
        },
    };
    response.throttle_time();
    response.array(&topics, |response, (topic, partitions)| {
        response.string(topic);
        response.array(partitions, |response, &(index, is_known)| {
            response.i32(index as i32);
            response.i16(check(topic, index, is_known).0);
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

async fn read_placements(
    call: &Call,
    client: &Client,
    topics: &[(String, Vec<(u32, bool)>)],
) -> Result<Placements, ResponseError> {
    require_alter_cluster(client).await?;
    Placements::of_topics(call.session.node_client()?, topics).await
}

async fn read_sizes(call: &Call, client: &Client) -> Result<Sizes, KafkaError> {
    acl_checks::require(call, AclOperation::Describe, AclTarget::Cluster)
        .map_err(|error| error.code)?;
    let described = client.admin().describe_visible_partitions().await;
    let described = described.map_err(|error| KafkaError::of(&error))?;
    let mut sizes = Sizes::new();
    for partition in described.partitions {
        let mut replicas = partition.replicas.iter();
        if replicas.any(|replica| replica.node == call.session.config.node) {
            let of_topic = sizes.entry(partition.topic.to_string()).or_default();
            let bytes = call.session.local.replica_bytes(partition.raft_group);
            let bytes = bytes.unwrap_or_default() as i64;
            of_topic.push((partition.index.get() as i32, bytes));
        }
    }
    Ok(sizes)
}
