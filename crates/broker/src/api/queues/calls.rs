//! The calls of the `Queues` service.

use std::time::Duration;

use flotilla_config::limits::RETRY_DELAY_MS_MAX;
use flotilla_local::{Demand, QueueCall};
use flotilla_protocol::limits::{
    FETCH_BYTES_DEFAULT, QUEUE_LEASES_MAX, QUEUE_RECEIVE_BYTES_MAX, QUEUE_RECEIVE_MESSAGES_MAX,
    QUEUE_WAIT_MS_MAX,
};
use flotilla_protocol::v1::settlement::Action;
use flotilla_protocol::{ApiError, v1};
use flotilla_quota::{MaxDelay, Rate};
use flotilla_state::access::AccessAction;
use flotilla_types::PartitionIndex;
use tokio::time::{Instant, sleep};

use super::route::{LocalQueue, OwnerCall, at_owner};
use super::service::QueueService;
use crate::core::call::{Access, Audit, Call, Local, LocalCall, remaining_wait_ms};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::usage::Payer;
use crate::limits::{PARTITIONS_PER_REQUEST_MAX, QUEUE_WORKER_NAME_BYTES_MAX};

impl Call for v1::ReceiveRequest {
    type Service = QueueService;
    type Route = Local;

    const IS_WRITE: bool = true;

    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        at_most(
            "the number of messages",
            self.max_messages,
            QUEUE_RECEIVE_MESSAGES_MAX,
        )?;
        at_most(
            "the size of the messages in bytes",
            self.max_bytes,
            QUEUE_RECEIVE_BYTES_MAX,
        )?;
        at_most(
            "the wait in milliseconds",
            self.max_wait_ms,
            QUEUE_WAIT_MS_MAX,
        )?;
        at_most(
            "the length of the worker's name",
            self.worker.len(),
            QUEUE_WORKER_NAME_BYTES_MAX,
        )?;
        at_most(
            "the number of partitions",
            self.partitions.len(),
            PARTITIONS_PER_REQUEST_MAX,
        )?;
        check_settlements(&self.settlements)
    }
}

impl LocalCall for v1::ReceiveRequest {
    async fn handle(
        mut self,
        service: &QueueService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        require_support(service, &self.settlements).await?;
        if self.max_bytes == 0 {
            self.max_bytes = FETCH_BYTES_DEFAULT as u32;
        }
        if self.worker.is_empty() {
            self.shares_name = true;
            let caller = origin
                .payer()
                .map_or_else(|| origin.caller(), |payer| &payer.principal);
            self.worker = caller.to_string();
            self.worker
                .truncate(self.worker.floor_char_boundary(QUEUE_WORKER_NAME_BYTES_MAX));
        }
        match origin.payer() {
            Some(payer) => receive_within_quota(service, self, payer, &origin).await,
            None => at_owner(service, &self, &origin).await,
        }
    }
}

impl OwnerCall for v1::ReceiveRequest {
    const ACTION: AccessAction = AccessAction::Consume;

    fn queue(&self) -> &str {
        &self.queue
    }

    fn has_changes(&self) -> bool {
        !self.settlements.is_empty()
    }

    fn wait(&self) -> Duration {
        Duration::from_millis(self.max_wait_ms.into())
    }

    fn assign_id(&mut self, origin: &Origin) -> Option<u64> {
        if !origin.is_node() || self.call_id == 0 {
            self.call_id = rand::random();
        }
        Some(self.call_id)
    }

    fn note_waited(&mut self, waited: Duration) {
        self.max_wait_ms = remaining_wait_ms(self.max_wait_ms, waited);
    }

    async fn handle_here(self, queue: &LocalQueue) -> Result<Self::Response, ApiError> {
        let demand = Demand {
            deadline: Instant::now() + self.wait(),
            call_id: self.call_id,
            worker: self.worker.into(),
            is_named: !self.shares_name,
            one_batch: self.one_batch,
            messages_max: self.max_messages.max(1) as usize,
            bytes_max: self.max_bytes as usize,
            wants_original: self.original,
            partitions: self
                .partitions
                .into_iter()
                .map(PartitionIndex::new)
                .collect(),
        };
        let mut outcomes = Vec::new();
        if !self.settlements.is_empty() {
            let settled = queue.call(|reply| QueueCall::Settle(self.settlements, reply));
            outcomes = settled.await?.outcomes;
        }
        let received = queue.call(|reply| QueueCall::Receive(demand, reply)).await;
        match received {
            Ok(response) => Ok(v1::ReceiveResponse {
                outcomes,
                ..response
            }),
            // A repeated call would report these settlements as stale.
            Err(error) if !outcomes.is_empty() => Ok(without_messages(outcomes, error.message)),
            Err(error) => Err(error),
        }
    }
}

/// A worker that exceeds its quota waits before it gets leases, because they would expire meanwhile. Its settlements do not wait.
async fn receive_within_quota(
    service: &QueueService,
    mut request: v1::ReceiveRequest,
    payer: &Payer,
    origin: &Origin,
) -> Result<v1::ReceiveResponse, ApiError> {
    let account = &payer.account;
    if let Some(per_second) = account.limit(Rate::Read) {
        request.max_bytes = request
            .max_bytes
            .min(per_second.try_into().unwrap_or(u32::MAX))
            .max(1);
    }
    let debt = account.debt(Rate::Read);
    if !debt.is_zero() {
        let settle = v1::SettleRequest {
            queue: request.queue.clone(),
            settlements: std::mem::take(&mut request.settlements),
        };
        let outcomes = at_owner(service, &settle, origin).await?.outcomes;
        sleep(debt.min(request.wait())).await;
        if debt > request.wait() || !outcomes.is_empty() {
            let detail = format!(
                "{} has used up its quota on bytes that it reads",
                payer.principal
            );
            return Ok(without_messages(outcomes, detail));
        }
        request.note_waited(debt);
    }
    let response = at_owner(service, &request, origin).await?;
    let bytes = response.messages.iter().map(payload_bytes).sum::<usize>();
    account
        .reserve(Rate::Read, bytes as u64, MaxDelay::UNLIMITED)?
        .take_now();
    Ok(response)
}

fn without_messages(outcomes: Vec<i32>, detail: String) -> v1::ReceiveResponse {
    v1::ReceiveResponse {
        outcomes,
        detail,
        ..v1::ReceiveResponse::default()
    }
}

fn payload_bytes(message: &v1::LeasedMessage) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers = message
        .headers
        .iter()
        .map(|header| header.key.len() + length(&header.value));
    length(&message.key) + length(&message.value) + headers.sum::<usize>()
}

impl Call for v1::SettleRequest {
    type Service = QueueService;
    type Route = Local;

    const COUNTS_AS_REQUEST: bool = false;
    const IS_WRITE: bool = true;

    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        check_settlements(&self.settlements)
    }
}

impl LocalCall for v1::SettleRequest {
    async fn handle(
        self,
        service: &QueueService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        require_support(service, &self.settlements).await?;
        at_owner(service, &self, &origin).await
    }
}

impl OwnerCall for v1::SettleRequest {
    const ACTION: AccessAction = AccessAction::Consume;

    fn queue(&self) -> &str {
        &self.queue
    }

    fn has_changes(&self) -> bool {
        !self.settlements.is_empty()
    }

    async fn handle_here(self, queue: &LocalQueue) -> Result<Self::Response, ApiError> {
        queue
            .call(|reply| QueueCall::Settle(self.settlements, reply))
            .await
    }
}

impl Call for v1::DescribeQueueRequest {
    type Service = QueueService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeQueueRequest {
    async fn handle(
        self,
        service: &QueueService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_on_standby()?;
        at_owner(service, &self, &origin).await
    }
}

impl OwnerCall for v1::DescribeQueueRequest {
    const ACTION: AccessAction = AccessAction::Describe;

    fn queue(&self) -> &str {
        &self.queue
    }

    async fn handle_here(self, queue: &LocalQueue) -> Result<Self::Response, ApiError> {
        queue.call(QueueCall::Describe).await
    }
}

async fn require_support(
    service: &QueueService,
    settlements: &[v1::Settlement],
) -> Result<(), ApiError> {
    if settlements
        .iter()
        .any(|settlement| settlement.action() == Action::Defer)
    {
        service.require_upgrade("deferrals").await?;
    }
    Ok(())
}

fn check_settlements(settlements: &[v1::Settlement]) -> Result<(), ApiError> {
    at_most(
        "the number of settlements",
        settlements.len(),
        QUEUE_LEASES_MAX,
    )?;
    for settlement in settlements {
        match (settlement.action(), settlement.delay_ms) {
            (Action::Unspecified, _) => {
                return Err(errors::invalid(
                    "a settlement needs an action: accept, release, reject, renew or defer",
                ));
            }
            (Action::Release | Action::Defer, Some(delay_ms)) => {
                at_most("the delay in milliseconds", delay_ms, RETRY_DELAY_MS_MAX)?
            }
            (_, Some(_)) => {
                return Err(errors::invalid(
                    "only a release or a deferral can have a delay",
                ));
            }
            (_, None) => {}
        }
    }
    Ok(())
}

pub(super) fn at_most<T: PartialOrd + std::fmt::Display + Copy>(
    what: &str,
    value: T,
    max: T,
) -> Result<(), ApiError> {
    if value <= max {
        return Ok(());
    }
    Err(errors::invalid(format!(
        "{what} is {value}, but must be at most {max}"
    )))
}
