//! Reads waiting messages by their offsets.

use std::collections::BTreeMap;

use flotilla_client::{Client, ClientError, FetchOptions, Offset, OffsetSpec, PartitionIndex};
use flotilla_protocol::internal::v1::WaitingMessage;
use flotilla_protocol::scheduled_topic;

/// Messages that are this close to each other are read together.
const GAP_MAX: u64 = 64;

/// Returns the messages at these offsets. Offsets without a message are missing from the result.
pub(crate) async fn read(
    client: &Client,
    partition: PartitionIndex,
    mut offsets: Vec<Offset>,
) -> Result<BTreeMap<Offset, WaitingMessage>, ClientError> {
    offsets.sort_unstable();
    let mut found = BTreeMap::new();
    let mut wanted = &offsets[..];
    while let Some(first) = wanted.first() {
        let close = wanted
            .array_windows()
            .take_while(|[one, next]| next.get() - one.get() <= GAP_MAX);
        let last = wanted[close.count()];
        let options = FetchOptions {
            records_max: (last.get() - first.get() + 1) as usize,
            ..FetchOptions::new(scheduled_topic(), partition, OffsetSpec::Offset(*first))
        };
        let fetched = client.fetch(options).await?;
        for record in fetched.records {
            if wanted.binary_search(&record.offset).is_ok()
                && let Some(message) = record.value.and_then(WaitingMessage::from_bytes)
            {
                found.insert(record.offset, message);
            }
        }
        // The first offset is always behind, even if nothing was found.
        let next = fetched.next.max(first.advance(1));
        wanted = &wanted[wanted.partition_point(|offset| *offset < next)..];
    }
    Ok(found)
}
