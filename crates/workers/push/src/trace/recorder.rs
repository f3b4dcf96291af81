//! Collects steps in memory, and appends them to the attempts topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::{DeliveryStep, DeliveryStepKind};
use flotilla_client::{
    Client, ClientError, Compression, ConsumerRecord, NodeId, PartitionName, Producer,
    ProducerConfig, ProducerRecord, Timestamp, attempts_topic,
};
use flotilla_types::WorkName;
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::entry::{Block, Entry, Recorded};
use crate::progress::{MessagePlace, Origin};

/// How often steps are appended.
const INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of steps that are recorded for one subscription in this interval.
const STEPS_MAX: usize = 1_000;
/// Maximum number of blocks for which lost steps are counted separately.
const BLOCKS_MAX: usize = 2 * STEPS_MAX;
/// Maximum size of a response or a reason in a step, in bytes.
const TEXT_BYTES_MAX: usize = 256;
/// Steps that cannot be stored in this time are lost.
const APPEND_TIMEOUT: Duration = Duration::from_secs(10);
const BUFFER_BYTES: usize = 16 << 20;
const BATCH_BYTES: usize = 1 << 20;

type Entries = BTreeMap<Block, Entry>;

/// Records the steps of one subscription.
#[derive(Clone)]
pub(crate) struct Recorder {
    node: NodeId,
    subscription: WorkName,
    steps: Arc<Mutex<Steps>>,
}

#[derive(Default)]
struct Steps {
    waiting: Entries,
    waiting_count: usize,
    /// Steps that are being appended.
    appending: Entries,
}

/// Appends the steps of all subscriptions that this node delivers.
#[derive(Clone)]
pub(crate) struct Recording {
    node: NodeId,
    producer: Producer,
    recorders: Arc<Mutex<Vec<Recorder>>>,
}

impl Recorder {
    /// Records a step of the message that was published as `record`, and is delivered from `place`.
    pub(crate) fn note(
        &self,
        place: MessagePlace,
        record: &ConsumerRecord,
        at: Timestamp,
        kind: DeliveryStepKind,
    ) {
        let block = block_of(record);
        let mut steps = self.steps.lock();
        let is_full = steps.waiting_count >= STEPS_MAX;
        if is_full && steps.waiting.len() >= BLOCKS_MAX {
            return;
        }
        steps.waiting_count += usize::from(!is_full);
        let entry = steps.waiting.entry(block).or_default();
        if is_full {
            entry.lost += 1;
            return;
        }
        let is_redriven = place.source.origin == Origin::DeadLetters;
        entry.steps.push(Recorded {
            offset: record.offset,
            published_at: record.timestamp,
            step: DeliveryStep {
                at,
                node: self.node,
                redriven: is_redriven.then_some((place.source.partition, place.offset)),
                kind: shortened(kind),
            },
        });
    }

    pub(super) fn subscription(&self) -> &WorkName {
        &self.subscription
    }

    /// The steps of a block that are not stored yet.
    pub(super) fn recent(&self, block: &Block) -> Vec<Entry> {
        let steps = self.steps.lock();
        let found = [&steps.appending, &steps.waiting].map(|entries| entries.get(block).cloned());
        found.into_iter().flatten().collect()
    }

    fn is_idle(&self) -> bool {
        Arc::strong_count(&self.steps) == 1 && self.steps.lock().waiting.is_empty()
    }

    /// The records to append next.
    fn take(&self) -> Vec<ProducerRecord> {
        let mut steps = self.steps.lock();
        steps.waiting_count = 0;
        steps.appending = std::mem::take(&mut steps.waiting);
        let entries = steps.appending.iter();
        let records = entries.map(|(block, entry)| {
            let key = block.key(&self.subscription);
            ProducerRecord::new(attempts_topic(), entry.encode()).key(key)
        });
        records.collect()
    }

    fn finish(&self, appended: &Result<(), ClientError>) {
        let mut steps = self.steps.lock();
        let entries = std::mem::take(&mut steps.appending);
        let Err(error) = appended else {
            return;
        };
        tracing::debug!(subscription = %self.subscription, %error, "delivery attempts are not recorded");
        for (block, entry) in entries {
            if steps.waiting.len() < BLOCKS_MAX {
                let lost = entry.steps.len() as u64 + entry.lost;
                steps.waiting.entry(block).or_default().lost += lost;
            }
        }
    }
}

impl Recording {
    pub(crate) fn new(client: &Client, node: NodeId) -> Result<Self, ClientError> {
        let producer = client.producer(ProducerConfig {
            compression: Compression::Zstd,
            buffer_bytes: BUFFER_BYTES,
            batch_bytes: BATCH_BYTES,
            delivery_timeout: APPEND_TIMEOUT,
            ..ProducerConfig::default()
        })?;
        Ok(Self {
            node,
            producer,
            recorders: Arc::default(),
        })
    }

    pub(crate) fn recorder(&self, subscription: WorkName) -> Recorder {
        let recorder = Recorder {
            node: self.node,
            subscription,
            steps: Arc::default(),
        };
        self.recorders.lock().push(recorder.clone());
        recorder
    }

    /// Appends steps until `stop` is cancelled, and then once more.
    pub(crate) async fn run(&self, stop: CancellationToken) {
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            self.append().await;
        }
        // A node that stops does not wait for a topic that has no leader.
        let _ = tokio::time::timeout(INTERVAL, self.append()).await;
    }

    async fn append(&self) {
        let recorders = {
            let mut recorders = self.recorders.lock();
            recorders.retain(|recorder| !recorder.is_idle());
            recorders.clone()
        };
        let mut appending = Vec::new();
        for recorder in recorders {
            let mut deliveries = Vec::new();
            for record in recorder.take() {
                deliveries.push(self.producer.send(record).await);
            }
            if !deliveries.is_empty() {
                appending.push((recorder, deliveries));
            }
        }
        for (recorder, deliveries) in appending {
            let mut appended = Ok(());
            for delivery in deliveries {
                let stored = match delivery {
                    Ok(delivery) => delivery.await.map(drop),
                    Err(error) => Err(error),
                };
                appended = appended.and(stored);
            }
            recorder.finish(&appended);
        }
    }
}

fn block_of(record: &ConsumerRecord) -> Block {
    let source = PartitionName::new(record.topic.clone(), record.partition);
    Block::of(source, record.offset)
}

fn shortened(mut kind: DeliveryStepKind) -> DeliveryStepKind {
    let text = match &mut kind {
        DeliveryStepKind::Attempt { detail, .. } => detail,
        DeliveryStepKind::DeadLetter { reason, .. } => reason,
    };
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
    kind
}
