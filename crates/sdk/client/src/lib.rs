//! The public Rust client of Flotilla: write records, read them individually or as a member of a consumer
//! group, own jobs, and administer topics and groups.
//!
//! The client sends requests directly to the partition leaders. It retries a request if that is safe. If not,
//! the error tells whether the request was definitely not applied.
//!
//! ```no_run
//! # use flotilla_client::*;
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect(ClientConfig::new(["localhost:7400"])).await?;
//! let topic = TopicName::parse("orders")?;
//!
//! let producer = client.producer(ProducerConfig::default())?;
//! let record = ProducerRecord::new(topic.clone(), "paid").key("order-1");
//! let delivery = producer.send(record).await?; // in the buffer
//! let delivered = delivery.await?; // on disk on a majority of the replicas
//! println!("{}/{}", delivered.partition, delivered.offset);
//!
//! let mut consumer = client.consumer(ConsumerConfig::default())?;
//! consumer.assign_topic(&topic, OffsetSpec::Earliest).await?;
//! for record in consumer.poll(100).await? {
//!     println!("{}: {:?}", record.offset, record.value);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Use a message id for records that several processes may send. Use a producer that belongs to a job owner for
//! records that only one process may write at a time:
//!
//! ```no_run
//! # use flotilla_client::*;
//! # async fn example(client: Client, orders: TopicName) -> Result<(), ClientError> {
//! let paid = ProducerRecord::new(orders.clone(), "paid");
//! let paid = Publication::new(paid).message_id("payment-17");
//! for published in client.publish(vec![paid]).await {
//!     println!("{:?}", published?); // for 10 minutes, a record with the same id returns this offset
//! }
//!
//! let job = JobName::parse("sync-orders").expect("a job name");
//! let ownership = client.jobs().acquire(JobConfig::new(job)).await?;
//! let producer = client.producer(ProducerConfig {
//!     owner: Some(ownership.producer_owner()), // all sends fail once another process owns the job
//!     ..ProducerConfig::default()
//! })?;
//! # drop(producer);
//! # Ok(())
//! # }
//! ```
//!
//! The crate depends only on the gRPC API, not on the broker. It starts no threads. Its tasks end when the
//! handle that started them is dropped.

pub mod admin;
mod administration;
mod awake;
mod backoff;
mod batches;
mod channels;
mod client;
mod cluster_view;
mod conditional_append;
mod config;
mod consumer;
mod consumer_record;
mod core;
mod dead_letter;
mod deadline;
mod diagnostics;
mod error;
mod fetch;
mod groups;
mod identity;
#[cfg(feature = "internal")]
#[doc(hidden)]
pub mod internal;
mod jobs;
#[doc(hidden)]
pub mod kafka_groups;
mod metadata;
mod node_channel;
mod partition_name;
mod producer;
mod publish;
mod queues;
mod scheduled;
mod services;
mod stale_reads;
#[cfg(test)]
mod tests;
mod transactions;
mod unreachable;

// Also exported here for compatibility with programs that were written for earlier releases.
#[doc(hidden)]
pub use admin::{
    AccessAnswer, AccessQuestion, AppliedManifest, ApplyOptions, ChangedRules, CheckedSchema,
    ClusterDescription, DutyChange, ExportedManifest, FieldChange, GroupDescription, GroupMember,
    GroupSummary, KeySummary, Manifest, MoveSubject, NewTopic, NodeDescription, NodeHoldings,
    PartitionDescription, PartitionLag, PartitionLeader, PartitionOffset, PlacementChange,
    PlacementGoal, PlacementMove, PlacementOptions, RegisteredSchema, ReplicaDescription,
    SchemaVersion, TokenExplanation, TokenFinding, TopicChange, TopicChangeKind, TopicDescription,
    TopicPartition, TopicSpec, TopicSummary,
};
pub use administration::Admin;
pub use channels::{ChannelFactory, endpoint};
pub use client::Client;
pub use config::{ClientConfig, Credentials, Routing};
pub use consumer::{Consumer, ConsumerConfig, OutOfRange, Until};
pub use consumer_record::ConsumerRecord;
pub use error::ClientError;
pub use fetch::{FetchOptions, FetchedRecords};
pub use groups::{
    CommittedOffset, GroupConfig, GroupConsumer, GroupOffsets, HeldPartition, MissedRecords,
    Subscription,
};
pub use jobs::{JobConfig, JobDescription, JobOwner, JobOwnership, JobQuestion, Jobs};
pub use node_channel::NodeChannel;
pub use partition_name::PartitionName;
pub use producer::{
    Delivered, Delivery, Producer, ProducerConfig, ProducerOwner, ProducerRecord, SourceWriter,
};
pub use publish::{Publication, Published};
pub use queues::{
    HandlerError, LeasedMessage, Queue, QueueDescription, QueueJob, QueueLease, QueueWorker,
    ReceiveOptions, Received, RetryPage, RetryPosition, Settlement, SettlementOutcome,
    WaitingRetry, WorkerOptions,
};
pub use scheduled::{
    CanceledMessages, DiscardedMessages, FailedMessage, FailedPage, RedrivenMessages,
    ScheduleOutcome, Scheduled, ScheduledFilter, ScheduledList, ScheduledMessage, WaitingMessage,
    WaitingPage, When,
};
pub use services::{
    Inbox, InboxMessage, InboxStatus, InstanceDescription, InstanceLease, NewInstance, Recipient,
    Registration, ServiceDescription, ServiceError, ServiceGraph, ServiceHealth, ServiceInstance,
    ServiceList, ServiceMessage, ServiceMessages, ServiceQuery, ServiceRegistry, ServiceReply,
    ServiceTraffic, TrafficKind,
};
pub use stale_reads::StaleReads;
pub use transactions::{Committed, Transaction, Transactions};

pub use flotilla_batch::{Compression, Header};
pub use flotilla_config::TopicConfig;
pub use flotilla_config::{
    ClientAuthentication, Decoding, DeliveryMode, DeliveryOptions, DeliveryOrder, EndpointOptions,
    FilterErrorPolicy, FixedHeader, HeaderEncoding, MessageFormat, RetryPolicy, SubscriptionConfig,
    SubscriptionSecret, SubscriptionSettings, SubscriptionSettingsError,
};
pub use flotilla_config::{QuotaError, QuotaKind, QuotaLimits};
pub use flotilla_dial::{ClientTls, ClientTlsFiles, KeyFiles, TlsError};
pub use flotilla_kbroker_config::{KavakConfig, KavakError};
pub use flotilla_protocol::QUOTA_EXCEEDED;
pub use flotilla_protocol::{
    ApiError, ErrorFacts, ErrorReason, LeaderHint, MESSAGE_ID_HEADER, MissingMajority, OffsetRange,
    OffsetSpec, TraceParent, dead_letter_topic,
};
pub use flotilla_types::{
    ErrorCode, FencingToken, Generation, GroupId, InstanceId, JobName, MemberId, NodeDuty, NodeId,
    Offset, PartitionIndex, Principal, ServiceType, SourcePosition, SourcePositionError, Timestamp,
    TopicId, TopicName, WorkName,
};

// Used only by the nodes.
#[doc(hidden)]
pub use batches::{BatchQuery, BatchReader, StoredBatches};
#[doc(hidden)]
pub use flotilla_protocol::{attempts_topic, progress_topic};
#[doc(hidden)]
pub use flotilla_types::{
    CallerCredentials, CallerCredentials as Shown, bearer, keep_freed_memory,
};
#[doc(hidden)]
pub use node_channel::LocalNode;
#[doc(hidden)]
pub use producer::{BatchReceipt, BatchWriter, SentBatch, StoredBatch};
