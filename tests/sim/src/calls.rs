//! The requests of clients and the responses of a node. This replaces the broker and its protocols.

use std::time::Duration;

use bytes::Bytes;
use flotilla_batch::RecordBatch;
use flotilla_checker::history::{CommittedRecords, Offset as At};
use flotilla_raft::{
    AppendChain, AppendError, AppendTerms, Coordinator, Ends, Isolation, Partition, ProposeError,
    RaftNode, ReadError, Submitted,
};
use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome, CoordinatorState};
use flotilla_state::metadata::{MetadataCommand, MetadataRejection};
use flotilla_state::partition::{IdentifiedRecord, KnownRecord, Rejection};
use flotilla_state::transaction::{Marker, TransactionNumber};
use flotilla_types::{
    FencingToken, FoundingId, JobName, NodeId, Offset, ProducerEpoch, RaftGroupId, Timestamp,
    TopicId,
};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::network::{Host, Network};
use crate::record::{VALUE_HEADER, seen};

const READ_BYTES: usize = 32 << 10;
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) enum Request {
    Append(RaftGroupId, RecordBatch),
    /// The batches of a stream, and the time between their arrivals. The sender does not wait for responses.
    AppendPipelined(RaftGroupId, Vec<RecordBatch>, Duration),
    /// Records with message IDs, and the deduplication window in milliseconds.
    AppendIdentified(RaftGroupId, RecordBatch, u32, Vec<IdentifiedRecord>),
    /// Any replica can respond, unless `of_leader` is set.
    Read {
        group: RaftGroupId,
        offset: Offset,
        of_leader: bool,
    },
    AppendOnTerms(RaftGroupId, RecordBatch, Terms),
    /// Any replica can respond.
    ReadCommitted(RaftGroupId, Offset),
    Mark(RaftGroupId, Marker),
    Tail(RaftGroupId),
    Fence {
        group: RaftGroupId,
        job: JobName,
        token: FencingToken,
        instance: u64,
    },
    Coordinate(CoordinatorCommand),
    /// The state of the coordinator, from a confirmed leader.
    Coordination,
    HandOver(RaftGroupId, NodeId),
    /// From a node, which names its cluster.
    Metadata(Option<FoundingId>, MetadataRequest),
}

#[derive(Clone, Copy)]
pub(crate) enum Terms {
    /// Without a number, the batch belongs to the open transaction of its producer.
    Transaction(Option<TransactionNumber>),
    EndsAt(Offset),
}

/// A request for the leader of the metadata group.
#[derive(Clone)]
pub(crate) enum MetadataRequest {
    Register(Box<MetadataCommand>),
    Version,
}

pub(crate) enum Response {
    Appended(flotilla_raft::Appended),
    /// One response for each batch.
    Pipelined(Vec<Response>),
    Known(Vec<KnownRecord>),
    Read(Read),
    Committed(CommittedRecords),
    Marked,
    Tail(Offset),
    Fenced(ProducerEpoch),
    Coordinated(Box<CoordinatorOutcome>),
    Coordination(Box<CoordinatorState>),
    HandedOver,
    /// The metadata of the leader after the request.
    Metadata {
        version: u64,
        founding: Option<FoundingId>,
    },
    NotRegistered(MetadataRejection),
    /// The request was certainly not handled. Another node may accept it.
    Refused {
        reason: String,
        leader: Option<NodeId>,
    },
    /// The partition rejected the request, for example because its producer is fenced. Nothing was appended.
    Rejected(Rejection),
    Unknown,
}

pub(crate) struct Read {
    pub(crate) records: Vec<(Offset, Option<Vec<u8>>)>,
    pub(crate) next: Offset,
    pub(crate) log_start: Offset,
    pub(crate) high_watermark: Offset,
}

/// A request in transit, with the channel for its response.
pub(crate) struct Call {
    /// The topic that a client means, if the nodes have metadata.
    pub(crate) topic: Option<TopicId>,
    pub(crate) request: Request,
    pub(crate) reply: Reply,
}

/// Sends the response of a node to the caller.
pub(crate) struct Reply {
    pub(crate) at: Host,
    pub(crate) caller: Host,
    pub(crate) to: oneshot::Sender<Response>,
    pub(crate) network: Network,
}

impl Call {
    /// Responds that the connection was refused.
    pub(crate) fn refuse(self) {
        self.reply.respond(refused("connection refused"));
    }
}

impl Reply {
    pub(crate) fn respond(self, response: Response) {
        self.network
            .respond(self.at, self.caller, self.to, response);
    }
}

pub(crate) fn refused(reason: impl Into<String>) -> Response {
    Response::Refused {
        reason: reason.into(),
        leader: None,
    }
}

/// Executes a request on this node.
pub(crate) async fn handle(node: &RaftNode, request: Request, now: Timestamp) -> Response {
    match request {
        Request::Coordinate(command) => match coordinator(node) {
            Ok(coordinator) => coordinate(&coordinator, &command).await,
            Err(response) => response,
        },
        Request::Coordination => match coordinator(node) {
            Ok(coordinator) => look(&coordinator).await,
            Err(response) => response,
        },
        Request::Append(group, batch) => match partition(node, group) {
            Ok(partition) => append(&partition, &batch, None, now).await,
            Err(response) => response,
        },
        Request::AppendPipelined(group, batches, gap) => match partition(node, group) {
            Ok(partition) => append_pipelined(partition, &batches, gap, now).await,
            Err(response) => response,
        },
        Request::AppendIdentified(group, batch, window_ms, ids) => match partition(node, group) {
            Ok(partition) => append_identified(&partition, &batch, window_ms, &ids, now).await,
            Err(response) => response,
        },
        Request::Read {
            group,
            offset,
            of_leader,
        } => match partition(node, group) {
            Ok(partition) => read(&partition, offset, of_leader).await,
            Err(response) => response,
        },
        Request::AppendOnTerms(group, batch, terms) => match partition(node, group) {
            Ok(partition) => append(&partition, &batch, Some(terms), now).await,
            Err(response) => response,
        },
        Request::ReadCommitted(group, offset) => match partition(node, group) {
            Ok(partition) => match read_committed(&partition, offset).await {
                Ok(found) => Response::Committed(found),
                Err(error) => refused(error.to_string()),
            },
            Err(response) => response,
        },
        Request::Mark(group, marker) => match partition(node, group) {
            Ok(partition) => mark(&partition, marker, now).await,
            Err(response) => response,
        },
        Request::Tail(group) => match partition(node, group) {
            Ok(partition) => tail(&partition).await,
            Err(response) => response,
        },
        Request::Fence {
            group,
            job,
            token,
            instance,
        } => match partition(node, group) {
            Ok(partition) => fence(&partition, job, token, instance, now).await,
            Err(response) => response,
        },
        Request::HandOver(group, to) => match partition(node, group) {
            Ok(partition) => {
                partition.transfer_leader(to, HANDOVER_TIMEOUT).await;
                Response::HandedOver
            }
            Err(response) => response,
        },
        Request::Metadata(..) => refused("this node has no metadata"),
    }
}

fn partition(node: &RaftNode, group: RaftGroupId) -> Result<Partition, Response> {
    let found = node.partition(group);
    found.ok_or_else(|| refused(format!("group {group} is not served here")))
}

fn coordinator(node: &RaftNode) -> Result<Coordinator, Response> {
    let found = node.coordinator(crate::node::COORDINATOR);
    found.ok_or_else(|| refused("the coordinator is not served here"))
}

async fn append(
    partition: &Partition,
    batch: &RecordBatch,
    terms: Option<Terms>,
    now: Timestamp,
) -> Response {
    let usual = AppendTerms::default();
    let terms = match terms {
        Some(Terms::Transaction(transaction)) => AppendTerms {
            transaction,
            ..usual
        },
        Some(Terms::EndsAt(end)) => AppendTerms {
            expected_offset: Some(end),
            ..usual
        },
        None => usual,
    };
    let outcome = match partition.submit_with(batch, terms, now).await {
        Ok(ticket) => ticket.wait().await,
        Err(error) => return of_append_error(&error),
    };
    match outcome {
        Ok(appended) => Response::Appended(appended),
        Err(error) => of_append_error(&error),
    }
}

/// Submits the batches in one chain without waiting for their outcomes, as the broker does with those of a stream.
async fn append_pipelined(
    partition: Partition,
    batches: &[RecordBatch],
    gap: Duration,
    now: Timestamp,
) -> Response {
    let partition = partition.in_chain(&AppendChain::default());
    let mut tickets = Vec::new();
    let mut refusal = None;
    for batch in batches {
        match partition.submit(batch, now).await {
            Ok(ticket) => tickets.push(ticket),
            Err(error) => {
                refusal = Some(of_append_error(&error));
                break;
            }
        }
        // Simulated time.
        sleep(gap).await;
    }
    let mut responses = Vec::new();
    for ticket in tickets {
        responses.push(match ticket.wait().await {
            Ok(appended) => Response::Appended(appended),
            Err(error) => of_append_error(&error),
        });
    }
    responses.extend(refusal);
    responses.resize_with(batches.len(), || refused("an earlier batch was refused"));
    Response::Pipelined(responses)
}

async fn append_identified(
    partition: &Partition,
    batch: &RecordBatch,
    window_ms: u32,
    ids: &[IdentifiedRecord],
    now: Timestamp,
) -> Response {
    let outcome = match partition
        .submit_identified(batch, window_ms, ids, now)
        .await
    {
        Ok(Submitted::Known(known)) => return Response::Known(known),
        Ok(Submitted::Accepted(ticket)) => ticket.wait().await,
        Err(error) => return of_append_error(&error),
    };
    match outcome {
        Ok(appended) => Response::Appended(appended),
        Err(error) => of_append_error(&error),
    }
}

async fn fence(
    partition: &Partition,
    job: JobName,
    token: FencingToken,
    instance: u64,
    now: Timestamp,
) -> Response {
    if let Err(error) = partition.wait_settled().await {
        return of_append_error(&error);
    }
    match partition.fence(job, token, instance, now).await {
        Ok(fenced) => Response::Fenced(fenced.epoch),
        Err(error) => of_append_error(&error),
    }
}

async fn mark(partition: &Partition, marker: Marker, now: Timestamp) -> Response {
    if let Err(error) = partition.wait_settled().await {
        return of_append_error(&error);
    }
    match partition.end_transaction(marker, now).await {
        Ok(()) => Response::Marked,
        Err(error) => of_append_error(&error),
    }
}

async fn tail(partition: &Partition) -> Response {
    match partition.confirm_leading().await {
        Ok(()) => Response::Tail(partition.high_watermark()),
        Err(error) => of_append_error(&error),
    }
}

async fn read(partition: &Partition, offset: Offset, of_leader: bool) -> Response {
    if of_leader && !partition.is_leader() {
        return Response::Refused {
            reason: "not the leader".to_owned(),
            leader: partition.leadership().leader,
        };
    }
    match read_from(partition, offset).await {
        Ok(read) => Response::Read(read),
        Err(error) => refused(error.to_string()),
    }
}

/// Reads the next records from an offset on, up to `READ_BYTES`. Records below the log start are deleted, so an
/// earlier offset reads from the log start.
pub(crate) async fn read_from(partition: &Partition, offset: Offset) -> Result<Read, ReadError> {
    let log_start = partition.log_start(None).await?;
    let high_watermark = partition.high_watermark();
    let from = offset.max(log_start);
    if from >= high_watermark {
        return Ok(Read {
            records: Vec::new(),
            next: from.min(high_watermark),
            log_start,
            high_watermark,
        });
    }
    let read = partition.read(from, None, READ_BYTES, log_start).await?;
    Ok(Read {
        records: records_from(from, read.batches),
        next: read.next_offset,
        log_start,
        high_watermark,
    })
}

/// As `read_from`, without the records of open and aborted transactions.
pub(crate) async fn read_committed(
    partition: &Partition,
    offset: Offset,
) -> Result<CommittedRecords, ReadError> {
    let log_start = partition.log_start(None).await?;
    let ends = Ends::of(partition);
    let from = offset.max(log_start);
    let (mut next, mut batches) = (from, Vec::new());
    if from < ends.stable {
        let reading = Isolation::Committed.read(partition, (from, None), READ_BYTES, log_start);
        let read = reading.await?;
        (next, batches) = (read.next_offset, read.batches);
    }
    let records = records_from(from, batches).into_iter();
    Ok(CommittedRecords {
        start: At::new(from.get()),
        next: At::new(next.get()),
        end: At::new(ends.high_watermark.get()),
        records: records
            .map(|(offset, value)| seen(offset, value.as_deref()))
            .collect(),
    })
}

fn records_from(from: Offset, batches: Vec<Bytes>) -> Vec<(Offset, Option<Vec<u8>>)> {
    let mut records = Vec::new();
    for bytes in batches {
        let Ok(batch) = RecordBatch::parse(bytes) else {
            records.push((from, None));
            continue;
        };
        for record in batch.records().unwrap_or_default() {
            if record.offset >= from {
                let value = record.value.as_ref().or_else(|| {
                    let mut headers = record.headers.iter();
                    let header = headers.find(|header| header.key == VALUE_HEADER);
                    header?.value.as_ref()
                });
                records.push((record.offset, value.map(|value| value.to_vec())));
            }
        }
    }
    records
}

async fn coordinate(coordinator: &Coordinator, command: &CoordinatorCommand) -> Response {
    if let Err(error) = coordinator.wait_settled().await {
        return of_propose_error(&error);
    }
    match coordinator.propose(command).await {
        Ok(outcome) => Response::Coordinated(Box::new(outcome)),
        Err(error) => of_propose_error(&error),
    }
}

async fn look(coordinator: &Coordinator) -> Response {
    match coordinator.confirm_leading().await {
        Ok(()) => Response::Coordination(Box::new(coordinator.look(CoordinatorState::clone))),
        Err(error) => of_propose_error(&error),
    }
}

fn of_append_error(error: &AppendError) -> Response {
    match error {
        AppendError::Propose(error) => of_propose_error(error),
        AppendError::Rejected(rejection) => Response::Rejected(*rejection),
    }
}

pub(crate) fn of_propose_error(error: &ProposeError) -> Response {
    let reason = error.to_string();
    match error {
        ProposeError::NotLeader { leadership, .. } => Response::Refused {
            reason,
            leader: leadership.leader,
        },
        ProposeError::Unsettled { .. } | ProposeError::TooLarge { .. } => refused(reason),
        ProposeError::ResultUnknown { .. } | ProposeError::Stopped { .. } => Response::Unknown,
    }
}
