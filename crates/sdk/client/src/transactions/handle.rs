//! A producer that keeps a transaction open over several calls.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::v1;
use futures::future::BoxFuture;

use super::RESPONSE_TIMEOUT;
use super::batches::Batches;
use crate::core::{Core, Repeat};
use crate::publish::choose_partition;
use crate::{ClientError, GroupOffsets, PartitionName, ProducerRecord, Publication};

/// Makes the transactions of one transactional id, one after the other.
///
/// The first [`begin`](Self::begin) fences earlier processes with this id, and aborts their open transaction. If the handle is
/// dropped during a transaction, readers wait for its timeout or for the next process.
///
/// If a call fails or is canceled, the transaction cannot commit: call [`abort`](Self::abort). The exception is a
/// [`commit`](Self::commit) whose error is not definite, which can be repeated. If `abort` fails with `PRODUCER_FENCED`,
/// another process has the id, or the id has expired.
///
/// ```no_run
/// # use flotilla_client::*;
/// # async fn example(client: Client, mut consumer: GroupConsumer, invoices: TopicName) -> Result<(), ClientError> {
/// let mut transactions = client.transactions("billing-1");
/// loop {
///     transactions.begin().await?;
///     for order in consumer.poll(100).await? {
///         let invoice = ProducerRecord::new(invoices.clone(), order.value.unwrap_or_default());
///         transactions.send(invoice).await?;
///     }
///     transactions.commit_offsets(consumer.offsets()?).await?;
///     transactions.commit().await?;
/// }
/// # }
/// ```
pub struct Transactions {
    core: Arc<Core>,
    id: String,
    timeout: Duration,
    phase: Phase,
    batches: Batches,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Uninitialized,
    Idle(v1::TransactionalProducer),
    /// The transaction has begun, but has no record or offset.
    Empty(v1::TransactionalProducer),
    Open(v1::TransactionalProducer),
    /// Records or offsets may be missing, or an abort has begun.
    Failed(v1::TransactionalProducer),
    /// The outcome of a commit is unknown.
    Committing(v1::TransactionalProducer),
}

impl Transactions {
    pub(crate) fn new(core: Arc<Core>, id: String) -> Self {
        Self {
            core,
            id,
            timeout: Duration::from_secs(60),
            phase: Phase::Uninitialized,
            batches: Batches::default(),
        }
    }

    /// Sets the time after which the cluster aborts an open transaction: by default 1 minute, and at most
    /// `broker.transaction_timeout_ms_max` of the nodes. The first
    /// [`begin`](Self::begin) sends it to the cluster.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Begins a transaction. Its timeout starts when its first records or offsets are sent.
    pub async fn begin(&mut self) -> Result<(), ClientError> {
        let producer = match self.phase {
            Phase::Uninitialized => self.initialize().await?,
            Phase::Idle(producer) => producer,
            _ => return Err(self.out_of_turn()),
        };
        self.batches = Batches::default();
        self.phase = Phase::Empty(producer);
        Ok(())
    }

    /// Adds a record. Records are collected into batches, so a later call may report that this one is refused.
    pub async fn send(&mut self, record: ProducerRecord) -> Result<(), ClientError> {
        self.send_boxed(record).await
    }

    fn send_boxed(&mut self, record: ProducerRecord) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let producer = self.begin_step()?;
            let publication = Publication::new(record);
            let record = &publication.record;
            let mut partition = choose_partition(&self.core, &publication).await?;
            if record.partition.is_none() && record.key.is_none() {
                partition = self.batches.place_keyless(&record.topic, partition);
            }
            let name = PartitionName::new(record.topic.clone(), partition);
            if !self.batches.has_room(&name, &publication) {
                self.batches.flush(&self.core, &self.id, producer).await?;
            }
            let now = (self.core.config.clock)();
            self.batches.push(name, record, now)?;
            self.phase = Phase::Open(producer);
            Ok(())
        })
    }

    /// Sends the records that were added, and waits until they are stored. They remain uncommitted.
    pub async fn flush(&mut self) -> Result<(), ClientError> {
        let before = self.phase;
        let producer = self.begin_step()?;
        self.batches.flush(&self.core, &self.id, producer).await?;
        self.phase = before;
        Ok(())
    }

    /// Adds offsets, which are committed if the transaction commits. Until it ends, the group gives their partitions to no
    /// other member.
    pub async fn commit_offsets(&mut self, offsets: GroupOffsets) -> Result<(), ClientError> {
        let before = self.phase;
        let producer = self.begin_step()?;
        let offsets = offsets.into_message();
        if offsets.offsets.is_empty() {
            self.phase = before;
            return Ok(());
        }
        let request = v1::AddOffsetsRequest {
            transactional_id: self.id.clone(),
            producer: Some(producer),
            offsets: Some(offsets),
        };
        self.core
            .call_slow(RESPONSE_TIMEOUT, Repeat::Always, request)
            .await?;
        self.phase = Phase::Open(producer);
        Ok(())
    }

    /// Commits. When this returns, readers can see the records, unless an older transaction is open in their partition.
    pub async fn commit(&mut self) -> Result<(), ClientError> {
        let (producer, is_repeated) = match self.phase {
            Phase::Empty(producer) => {
                self.phase = Phase::Idle(producer);
                return Ok(());
            }
            Phase::Open(producer) => {
                self.flush().await?;
                (producer, false)
            }
            Phase::Committing(producer) => (producer, true),
            _ => return Err(self.out_of_turn()),
        };
        self.phase = Phase::Committing(producer);
        let ended = self.end(producer, true).await;
        match ended {
            Ok(next) => {
                self.phase = Phase::Idle(next);
                Ok(())
            }
            Err(error) if !error.is_definite() => Err(error),
            Err(error) if is_repeated => Err(ClientError::Doubtful {
                last: error.into_api_error(),
            }),
            Err(error) => {
                self.phase = Phase::Failed(producer);
                Err(error)
            }
        }
    }

    /// Aborts the transaction, if one has begun. After a commit with an unknown outcome, this fails with the reason
    /// `INVALID_TRANSACTION_STATE` if that commit has succeeded.
    pub async fn abort(&mut self) -> Result<(), ClientError> {
        let producer = match self.phase {
            Phase::Uninitialized | Phase::Idle(_) => return Ok(()),
            Phase::Empty(producer) => {
                self.phase = Phase::Idle(producer);
                return Ok(());
            }
            Phase::Open(producer) | Phase::Failed(producer) => {
                self.phase = Phase::Failed(producer);
                producer
            }
            Phase::Committing(producer) => producer,
        };
        let next = self.end(producer, false).await?;
        self.phase = Phase::Idle(next);
        Ok(())
    }

    /// The transaction counts as failed until the caller has completed its step, so a canceled call cannot lose records.
    fn begin_step(&mut self) -> Result<v1::TransactionalProducer, ClientError> {
        let (Phase::Empty(producer) | Phase::Open(producer)) = self.phase else {
            return Err(self.out_of_turn());
        };
        self.phase = Phase::Failed(producer);
        Ok(producer)
    }

    fn initialize(&self) -> BoxFuture<'_, Result<v1::TransactionalProducer, ClientError>> {
        Box::pin(async move {
            self.core.config.check_credentials()?;
            let timeout_ms = u32::try_from(self.timeout.as_millis()).unwrap_or(u32::MAX);
            let request = v1::InitProducerRequest {
                transactional_id: self.id.clone(),
                timeout_ms: timeout_ms.max(1),
            };
            let response = self
                .core
                .call_slow(RESPONSE_TIMEOUT, Repeat::Always, request)
                .await?;
            let producer = response.producer;
            producer.ok_or_else(|| ClientError::missing("a producer"))
        })
    }

    /// Returns the producer of the next transaction.
    fn end(
        &self,
        producer: v1::TransactionalProducer,
        commits: bool,
    ) -> BoxFuture<'_, Result<v1::TransactionalProducer, ClientError>> {
        Box::pin(async move {
            let request = v1::EndTransactionRequest {
                transactional_id: self.id.clone(),
                producer: Some(producer),
                commits,
            };
            let response = self
                .core
                .call_slow(RESPONSE_TIMEOUT, Repeat::Always, request)
                .await?;
            let next = response.producer;
            next.ok_or_else(|| ClientError::missing("a producer"))
        })
    }

    fn out_of_turn(&self) -> ClientError {
        let cause = match self.phase {
            Phase::Uninitialized | Phase::Idle(_) => "has no transaction: call begin first",
            Phase::Empty(_) | Phase::Open(_) => "has an open transaction: commit or abort it first",
            Phase::Failed(_) => "has a transaction that has failed: abort it",
            Phase::Committing(_) => "has a commit with an unknown outcome: call commit again",
        };
        ClientError::invalid(format!("transactional id {} {cause}", self.id))
    }
}

impl fmt::Debug for Transactions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transactions")
            .field("id", &self.id)
            .field("phase", &self.phase)
            .finish_non_exhaustive()
    }
}
