//! The replica of a partition on this node. The leader appends to it, and every replica can be read.
//!
//! The appender is a lock, not a task. Its holder assigns base offsets and proposes batches in that order, within
//! one leadership. Proposals that are not applied yet are recorded beside the applied state. The leader therefore
//! checks producers in the same way as `apply` will.
//!
//! Invariant: within one leadership, batches enter the log in the order of their base offsets. If one of them is
//! rejected, the batches behind it no longer have the right offsets, and `apply` ignores them. The appender then
//! waits for the outcomes of all proposals and starts again from the applied state. An [`AppendChain`] keeps the
//! later batches of a sender from taking the place of its rejected one.

mod backup;
mod chain;
mod compaction;
mod damage;
mod deduplication;
mod expiry;
mod fencing;
mod isolation;
mod ledger;
mod retention;
mod source;
mod terms;
mod ticket;
mod tiering;

#[cfg(test)]
mod compaction_test;
#[cfg(test)]
mod deduplication_test;
#[cfg(test)]
mod transactions_test;

use std::ops::Range;
use std::sync::Arc;

use flotilla_batch::RecordBatch;
use flotilla_state::partition::{
    IdAdmission, IdentifiedRecord, Outcome, PartitionCommand, PartitionState, Rejection, Stamp,
};
use flotilla_types::{Defect, LogIndex, Offset, RaftGroupId, Term, Timestamp, invariant};
use futures::future::BoxFuture;
use tokio::sync::oneshot;

pub use self::backup::Epochs;
pub use self::chain::AppendChain;
pub use self::compaction::{CompactionError, CompactionPlan};
use self::expiry::Expiry;
pub use self::fencing::Fenced;
pub use self::isolation::{Ends, Isolation};
use self::ledger::{Ledger, PendingProposal};
pub use self::terms::AppendTerms;
use self::terms::{Extra, Step};
use self::ticket::{Accepted, appended};
pub use self::ticket::{Appended, Submitted, Ticket};
use crate::group::{Group, Leadership, ProposeError, ReplicaProgress};
use crate::machine::{PartitionCell, TableMemory};
use crate::opaque::Opaque;
use crate::positions::{self, Batches, Cursor, LentBatches, ReadError};
use crate::type_config::Reply;

/// Why a batch was not appended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error(transparent)]
    Rejected(#[from] Rejection),
}

/// A replica. Clones refer to the same replica.
#[derive(Clone)]
pub struct Partition {
    group: Group,
    pub(crate) cell: Opaque<PartitionCell>,
    appender: Opaque<Appender>,
    /// The chain of the batches that are submitted through this handle.
    chain: Option<AppendChain>,
    /// See [`Self::with_internal_reserve`].
    uses_reserve: bool,
}

struct Appender {
    order: tokio::sync::Mutex<Order>,
    ledger: Arc<Ledger>,
    memory: Arc<TableMemory>,
    expiry: parking_lot::Mutex<Expiry>,
}

/// The state that the appender lock protects.
struct Order {
    /// The leadership in which batches are proposed.
    term: Option<Term>,
    last_timestamp: Timestamp,
}

impl Partition {
    pub(crate) fn new(group: Group, cell: Arc<PartitionCell>, memory: Arc<TableMemory>) -> Self {
        let appender = Appender {
            order: tokio::sync::Mutex::new(Order {
                term: None,
                last_timestamp: Timestamp::from_millis(0),
            }),
            ledger: Arc::default(),
            memory,
            expiry: parking_lot::Mutex::default(),
        };
        Self {
            group,
            cell: cell.into(),
            appender: Opaque::new(appender),
            chain: None,
            uses_reserve: false,
        }
    }

    /// A handle whose batches belong to `chain`. Once the chain is broken, they fail with [`ProposeError::Unsettled`].
    #[must_use]
    pub fn in_chain(mut self, chain: &AppendChain) -> Self {
        self.chain = Some(chain.clone());
        self
    }

    pub fn raft_group(&self) -> RaftGroupId {
        self.group.id
    }

    pub fn leadership(&self) -> Leadership {
        self.group.leadership()
    }

    pub fn is_leader(&self) -> bool {
        self.group.leading_term().is_some()
    }

    /// Waits for a leadership that `accept` accepts. Returns `None` if the group stops.
    pub async fn wait_leadership(
        &self,
        accept: impl Fn(&Leadership) -> bool,
    ) -> Option<Leadership> {
        self.group.wait_leadership(accept).await
    }

    /// Waits until the replica is closed on this node.
    pub async fn wait_stopped(&self) {
        self.group.stopped().await;
    }

    /// The offset of the first retained record: it is not below the log start offset, and was appended at `oldest`
    /// or later if `oldest` is given.
    pub fn log_start(&self, oldest: Option<Timestamp>) -> BoxFuture<'_, Result<Offset, ReadError>> {
        Box::pin(async move {
            let log_start = positions::log_start(&self.group.log, &self.cell, oldest).await;
            self.require_complete()?;
            log_start
        })
    }

    /// The log start offset. Every replica has deleted the records below it, or will do so soon.
    pub fn trimmed_to(&self) -> Offset {
        self.cell.published().log_start
    }

    pub fn high_watermark(&self) -> Offset {
        self.cell.published().high_watermark
    }

    /// Waits until there is a record at `offset`, or until the log start offset is greater.
    pub async fn wait_readable(&self, offset: Offset) {
        Isolation::Uncommitted.wait_readable(self, offset).await;
    }

    /// The size of the log on the disk of this node, in bytes. Deleted records count until they are removed from
    /// the disk.
    pub fn stored_bytes(&self) -> u64 {
        self.group.log.log_bytes()
    }

    pub fn progress(&self) -> Vec<ReplicaProgress> {
        self.group.progress()
    }

    /// Reads batches from `offset` on, at least one if there is one. `log_start` is the result of a recent call of
    /// [`log_start`](Self::log_start); records below it are not returned. With the cursor of the previous read, no
    /// index lookup is needed. The batches include those of open and aborted transactions: see [`Isolation::read`].
    pub fn read(
        &self,
        offset: Offset,
        cursor: Option<Cursor>,
        bytes_max: usize,
        log_start: Offset,
    ) -> BoxFuture<'_, Result<Batches, ReadError>> {
        Box::pin(async move {
            if offset < log_start {
                return Err(ReadError::OutOfRange {
                    offset,
                    log_start,
                    high_watermark: self.high_watermark(),
                });
            }
            let from = (offset, cursor);
            let batches = positions::read(&self.group.log, &self.cell, from, bytes_max).await;
            // A snapshot that was installed during the read may have replaced the log.
            self.require_complete()?;
            batches
        })
    }

    /// Continues a replay without reading large batches: see [`LentBatches`]. They end at or below `end`. `bytes` is from the
    /// usual to the greatest size. `None` if the next batch needs an ordinary read, which also reports errors.
    pub fn lend(
        &self,
        cursor: Cursor,
        end: Offset,
        bytes: Range<usize>,
    ) -> BoxFuture<'_, Option<LentBatches>> {
        Box::pin(async move {
            let lent = positions::lend(&self.group.log, &self.cell, cursor, end, bytes).await?;
            (!self.lacks_records()).then_some(lent)
        })
    }

    fn require_complete(&self) -> Result<(), ReadError> {
        if self.lacks_records() {
            return Err(ReadError::Incomplete);
        }
        Ok(())
    }

    /// The first offset whose record has this timestamp or a later one, or the log end if there is none.
    pub fn offset_at(&self, timestamp: Timestamp) -> BoxFuture<'_, Result<Offset, ReadError>> {
        Box::pin(positions::offset_at(&self.group.log, &self.cell, timestamp))
    }

    /// Assigns offsets to the batch and proposes it. Batches of one producer must be submitted one after the other.
    /// Their outcomes may be awaited together.
    pub fn submit<'a>(
        &'a self,
        batch: &'a RecordBatch,
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Ticket, AppendError>> {
        self.submit_with(batch, AppendTerms::default(), now)
    }

    /// Like `submit`, on other terms than the usual ones.
    pub fn submit_with<'a>(
        &'a self,
        batch: &'a RecordBatch,
        terms: AppendTerms<'a>,
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Ticket, AppendError>> {
        Box::pin(async move {
            let mut is_confirmed = false;
            loop {
                let mut order = self.appender.order.lock().await;
                let term = self.lead(&mut order).await?;
                order.last_timestamp = order.last_timestamp.max(now);
                let high_watermark = self.high_watermark();
                let step = {
                    let ledger = self.appender.ledger.entries.lock();
                    self.cell
                        .with_state(|state| terms.step(batch, state, &ledger.pending))
                };
                match step {
                    Step::Propose(base_offset, extra) => {
                        self.require_room_for_producer(batch)?;
                        return Ok(self.propose_batch(batch, base_offset, &order, extra).await);
                    }
                    Step::Duplicate(base_offset, end_offset) => {
                        return Ok(Ticket(Accepted::Settled(Appended {
                            base_offset,
                            end_offset,
                            duplicate: true,
                            term,
                        })));
                    }
                    Step::Follow(end_offset) => {
                        return Ok(Ticket(Accepted::Following {
                            partition: self.clone(),
                            producer: batch.producer(),
                            record_count: batch.record_count(),
                            end_offset,
                            term,
                        }));
                    }
                    Step::Wait => {
                        drop(order);
                        self.wait_past(high_watermark, term).await;
                    }
                    Step::Unexpected(_) if !is_confirmed => {
                        drop(order);
                        self.confirm_leading().await?;
                        is_confirmed = true;
                    }
                    Step::Unexpected(rejection) | Step::Refuse(rejection) => {
                        return Err(rejection.into());
                    }
                }
            }
        })
    }

    /// Like `submit`, for records without a producer. Some of them have message IDs, which are remembered for
    /// `window_ms`.
    pub fn submit_identified<'a>(
        &'a self,
        batch: &'a RecordBatch,
        window_ms: u32,
        records: &'a [IdentifiedRecord],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Submitted, AppendError>> {
        Box::pin(async move {
            loop {
                let mut order = self.appender.order.lock().await;
                let term = self.lead(&mut order).await?;
                order.last_timestamp = order.last_timestamp.max(now);
                let oldest = order.last_timestamp.minus_millis(window_ms.into());
                let high_watermark = self.high_watermark();
                let (admission, base_offset) = {
                    let ledger = self.appender.ledger.entries.lock();
                    let pending = &ledger.pending;
                    self.cell.with_state(|state| {
                        let admission = state.check_ids(records, oldest, pending);
                        (admission, pending.next_offset(state))
                    })
                };
                match admission {
                    IdAdmission::New => {
                        self.require_room_for_ids(records)?;
                        let ids = Extra::Ids(window_ms, records);
                        let ticket = self.propose_batch(batch, base_offset, &order, ids).await;
                        return Ok(Submitted::Accepted(ticket));
                    }
                    IdAdmission::Known(known) => return Ok(Submitted::Known(known)),
                    IdAdmission::Pending => {
                        drop(order);
                        self.wait_past(high_watermark, term).await;
                    }
                    IdAdmission::Full => return Err(Rejection::MessageIdsFull.into()),
                }
            }
        })
    }

    /// Ensures that this node leads and that its applied state is complete for its term.
    async fn lead(&self, order: &mut Order) -> Result<Term, AppendError> {
        let term = self.group.require_leading()?;
        self.require_unbroken_chain()?;
        let broken = self.appender.ledger.entries.lock().broken;
        if order.term == Some(term) && !broken {
            return Ok(term);
        }
        order.term = None;
        let emptied = self.appender.ledger.wait_empty();
        self.group.unless_resigned(term, emptied).await;
        self.group.require_leading()?;
        self.require_unbroken_chain()?;
        self.wait_applied_in(term).await?;
        let mut ledger = self.appender.ledger.entries.lock();
        ledger.pending.clear();
        ledger.broken = false;
        order.term = Some(term);
        order.last_timestamp = self.cell.with_state(PartitionState::now);
        Ok(term)
    }

    fn require_unbroken_chain(&self) -> Result<(), ProposeError> {
        if self.chain.as_ref().is_some_and(AppendChain::is_broken) {
            let group = self.group.id;
            return Err(ProposeError::Unsettled { group });
        }
        Ok(())
    }

    /// Ensures that this node leads and has applied everything that earlier leaders acknowledged. Only then does
    /// its high watermark include all acknowledged records.
    pub async fn wait_settled(&self) -> Result<(), AppendError> {
        let term = self.group.require_leading()?;
        self.wait_applied_in(term).await
    }

    /// Waits until a majority confirms that this node leads, and until the node has applied everything that was
    /// committed before. Requests for the log end need this confirmation: a leader that is disconnected does not
    /// immediately detect that another one was elected.
    pub async fn confirm_leading(&self) -> Result<(), AppendError> {
        Ok(self.group.confirm_leading().await?)
    }

    /// Waits until an entry of `term` is applied. Its first entry is the blank one with which the leadership began.
    /// Then everything that earlier leaders committed is applied as well.
    async fn wait_applied_in(&self, term: Term) -> Result<(), AppendError> {
        let mut published = self.cell.watch();
        let unsettled = AppendError::Propose(ProposeError::Unsettled {
            group: self.group.id,
        });
        let applied = published.wait_for(|now| now.applied_term >= Some(term));
        let deposed = self.group.wait_deposed(term);
        tokio::select! {
            result = applied => result.map(drop).map_err(|_| unsettled),
            () = deposed => Err(unsettled),
        }
    }

    /// Waits until the high watermark is greater than the given one, or until no proposal is pending.
    pub(crate) async fn wait_past(&self, high_watermark: Offset, term: Term) {
        let mut published = self.cell.watch();
        let moved = published.wait_for(|now| now.high_watermark > high_watermark);
        let deposed = self.group.wait_deposed(term);
        tokio::select! {
            _ = moved => {}
            () = deposed => {}
            () = self.appender.ledger.wait_empty() => {}
        }
    }

    /// `order` proves that the caller holds the appender lock and has a term to propose in.
    async fn propose_batch(
        &self,
        batch: &RecordBatch,
        base_offset: Offset,
        order: &Order,
        extra: Extra<'_>,
    ) -> Ticket {
        let term = order
            .term
            .expect("invariant: `lead` set the term of the appender");
        let stamp = Stamp {
            timestamp: order.last_timestamp,
            base_offset,
            leader_epoch: term.to_leader_epoch(),
        };
        let command = extra.encode(batch, stamp);
        {
            let mut ledger = self.appender.ledger.entries.lock();
            let pending = &mut ledger.pending;
            let record_count = batch.record_count();
            match extra {
                Extra::None | Extra::Position(_) | Extra::Resumed | Extra::Transaction(..) => {
                    pending.push(base_offset, batch.producer(), record_count);
                }
                Extra::Ids(_, records) => {
                    pending.push_identified(base_offset, record_count, records);
                }
            }
            ledger.unsettled += 1;
        }
        let (sender, receiver) = oneshot::channel();
        let proposal = PendingProposal {
            ledger: self.appender.ledger.clone(),
            cell: self.cell.clone(),
            group: self.group.id,
            chain: self.chain.clone(),
            sender: Some(sender),
        };
        let group = self.group.id;
        let on_outcome = move |outcome: Result<Reply, ProposeError>| {
            if let Ok(Reply::Partition(Outcome::Appended {
                base_offset: assigned,
                ..
            })) = outcome
            {
                invariant!(
                    4,
                    assigned == base_offset,
                    "group {group} acknowledges offset {assigned} for a batch that is stored with offset {base_offset}"
                );
            }
            proposal.settle(appended(outcome, term));
        };
        self.group.propose(command, term, on_outcome).await;
        if Defect::AcknowledgeAtPropose.is_planted() {
            return Ticket(Accepted::Settled(Appended {
                base_offset,
                end_offset: base_offset.advance(batch.record_count().into()),
                duplicate: false,
                term,
            }));
        }
        Ticket(Accepted::Proposed(receiver, self.group.clone(), term))
    }

    pub(crate) async fn propose_command(
        &self,
        command: &PartitionCommand,
        now: Timestamp,
    ) -> Result<Outcome, AppendError> {
        let timestamp = self.cell.with_state(PartitionState::now).max(now);
        let reply = self
            .group
            .propose_and_wait(command.encode(timestamp))
            .await?;
        match reply {
            Reply::Partition(Outcome::Rejected(rejection)) => Err(rejection.into()),
            Reply::Partition(outcome) => Ok(outcome),
            Reply::Metadata(_) | Reply::Coordinator(_) | Reply::None => {
                unreachable!("invariant: a partition's command is answered by the partition")
            }
        }
    }

    /// Transfers leadership to another replica. Returns false if the transfer did not complete in time.
    pub async fn transfer_leader(
        &self,
        to: flotilla_types::NodeId,
        timeout: std::time::Duration,
    ) -> bool {
        self.group.transfer_leader(to, timeout).await
    }

    pub(crate) fn group(&self) -> &Group {
        &self.group
    }

    pub(crate) fn cell(&self) -> &Opaque<PartitionCell> {
        &self.cell
    }

    /// The entry up to which the log should be purged, if it is not purged yet.
    pub(crate) fn purge_due(&self) -> Option<LogIndex> {
        let purge_point = self.cell.purge_point();
        let purged = self.group.log.bounds().last_purged.map(|id| id.index);
        purge_point.filter(|point| Some(*point) > purged)
    }
}
