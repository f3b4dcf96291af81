//! DescribeLogDirs: the disk space of partitions.

use std::collections::BTreeMap;

use flotilla_client::Client;

use super::{Call, Exchange, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;

/// The size is known for the partitions that this node leads.
type Sizes = BTreeMap<String, Vec<(i32, i64)>>;

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Handled {
    let wanted = request.nullable_array(|request| {
        let wanted = (request.string()?, request.array(Reader::i32)?);
        request.end()?;
        Ok(wanted)
    })?;
    let sizes = read_sizes(call, client).await.map(|mut sizes| {
        if let Some(wanted) = wanted {
            sizes.retain(|name, partitions| {
                let wanted = wanted.iter().find(|(topic, _)| topic == name);
                partitions.retain(|(index, _)| {
                    wanted.is_some_and(|(_, indexes)| indexes.contains(index))
                });
                !partitions.is_empty()
            });
        }
        sizes
    });
    let error = sizes.as_ref().err().copied().unwrap_or(KafkaError::NONE);
    answer.i32(0);
    if call.version >= 3 {
        answer.i16(error.0);
    }
    answer.array([sizes.unwrap_or_default()], |answer, sizes| {
        answer.i16(error.0);
        answer.string("data");
        answer.array(sizes, |answer, (name, partitions)| {
            answer.string(&name);
            answer.array(partitions, |answer, (index, bytes)| {
                answer.i32(index);
                answer.i64(bytes);
                let (lag, is_future) = (0, false);
                answer.i64(lag);
                answer.bool(is_future);
                answer.end();
            });
            answer.end();
        });
        if call.version >= 4 {
            const UNKNOWN: i64 = -1;
            answer.i64(UNKNOWN);
            answer.i64(UNKNOWN);
        }
        if call.version >= 5 {
            let is_cordoned = false;
            answer.bool(is_cordoned);
        }
        answer.end();
    });
    answer.end();
    Ok(())
}

async fn read_sizes(call: &Call, client: &Client) -> Result<Sizes, KafkaError> {
    let described = client.admin().describe_cluster().await;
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
