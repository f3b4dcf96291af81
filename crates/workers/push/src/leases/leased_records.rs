//! Reads the records of the leases that a previous owner has saved, until each is found or known to be deleted.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{ConsumerRecord, Offset};
use flotilla_worker::Tasks;
use tokio::time::sleep;

use crate::context::Context;
use crate::progress::{MessagePlace, Source};
use crate::topic::fetch_again;

/// Maximum number of partitions that are read concurrently.
const CONCURRENT_MAX: usize = 16;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A deleted record is `None`.
pub(crate) type LeasedRecords = Vec<(MessagePlace, Option<ConsumerRecord>)>;

/// The offsets are sorted, and there is at least one.
type Unread = (Source, Vec<Offset>);

pub(super) struct RecordReader {
    context: Arc<Context>,
    waiting: VecDeque<Unread>,
    fetches: Tasks<(LeasedRecords, Option<Unread>)>,
}

impl RecordReader {
    pub(super) fn new(context: Arc<Context>, places: &BTreeSet<MessagePlace>) -> Self {
        let mut wanted: BTreeMap<Source, Vec<Offset>> = BTreeMap::new();
        for place in places {
            wanted.entry(place.source).or_default().push(place.offset);
        }
        Self {
            context,
            waiting: wanted.into_iter().collect(),
            fetches: Tasks::new(),
        }
    }

    /// The result of one fetch, or `None` at the end. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<LeasedRecords> {
        while self.fetches.len() < CONCURRENT_MAX
            && let Some(unread) = self.waiting.pop_front()
        {
            self.fetches.spawn(fetch(Arc::clone(&self.context), unread));
        }
        let (records, rest) = self.fetches.join_next().await?;
        self.waiting.extend(rest);
        Some(records)
    }
}

async fn fetch(
    context: Arc<Context>,
    (source, mut offsets): Unread,
) -> (LeasedRecords, Option<Unread>) {
    let (client, topic) = context.read_from(source.origin);
    let mut found = Vec::new();
    match fetch_again(&client, topic, source.partition, offsets[0]).await {
        Ok(fetched) => {
            let count =
                offsets.partition_point(|offset| *offset < fetched.next.max(fetched.log_start));
            for offset in offsets.drain(..count) {
                let index = fetched
                    .records
                    .binary_search_by_key(&offset, |record| record.offset);
                let record = index.ok().map(|index| fetched.records[index].clone());
                found.push((MessagePlace { source, offset }, record));
            }
        }
        Err(error) => {
            tracing::debug!(subscription = %context.subscription, %error, "cannot read leased messages: trying again")
        }
    }
    if found.is_empty() {
        sleep(RETRY_DELAY).await;
    }
    (found, (!offsets.is_empty()).then_some((source, offsets)))
}
