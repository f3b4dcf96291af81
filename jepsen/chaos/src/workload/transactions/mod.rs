//! Transactions that write to several partitions and commit an offset, and readers of their records. Producers commit,
//! abort, stop in the middle, and are fenced. The workload `transactions` uses the Rust client. `kafka-transactions` uses
//! both versions of Kafka's protocol, and the proxy delivers some of its requests `EndTxn` late.

mod kafka_requests;
mod one_call;
mod producer;
mod readers;
mod results;

use std::time::Duration;

use flotilla_checker::history::{GroupOffset, Offset, Transaction, TransactionRecord};
use flotilla_client::{
    Client, GroupId, GroupOffsets, NewTopic, PartitionIndex, PartitionName, ProducerRecord,
    TopicName,
};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::producer::{Interface, Producer};
pub(crate) use self::results::read_results;
use super::Workload;
use super::context::{LoadedTopic, WorkloadContext};
use super::pace::Pace;
use crate::payload::encode;
use crate::recorder::{Pending, ProcessLog};

const PARTITIONS: u32 = 4;
/// Each record of a transaction goes to a random partition.
const RECORDS: u32 = 10;
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// What a transaction writes.
struct Writes {
    records: Vec<(PartitionIndex, Vec<u8>)>,
    /// For the first partition.
    offset: u64,
}

/// The producers of one transactional id, one after the other. Their group has the same name.
struct Seat {
    context: WorkloadContext,
    topic: LoadedTopic,
    interface: Interface,
    id: GroupId,
    client: Client,
    log: ProcessLog,
    rng: StdRng,
    transactions: u64,
}

/// The context does not list it, because the checks of other topics allow no gaps between offsets.
fn topic_of(workload: Workload) -> anyhow::Result<LoadedTopic> {
    Ok(LoadedTopic {
        name: TopicName::parse(workload.name())?,
        partitions: PARTITIONS,
        is_compacted: false,
    })
}

/// The transactional ids of a workload, with the interface that each one uses.
fn ids_of(workload: Workload) -> anyhow::Result<Vec<(GroupId, Interface)>> {
    let interfaces = match workload {
        Workload::KafkaTransactions => [Interface::Librdkafka, Interface::KafkaRequests],
        _ => [Interface::Native, Interface::OneCall],
    };
    let mut ids = Vec::new();
    for (number, interface) in interfaces.repeat(2).into_iter().enumerate() {
        ids.push((GroupId::parse(&format!("{workload}-{number}"))?, interface));
    }
    Ok(ids)
}

pub(super) async fn start(
    workload: Workload,
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let topic = topic_of(workload)?;
    let new = NewTopic::new(topic.name.clone()).partitions(PARTITIONS);
    context.setup_client()?.admin().create_topic(new).await?;
    if workload == Workload::KafkaTransactions {
        readers::start_librdkafka(context, &topic, processes).await?;
    }
    readers::start(context, &topic, processes)?;
    let ids = ids_of(workload)?;
    let producers = u32::try_from(ids.len())?;
    for (id, interface) in ids {
        let log = context.process(interface.client_kind());
        let seat = Seat {
            context: context.clone(),
            topic: topic.clone(),
            interface,
            id,
            client: context.client()?,
            rng: context.rng(&log),
            log,
            transactions: 0,
        };
        let pace = Pace::of_rate(context.rate(), producers, RECORDS, context.stop());
        processes.spawn(seat.run(pace));
    }
    Ok(())
}

impl Writes {
    fn into_native(
        self,
        topic: &TopicName,
        group: &GroupId,
    ) -> (Vec<ProducerRecord>, GroupOffsets) {
        let name = PartitionName::new(topic.clone(), PartitionIndex::new(0));
        let offset = flotilla_client::Offset::new(self.offset);
        let records = self.records.into_iter();
        let records = records
            .map(|(index, value)| ProducerRecord::new(topic.clone(), value).partition(index));
        (
            records.collect(),
            GroupOffsets::new(group, [(name, offset)]),
        )
    }
}

impl Seat {
    async fn run(mut self, mut pace: Pace) {
        let mut current = None;
        while pace.next().await {
            current = match current {
                Some(producer) => Box::pin(self.transact(producer)).await,
                None => self.start_producer().await,
            };
            results::read_offset(&self.client, &self.log, &self.id, false).await;
        }
        // No producer follows, so only the timeout can end this one.
        if let Some(mut producer) = current {
            let (pending, writes) = self.begin();
            let written = producer.write(writes).await;
            pending.failed(if written.is_ok() {
                "abandoned"
            } else {
                "a write failed"
            });
        }
    }

    /// Fences the earlier producers.
    async fn start_producer(&mut self) -> Option<Producer> {
        let seed = self.rng.random();
        let starting = Producer::start(self.interface, &self.context, &self.topic, &self.id, seed);
        let started = Box::pin(starting).await.ok();
        if started.is_none() {
            sleep(RETRY_DELAY).await;
        }
        started
    }

    /// Returns the producer of the next transaction. A producer that has had an error is not used again.
    async fn transact(&mut self, mut producer: Producer) -> Option<Producer> {
        let (mut pending, writes) = self.begin();
        if let Err(error) = producer.write(writes).await {
            pending.failed(&error.to_string());
            return None;
        }
        let plan = self.rng.random_range(0..300_u32);
        match plan {
            0..=2 => {
                drop(producer);
                pending.failed("abandoned");
                // The timeout ends it, or else the next producer.
                if plan == 0 {
                    let waiting = sleep(TRANSACTION_TIMEOUT * 3 / 2);
                    self.context.stop().run_until_cancelled(waiting).await;
                }
                None
            }
            3..=7 if self.interface != Interface::OneCall => {
                let successor = self.start_producer().await;
                if successor.is_some() && producer.end(true).await.is_ok() {
                    // The transaction is aborted, so the checks report that it is lost.
                    pending.ok(());
                } else {
                    pending.failed("fenced");
                }
                successor
            }
            8..=79 => {
                let aborted = producer.end(false).await;
                pending.failed("aborted");
                aborted.is_ok().then_some(producer)
            }
            _ => {
                let now = self.log.now();
                pending.amend(|transaction| transaction.commit_sent_at = Some(now));
                let committed = producer.end(true).await;
                match &committed {
                    Ok(()) => pending.ok(()),
                    Err(error) => pending.unknown(&error.to_string()),
                }
                committed.is_ok().then_some(producer)
            }
        }
    }

    fn begin(&mut self) -> (Pending<Transaction>, Writes) {
        self.transactions += 1;
        let mut writes = Writes {
            records: Vec::new(),
            offset: self.transactions,
        };
        let mut transaction = Transaction {
            records: Vec::new(),
            offset: Some(GroupOffset {
                group: self.id.to_string(),
                offset: Offset::new(self.transactions),
            }),
            commit_sent_at: None,
        };
        for _ in 0..RECORDS {
            let index = PartitionIndex::new(self.rng.random_range(0..PARTITIONS));
            let value = self.log.next_value();
            writes.records.push((index, encode(value)));
            transaction.records.push(TransactionRecord {
                partition: self.topic.partition(index),
                value,
                key: None,
                offset: None,
            });
        }
        (self.log.begin(transaction), writes)
    }
}
