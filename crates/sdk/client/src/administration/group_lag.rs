//! Lag of consumer groups.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::OffsetSpec;
use flotilla_types::internal_names::PREFIX;
use flotilla_types::{GroupId, MemberId, Offset, PartitionIndex, Timestamp, TopicName};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use tokio::time::sleep;

use super::{Admin, GroupDescription};
use crate::{ClientError, PartitionName};

/// Number of partitions whose oldest unprocessed record is read concurrently.
const READ_TOGETHER: usize = 64;
/// Timeout for reading these records, for all partitions together.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The lag of a group in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionLag {
    pub name: PartitionName,
    /// The member that holds the partition.
    pub owner: Option<MemberId>,
    /// `None` if the group has no committed offset.
    pub committed: Option<Offset>,
    /// `None` if the leader could not be reached.
    pub log_start: Option<Offset>,
    /// `None` if the leader could not be reached.
    pub high_watermark: Option<Offset>,
    /// The offsets from the oldest unprocessed record that can still be read up to the high watermark. Gaps that compaction has
    /// left after that record count. So do the records behind an open transaction, and all records if the group has no
    /// committed offset. `None` without a high watermark.
    pub records: Option<u64>,
    /// The time since that record was appended, or zero if there is none. `None` if it could not be read.
    pub time: Option<Duration>,
}

impl Admin {
    /// Returns the lag of a group in every partition of the topics in which it has a committed offset or a member.
    pub async fn group_lag(&self, group: &GroupId) -> Result<Vec<PartitionLag>, ClientError> {
        self.lag_of(&self.describe_group(group).await?).await
    }

    /// Like [`group_lag`](Self::group_lag), for a group that was already described.
    pub async fn lag_of(&self, group: &GroupDescription) -> Result<Vec<PartitionLag>, ClientError> {
        self.lag_of_boxed(group).await
    }

    fn lag_of_boxed<'a>(
        &'a self,
        group: &'a GroupDescription,
    ) -> BoxFuture<'a, Result<Vec<PartitionLag>, ClientError>> {
        Box::pin(async move {
            let mut lags = partitions_of(group);
            let mut topics: BTreeMap<TopicName, Vec<PartitionIndex>> = BTreeMap::new();
            for name in lags.keys() {
                let partitions = topics.entry(name.topic.clone()).or_default();
                partitions.push(name.partition);
            }
            for (topic, mut partitions) in topics {
                // The groups of a service share its inbox. No partitions stand for all.
                if !topic.as_str().starts_with(PREFIX) {
                    partitions.clear();
                }
                let uncommitted = self.with_uncommitted_reads();
                let ends = uncommitted.list_offsets(&topic, &partitions, OffsetSpec::Latest);
                let starts = self.offsets(&topic, &partitions, OffsetSpec::Earliest);
                let (ends, starts) = tokio::join!(ends, starts);
                // Without an end, the lag of a partition stays unknown. It has a row even if the group has no offset in it.
                for end in ends.into_iter().flatten() {
                    let lag = lag_in(&mut lags, &PartitionName::new(topic.clone(), end.partition));
                    if let Ok(offset) = end.offset {
                        lag.measure(starts.get(&end.partition), offset);
                    }
                }
            }
            let mut lags: Vec<_> = lags.into_values().collect();
            self.read_times(&mut lags).await;
            Ok(lags)
        })
    }

    /// The available high watermarks, also behind open transactions.
    pub(crate) async fn stored_ends(
        &self,
        topic: &TopicName,
        partitions: &[PartitionIndex],
    ) -> HashMap<PartitionIndex, Offset> {
        self.with_uncommitted_reads()
            .offsets(topic, partitions, OffsetSpec::Latest)
            .await
    }

    fn with_uncommitted_reads(&self) -> Self {
        Self::new(Arc::new(self.core.with_uncommitted_reads()))
    }

    /// Returns the available offsets. Topics that were deleted or are unreachable are omitted.
    async fn offsets(
        &self,
        topic: &TopicName,
        partitions: &[PartitionIndex],
        spec: OffsetSpec,
    ) -> HashMap<PartitionIndex, Offset> {
        let listed = self
            .list_offsets(topic, partitions, spec)
            .await
            .unwrap_or_default()
            .into_iter();
        listed
            .filter_map(|listed| Some((listed.partition, listed.offset.ok()?)))
            .collect()
    }

    /// Looks up the first unprocessed record of each partition that has one. A partition that fails has no time.
    async fn read_times(&self, lags: &mut [PartitionLag]) {
        let waiting = lags
            .iter_mut()
            .filter(|lag| lag.records.is_some_and(|records| records > 0));
        let reads: Vec<_> = waiting
            .map(|lag| async move {
                let start = lag.committed.max(lag.log_start).unwrap_or(Offset::ZERO);
                let PartitionName { topic, partition } = &lag.name;
                let Ok(first) = self.first_record(topic, *partition, start).await else {
                    return;
                };
                let now = (self.core.config.clock)();
                let unread = first.zip(lag.high_watermark);
                lag.records = Some(unread.map_or(0, |(first, end)| {
                    end.get().saturating_sub(first.offset.get())
                }));
                lag.time = Some(first.map_or(Duration::ZERO, |first| age(first.appended_at, now)));
            })
            .collect();
        let timeout = sleep(READ_TIMEOUT.min(self.core.config.deadline));
        let reads = stream::iter(reads).buffer_unordered(READ_TOGETHER);
        reads.take_until(timeout).collect::<()>().await;
    }
}

impl PartitionLag {
    fn of(name: PartitionName) -> Self {
        Self {
            name,
            owner: None,
            committed: None,
            log_start: None,
            high_watermark: None,
            records: None,
            time: None,
        }
    }

    fn measure(&mut self, log_start: Option<&Offset>, high_watermark: Offset) {
        self.log_start = log_start.copied();
        self.high_watermark = Some(high_watermark);
        let start = self.committed.max(self.log_start).unwrap_or(Offset::ZERO);
        let records = high_watermark.get().saturating_sub(start.get());
        self.records = Some(records);
        self.time = (records == 0).then_some(Duration::ZERO);
    }
}

/// All partitions that have a committed offset or a member.
fn partitions_of(group: &GroupDescription) -> BTreeMap<PartitionName, PartitionLag> {
    let mut lags = BTreeMap::new();
    for committed in &group.offsets {
        lag_in(&mut lags, &committed.name).committed = Some(committed.offset);
    }
    for member in &group.members {
        for held in member.partitions.iter().chain(&member.revoked) {
            lag_in(&mut lags, &held.name).owner = Some(member.member.clone());
        }
    }
    lags
}

fn lag_in<'a>(
    lags: &'a mut BTreeMap<PartitionName, PartitionLag>,
    name: &PartitionName,
) -> &'a mut PartitionLag {
    let lag = lags.entry(name.clone());
    lag.or_insert_with(|| PartitionLag::of(name.clone()))
}

fn age(timestamp: Timestamp, now: Timestamp) -> Duration {
    let millis = now.as_millis().saturating_sub(timestamp.as_millis());
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lag(committed: Option<u64>, high_watermark: Option<u64>) -> PartitionLag {
        let topic = TopicName::parse("orders").unwrap();
        let name = PartitionName::new(topic, PartitionIndex::new(0));
        let mut lag = PartitionLag {
            committed: committed.map(Offset::new),
            ..PartitionLag::of(name)
        };
        if let Some(end) = high_watermark {
            lag.measure(Some(&Offset::ZERO), Offset::new(end));
        }
        lag
    }

    #[test]
    fn lag_is_known_if_the_high_watermark_is() {
        assert_eq!(lag(Some(3), Some(10)).records, Some(7));
        assert_eq!(lag(Some(3), Some(10)).time, None, "it has to be read");
        assert_eq!(lag(Some(10), Some(10)).time, Some(Duration::ZERO));
        assert_eq!(lag(None, Some(10)).records, Some(10));
        assert_eq!(lag(Some(3), None).records, None);
        // A high watermark that was asked for before the commit.
        assert_eq!(lag(Some(11), Some(10)).records, Some(0));
    }

    #[test]
    fn future_timestamp_has_age_zero() {
        let [now, later] = [1_000, 2_000].map(Timestamp::from_millis);
        assert_eq!(age(later, now), Duration::ZERO);
        assert_eq!(age(now, later), Duration::from_secs(1));
    }
}
