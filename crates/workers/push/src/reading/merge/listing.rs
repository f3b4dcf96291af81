//! Asks the leader of a partition for the ranks of its next messages.

use flotilla_client::internal::list_append_times;
use flotilla_client::{ClientError, Offset, PartitionIndex, Timestamp};

use super::ranks::{Rank, Ranks};
use crate::context::Context;
use crate::topic::first_appended_since;

#[derive(Debug)]
pub(super) struct Listing {
    /// Consecutive messages with the same rank: their end offset (exclusive), and the rank.
    pub(super) runs: Vec<(Offset, Rank)>,
    pub(super) end: Offset,
    /// Whether it has all messages that were acknowledged before it was requested.
    pub(super) is_complete: bool,
    /// Of the topic. A survey finds new partitions later.
    pub(super) partition_count: u32,
}

pub(super) async fn list(
    context: &Context,
    ranks: &Ranks,
    partition: PartitionIndex,
    start: Offset,
) -> Result<Listing, ClientError> {
    let admin = context.node_client.admin();
    let times = list_append_times(&admin, &context.topic, partition, start).await?;
    let runs = times.runs.iter().map(|run| {
        let rank = ranks.of(Timestamp::from_millis(run.append_time_ms));
        (Offset::new(run.end_offset), rank)
    });
    let mut runs: Vec<_> = runs.collect();
    let mut end = Offset::new(times.next_offset);
    let stable_end = Offset::new(times.last_stable_offset);
    // A backlog from before an addition is not listed batch by batch.
    if let Some(last) = times.runs.last()
        && let appended_at = Timestamp::from_millis(last.append_time_ms)
        && let Some(until) = ranks.same_until(appended_at)
        && end < stable_end
    {
        end = first_appended_since(context, partition, end..stable_end, until).await?;
        runs.push((end, ranks.of(appended_at)));
    }
    let is_complete = end.get() >= times.high_watermark;
    // An open transaction holds up only the messages that are newer than its first one.
    if runs.is_empty()
        && !is_complete
        && let Some(first) = admin.first_record(&context.topic, partition, end).await?
    {
        runs.push((end, ranks.of(first.appended_at)));
    }
    Ok(Listing {
        runs,
        end,
        is_complete,
        partition_count: times.partition_count,
    })
}
