//! Carries leases through an orderly move of a queue, so that a rolling restart repeats no long job.
//!
//! The ledger has the leases, but not their messages. The next owner reads these again before it offers any message or takes
//! a call. A lease whose message cannot be read in time is lost, as after a crash.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{ConsumerRecord, Offset};
use flotilla_worker::Tasks;
use futures::StreamExt;
use tokio::time::{Instant, sleep};

use crate::context::Context;
use crate::progress::{HandedLease, MessagePlace, Source};
use crate::topic::fetch_again;

/// Calls wait this long for the first survey of the topic, and as long again for the messages.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum number of partitions that are read concurrently.
const CONCURRENT_MAX: usize = 16;

/// The records of leased messages.
pub(crate) type LeasedRecords = Vec<(MessagePlace, ConsumerRecord)>;

pub(super) struct Inherited {
    leases: BTreeMap<MessagePlace, HandedLease>,
    reading: Tasks<LeasedRecords>,
    taken_over_at: Instant,
}

impl Inherited {
    pub(super) fn new(leases: BTreeMap<MessagePlace, HandedLease>) -> Self {
        Self {
            leases,
            reading: Tasks::new(),
            taken_over_at: Instant::now(),
        }
    }

    pub(super) fn is_awaited(&self) -> bool {
        !self.leases.is_empty()
            && (!self.reading.is_empty() || self.taken_over_at.elapsed() < TIMEOUT)
    }

    /// Starts to read the messages, unless that has begun.
    pub(super) fn start(&mut self, context: &Arc<Context>) {
        if self.leases.is_empty() || !self.reading.is_empty() {
            return;
        }
        let mut wanted: BTreeMap<Source, Vec<Offset>> = BTreeMap::new();
        for place in self.leases.keys() {
            wanted.entry(place.source).or_default().push(place.offset);
        }
        let context = Arc::clone(context);
        let reads = futures::stream::iter(wanted)
            .map(move |(source, offsets)| read(Arc::clone(&context), source, offsets));
        self.reading.spawn(
            reads
                .buffer_unordered(CONCURRENT_MAX)
                .take_until(sleep(TIMEOUT))
                .concat(),
        );
    }

    /// `None` if nothing is being read. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<LeasedRecords> {
        self.reading.join_next().await
    }

    pub(super) fn take_all(&mut self) -> BTreeMap<MessagePlace, HandedLease> {
        std::mem::take(&mut self.leases)
    }
}

/// `offsets` are sorted.
async fn read(context: Arc<Context>, source: Source, offsets: Vec<Offset>) -> LeasedRecords {
    let (client, topic) = context.read_from(source.origin);
    let mut found = Vec::new();
    let mut rest = &offsets[..];
    while let Some(&first) = rest.first() {
        let fetched = match fetch_again(&client, topic.clone(), source.partition, first).await {
            Ok(fetched) => fetched,
            Err(error) => {
                tracing::warn!(subscription = %context.subscription, %error, "cannot read leased messages: they will be delivered again");
                break;
            }
        };
        for record in fetched.records {
            let offset = record.offset;
            if rest.binary_search(&offset).is_ok() {
                found.push((MessagePlace { source, offset }, record));
            }
        }
        rest = &rest[rest.partition_point(|offset| *offset < fetched.next).max(1)..];
    }
    found
}
