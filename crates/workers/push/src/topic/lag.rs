//! Lag of a subscription.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use flotilla_client::admin::FirstRecord;
use flotilla_client::{
    Client, ClientError, Offset, OffsetSpec, PartitionIndex, Timestamp, TopicName,
};
use futures::future::join;
use futures::{StreamExt, stream};
use tokio::time::{Instant, sleep};

use super::blocked::Blocked;
use super::survey::known_offsets;
use crate::progress::{Ledger, Origin, SourceProgress};

/// Number of recent samples used to estimate the catch-up time.
const SAMPLES_MAX: usize = 10;
/// Number of partitions whose oldest message is looked up concurrently, and the timeout for all of them.
const LOOKUPS_MAX: usize = 16;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Lag at one point in time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Lag {
    pub(crate) messages: u64,
    pub(crate) age: Duration,
    /// The part of it that cannot be read yet.
    pub(crate) blocked: Option<Blocked>,
}

/// Offsets and lag as reported by the partition leaders.
#[derive(Clone, Debug)]
pub(crate) struct Measured {
    /// Without the messages that cannot be read yet.
    pub(crate) lag: Lag,
    /// The offsets from the first open transaction on, for the partitions that have one.
    pub(super) unreadable: BTreeMap<PartitionIndex, Range<Offset>>,
    /// The offsets that were left to read, for the partitions with a leader.
    pub(super) unread: BTreeMap<PartitionIndex, Range<Offset>>,
    /// A partition whose leader has not responded.
    pub(super) unreachable: Option<PartitionIndex>,
    /// Whether the oldest unfinished message of a partition could not be read, so that its age is missing in `lag`.
    pub(super) lacks_age: bool,
    pub(crate) at: Timestamp,
    /// High watermarks of the partitions with unfinished messages.
    pub(crate) ends: BTreeMap<PartitionIndex, Offset>,
    /// The partitions that have not deleted any message yet, as far as this measurement shows it.
    pub(crate) whole: BTreeSet<PartitionIndex>,
    /// High watermarks of all partitions with a leader.
    pub(crate) high_watermarks: BTreeMap<PartitionIndex, Offset>,
}

/// Counts the messages that arrive in the topic.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    high_watermarks: BTreeMap<PartitionIndex, Offset>,
    count: u64,
}

impl Arrivals {
    /// Returns the number of messages that have arrived since the first call.
    pub(crate) fn note(&mut self, high_watermarks: &BTreeMap<PartitionIndex, Offset>) -> u64 {
        for (partition, end) in high_watermarks {
            let before = self.high_watermarks.insert(*partition, *end);
            self.count += end.get().saturating_sub(before.unwrap_or(*end).get());
        }
        self.count
    }

    /// The topic was created again.
    pub(crate) fn forget_offsets(&mut self) {
        self.high_watermarks.clear();
    }

    /// The latest known high watermarks of partitions that are not in this measurement, because they have no leader.
    pub(crate) fn missing_in<'a>(
        &'a self,
        measured: &'a BTreeMap<PartitionIndex, Offset>,
    ) -> impl Iterator<Item = (PartitionIndex, Offset)> + 'a {
        let known = self.high_watermarks.iter();
        let missing = known.filter(|(partition, _)| !measured.contains_key(partition));
        missing.map(|(partition, end)| (*partition, *end))
    }
}

/// Recent lag measurements.
#[derive(Debug, Default)]
pub(crate) struct LagHistory {
    samples: VecDeque<(Instant, u64)>,
    pub(crate) latest: Lag,
}

impl LagHistory {
    pub(crate) fn note(&mut self, lag: Lag, now: Instant) {
        self.latest = lag;
        self.samples.push_back((now, lag.messages));
        if self.samples.len() > SAMPLES_MAX {
            self.samples.pop_front();
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.samples.is_empty()
    }

    /// Estimated time until the lag is zero, at the current rate. `None` if the lag is not decreasing, or if all
    /// remaining messages are among the `retrying` ones, whose delays do not depend on the rate.
    pub(crate) fn caught_up_in(&self, retrying: u64) -> Option<Duration> {
        let ((then, before), (now, after)) = (self.samples.front()?, self.samples.back()?);
        if *after == 0 {
            return Some(Duration::ZERO);
        }
        if retrying >= *after {
            return None;
        }
        let fallen = before.checked_sub(*after).filter(|fallen| *fallen > 0)?;
        let per_second = fallen as f64 / now.duration_since(*then).as_secs_f64();
        Duration::try_from_secs_f64(*after as f64 / per_second).ok()
    }
}

/// Unfinished messages of a partition, according to the ledger.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unfinished {
    /// Offset of the first message that is neither delivered nor dead-lettered.
    first: Offset,
    /// The next offset to read.
    next: Offset,
    /// Number of messages that were read but are not finished.
    open: u64,
}

pub(crate) fn unfinished(ledger: &Ledger) -> BTreeMap<PartitionIndex, Unfinished> {
    let sources = ledger.sources.iter();
    let sources = sources.filter(|(source, _)| source.origin == Origin::Topic);
    let unfinished = |progress: &SourceProgress| Unfinished {
        first: progress.first_unfinished(),
        next: progress.next,
        open: progress.open.len() as u64,
    };
    sources
        .map(|(source, progress)| (source.partition, unfinished(progress)))
        .collect()
}

/// Queries the partition leaders of the topic.
pub(crate) async fn measure(
    client: Client,
    topic: TopicName,
    unfinished: BTreeMap<PartitionIndex, Unfinished>,
    now: Timestamp,
) -> Result<Measured, ClientError> {
    // These ends are read first, so only an open transaction keeps the others below them.
    let uncommitted = client.with_uncommitted_reads();
    let stored_ends = known_offsets(&uncommitted, &topic, OffsetSpec::Latest).await?;
    let ends = client
        .admin()
        .list_available_offsets(&topic, OffsetSpec::Latest)
        .await?;
    let mut lag = Lag::default();
    let mut high_watermarks = BTreeMap::new();
    let mut behind = Vec::new();
    let mut unread = BTreeMap::new();
    let mut unreachable = None;
    for end in ends {
        let known = unfinished.get(&end.partition).copied();
        let known = known.unwrap_or(Unfinished {
            first: Offset::new(0),
            next: Offset::new(0),
            open: 0,
        });
        let Ok(high_watermark) = end.offset else {
            unreachable.get_or_insert(end.partition);
            lag.messages += known.open;
            continue;
        };
        high_watermarks.insert(end.partition, high_watermark);
        unread.insert(end.partition, known.next..high_watermark);
        if high_watermark > known.next || known.open > 0 {
            behind.push((end.partition, known, high_watermark));
        }
    }
    let mut firsts = Vec::new();
    let mut nexts = Vec::new();
    for &(partition, known, high_watermark) in &behind {
        firsts.push((partition, known.first));
        if known.open > 0 && known.next < high_watermark {
            nexts.push((partition, known.next));
        }
    }
    let (oldest, oldest_unread) = join(
        first_records(&client, &topic, &firsts),
        first_records(&client, &topic, &nexts),
    )
    .await;
    skip_gaps(&mut unread, &oldest);
    skip_gaps(&mut unread, &oldest_unread);
    let mut lacks_age = false;
    let mut unfinished_ends = BTreeMap::new();
    for (partition, known, high_watermark) in behind {
        let from = |offset: Offset| high_watermark.get().saturating_sub(offset.get());
        let mut messages = from(known.next) + known.open;
        match oldest.get(&partition) {
            // All of them are deleted or aborted.
            Some(None) => continue,
            Some(Some(first)) => {
                messages = messages.min(from(first.offset));
                let age_ms = now
                    .as_millis()
                    .saturating_sub(first.appended_at.as_millis());
                let age = Duration::from_millis(u64::try_from(age_ms).unwrap_or_default());
                lag.age = lag.age.max(age);
            }
            None => lacks_age = true,
        }
        lag.messages += messages;
        unfinished_ends.insert(partition, high_watermark);
    }
    let unreadable = stored_ends.into_iter().filter_map(|(partition, stored)| {
        let stable = *high_watermarks.get(&partition)?;
        (stable < stored).then_some((partition, stable..stored))
    });
    let starts_at_zero = |partition: &PartitionIndex| {
        let first = oldest.get(partition).copied().flatten();
        high_watermarks[partition] == Offset::ZERO
            || first.is_some_and(|first| first.offset == Offset::ZERO)
    };
    Ok(Measured {
        whole: high_watermarks
            .keys()
            .copied()
            .filter(starts_at_zero)
            .collect(),
        lag,
        unreadable: unreadable.collect(),
        unread,
        unreachable,
        lacks_age,
        at: now,
        ends: unfinished_ends,
        high_watermarks,
    })
}

/// Lets each range start at a message. Deleted records and the markers of transactions are never read.
fn skip_gaps(
    unread: &mut BTreeMap<PartitionIndex, Range<Offset>>,
    firsts: &BTreeMap<PartitionIndex, Option<FirstRecord>>,
) {
    for (partition, offsets) in unread {
        if let Some(first) = firsts.get(partition) {
            offsets.start = first.map_or(offsets.end, |first| first.offset.max(offsets.start));
        }
    }
}

/// The first message of each partition from an offset on. Partitions that do not respond in time are missing.
async fn first_records(
    client: &Client,
    topic: &TopicName,
    starts: &[(PartitionIndex, Offset)],
) -> BTreeMap<PartitionIndex, Option<FirstRecord>> {
    let admin = &client.admin();
    let lookups: Vec<_> = starts
        .iter()
        .map(|&(partition, start)| async move {
            let first = admin.first_record(topic, partition, start).await;
            Some((partition, first.ok()?))
        })
        .collect();
    let found = stream::iter(lookups).buffer_unordered(LOOKUPS_MAX);
    let found: Vec<_> = found.take_until(sleep(LOOKUP_TIMEOUT)).collect().await;
    found.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn catch_up_time_depends_on_the_delivery_rate() {
        let mut history = LagHistory::default();
        let start = Instant::now();
        let lag = |messages| Lag {
            messages,
            ..Lag::default()
        };
        history.note(lag(1_000), start);
        assert_eq!(history.caught_up_in(0), None);
        history.note(lag(800), start + Duration::from_secs(2));
        assert_eq!(history.caught_up_in(0), Some(Duration::from_secs(8)));
        history.note(lag(1_200), start + Duration::from_secs(4));
        assert_eq!(history.caught_up_in(0), None);
        history.note(lag(0), start + Duration::from_secs(5));
        assert_eq!(history.caught_up_in(0), Some(Duration::ZERO));
    }

    #[test]
    fn deferred_messages_have_no_catch_up_time() {
        let mut history = LagHistory::default();
        let start = Instant::now();
        for (seconds, messages) in [(0, 100), (1, 2)] {
            let lag = Lag {
                messages,
                ..Lag::default()
            };
            history.note(lag, start + Duration::from_secs(seconds));
        }
        assert!(history.caught_up_in(1).is_some());
        assert_eq!(history.caught_up_in(2), None);
    }
}
