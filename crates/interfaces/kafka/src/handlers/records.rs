//! DeleteRecords: deletes the records of a partition before an offset.

use flotilla_client::{Client, Offset, TopicName};
use flotilla_config::CleanupPolicy;

use super::Handled;
use super::concurrent::{SMALL_PARTS_MAX, each_partition};
use super::offsets::place;
use super::repeats::merged_distinct;
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;

const NONE: i64 = -1;

pub(super) async fn delete(
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let topics = request.array(|request| {
        let name = request.string()?;
        let partitions = request.array(|request| {
            let partition = (request.i32()?, request.i64()?);
            request.end()?;
            Ok(partition)
        })?;
        request.end()?;
        Ok((name, partitions))
    })?;
    let mut checked = Vec::new();
    for (name, partitions) in merged_distinct(topics) {
        let is_refused = only_compacts(client, &name).await;
        checked.push(((name, is_refused), partitions));
    }
    let deleted = each_partition(
        &checked,
        SMALL_PARTS_MAX,
        |(name, is_refused), &(index, before)| {
            Box::pin(async move {
                if *is_refused {
                    return Err(KafkaError::POLICY_VIOLATION);
                }
                delete_in(client, name, index, before).await
            })
        },
    );
    response.throttle_time();
    response.array(deleted.await, |response, ((name, _), outcomes)| {
        response.string(name);
        response.array(outcomes, |response, (&(index, _), outcome)| {
            response.i32(index);
            response.i64(outcome.map_or(NONE, |start| start.get() as i64));
            response.i16(outcome.err().unwrap_or(KafkaError::NONE).0);
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

/// Deleting the oldest records of such a topic would lose keys. If the topic cannot be described, the deletion finds the cause.
async fn only_compacts(client: &Client, name: &str) -> bool {
    let Ok(name) = TopicName::parse(name) else {
        return false;
    };
    let settings = client.admin().topic_settings(&name).await;
    settings.is_ok_and(|settings| CleanupPolicy::of(&settings.values) == CleanupPolicy::Compact)
}

/// Returns the first offset that is left. -1 deletes all records.
async fn delete_in(
    client: &Client,
    name: &str,
    index: i32,
    before: i64,
) -> Result<Offset, KafkaError> {
    let (name, index) = place(name, index)?;
    let before = match before {
        NONE => None,
        before => Some(u64::try_from(before).map_err(|_| KafkaError::OFFSET_OUT_OF_RANGE)?),
    };
    let deleted = client
        .admin()
        .delete_records(&name, index, before.map(Offset::new))
        .await;
    deleted.map_err(|error| KafkaError::of(&error))
}
