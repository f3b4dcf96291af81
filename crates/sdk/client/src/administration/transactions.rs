//! Lists, describes and aborts transactions.

use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{GroupId, PartitionIndex, TopicName};

use super::Admin;
use crate::core::Repeat;
use crate::{ClientError, PartitionName};

/// A transactional id with its latest transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionSummary {
    pub id: String,
    pub state: TransactionState,
    pub producer_id: u64,
    pub producer_epoch: u32,
    /// A transaction that is open for longer is aborted.
    pub timeout: Duration,
    /// The age of a transaction that is open, committing or aborting.
    pub open_for: Option<Duration>,
    /// The topics that such a transaction writes to, as far as the caller may describe them.
    pub topics: Vec<TopicName>,
    /// The same for the groups whose offsets it commits.
    pub groups: Vec<GroupId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TransactionState {
    /// The producer has not begun a transaction yet.
    Empty,
    Open,
    /// Some partitions or groups have not stored the commit yet.
    Committing,
    Aborting,
    Committed,
    Aborted,
    /// A state of a later release.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    pub summary: TransactionSummary,
    /// The partitions of a transaction that has not ended, as far as the caller may describe them.
    pub partitions: Vec<PartitionName>,
    /// The same for the groups whose offsets it commits.
    pub groups: Vec<GroupId>,
}

impl TransactionState {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::Open => "open",
            Self::Committing => "committing",
            Self::Aborting => "aborting",
            Self::Committed => "committed",
            Self::Aborted => "aborted",
            Self::Unknown => "unknown",
        }
    }
}

impl Admin {
    /// The transactions that are open, committing or aborting, sorted by id.
    pub async fn list_transactions(&self) -> Result<Vec<TransactionSummary>, ClientError> {
        self.ask_for_transactions(false).await
    }

    /// All transactional ids that the cluster remembers, sorted by id.
    pub async fn list_transactional_ids(&self) -> Result<Vec<TransactionSummary>, ClientError> {
        self.ask_for_transactions(true).await
    }

    pub async fn describe_transaction(
        &self,
        id: &str,
    ) -> Result<TransactionDescription, ClientError> {
        let transactional_id = id.to_owned();
        let request = v1::DescribeTransactionRequest { transactional_id };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        let summary = response.summary;
        let summary = summary.ok_or_else(|| ClientError::missing("the transaction"))?;
        let mut partitions = Vec::new();
        for of in response.topics {
            let topic = TopicName::parse(&of.topic).map_err(ApiError::from)?;
            let indexes = of.partitions.into_iter().map(PartitionIndex::new);
            partitions.extend(indexes.map(|index| PartitionName::new(topic.clone(), index)));
        }
        partitions.sort();
        let groups = response.group_ids.iter().map(|id| GroupId::parse(id));
        Ok(TransactionDescription {
            summary: read_summary(summary),
            partitions,
            groups: groups.collect::<Result<_, _>>().map_err(ApiError::from)?,
        })
    }

    /// Aborts the open transaction of this id, as its timeout would. Its producer can no longer commit it.
    pub async fn abort_transaction(&self, id: &str) -> Result<(), ClientError> {
        let transactional_id = id.to_owned();
        let request = v1::AbortTransactionRequest { transactional_id };
        // A repetition could abort the producer's next transaction.
        self.core.call(Repeat::IfDefinite, request).await?;
        Ok(())
    }

    async fn ask_for_transactions(
        &self,
        include_finished: bool,
    ) -> Result<Vec<TransactionSummary>, ClientError> {
        let request = v1::ListTransactionsRequest { include_finished };
        // A cluster with a node of an earlier release has no transactions.
        let response = self
            .core
            .call_if_supported(Repeat::ReadOnly, request)
            .await?
            .unwrap_or_default();
        Ok(response
            .transactions
            .into_iter()
            .map(read_summary)
            .collect())
    }
}

fn read_summary(summary: v1::TransactionSummary) -> TransactionSummary {
    let state = match summary.state() {
        v1::TransactionState::Unspecified => TransactionState::Unknown,
        v1::TransactionState::Empty => TransactionState::Empty,
        v1::TransactionState::Open => TransactionState::Open,
        v1::TransactionState::Committing => TransactionState::Committing,
        v1::TransactionState::Aborting => TransactionState::Aborting,
        v1::TransactionState::Committed => TransactionState::Committed,
        v1::TransactionState::Aborted => TransactionState::Aborted,
    };
    let producer = summary.producer.unwrap_or_default();
    TransactionSummary {
        id: summary.transactional_id,
        state,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        groups: summary
            .group_ids
            .iter()
            .filter_map(|id| GroupId::parse(id).ok())
            .collect(),
        timeout: Duration::from_millis(summary.timeout_ms.into()),
        open_for: summary.open_for_ms.map(Duration::from_millis),
        topics: summary
            .topics
            .iter()
            .filter_map(|name| TopicName::parse(name).ok())
            .collect(),
    }
}
