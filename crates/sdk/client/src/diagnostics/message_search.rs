//! Finds messages by their id. There is no index, so the topics are read, the newest records first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_protocol::{MESSAGE_ID_HEADER, OffsetSpec};
use flotilla_types::{ErrorCode, Offset, PartitionIndex, Timestamp, TopicName};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream;
use percent_encoding::percent_decode;
use tokio::time::{Instant, timeout_at};

use super::MessagePosition;
use super::capture_trace::OUTBOX_ID_HEADER;
use crate::administration::Admin;
use crate::core::Core;
use crate::fetch::fetch;
use crate::publish::choose_partition;
use crate::{
    ClientError, ConsumerRecord, FetchOptions, PartitionName, ProducerRecord, Publication, deadline,
};

/// Number of partitions that are read concurrently.
const CONCURRENT_MAX: usize = 16;
const RECORDS_MAX: usize = 100_000;
const HOUR_MS: u64 = 60 * 60 * 1_000;
/// Each range of time reaches back this many times further than the previous one.
const RANGE_FACTOR: u64 = 6;
/// Maximum number of messages that are returned.
const FOUND_MAX: usize = 20;

/// Which messages to find.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageSearch {
    pub message_id: String,
    /// Default: all topics that the caller can read.
    pub topic: Option<TopicName>,
    /// How far back to search.
    pub age_max: Duration,
    /// After this time, the search ends with what it has found.
    pub time_limit: Duration,
}

/// What a search has read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Searched {
    /// Records since this time were read.
    pub since: Timestamp,
    /// Number of topics.
    pub topics: usize,
    pub records: u64,
    /// Topics that were not read completely, for example because the caller is not allowed to.
    pub failed: BTreeMap<TopicName, ErrorCode>,
}

struct Scan {
    partition: PartitionName,
    start: OffsetSpec,
    /// `None` for the end of the log.
    end: Option<Offset>,
}

#[derive(Default)]
struct Scanned {
    start: Option<Offset>,
    records: u64,
    found: Vec<ConsumerRecord>,
}

impl Admin {
    /// Finds the messages with an id, and reports the progress. Stops at the end of the first range of time that has one:
    /// the last hour, the last 6 hours, and so on.
    pub(super) async fn find_messages(
        &self,
        search: &MessageSearch,
        mut progress: impl FnMut(&Searched),
    ) -> Result<(Vec<ConsumerRecord>, Searched), ClientError> {
        let deadline = deadline::after(Instant::now(), search.time_limit);
        let now = (self.core().config.clock)();
        let partitions = self.partitions_to_search(search).await?;
        let topics: BTreeSet<_> = partitions.iter().map(|source| &source.topic).collect();
        let mut searched = Searched {
            since: now,
            topics: topics.len(),
            records: 0,
            failed: BTreeMap::new(),
        };
        let mut ends: BTreeMap<PartitionName, Offset> = BTreeMap::new();
        for age_ms in ages(search.age_max) {
            let since = now.minus_millis(age_ms);
            let scans = partitions.iter().map(|partition| Scan {
                partition: partition.clone(),
                start: OffsetSpec::Timestamp(since),
                end: ends.get(partition).copied(),
            });
            let scans: Vec<_> = scans.collect();
            let scanning = scans.into_iter().map(|scan| async move {
                let scanned = scan_until(self.core(), &scan, &search.message_id, deadline).await;
                (scan.partition, scanned)
            });
            let mut scanning = stream::iter(scanning).buffer_unordered(CONCURRENT_MAX);
            let (mut found, mut is_complete) = (Vec::new(), true);
            while let Some((partition, scanned)) = scanning.next().await {
                match scanned {
                    Ok(scanned) => {
                        searched.records += scanned.records;
                        found.extend(scanned.found);
                        if let Some(start) = scanned.start {
                            ends.insert(partition, start);
                        }
                    }
                    Err(error) => {
                        is_complete &= error.code() != ErrorCode::Timeout;
                        searched.failed.insert(partition.topic, error.code());
                    }
                }
                progress(&searched);
            }
            if is_complete {
                searched.since = since;
            }
            if !found.is_empty() || Instant::now() >= deadline {
                found.truncate(FOUND_MAX);
                return Ok((found, searched));
            }
        }
        Ok((Vec::new(), searched))
    }

    /// The partitions that the id determines come first. Only records without a key are certain to be there.
    fn partitions_to_search<'a>(
        &'a self,
        search: &'a MessageSearch,
    ) -> BoxFuture<'a, Result<Vec<PartitionName>, ClientError>> {
        Box::pin(async move {
            let topics = match &search.topic {
                Some(topic) => {
                    let described = self.describe_topic(topic).await?;
                    vec![(topic.clone(), described.partitions.len())]
                }
                None => {
                    let listed = self.list_topics().await?.into_iter();
                    let sizes = listed.map(|topic| (topic.name, topic.partitions as usize));
                    sizes.chain(self.service_topics().await).collect()
                }
            };
            let (mut likely, mut others) = (Vec::new(), Vec::new());
            for (topic, partitions) in topics {
                let record = ProducerRecord::new(topic.clone(), "");
                let publication = Publication::new(record).message_id(&search.message_id);
                let routed = choose_partition(self.core(), &publication).await.ok();
                for index in (0..partitions as u32).map(PartitionIndex::new) {
                    let source = PartitionName::new(topic.clone(), index);
                    if routed == Some(index) {
                        likely.push(source);
                    } else {
                        others.push(source);
                    }
                }
            }
            likely.append(&mut others);
            Ok(likely)
        })
    }
}

/// The ages at which ranges of time begin, in milliseconds.
fn ages(age_max: Duration) -> Vec<u64> {
    let max_ms = u64::try_from(age_max.as_millis()).unwrap_or(u64::MAX);
    let mut ages = Vec::new();
    let mut age_ms = HOUR_MS;
    while age_ms < max_ms {
        ages.push(age_ms);
        age_ms = age_ms.saturating_mul(RANGE_FACTOR);
    }
    ages.push(max_ms);
    ages
}

fn scan_until<'a>(
    core: &'a Core,
    scan: &'a Scan,
    message_id: &'a str,
    deadline: Instant,
) -> BoxFuture<'a, Result<Scanned, ClientError>> {
    Box::pin(async move {
        let scanned = timeout_at(deadline, self::scan(core, scan, message_id)).await;
        scanned.unwrap_or_else(|_| {
            let message = "the time limit of the search was reached";
            Err(flotilla_protocol::ApiError::new(ErrorCode::Timeout, message).into())
        })
    })
}

async fn scan(core: &Core, scan: &Scan, message_id: &str) -> Result<Scanned, ClientError> {
    let mut scanned = Scanned::default();
    let (mut start, mut end) = (scan.start, scan.end);
    loop {
        let PartitionName { topic, partition } = scan.partition.clone();
        let options = FetchOptions {
            records_max: RECORDS_MAX,
            ..FetchOptions::new(topic, partition, start)
        };
        let fetched = fetch(core, options).await?;
        let end = *end.get_or_insert(fetched.high_watermark);
        scanned.start.get_or_insert(fetched.start);
        let records = fetched.records.into_iter();
        for record in records.take_while(|record| record.offset < end) {
            scanned.records += 1;
            if has_id(&record, message_id) {
                scanned.found.push(record);
            }
        }
        if fetched.next >= end {
            return Ok(scanned);
        }
        start = OffsetSpec::Offset(fetched.next);
    }
}

/// Requests and CloudEvents have some ids in percent-encoded form, so both forms match.
fn has_id(record: &ConsumerRecord, message_id: &str) -> bool {
    let given = message_id.as_bytes();
    let encodes = |encoded: &[u8], id: &[u8]| percent_decode(encoded).eq(id.iter().copied());
    let mut headers = record.headers.iter();
    headers.any(|header| {
        [MESSAGE_ID_HEADER, OUTBOX_ID_HEADER, "ce-id", "ce_id"].contains(&header.key.as_str())
            && header.value.as_deref().is_some_and(|stored| {
                stored == given
                    || encodes(given, stored)
                    || (header.key == "ce-id" && encodes(stored, given))
            })
    })
}

/// The original positions of found records, without repetitions. A message and its dead letters have the same id.
pub(super) fn origins(found: &[ConsumerRecord]) -> Vec<MessagePosition> {
    let origins = found.iter().map(MessagePosition::of);
    let by_position = origins.map(|one| ((one.source.clone(), one.offset), one));
    let by_position: BTreeMap<_, _> = by_position.collect();
    by_position.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_hour_is_searched_first_and_nothing_beyond_the_maximum() {
        let hours = |hours: u64| Duration::from_secs(hours * 3_600);
        assert_eq!(ages(hours(24)), [1, 6, 24].map(|hours| hours * HOUR_MS));
        assert_eq!(ages(hours(1)), [HOUR_MS]);
        assert_eq!(ages(Duration::from_secs(5)), [5_000]);
        assert_eq!(ages(Duration::MAX).last(), Some(&u64::MAX));
    }
}
