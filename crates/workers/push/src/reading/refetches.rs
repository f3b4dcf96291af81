//! Reads messages again that are due but no longer in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use flotilla_client::{
    ApiError, Client, ClientError, ErrorCode, FetchOptions, FetchedRecords, Offset, OffsetSpec,
    PartitionIndex, TopicName,
};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::progress::ledger::{MessagePlace, Source};

/// Maximum number of partitions that are read concurrently, and of others that are tried at the same time.
const CONCURRENT_MAX: usize = 4;
const TRIED_MAX: usize = 32;
/// Lower bound for the limit of wanted messages.
const WANTED_MIN: usize = 16;
/// Time limit for one read. The partition may have no leader.
const READ_LIMIT: Duration = Duration::from_secs(5);
/// How long a message waits for the first read of its partition.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const FAILED_PAUSE: Duration = Duration::from_secs(1);

/// Partitions without a leader must not delay the messages of the others. Therefore, only one message of a partition is wanted
/// until the partition was read.
#[derive(Debug, Default)]
pub(crate) struct Refetches {
    /// Messages of partitions whose latest read has succeeded.
    wanted: BTreeSet<MessagePlace>,
    /// The first messages of the others.
    tried: BTreeMap<Source, Offset>,
    outcomes: BTreeMap<Source, bool>,
    /// Sources that are being read, with one task each, and how many of them are only tried.
    running: BTreeSet<Source>,
    trying: usize,
    /// The others have their turn before it is tried again.
    last_tried: Option<Source>,
    tasks: JoinSet<Refetched>,
}

#[derive(Debug)]
pub(crate) struct Refetched {
    pub(crate) source: Source,
    pub(crate) fetched: Result<FetchedRecords, ClientError>,
    is_tried: bool,
}

impl Refetches {
    /// Returns how long the message has to wait before it can be wanted, if it cannot be now.
    pub(crate) fn want(&mut self, place: MessagePlace) -> Option<Duration> {
        let outcome = self.outcomes.get(&place.source);
        if outcome == Some(&true) {
            self.wanted.insert(place);
            return None;
        }
        let tried = *self.tried.entry(place.source).or_insert(place.offset);
        let pause = outcome.map_or(FIRST_PAUSE, |_| FAILED_PAUSE);
        (tried != place.offset).then_some(pause)
    }

    /// Returns whether the message was wanted.
    pub(crate) fn take(&mut self, place: MessagePlace) -> bool {
        if self.tried.get(&place.source) == Some(&place.offset) {
            self.tried.remove(&place.source);
            return true;
        }
        self.wanted.remove(&place)
    }

    /// Whether the limit of wanted messages is reached. It depends on the number of concurrent attempts, because
    /// more messages could not be attempted soon.
    pub(crate) fn is_full(&self, attempts_max: usize) -> bool {
        self.wanted.len() >= WANTED_MIN.max(2 * attempts_max)
    }

    pub(crate) fn wanted_of(&self, source: Source) -> Vec<MessagePlace> {
        let place = |offset| MessagePlace { source, offset };
        let all = place(Offset::new(0))..=place(Offset::new(u64::MAX));
        let wanted = self.wanted.range(all).copied();
        let tried = self.tried.get(&source).copied().map(place);
        wanted.chain(tried).collect()
    }

    /// Starts reading the partitions with wanted messages.
    pub(crate) fn start(&mut self, topic_of: impl Fn(Source) -> (Client, TopicName)) {
        let mut after = Bound::Unbounded;
        while self.running.len() - self.trying < CONCURRENT_MAX
            && let Some(place) = self.wanted.range((after, Bound::Unbounded)).next().copied()
        {
            after = Bound::Excluded(MessagePlace {
                offset: Offset::new(u64::MAX),
                ..place
            });
            self.read(place, false, &topic_of);
        }
        if self.trying >= TRIED_MAX || self.tried.is_empty() {
            return;
        }
        let last = self.last_tried.map_or(Bound::Unbounded, Bound::Excluded);
        let next = self.tried.range((last, Bound::Unbounded));
        let is_idle = |(source, _): &(&Source, &Offset)| !self.running.contains(source);
        let next = next.chain(&self.tried).filter(is_idle);
        let next = next.take(TRIED_MAX - self.trying);
        let next: Vec<_> = next.map(|(source, offset)| (*source, *offset)).collect();
        for (source, offset) in next {
            self.last_tried = Some(source);
            self.read(MessagePlace { source, offset }, true, &topic_of);
        }
    }

    fn read(
        &mut self,
        place: MessagePlace,
        is_tried: bool,
        topic_of: impl Fn(Source) -> (Client, TopicName),
    ) {
        let MessagePlace { source, offset } = place;
        if !self.running.insert(source) {
            return;
        }
        self.trying += usize::from(is_tried);
        let (client, topic) = topic_of(source);
        self.tasks.spawn(async move {
            let fetched = fetch_again(&client, topic, source.partition, offset).await;
            Refetched {
                source,
                fetched,
                is_tried,
            }
        });
    }

    /// The next result, or `None` if nothing is being read.
    pub(crate) async fn next(&mut self) -> Option<Refetched> {
        let refetched = self.tasks.join_next().await?.ok()?;
        let source = refetched.source;
        self.running.remove(&source);
        self.trying -= usize::from(refetched.is_tried);
        self.outcomes.insert(source, refetched.fetched.is_ok());
        Some(refetched)
    }
}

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
    let fetched = timeout(READ_LIMIT, fetched).await;
    fetched.unwrap_or_else(|_| {
        let problem = format!("partition {partition} cannot be read at present");
        Err(ApiError::new(ErrorCode::Timeout, problem).into())
    })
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
