//! Measures the lag, one measurement at a time, and keeps what the measurements show about the partitions.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_client::{ClientError, Offset, PartitionIndex};
use flotilla_worker::Tasks;
use tokio::time::Instant;

use super::blocked::OpenTransactions;
use super::lag::{self, Arrivals, Lag, Measured};
use crate::context::Context;
use crate::progress::Ledger;

pub(crate) struct LagMeter {
    context: Arc<Context>,
    tasks: Tasks<Result<Measured, ClientError>>,
    arrivals: Arrivals,
    transactions: OpenTransactions,
    readable: BTreeSet<PartitionIndex>,
}

impl LagMeter {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            tasks: Tasks::new(),
            arrivals: Arrivals::default(),
            transactions: OpenTransactions::default(),
            readable: BTreeSet::new(),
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
    }
}
