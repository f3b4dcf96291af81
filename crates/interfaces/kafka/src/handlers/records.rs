//! DeleteRecords: deletes the records of a partition before an offset.

use flotilla_client::{Client, Offset};

use super::offsets::place;
use super::{Exchange, Handled};
use crate::codec::errors::KafkaError;

const NONE: i64 = -1;

pub(super) async fn delete(client: &Client, (request, answer): Exchange<'_>) -> Handled {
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
    let mut deleted = Vec::with_capacity(topics.len());
    for (name, partitions) in topics {
        let mut outcomes = Vec::with_capacity(partitions.len());
        for (index, before) in partitions {
            outcomes.push((index, delete_in(client, &name, index, before).await));
        }
        deleted.push((name, outcomes));
    }
    answer.i32(0);
    answer.array(deleted, |answer, (name, outcomes)| {
        answer.string(&name);
        answer.array(outcomes, |answer, (index, outcome)| {
            answer.i32(index);
            answer.i64(outcome.map_or(NONE, |start| start.get() as i64));
            answer.i16(outcome.err().unwrap_or(KafkaError::NONE).0);
            answer.end();
        });
        answer.end();
    });
    answer.end();
    Ok(())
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
