//! Produces the input, and records the offset and time of each acknowledgement.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use flotilla_client::{
    Client, Delivery, Offset, PartitionIndex, Producer, ProducerConfig, ProducerRecord,
    TopicDescription, TopicName,
};
use flotilla_types::partition_of_key;
use futures::future::join;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::input::Input;

/// The header that contains the number of a record.
pub(crate) const NUMBER_HEADER: &str = "number";

/// Maximum number of unacknowledged records of one partition. It is small, so that records sent after the kill do not
/// wait behind many earlier ones.
const OPEN_MAX: usize = 500;

/// The acknowledgement of one record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stored {
    /// Index of the record in the input.
    pub(crate) number: usize,
    pub(crate) offset: Offset,
    pub(crate) sent_at: Instant,
    pub(crate) at: Instant,
}

/// All acknowledgements by partition, in the order of the records.
#[derive(Debug)]
pub(crate) struct Feeding {
    pub(crate) partitions: Vec<Vec<Stored>>,
    pub(crate) elapsed: Duration,
}

/// A record that was sent but not acknowledged.
struct Open {
    number: usize,
    sent_at: Instant,
    delivery: Delivery,
}

/// Sends the records of all partitions concurrently, and waits until each record is acknowledged. Within a partition,
/// records are sent in the order of the input. `acknowledged` receives the number of acknowledged records. Returns an
/// error if a record could not be delivered.
pub(crate) async fn feed(
    client: &Client,
    topic: &TopicDescription,
    input: Arc<Input>,
    acknowledged: watch::Sender<usize>,
) -> anyhow::Result<Feeding> {
    let begun = Instant::now();
    let producer = client.producer(ProducerConfig::default())?;
    let shares = distribute(&input, topic.partitions.len());
    // Within one task, the first partition would use all its time, and the others would wait for their turn.
    let mut loads = JoinSet::new();
    for (partition, numbers) in topic.partitions.iter().zip(shares) {
        let load = PartitionLoad {
            partition: partition.index,
            topic: topic.name.clone(),
            input: Arc::clone(&input),
            acknowledged: acknowledged.clone(),
        };
        let producer = producer.clone();
        loads.spawn(async move { (load.partition, load.feed(&producer, numbers).await) });
    }
    let mut partitions = vec![Vec::new(); topic.partitions.len()];
    while let Some(ended) = loads.join_next().await {
        let (partition, stored) = ended?;
        partitions[partition.get() as usize] = stored?;
    }
    let elapsed = begun.elapsed();
    producer.close().await?;
    Ok(Feeding {
        partitions,
        elapsed,
    })
}

/// The numbers of the records of each partition.
fn distribute(input: &Input, partition_count: usize) -> Vec<Vec<usize>> {
    let mut shares = vec![Vec::new(); partition_count];
    for (number, line) in input.records().iter().enumerate() {
        let partition = partition_of_key(&line.key, partition_count as u32);
        shares[partition.get() as usize].push(number);
    }
    shares
}

/// The data that is needed to send the records of one partition.
struct PartitionLoad {
    partition: PartitionIndex,
    topic: TopicName,
    input: Arc<Input>,
    acknowledged: watch::Sender<usize>,
}

impl PartitionLoad {
    async fn feed(self, producer: &Producer, numbers: Vec<usize>) -> anyhow::Result<Vec<Stored>> {
        let (queue, open) = mpsc::channel(OPEN_MAX);
        let (sent, settled) = join(self.send(producer, numbers, queue), self.settle(open)).await;
        // The error of a failed record is the cause. Later records were not sent because of it.
        let stored = settled?;
        sent?;
        Ok(stored)
    }

    async fn send(
        &self,
        producer: &Producer,
        numbers: Vec<usize>,
        queue: mpsc::Sender<Open>,
    ) -> anyhow::Result<()> {
        for number in numbers {
            let line = &self.input.records()[number];
            let record = ProducerRecord::new(self.topic.clone(), line.value.clone())
                .key(line.key.clone())
                .header(NUMBER_HEADER, number.to_string());
            let room = queue.reserve().await.context("an earlier record failed")?;
            let sent_at = Instant::now();
            let delivery = producer.send(record).await?;
            room.send(Open {
                number,
                sent_at,
                delivery,
            });
        }
        Ok(())
    }

    async fn settle(&self, mut open: mpsc::Receiver<Open>) -> anyhow::Result<Vec<Stored>> {
        let mut stored = Vec::new();
        while let Some(open) = open.recv().await {
            let number = open.number;
            let delivered = open.delivery.await;
            let delivered = delivered.with_context(|| format!("record {number} was not stored"))?;
            ensure!(
                delivered.partition == self.partition,
                "record {number} went to partition {}, and its key belongs to {}",
                delivered.partition,
                self.partition
            );
            stored.push(Stored {
                number,
                offset: delivered.offset,
                sent_at: open.sent_at,
                at: Instant::now(),
            });
            self.acknowledged.send_modify(|count| *count += 1);
        }
        Ok(stored)
    }
}
