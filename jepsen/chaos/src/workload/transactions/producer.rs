//! A transactional producer with any of the interfaces.

use anyhow::bail;
use flotilla_checker::history::ClientKind;
use flotilla_client::{GroupId, TopicName, Transactions};
use serde_json::{Value, json};

use super::kafka_requests::KafkaProducer;
use super::one_call::OneCall;
use super::{TRANSACTION_TIMEOUT, Writes};
use crate::workload::context::{LoadedTopic, WorkloadContext};
use crate::workload::kafka::{Program, addresses};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interface {
    Native,
    /// Each transaction has its own id, so nothing fences it.
    OneCall,
    /// Version 1 of Kafka's protocol.
    Librdkafka,
    /// Version 2.
    KafkaRequests,
}

pub(super) enum Producer {
    Native(Box<NativeProducer>),
    OneCall(Box<OneCall>),
    Librdkafka(Box<Program>),
    KafkaRequests(Box<KafkaProducer>),
}

pub(super) struct NativeProducer {
    transactions: Transactions,
    topic: TopicName,
    group: GroupId,
}

impl Interface {
    pub(super) const fn client_kind(self) -> ClientKind {
        match self {
            Self::Native => ClientKind::Native,
            Self::OneCall => ClientKind::OneCall,
            Self::Librdkafka => ClientKind::Kafka,
            Self::KafkaRequests => ClientKind::KafkaRequests,
        }
    }
}

impl Producer {
    /// Returns when the earlier producers of the id are fenced. `seed` selects the first node, if the client does not.
    pub(super) async fn start(
        interface: Interface,
        context: &WorkloadContext,
        topic: &LoadedTopic,
        id: &GroupId,
        seed: u32,
    ) -> anyhow::Result<Self> {
        Ok(match interface {
            Interface::Native => {
                let transactions = context.client()?.transactions(id.as_str());
                let mut transactions = transactions.timeout(TRANSACTION_TIMEOUT);
                // The first transaction fences, even if it is empty.
                transactions.begin().await?;
                transactions.abort().await?;
                Self::Native(Box::new(NativeProducer {
                    transactions,
                    topic: topic.name.clone(),
                    group: id.clone(),
                }))
            }
            Interface::OneCall => Self::OneCall(Box::new(OneCall {
                client: context.client()?,
                topic: topic.name.clone(),
                group: id.clone(),
                stop: context.stop().clone(),
                writes: None,
            })),
            Interface::Librdkafka => {
                let mut program = Program::start(context, topic, "transact", id.as_str()).await?;
                let timeout_ms = u32::try_from(TRANSACTION_TIMEOUT.as_millis())?;
                execute(&mut program, json!({ "init": timeout_ms })).await?;
                Self::Librdkafka(Box::new(program))
            }
            Interface::KafkaRequests => {
                let mut nodes = addresses(context).await?;
                let first = (seed as usize).checked_rem(nodes.len()).unwrap_or(0);
                nodes.rotate_left(first);
                let starting = KafkaProducer::start(nodes, topic.name.as_str(), id.as_str());
                Self::KafkaRequests(Box::new(starting.await?))
            }
        })
    }

    /// Begins a transaction, and returns when its records and its offset are stored.
    pub(super) async fn write(&mut self, writes: Writes) -> anyhow::Result<()> {
        match self {
            Self::Native(producer) => Box::pin(producer.write(writes)).await,
            Self::OneCall(producer) => {
                producer.writes = Some(writes);
                Ok(())
            }
            Self::Librdkafka(program) => {
                let mut records = Vec::new();
                for (index, value) in writes.records {
                    records.push((index.get(), String::from_utf8(value)?));
                }
                let step = json!({ "records": records, "offset": writes.offset });
                execute(program, step).await
            }
            Self::KafkaRequests(producer) => producer.write(writes).await,
        }
    }

    pub(super) async fn end(&mut self, commits: bool) -> anyhow::Result<()> {
        match self {
            Self::Native(producer) if commits => {
                Ok(Box::pin(producer.transactions.commit()).await?)
            }
            Self::Native(producer) => Ok(producer.transactions.abort().await?),
            Self::OneCall(producer) if commits => Box::pin(producer.commit()).await,
            Self::OneCall(_) => Ok(()),
            Self::Librdkafka(program) => execute(program, json!({ "commit": commits })).await,
            Self::KafkaRequests(producer) => producer.end(commits).await,
        }
    }
}

impl NativeProducer {
    async fn write(&mut self, writes: Writes) -> anyhow::Result<()> {
        self.transactions.begin().await?;
        let (records, offsets) = writes.into_native(&self.topic, &self.group);
        for record in records {
            self.transactions.send(record).await?;
        }
        self.transactions.flush().await?;
        Ok(self.transactions.commit_offsets(offsets).await?)
    }
}

async fn execute(program: &mut Program, step: Value) -> anyhow::Result<()> {
    match program.ask::<Option<String>>(step).await? {
        Some(error) => bail!(error),
        None => Ok(()),
    }
}
