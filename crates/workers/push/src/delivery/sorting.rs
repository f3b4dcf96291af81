//! Queues open messages that are delivered in the order of their keys. The ledger does not contain the keys, so a new owner
//! reads the messages again.

use std::collections::BTreeMap;

use bytes::Bytes;
use flotilla_client::{Client, ClientError, Offset, PartitionIndex, TopicName};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{Delivery, PAUSE};
use crate::backlog::queue::Group;
use crate::progress::ledger::{MessagePlace, Source};
use crate::reading::refetches::{fetch_again, is_gone};

/// Maximum number of partitions that are read concurrently.
const CONCURRENT_MAX: usize = 16;

/// Partitions whose open messages are not queued yet. New messages are read afterwards.
#[derive(Debug, Default)]
pub(super) struct Sorting {
    /// `None` while the partition is being read, otherwise when it can be read.
    sources: BTreeMap<Source, Option<Instant>>,
    tasks: JoinSet<Sorted>,
}

/// The open messages of a partition, in their order.
#[derive(Debug)]
pub(super) struct Sorted {
    source: Source,
    found: Result<Vec<(Offset, Found)>, ClientError>,
}

#[derive(Debug)]
enum Found {
    Key(Option<Bytes>),
    /// Deleted by retention.
    Gone,
}

impl Sorting {
    pub(super) fn add(&mut self, source: Source) {
        self.sources.insert(source, Some(Instant::now()));
    }

    pub(super) fn has(&self, source: Source) -> bool {
        self.sources.contains_key(&source)
    }

    /// The next result, or `None` if nothing is being read.
    pub(super) async fn next(&mut self) -> Option<Sorted> {
        self.tasks.join_next().await?.ok()
    }
}

impl Delivery {
    /// Reads as many partitions as possible.
    pub(super) fn sort_on(&mut self) {
        let now = Instant::now();
        let (ledger, tools, topic) = (&self.ledger, &self.tools, &self.subscription.topic);
        let Sorting { sources, tasks } = &mut self.sorting;
        let ready = sources.iter().filter_map(|(source, can_start)| {
            let can_start = can_start.filter(|at| *at <= now)?;
            // One without a leader has to fail first.
            let is_readable = self.readable.contains(&source.partition);
            Some((!is_readable, can_start, *source))
        });
        let mut ready: Vec<_> = ready.collect();
        ready.sort_unstable();
        for (_, _, source) in ready {
            if tasks.len() >= CONCURRENT_MAX {
                return;
            }
            sources.insert(source, None);
            let progress = ledger.progress(source).into_iter();
            let open: Vec<_> = progress
                .flat_map(|progress| progress.open.keys().copied())
                .collect();
            let (client, topic) = tools.read_from(source.origin, topic);
            tasks.spawn(async move {
                let found = find_keys(&client, &topic, source.partition, open).await;
                Sorted { source, found }
            });
        }
    }

    pub(super) fn on_sorted(&mut self, sorted: Sorted) {
        let source = sorted.source;
        let found = match sorted.found {
            Ok(found) => found,
            Err(error) => {
                self.note_unreadable(&error);
                self.sorting
                    .sources
                    .insert(source, Some(Instant::now() + PAUSE));
                return;
            }
        };
        self.sorting.sources.remove(&source);
        for (offset, found) in found {
            let place = MessagePlace { source, offset };
            // It may have been saved as a dead letter meanwhile.
            let Some(open) = self.ledger.open(place) else {
                continue;
            };
            match found {
                Found::Key(key) => {
                    self.queue.insert(place, key.map(Group::Key), open.due_ms);
                }
                Found::Gone if self.busy.contains_key(&place) => {}
                Found::Gone => {
                    self.report.note_expired(1);
                    self.finish(place);
                }
            }
        }
        self.read_on(source);
        self.sort_on();
    }
}

async fn find_keys(
    client: &Client,
    topic: &TopicName,
    partition: PartitionIndex,
    open: Vec<Offset>,
) -> Result<Vec<(Offset, Found)>, ClientError> {
    let mut found = Vec::with_capacity(open.len());
    let mut open = open.into_iter().peekable();
    while let Some(first) = open.peek().copied() {
        let fetched = fetch_again(client, topic.clone(), partition, first).await?;
        let mut records = fetched.records.iter().peekable();
        let end = fetched.next.max(fetched.log_start).max(first.advance(1));
        while let Some(offset) = open.next_if(|offset| *offset < end) {
            while records.next_if(|record| record.offset < offset).is_some() {}
            let record = records.next_if(|record| record.offset == offset);
            found.push(match record {
                None if is_gone(&fetched, offset) => (offset, Found::Gone),
                // The node does not have the message yet.
                record => (
                    offset,
                    Found::Key(record.and_then(|record| record.key.clone())),
                ),
            });
        }
    }
    Ok(found)
}
