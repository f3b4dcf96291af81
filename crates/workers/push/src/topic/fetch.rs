//! Reads records at given offsets, which retention may have deleted.

use std::ops::Range;
use std::time::Duration;

use flotilla_client::{
    ApiError, Client, ClientError, ErrorCode, FetchOptions, FetchedRecords, Offset, OffsetSpec,
    PartitionIndex, Timestamp, TopicName,
};
use tokio::time::timeout;

use crate::context::Context;

/// Timeout for one read. The partition may have no leader.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads from `start`, or from the log start offset if that is greater.
pub(crate) async fn fetch_again(
    client: &Client,
    topic: TopicName,
    partition: PartitionIndex,
    start: Offset,
) -> Result<FetchedRecords, ClientError> {
    let options = |start| FetchOptions::new(topic.clone(), partition, start);
    let fetched = async {
        match client.fetch(options(OffsetSpec::Offset(start))).await {
            Err(error) if error.code() == ErrorCode::OffsetOutOfRange => {
                client.fetch(options(OffsetSpec::Earliest)).await
            }
            fetched => fetched,
        }
    };
    let fetched = timeout(READ_TIMEOUT, fetched).await;
    fetched.unwrap_or_else(|_| {
        let problem = format!("partition {partition} cannot be read at present");
        Err(ApiError::new(ErrorCode::Timeout, problem).into())
    })
}

/// Searches `offsets` of the topic for the end of the records that were appended before `time`.
pub(crate) async fn first_appended_since(
    context: &Context,
    partition: PartitionIndex,
    mut offsets: Range<Offset>,
    time: Timestamp,
) -> Result<Offset, ClientError> {
    let admin = context.node_client.admin();
    // Often there are no such records.
    let mut probe = offsets.start;
    while !offsets.is_empty() {
        match admin.first_record(&context.topic, partition, probe).await? {
            Some(first) if first.appended_at < time => {
                offsets.start = first.offset.max(probe).advance(1).min(offsets.end);
            }
            _ => offsets.end = probe,
        }
        probe = Offset::new(offsets.start.get().midpoint(offsets.end.get()));
    }
    Ok(offsets.start)
}

/// Whether the message at `offset` was deleted. A message that a lagging node does not have yet is not considered
/// deleted.
pub(crate) fn is_gone(fetched: &FetchedRecords, offset: Offset) -> bool {
    let was_read = (fetched.start..fetched.next).contains(&offset);
    let is_there = || {
        let records = &fetched.records;
        records
            .binary_search_by_key(&offset, |record| record.offset)
            .is_ok()
    };
    offset < fetched.log_start || (was_read && !is_there())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_before_the_log_start_offset_are_gone() {
        let fetched = FetchedRecords {
            records: Vec::new(),
            start: Offset::new(5),
            next: Offset::new(5),
            log_start: Offset::new(5),
            high_watermark: Offset::new(5),
        };
        assert!(is_gone(&fetched, Offset::new(4)));
        assert!(!is_gone(&fetched, Offset::new(5)), "not there yet");
    }
}
