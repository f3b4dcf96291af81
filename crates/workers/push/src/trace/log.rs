//! Reads the steps of a message from the attempts topic.

use flotilla_client::admin::{DeliveryStep, MessagePosition};
use flotilla_client::{
    Client, ClientError, FetchOptions, OffsetSpec, ProducerRecord, Publication, Timestamp,
    attempts_topic,
};
use flotilla_types::WorkName;
use flotilla_types::limits::{ATTEMPTS_RETENTION_MS, FETCH_BYTES_MAX};

use super::entry::{Block, Entry};
use crate::limits::TRACE_STEPS_MAX;

/// Clocks of publishers can be ahead by this much without steps being missed.
const CLOCK_SLACK_MS: u64 = 10 * 60 * 1_000;
const RECORDS_MAX: usize = 100_000;

/// The recorded steps of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    /// The oldest first.
    pub(super) steps: Vec<DeliveryStep>,
    /// Number of steps of the block that were not recorded.
    pub(super) lost: u64,
    /// Steps before this time have expired.
    pub(super) expired_before: Option<Timestamp>,
}

impl History {
    /// Adds the steps of this message. An entry that is stored while the log is read can be added twice.
    pub(super) fn add(&mut self, message: &MessagePosition, entry: Entry) {
        let is_wanted = |published_at| message.published_at.is_none_or(|at| at == published_at);
        let steps = entry.steps.into_iter();
        let steps = steps.filter(|one| one.offset == message.offset && is_wanted(one.published_at));
        for one in steps {
            if !self.steps.contains(&one.step) {
                self.steps.push(one.step);
            }
        }
        self.lost += entry.lost;
        if self.steps.len() > 2 * TRACE_STEPS_MAX {
            self.sort();
        }
    }

    /// Keeps the latest steps.
    pub(super) fn sort(&mut self) {
        self.steps.sort_by_key(|step| step.at);
        let surplus = self.steps.len().saturating_sub(TRACE_STEPS_MAX);
        self.steps.drain(..surplus);
    }
}

/// Reads the partition with the steps, from the time when the message was published.
pub(super) async fn read(
    client: Client,
    subscription: WorkName,
    message: MessagePosition,
    now: Timestamp,
) -> Result<History, ClientError> {
    let (topic, source) = (attempts_topic(), message.source.clone());
    let key = Block::of(source, message.offset).key(&subscription);
    let probe = ProducerRecord::new(topic.clone(), "").key(key.clone());
    let partition = client.partition_of(&Publication::new(probe)).await?;
    let published_at = message.published_at.unwrap_or(Timestamp::from_millis(0));
    let start = OffsetSpec::Timestamp(published_at.minus_millis(CLOCK_SLACK_MS));
    let options = |start| FetchOptions {
        records_max: RECORDS_MAX,
        bytes_max: FETCH_BYTES_MAX,
        ..FetchOptions::new(topic.clone(), partition, start)
    };
    let mut fetched = client.fetch(options(start)).await?;
    let end = fetched.high_watermark;
    let mut history = History::default();
    let is_cut = fetched.start == fetched.log_start && fetched.log_start.get() > 0;
    let first = fetched.records.first();
    let oldest = first.map_or(now, |record| record.timestamp);
    // An idle partition keeps expired records for some time.
    let oldest = oldest.max(now.minus_millis(ATTEMPTS_RETENTION_MS));
    if published_at < oldest && (is_cut || published_at < now.minus_millis(ATTEMPTS_RETENTION_MS)) {
        history.expired_before = Some(oldest);
    }
    loop {
        for record in &fetched.records {
            if record.key.as_deref() != Some(key.as_bytes()) {
                continue;
            }
            match record.value.as_deref().and_then(Entry::decode) {
                Some(entry) => history.add(&message, entry),
                None => {
                    tracing::debug!(offset = %record.offset, "a record of delivery attempts cannot be read")
                }
            }
        }
        if fetched.next >= end {
            return Ok(history);
        }
        fetched = client
            .fetch(options(OffsetSpec::Offset(fetched.next)))
            .await?;
    }
}
