//! A whole transaction in one call.
//!
//! Each attempt becomes the only producer of the transactional id, unless the id has committed. The coordinator decides both
//! in one command, and only the current producer can commit. Therefore, at most one attempt commits.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_batch::BatchProducer;
use flotilla_batch::limits::BATCH_RECORDS_MAX;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::{TransactionRefusal, TransactionState};
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, ProducerEpoch, ProducerId, Sequence, TopicName};
use futures::future::{BoxFuture, try_join};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{sleep, timeout};

use super::PublicTransactionService;
use super::batches::{PartitionRecords, by_partition};
use super::offsets::{add_offsets, rights, validate_offsets};
use super::producer::{end, indefinite, require_initialized};
use crate::api::records::record_bytes;
use crate::api::transactions::read_id;
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::SINGLE_COMMIT_TIMEOUT_MS;

/// Number of partitions that are written to concurrently.
const WRITES_IN_FLIGHT_MAX: usize = 64;
/// How long a call waits for the outcome of a later call with the same id.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Records with their positions in the request.
type Written = Vec<(usize, v1::CommittedRecord)>;

/// A call that has become the producer of its transactional id.
struct Attempt {
    service: PublicTransactionService,
    origin: Origin,
    id: String,
    producer: internal::TransactionProducer,
}

impl Call for v1::CommitRequest {
    type Service = PublicTransactionService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        let mut rights = rights(&self.transactional_id, self.offsets.as_ref());
        let topics: BTreeSet<&str> = self.records.iter().map(|one| one.topic.as_str()).collect();
        for topic in topics {
            rights.push((AccessAction::Publish, Resource::Topic(topic)));
        }
        Access::NeedsAll(rights)
    }

    fn audit(&self) -> Audit {
        self.offsets.as_ref().map_or(Audit::NotAudited, Call::audit)
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        (!response.duplicate).then_some(change)
    }

    fn written_bytes(&self) -> usize {
        let records = self.records.iter().filter_map(|one| one.record.as_ref());
        records.map(|record| record_bytes(record).max(1)).sum()
    }

    fn validate(&self, node: &Node) -> Result<(), ApiError> {
        node.refuse_when_stopping()?;
        read_id(&self.transactional_id)?;
        self.offsets.as_ref().map_or(Ok(()), validate_offsets)?;
        let count = self.records.len();
        if count == 0 && self.offsets.iter().all(|of| of.offsets.is_empty()) {
            let message = "the transaction has neither records nor offsets";
            return Err(errors::invalid(message));
        }
        if count > BATCH_RECORDS_MAX {
            return Err(errors::invalid(format!(
                "the transaction has {count} records: send at most {BATCH_RECORDS_MAX}"
            )));
        }
        for addressed in &self.records {
            TopicName::parse(&addressed.topic)?;
            let Some(record) = &addressed.record else {
                return Err(errors::invalid("an entry of records has no record"));
            };
            if record.message_id.is_some() {
                return Err(errors::invalid(
                    "a record of a transaction cannot have a message id: the transactional id prevents duplicates",
                ));
            }
        }
        Ok(())
    }
}

impl LocalCall for v1::CommitRequest {
    async fn handle(
        self,
        service: &PublicTransactionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let id = self.transactional_id;
        let init = internal::InitOnceRequest {
            transactional_id: id.clone(),
            timeout_ms: SINGLE_COMMIT_TIMEOUT_MS,
        };
        let response = service.ask(init, &origin).await.map_err(indefinite)?;
        if response.refusal() == TransactionRefusal::Limit {
            let message = format!(
                "the coordinator of transactional id {id} has too many recent commits: retry later, or use a producer that keeps its id"
            );
            return Err(ApiError::new(ErrorCode::Overloaded, message));
        }
        require_initialized(&id, response.refusal()).map_err(indefinite)?;
        let Some(producer) = response.producer else {
            return Ok(duplicate());
        };
        let attempt = Attempt {
            service: service.clone(),
            origin,
            id,
            producer,
        };
        // If the caller disconnects, the transaction must not delay readers until its timeout.
        let work = attempt.run(self.records, self.offsets);
        let stop = service.node.stop.clone();
        let task = async move { stop.run_until_cancelled(work).await };
        match service.node.tasks.spawn(task).await {
            Ok(Some(outcome)) => outcome,
            Ok(None) | Err(_) => Err(unknown("the node has stopped the transaction")),
        }
    }
}

impl Attempt {
    fn run(
        self,
        records: Vec<v1::AddressedRecord>,
        offsets: Option<v1::CommitOffsetsRequest>,
    ) -> BoxFuture<'static, Result<v1::CommitResponse, ApiError>> {
        Box::pin(async move {
            let (service, origin, id) = (&self.service, &self.origin, self.id.as_str());
            let writes = Box::pin(self.write(records));
            let offsets = Box::pin(add_offsets(service, origin, id, self.producer, offsets));
            let limit = Duration::from_millis(SINGLE_COMMIT_TIMEOUT_MS.into());
            let error = match timeout(limit, try_join(writes, offsets)).await {
                Ok(Ok((records, ()))) => match self.end(true).await {
                    Ok(()) => {
                        return Ok(v1::CommitResponse {
                            duplicate: false,
                            records,
                        });
                    }
                    Err(error) if error.code == ErrorCode::ProducerFenced => error,
                    Err(error) => return Err(error),
                },
                Ok(Err(error)) => error,
                Err(_) => unknown("the records and offsets were not stored in time"),
            };
            match self.end(false).await {
                Err(refusal) if refusal.code == ErrorCode::ProducerFenced => {
                    let outcome = timeout(SUCCESSOR_TIMEOUT, self.await_successor()).await;
                    outcome.unwrap_or_else(|_| {
                        Err(unknown("another call with this id is in progress"))
                    })
                }
                // If the abort has failed, the timeout or the next attempt ends the transaction.
                Ok(()) | Err(_) => Err(error),
            }
        })
    }

    async fn write(
        &self,
        records: Vec<v1::AddressedRecord>,
    ) -> Result<Vec<v1::CommittedRecord>, ApiError> {
        let mut writes = Vec::new();
        for records in by_partition(&self.service.node, &self.id, records).await? {
            writes.push(self.write_partition(records));
        }
        let mut written = write_concurrently(writes).await?;
        written.sort_unstable_by_key(|(position, _)| *position);
        Ok(written.into_iter().map(|(_, record)| record).collect())
    }

    fn write_partition(
        &self,
        records: PartitionRecords,
    ) -> BoxFuture<'_, Result<Written, ApiError>> {
        Box::pin(async move {
            let (topic, partition) = (records.topic.clone(), records.partition.get());
            let producer = BatchProducer {
                id: ProducerId::new(self.producer.id),
                epoch: ProducerEpoch::new(u16::try_from(self.producer.epoch).unwrap_or(u16::MAX)),
                base_sequence: Sequence::new(0),
            };
            let mut written = Vec::new();
            let batches = records.pack(producer, self.service.node.now())?;
            for batch in batches {
                let request = v1::ProduceRequest {
                    topic: topic.to_string(),
                    partition: Some(partition),
                    transactional_id: Some(self.id.clone()),
                    joins_transaction: true,
                    payload: Some(Payload::Batch(batch.bytes)),
                    ..v1::ProduceRequest::default()
                };
                let produce = &self.service.produce;
                let stored = Box::pin(produce.produce_one(request, self.origin.clone())).await;
                let stored = stored.map_err(|mut error| {
                    error.message = format!("{topic}/{partition}: {}", error.message);
                    error
                })?;
                for (offset, position) in (stored.base_offset..).zip(batch.positions) {
                    written.push((position, v1::CommittedRecord { partition, offset }));
                }
            }
            Ok(written)
        })
    }

    async fn end(&self, commits: bool) -> Result<(), ApiError> {
        // The node's own rights suffice to clean up, even if the caller has lost its access meanwhile.
        let own = Origin::default();
        let origin = if commits { &self.origin } else { &own };
        let ended = end(&self.service, origin, &self.id, self.producer, commits).await;
        ended.map(|_| ())
    }

    /// Waits for the attempt that has fenced this one. If this one started again, they could fence each other for ever.
    async fn await_successor(&self) -> Result<v1::CommitResponse, ApiError> {
        let own = Origin::default();
        loop {
            let describe = internal::DescribeTransactionRequest {
                transactional_id: self.id.clone(),
            };
            let described = self.service.ask(describe, &own).await.map_err(indefinite)?;
            match described.summary.map(|summary| summary.state()) {
                Some(TransactionState::Committed) => return Ok(duplicate()),
                Some(TransactionState::Aborted) | None => {
                    return Err(unknown("another call with this id has failed"));
                }
                Some(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }
}

fn write_concurrently(
    writes: Vec<BoxFuture<'_, Result<Written, ApiError>>>,
) -> BoxFuture<'_, Result<Written, ApiError>> {
    let writes = stream::iter(writes).buffer_unordered(WRITES_IN_FLIGHT_MAX);
    Box::pin(writes.try_concat())
}

fn duplicate() -> v1::CommitResponse {
    v1::CommitResponse {
        duplicate: true,
        records: Vec::new(),
    }
}

fn unknown(cause: &str) -> ApiError {
    let message = format!("{cause}: repeat the call with the same transactional id");
    ApiError::new(ErrorCode::ResultUnknown, message)
}
