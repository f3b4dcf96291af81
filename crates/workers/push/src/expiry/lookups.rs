//! Asks the leaders which unfinished messages are deleted, or older than the marks show.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use flotilla_client::{ClientError, Offset, OffsetSpec, PartitionIndex, Timestamp};
use futures::{StreamExt, stream};
use tokio::time::timeout;

use crate::context::Context;
use crate::topic::{first_appended_since, known_offsets};

/// Number of partitions that are searched concurrently, and the timeout for each.
const SEARCHES_MAX: usize = 16;
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) type Offsets = BTreeMap<PartitionIndex, Offset>;

pub(super) async fn log_starts(context: &Context) -> Result<Offsets, ClientError> {
    known_offsets(&context.node_client, &context.topic, OffsetSpec::Earliest).await
}

/// The ends of the `unfinished` messages that were appended before `time`. A partition that fails does not delay the others.
pub(super) async fn appended_before(
    context: &Context,
    unfinished: Vec<(PartitionIndex, Range<Offset>)>,
    time: Timestamp,
) -> Offsets {
    let searches: Vec<_> = unfinished
        .into_iter()
        .map(|(partition, offsets)| async move {
            let search = first_appended_since(context, partition, offsets, time);
            match timeout(SEARCH_TIMEOUT, search).await {
                Ok(Ok(end)) => Some((partition, end)),
                failed => {
                    tracing::warn!(subscription = %context.subscription, %partition, ?failed, "cannot find the expiring messages: trying again");
                    None
                }
            }
        })
        .collect();
    let found = stream::iter(searches).buffer_unordered(SEARCHES_MAX);
    let found: Vec<_> = found.collect().await;
    found.into_iter().flatten().collect()
}
