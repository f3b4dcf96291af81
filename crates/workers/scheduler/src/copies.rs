//! Copies messages that wait for long to the end of the log, so that the log before them can be deleted.

use flotilla_client::{Client, ClientError, Offset, PartitionIndex, ProducerRecord, Publication};
use flotilla_protocol::internal::v1::WaitingMessage;
use flotilla_protocol::scheduled_topic;

use crate::index::{Id, Index};
use crate::payloads;

/// Messages are copied if the log has this many records, and at least four times as many as messages are waiting.
const LOG_MIN: u64 = 100_000;
const AT_A_TIME: usize = 1_000;

/// The first messages of the log, if it contains mainly records that are no longer needed.
pub(crate) fn to_copy(index: &Index, log_start: Offset) -> Vec<(Id, Offset)> {
    let log = index.next.get().saturating_sub(log_start.get());
    if log < LOG_MIN.max(4 * index.len() as u64) {
        return Vec::new();
    }
    let mut messages: Vec<_> = index.offsets().collect();
    messages.sort_unstable_by_key(|(_, offset)| *offset);
    messages.truncate(AT_A_TIME);
    messages
}

/// Stores the copies. The index learns their offsets when it reads the log.
pub(crate) async fn copy(
    client: Client,
    partition: PartitionIndex,
    messages: Vec<(Id, Offset)>,
) -> Result<(), ClientError> {
    let offsets = messages.iter().map(|(_, offset)| *offset);
    let mut found = payloads::read(&client, partition, offsets.collect()).await?;
    let copies = messages.into_iter().filter_map(|(id, offset)| {
        let copy = WaitingMessage {
            copy_of: Some(id.get()),
            ..found.remove(&offset)?
        };
        let record = ProducerRecord::new(scheduled_topic(), copy.to_bytes());
        Some(Publication::new(record.partition(partition)))
    });
    let published = client.publish(copies.collect()).await;
    published
        .into_iter()
        .try_for_each(|outcome| outcome.map(drop))
}
