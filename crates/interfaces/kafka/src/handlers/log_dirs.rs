//! DescribeLogDirs: the disk space of partitions.

use std::collections::{BTreeMap, HashSet};

use flotilla_client::Client;

use super::repeats::merged;
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;

/// The size is known for the partitions that this node leads.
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
    response.array([sizes.unwrap_or_default()], |response, sizes| {
        response.i16(error.0);
        response.string("data");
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

async fn read_sizes(call: &Call, client: &Client) -> Result<Sizes, KafkaError> {
    let described = client.admin().describe_visible_partitions().await;
    let described = described.map_err(|error| KafkaError::of(&error))?;
    let mut sizes = Sizes::new();
    for partition in described.partitions {
        let leader = partition.leader.map(|leader| leader.node);
        if leader == Some(call.session.config.node) {
            let of_topic = sizes.entry(partition.topic.to_string()).or_default();
            let bytes = partition.stored_bytes.unwrap_or_default() as i64;
            of_topic.push((partition.index.get() as i32, bytes));
        }
    }
    Ok(sizes)
}
