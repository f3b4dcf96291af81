//! Measures the lag, one measurement at a time, and keeps what the measurements show about the partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{ClientError, Offset, PartitionIndex};
use flotilla_worker::Tasks;
use tokio::time::Instant;

use super::blocked::OpenTransactions;
use super::lag::{self, Arrivals, Lag, Measured};
use crate::context::Context;
use crate::progress::{Ledger, Origin, Source};

/// An election takes less than this time.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(10);

pub(crate) struct LagMeter {
    context: Arc<Context>,
    tasks: Tasks<Result<Measured, ClientError>>,
    arrivals: Arrivals,
    transactions: OpenTransactions,
    readable: BTreeSet<PartitionIndex>,
    /// The offsets that were left to read when each partition last responded.
    unread: BTreeMap<PartitionIndex, Range<Offset>>,
    /// A partition that is missing in the latest measurement.
    unreachable: Option<PartitionIndex>,
    /// When all partitions were last measured, or else when this node took over.
    completed_at: Instant,
    /// Since when no measurement has found the age of all unfinished messages.
    undated_since: Option<Instant>,
}

impl LagMeter {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            tasks: Tasks::new(),
            arrivals: Arrivals::default(),
            transactions: OpenTransactions::default(),
            readable: BTreeSet::new(),
            unread: BTreeMap::new(),
            unreachable: None,
            completed_at: Instant::now(),
            undated_since: None,
        }
    }

    /// Starts a measurement, unless one is in progress.
    pub(crate) fn start(&mut self, ledger: &Ledger) {
        if !self.tasks.is_empty() {
            return;
        }
        // The lag is also measured while the owner may not read the topic.
        let (client, topic) = (self.context.node_client.clone(), self.context.topic.clone());
        let (unfinished, now) = (lag::unfinished(ledger), self.context.now());
        self.tasks
            .spawn(lag::measure(client, topic, unfinished, now));
    }

    /// The next measurement, or `None` if it failed or none is in progress. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Measured> {
        match self.tasks.join_next().await? {
            Ok(measured) => Some(measured),
            Err(error) => {
                tracing::debug!(subscription = %self.context.subscription, %error, "cannot measure the lag");
                None
            }
        }
    }

    /// Applies a measurement. Returns the number of messages that have arrived since the first one.
    pub(crate) fn note(&mut self, measured: &Measured) -> u64 {
        self.readable = measured.ends.keys().copied().collect();
        self.unread.extend(measured.unread.clone());
        self.unreachable = measured.unreachable;
        if measured.unreachable.is_none() {
            self.completed_at = Instant::now();
        }
        if measured.lacks_age {
            self.undated_since.get_or_insert_with(Instant::now);
        } else {
            self.undated_since = None;
        }
        self.arrivals.note(&measured.high_watermarks)
    }

    /// The lag of a measurement, with the messages behind open transactions.
    pub(crate) fn whole_lag(&mut self, measured: &Measured, now: Instant) -> Lag {
        let blocked = self.transactions.note(&measured.unreadable, now);
        blocked.map_or(measured.lag, |blocked| Lag {
            messages: measured.lag.messages + blocked.messages,
            age: measured.lag.age.max(blocked.age),
            blocked: Some(blocked),
        })
    }

    /// Whether all partitions were measured recently.
    pub(crate) fn is_complete(&self) -> bool {
        !self.unread.is_empty()
            && self.unreachable.is_none()
            && self.completed_at.elapsed() < UNREACHABLE_AFTER
            && !self.lacks_ages()
    }

    fn lacks_ages(&self) -> bool {
        self.undated_since
            .is_some_and(|since| since.elapsed() >= UNREACHABLE_AFTER)
    }

    /// Explains what cannot be read, if that has lasted for a while.
    pub(crate) fn outage(&self) -> Option<String> {
        let topic = &self.context.topic;
        if self.completed_at.elapsed() < UNREACHABLE_AFTER {
            return self.lacks_ages().then(|| {
                format!("some unfinished messages of topic {topic} cannot be read in time, so they can be older than the lag says: run `flotilla doctor`")
            });
        }
        let partition = match self.unreachable {
            Some(partition) => format!("partition {partition}"),
            None => "a partition".to_owned(),
        };
        Some(format!(
            "{partition} of topic {topic} has no reachable leader, so its messages wait and may be missing from the lag: check the nodes and their network"
        ))
    }

    /// Number of messages of the topic that are known to exist, and are not finished now.
    pub(crate) fn unfinished_count(&self, ledger: &Ledger) -> u64 {
        let origin = Origin::Topic;
        let unread = self
            .unread
            .keys()
            .map(|&partition| self.unread_count(Source { origin, partition }, ledger));
        let sources = ledger
            .sources
            .iter()
            .filter(|(source, _)| source.origin == Origin::Topic);
        let open = sources.map(|(_, progress)| progress.open.len() as u64);
        unread.chain(open).sum()
    }

    /// Number of messages of the topic that are left to read in this source.
    pub(crate) fn unread_count(&self, source: Source, ledger: &Ledger) -> u64 {
        let (Origin::Topic, Some(offsets)) = (source.origin, self.unread.get(&source.partition))
        else {
            return 0;
        };
        let next = ledger.next(source).max(offsets.start);
        offsets.end.get().saturating_sub(next.get())
    }

    /// Whether the partition had a leader and unfinished messages in the latest measurement.
    pub(crate) fn is_readable(&self, partition: PartitionIndex) -> bool {
        self.readable.contains(&partition)
    }

    /// The latest known high watermarks of the partitions that had no leader in this measurement.
    pub(crate) fn missing_in<'a>(
        &'a self,
        measured: &'a Measured,
    ) -> impl Iterator<Item = (PartitionIndex, Offset)> + 'a {
        self.arrivals.missing_in(&measured.high_watermarks)
    }

    /// Discards the offsets of a topic that was created again.
    pub(crate) fn forget_offsets(&mut self) {
        self.arrivals.forget_offsets();
        self.unread.clear();
    }
}
