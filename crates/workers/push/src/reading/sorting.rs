//! Reads the groups of open messages. The ledger has neither keys nor the original partitions of dead letters, so a new owner needs
//! this before it can queue the messages.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::{Client, ClientError, DeliveryOrder, Offset, TopicName};
use flotilla_worker::Tasks;
use tokio::time::Instant;

use crate::backlog::Group;
use crate::context::Context;
use crate::dead_letters::dead_letter;
use crate::progress::{Ledger, Origin, Source};
use crate::topic::{LagMeter, fetch_again, is_gone};

/// Maximum number of partitions that are read concurrently.
const CONCURRENT_MAX: usize = 16;

/// Partitions whose open messages are not queued yet. New messages are read afterwards.
#[derive(Debug, Default)]
pub(super) struct Sorting {
    /// `None` while the partition is being read, otherwise when it can be read.
    sources: BTreeMap<Source, Option<Instant>>,
    tasks: Tasks<Sorted>,
}

/// The open messages of a partition, in their order.
#[derive(Debug)]
pub(super) struct Sorted {
    pub(super) source: Source,
    pub(super) found: Result<Vec<(Offset, Found)>, ClientError>,
}

#[derive(Debug)]
pub(super) enum Found {
    Group(Option<Group>),
    /// Deleted by retention.
    Gone,
}

impl Sorting {
    /// Adds a partition that can be read after this delay.
    pub(super) fn add(&mut self, source: Source, delay: Duration) {
        self.sources.insert(source, Some(Instant::now() + delay));
    }

    pub(super) fn remove(&mut self, source: Source) {
        self.sources.remove(&source);
    }

    pub(super) fn has(&self, source: Source) -> bool {
        self.sources.contains_key(&source)
    }

    /// The next result, or `None` if nothing is being read.
    pub(super) async fn next(&mut self) -> Option<Sorted> {
        self.tasks.join_next().await
    }

    /// Reads as many partitions as possible.
    pub(super) fn start(
        &mut self,
        context: &Context,
        ordering: DeliveryOrder,
        ledger: &Ledger,
        lag: &LagMeter,
    ) {
        let now = Instant::now();
        let Self { sources, tasks } = self;
        let ready = sources.iter().filter_map(|(source, can_start)| {
            let can_start = can_start.filter(|at| *at <= now)?;
            // Partitions without a leader come last, because their reads take long to fail.
            let is_readable =
                source.origin == Origin::DeadLetters || lag.is_readable(source.partition);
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
            let (client, topic) = context.read_from(source.origin);
            tasks.spawn(async move {
                let found = find_groups(&client, &topic, source, ordering, open).await;
                Sorted { source, found }
            });
        }
    }
}

async fn find_groups(
    client: &Client,
    topic: &TopicName,
    source: Source,
    ordering: DeliveryOrder,
    open: Vec<Offset>,
) -> Result<Vec<(Offset, Found)>, ClientError> {
    let mut found = Vec::with_capacity(open.len());
    let mut open = open.into_iter().peekable();
    while let Some(first) = open.peek().copied() {
        let fetched = fetch_again(client, topic.clone(), source.partition, first).await?;
        let mut records = fetched.records.iter().peekable();
        let end = fetched.next.max(fetched.log_start).max(first.advance(1));
        while let Some(offset) = open.next_if(|offset| *offset < end) {
            while records.next_if(|record| record.offset < offset).is_some() {}
            let record = records.next_if(|record| record.offset == offset);
            let group = match (record, source.origin) {
                (Some(record), Origin::Topic) => Found::Group(Group::of(record, ordering)),
                (Some(letter), Origin::DeadLetters) => {
                    let (record, _) = dead_letter::read(letter.clone());
                    Found::Group(Group::of(&record, ordering))
                }
                (None, _) if is_gone(&fetched, offset) => Found::Gone,
                // The node does not have the message yet.
                (None, _) => Found::Group(None),
            };
            found.push((offset, group));
        }
    }
    Ok(found)
}
