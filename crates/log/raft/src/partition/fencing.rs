//! Fences producers: those of earlier job owners, and those whose transaction has ended.

use std::collections::BTreeMap;

use flotilla_state::partition::{
    OpenTransaction, Outcome, PartitionCommand, PartitionState, ProducerSummary,
};
use flotilla_state::transaction::Marker;
use flotilla_types::{
    FencingToken, JobName, Offset, ProducerEpoch, ProducerId, SourcePosition, Timestamp,
};

use super::{AppendError, Partition};

/// The state of a partition after a fencing entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fenced {
    /// Everything that earlier producers of the job have appended is below this offset.
    pub end_offset: Offset,
    /// The epoch of the producer that may append now.
    pub epoch: ProducerEpoch,
    /// The source position of the job, if one is stored.
    pub position: Option<SourcePosition>,
}

impl Partition {
    /// Fences all other producers of a job: afterwards, only this instance of the producer of its owner may append
    /// for the job.
    pub async fn fence(
        &self,
        job: JobName,
        token: FencingToken,
        instance: u64,
        now: Timestamp,
    ) -> Result<Fenced, AppendError> {
        let command = PartitionCommand::Fence {
            job: job.clone(),
            token,
            instance,
        };
        match self.propose_command(&command, now).await? {
            Outcome::Fenced { end_offset, epoch } => Ok(Fenced {
                end_offset,
                epoch,
                // From now on, only this producer can change it.
                position: self
                    .cell
                    .with_state(|state| state.source_position(&job).cloned()),
            }),
            _ => unreachable!("invariant: a fence is answered as a fence"),
        }
    }

    /// Stores the marker of a transaction. Repeating it changes nothing. All nodes must support format level 2.
    pub async fn end_transaction(&self, marker: Marker, now: Timestamp) -> Result<(), AppendError> {
        let command = PartitionCommand::EndTransaction(marker);
        self.propose_command(&command, now).await.map(drop)
    }

    /// Whether the partition has ever been part of a transaction.
    pub fn has_transactions(&self) -> bool {
        self.cell.with_state(PartitionState::has_transactions)
    }

    /// The transactions that are open on this replica.
    pub fn open_transactions(&self) -> BTreeMap<ProducerId, OpenTransaction> {
        self.cell
            .with_state(|state| state.open_transactions().clone())
    }

    /// The producers that this replica remembers.
    pub fn producers(&self) -> BTreeMap<ProducerId, ProducerSummary> {
        self.cell.with_state(PartitionState::producer_summaries)
    }
}
