//! The state of the services `KafkaTransactions` and `TransactionLink`, and the calls that partitions make.

use std::sync::{Arc, Weak};

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::{ApiError, ErrorReason};
use flotilla_state::metadata::FormatLevel;
use flotilla_state::transaction::{TransactionNumber, Verdict};
use flotilla_types::{ErrorCode, PartitionId, ProducerEpoch, ProducerId};
use futures::future::BoxFuture;

use super::confirmed::ConfirmedProducers;
use super::hold::VerdictHold;
use super::meters::TransactionMeters;
use super::progress::Progress;
use super::refusal::require_accepted;
use super::subjects::read_id;
use crate::api::metadata::MetadataService;
use crate::core::call::{ApiService, route};
use crate::core::node::Node;
use crate::core::origin::Origin;

/// The first format level that supports transactions.
const LEVEL: FormatLevel = FormatLevel::new(2);

pub(crate) struct TransactionService {
    pub(super) node: Arc<Node>,
    pub(super) metadata: Arc<MetadataService>,
    pub(super) progress: Arc<Progress>,
    pub(super) meters: TransactionMeters,
    pub(crate) hold: VerdictHold,
    confirmed: ConfirmedProducers,
    /// For the tasks that send markers, which outlive their calls.
    pub(super) this: Weak<Self>,
}

/// A batch that may be the first of its transaction in a partition.
#[derive(Clone, Copy)]
pub(crate) struct FirstBatch<'a> {
    pub(crate) transactional_id: &'a str,
    pub(crate) producer: ProducerId,
    pub(crate) epoch: ProducerEpoch,
    pub(crate) partition: PartitionId,
    /// Whether the batch adds its partition to the transaction. Otherwise, the producer must have added it.
    pub(crate) enlists: bool,
}

impl TransactionService {
    pub(crate) fn new(node: Arc<Node>, metadata: Arc<MetadataService>) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            node,
            metadata,
            progress: Arc::default(),
            meters: TransactionMeters::new(),
            hold: VerdictHold::default(),
            confirmed: ConfirmedProducers::default(),
            this: Weak::clone(this),
        })
    }

    /// Whether `number_for` has found that the producer of a batch belongs to its transactional id.
    pub(crate) fn is_confirmed(&self, batch: FirstBatch<'_>) -> bool {
        self.confirmed.contains(batch)
    }

    /// The number of the transaction that a batch belongs to. The caller has checked access to the transactional id and to
    /// the topic. All errors are definite for the batch.
    pub(crate) async fn number_for(
        &self,
        batch: FirstBatch<'_>,
    ) -> Result<TransactionNumber, ApiError> {
        self.require_support().await?;
        let id = read_id(batch.transactional_id)?;
        let request = internal::EnlistRequest {
            transactional_id: id.to_string(),
            producer: Some(internal::TransactionProducer {
                id: batch.producer.get(),
                epoch: batch.epoch.get().into(),
            }),
            partitions: vec![internal::TopicPartitions {
                topic: String::new(),
                topic_id: batch.partition.topic.get(),
                partitions: vec![batch.partition.index.get()],
            }],
            group_ids: Vec::new(),
            only_verifies: !batch.enlists,
        };
        let enlisted = route(self, request, Origin::default()).await;
        // The client would take the coordinator's other codes for those of the partition.
        let enlisted = enlisted.map_err(|error| {
            let message = format!("the coordinator of the transaction is unavailable: {error}");
            ApiError::new(ErrorCode::Overloaded, message)
        })?;
        require_accepted(id.as_str(), enlisted.refusal())?;
        self.confirmed.insert(batch);
        Ok(TransactionNumber::new(enlisted.number))
    }

    /// The verdict for a participant that waits for a marker. `None` while the transaction is open.
    pub(crate) async fn verdict_of(
        &self,
        number: TransactionNumber,
    ) -> Result<Option<Verdict>, ApiError> {
        let request = internal::GetVerdictRequest {
            number: number.to_string(),
        };
        let response = route(self, request, Origin::default()).await?;
        Ok(response.commits.map(read_verdict))
    }

    /// Like `check_support`, but waits briefly: a new cluster raises its level only when its last founder has joined.
    pub(crate) async fn require_support(&self) -> Result<(), ApiError> {
        if check_support(&self.node).is_err() {
            self.node.await_format_level(LEVEL).await;
        }
        check_support(&self.node)
    }
}

/// Fails while some nodes run an earlier release, with an error that clients do not retry.
pub(crate) fn check_support(node: &Node) -> Result<(), ApiError> {
    if node.state().format_level() >= LEVEL {
        return Ok(());
    }
    let message =
        "not all nodes support transactions yet: upgrade the nodes of the earlier release";
    let error = ApiError::new(ErrorCode::ConfigInvalid, message);
    Err(error.with_reason(ErrorReason::TransactionsUnsupported))
}

impl ApiService for TransactionService {
    fn node(&self) -> &Node {
        &self.node
    }

    fn check_available(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move { self.require_support().await })
    }
}

pub(super) const fn read_verdict(commits: bool) -> Verdict {
    if commits {
        Verdict::Commit
    } else {
        Verdict::Abort
    }
}
