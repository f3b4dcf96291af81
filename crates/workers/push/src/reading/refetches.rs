//! Reads messages again that are due but no longer in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use flotilla_client::{Client, ClientError, FetchedRecords, Offset, TopicName};
use flotilla_worker::Tasks;

use crate::progress::{MessagePlace, Source};
use crate::topic::fetch_again;

/// Maximum number of partitions that are read concurrently, and of others that are tried at the same time.
const CONCURRENT_MAX: usize = 4;
const TRIED_MAX: usize = 32;
/// Lower bound for the limit of wanted messages.
const WANTED_MIN: usize = 16;
/// How long a message waits for the first read of its partition.
const FIRST_READ_DELAY: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_secs(1);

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
    tasks: Tasks<Refetched>,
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
        let delay = outcome.map_or(FIRST_READ_DELAY, |_| RETRY_DELAY);
        (tried != place.offset).then_some(delay)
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
        let refetched = self.tasks.join_next().await?;
        let source = refetched.source;
        self.running.remove(&source);
        self.trying -= usize::from(refetched.is_tried);
        self.outcomes.insert(source, refetched.fetched.is_ok());
        Some(refetched)
    }
}
