//! The client handle, from which producers, consumers and all other handles are created.

use std::sync::Arc;
use std::time::Duration;

use crate::channels::{self, ChannelFactory};
use crate::conditional_append;
use crate::core::Core;
use crate::fetch;
use crate::kafka_groups::KafkaGroups;
use crate::node_channel::Caller;
use crate::scheduled::{self, ScheduleOutcome, When};
use crate::transactions::{self, Committed, Transaction, Transactions};
use crate::{
    Admin, BatchQuery, BatchReader, BatchWriter, ClientConfig, ClientError, Consumer,
    ConsumerConfig, Credentials, FetchOptions, FetchedRecords, GroupConfig, GroupConsumer, Jobs,
    Offset, PartitionIndex, Principal, Producer, ProducerConfig, ProducerOwner, ProducerRecord,
    Publication, Published, Scheduled, ServiceMessages, ServiceRegistry, SourceWriter, Timestamp,
    TopicName, producer, publish,
};

/// A connection to a cluster. Cheap to clone. Clones share connections and cached metadata.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) core: Arc<Core>,
}

impl Client {
    /// Connects over TCP. Returns when one of the bootstrap nodes has responded.
    pub async fn connect(config: ClientConfig) -> Result<Self, ClientError> {
        let factory = channels::over_tcp(&config);
        Self::over(factory, config).await
    }

    /// Creates a client that connects on its first call. Until then it knows only the bootstrap nodes.
    pub fn unconnected(config: ClientConfig) -> Result<Self, ClientError> {
        let factory = channels::over_tcp(&config);
        let core = Core::over(factory, config)?;
        Ok(Self {
            core: Arc::new(core),
        })
    }

    /// Connects over channels that the given factory creates, for example in-process channels.
    pub async fn over(factory: ChannelFactory, config: ClientConfig) -> Result<Self, ClientError> {
        let core = Core::over(factory, config)?;
        core.find_cluster().await?;
        Ok(Self {
            core: Arc::new(core),
        })
    }

    /// Returns a client that uses the same connections on behalf of another principal. Only a node in the same
    /// process accepts this ([`NodeChannel::local`](crate::NodeChannel::local)). Other nodes use the identity of the connection.
    #[must_use]
    pub fn on_behalf_of(&self, principal: Principal) -> Self {
        self.acting_as(Caller::Principal(principal), self.core.config.clone())
    }

    /// Returns a client that uses the same connections with other credentials, for example with the token of the
    /// caller whose request a service handles. It requests the metadata of its topics itself, so keep it for as long as
    /// the token is in use.
    ///
    /// ```no_run
    /// # use flotilla_client::*;
    /// # async fn example(client: &Client, token: &str, paid: Publication) -> Result<(), ClientError> {
    /// let caller = client.with_credentials(Credentials::bearer(token)?);
    /// caller.publish_one(paid).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn with_credentials(&self, credentials: Credentials) -> Self {
        let config = ClientConfig {
            credentials: Some(credentials),
            ..self.core.config.clone()
        };
        self.acting_as(Caller::of(&config), config)
    }

    fn acting_as(&self, caller: Caller, config: ClientConfig) -> Self {
        Self {
            core: Arc::new(self.core.acting_as(caller, config)),
        }
    }

    /// A client over the same connections that gives up a write after `timeout` if the disk of the leader is full, and
    /// any request if a quota refuses it. Without this timeout, it retries until the deadline.
    #[must_use]
    pub fn with_full_disk_limit(&self, timeout: Duration) -> Self {
        Self {
            core: Arc::new(self.core.with_full_disk_limit(timeout)),
        }
    }

    /// A client over the same connections whose consumers read from a current replica in this zone (`node.zone`), and from
    /// the leader where there is none. A follower has new records some milliseconds after the leader. This has no effect
    /// with [`Routing::ThroughBootstrap`](crate::Routing::ThroughBootstrap).
    #[must_use]
    pub fn in_zone(&self, zone: &str) -> Self {
        Self {
            core: Arc::new(self.core.in_zone(zone)),
        }
    }

    /// A client over the same connections that gives up a request or a record after `timeout` if the nodes report that they
    /// reach no majority. Without this timeout, it retries until its deadline, because the missing nodes may come back.
    #[must_use]
    pub fn with_no_majority_limit(&self, timeout: Duration) -> Self {
        Self {
            core: Arc::new(self.core.with_no_majority_limit(timeout)),
        }
    }

    /// A client over the same connections whose reads fail without a majority, instead of returning what a remaining node has.
    /// See [`StaleReads`](crate::StaleReads).
    #[must_use]
    pub fn with_confirmed_reads(&self) -> Self {
        Self {
            core: Arc::new(self.core.with_confirmed_reads()),
        }
    }

    /// A client over the same connections that also reads the records of open and aborted transactions. For its consumers,
    /// fetches and offset lookups, a partition ends at the high watermark instead of the last stable offset.
    #[must_use]
    pub fn with_uncommitted_reads(&self) -> Self {
        Self {
            core: Arc::new(self.core.with_uncommitted_reads()),
        }
    }

    /// Creates a producer. Each producer has its own buffer and its own producer id for deduplication.
    pub fn producer(&self, config: ProducerConfig) -> Result<Producer, ClientError> {
        self.core.config.check_credentials()?;
        Producer::start(Arc::clone(&self.core), config)
    }

    /// Appends batches that are already encoded. Only for interfaces of a node.
    #[doc(hidden)]
    pub fn batch_writer(&self) -> BatchWriter {
        BatchWriter::new(Arc::clone(&self.core))
    }

    /// Returns the handle for groups of Kafka's clients. Only for interfaces of a node.
    #[doc(hidden)]
    pub fn kafka_groups(&self) -> KafkaGroups {
        KafkaGroups {
            core: Arc::clone(&self.core),
        }
    }

    /// Reads batches as they are stored. Only for interfaces of a node.
    #[doc(hidden)]
    pub async fn batch_reader(&self, query: &BatchQuery) -> Result<BatchReader, ClientError> {
        BatchReader::open(&self.core, query).await
    }

    /// Allocates an id and an epoch for a producer that encodes its batches itself. Only for interfaces of a node.
    #[doc(hidden)]
    pub async fn allocate_producer_id(&self) -> Result<(u64, u16), ClientError> {
        let (id, epoch) = producer::allocate_id(&self.core).await?;
        Ok((id.get(), epoch.get()))
    }

    /// Copies records from a source to a partition, each exactly once, on behalf of a job owner.
    pub async fn source_writer(
        &self,
        owner: &ProducerOwner,
        topic: TopicName,
        partition: PartitionIndex,
    ) -> Result<SourceWriter, ClientError> {
        SourceWriter::open(Arc::clone(&self.core), owner, topic, partition).await
    }

    /// Writes a few records in the given order. Each record has its own outcome. A message id prevents a record
    /// from being stored twice, even if it is sent again by another process: see [`Publication::message_id`].
    /// For many records, a [`Producer`] is faster.
    pub async fn publish(
        &self,
        publications: Vec<Publication>,
    ) -> Vec<Result<Published, ClientError>> {
        publish::publish(&self.core, publications).await
    }

    /// Writes one record, like [`publish`](Self::publish).
    pub async fn publish_one(&self, publication: Publication) -> Result<Published, ClientError> {
        publish::publish_one(&self.core, publication).await
    }

    /// Appends records to one partition, only if the first gets the offset `expected`. They are stored all or none. If the
    /// topic has several partitions, each record needs a partition or a key.
    ///
    /// If the partition ends elsewhere, the error has the code `VERSION_CONFLICT` and [the end](ClientError::actual_end).
    /// After an error that is not definite, read the record at `expected` to learn the outcome. All nodes must run a release
    /// with conditional appends.
    pub async fn append_at(
        &self,
        expected: Offset,
        records: Vec<ProducerRecord>,
    ) -> Result<Vec<Published>, ClientError> {
        conditional_append::append_at(&self.core, expected, records).await
    }

    /// Writes records to several topics and commits offsets, all or nothing. At most one call with the id of the transaction
    /// commits, so it can be repeated after any error, also by another process. Ids are remembered for 7 days, and for at
    /// least 5 minutes if the cluster has many of them.
    ///
    /// ```no_run
    /// # use flotilla_client::*;
    /// # async fn example(client: Client, orders: TopicName, payments: TopicName) -> Result<(), ClientError> {
    /// let transaction = Transaction::new("order-17")
    ///     .record(ProducerRecord::new(orders, "paid"))
    ///     .record(ProducerRecord::new(payments, "12.50"));
    /// client.commit(transaction).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn commit(&self, transaction: Transaction) -> Result<Committed, ClientError> {
        transactions::commit(&self.core, transaction).await
    }

    /// Returns the handle for a series of transactions. The id has the form of a group id. Use the same one after a restart,
    /// and another one in each process.
    pub fn transactions(&self, id: impl Into<String>) -> Transactions {
        Transactions::new(Arc::clone(&self.core), id.into())
    }

    /// Publishes a message at a later time, exactly once. It can be canceled until then: see
    /// [`Admin::cancel_scheduled`]. The delay must be at least `scheduled_delay_min_ms` of the topic, by default 5 minutes.
    pub async fn publish_at(
        &self,
        publication: Publication,
        at: Timestamp,
    ) -> Result<Scheduled, ClientError> {
        Ok(self
            .schedule(publication, When::At(at), None)
            .await?
            .scheduled)
    }

    /// Like [`publish_at`](Self::publish_at), with a delay from now.
    pub async fn publish_after(
        &self,
        publication: Publication,
        delay: Duration,
    ) -> Result<Scheduled, ClientError> {
        Ok(self
            .schedule(publication, When::After(delay), None)
            .await?
            .scheduled)
    }

    /// Like [`publish_at`](Self::publish_at). The result also says whether a duplicate differs from the first message.
    ///
    /// If you retry the call yourself, pass the same random `call_id` each time. A retry then does not schedule a message again
    /// that was canceled in the meantime. The retries of the client need none.
    pub async fn schedule(
        &self,
        publication: Publication,
        when: When,
        call_id: Option<String>,
    ) -> Result<ScheduleOutcome, ClientError> {
        scheduled::schedule(&self.core, publication, when, call_id).await
    }

    /// Returns the partition to which [`publish`](Self::publish) would currently write the record. A record
    /// without a partition, a key and a message id can go to any partition.
    pub async fn partition_of(
        &self,
        publication: &Publication,
    ) -> Result<PartitionIndex, ClientError> {
        publish::choose_partition(&self.core, publication).await
    }

    /// Returns the number of partitions of a topic, from cached metadata. If the topic is not cached, a node is
    /// asked once. The node may not know a topic that was created a moment ago.
    pub async fn partition_count(&self, topic: &TopicName) -> Result<u32, ClientError> {
        let deadline = self.core.deadline();
        let view = self.core.metadata.topic_at_once(topic, deadline).await?;
        Ok(view.partition_count())
    }

    /// Whether the records of the topic must match a schema, from cached metadata.
    pub async fn has_schema(&self, topic: &TopicName) -> Result<bool, ClientError> {
        let deadline = self.core.deadline();
        let view = self.core.metadata.topic(topic, deadline).await?;
        Ok(view.has_schema())
    }

    /// Reads a few records of one partition, from any position. For many records, a [`Consumer`] is faster.
    pub async fn fetch(&self, options: FetchOptions) -> Result<FetchedRecords, ClientError> {
        fetch::fetch(&self.core, options).await
    }

    /// Creates a consumer.
    pub fn consumer(&self, config: ConsumerConfig) -> Result<Consumer, ClientError> {
        Consumer::start(Arc::clone(&self.core), config)
    }

    /// Creates a member of a consumer group. It starts to join immediately.
    pub fn group_consumer(&self, config: GroupConfig) -> Result<GroupConsumer, ClientError> {
        GroupConsumer::start(Arc::clone(&self.core), config)
    }

    /// Returns the handle for the workers of a queue, which is a subscription with `delivery=pull`.
    pub fn queue(&self, name: crate::WorkName) -> crate::Queue {
        crate::Queue::new(Arc::clone(&self.core), name)
    }

    /// Returns the handle for jobs, which are owned by one process at a time.
    pub fn jobs(&self) -> Jobs {
        Jobs::new(Arc::clone(&self.core))
    }

    /// Returns the handle for the registry of services.
    pub fn services(&self) -> ServiceRegistry {
        ServiceRegistry::new(Arc::clone(&self.core))
    }

    /// Returns the handle for messages and calls between services.
    pub fn service_messages(&self) -> ServiceMessages {
        ServiceMessages::new(Arc::clone(&self.core))
    }

    /// Returns the handle for administration.
    pub fn admin(&self) -> Admin {
        Admin::new(Arc::clone(&self.core))
    }
}
