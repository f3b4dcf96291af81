//! The offset of a connector: its position in the log of the database.

use flotilla_protocol::v1;
use flotilla_types::WorkName;
use tokio::time::Instant;

use super::REPLY_TIMEOUT;
use crate::ClientError;
use crate::administration::Admin;
use crate::core::Repeat;

/// A position in the log of the database. The topics have all changes before it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectorOffset {
    /// The `topic.prefix` that the offset belongs to.
    pub server: Option<String>,
    /// Transactions whose commit begins before this position are stored.
    pub lsn: u64,
    pub transaction: Option<PartialTransaction>,
}

/// A transaction of which only the first changes are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartialTransaction {
    pub id: u32,
    /// Its changes before this position are stored, and its messages up to it.
    pub lsn: u64,
    /// The number of stored changes at that position. The rows of a `COPY` can share one.
    pub changes: u64,
}

/// An offset that was set or reset, and has not taken effect yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OffsetChange {
    /// Among the numbers of requests.
    pub number: u64,
    /// `None` for a reset.
    pub offset: Option<ConnectorOffset>,
}

impl ConnectorOffset {
    pub fn new(lsn: u64) -> Self {
        Self {
            server: None,
            lsn,
            transaction: None,
        }
    }

    pub(crate) fn from_message(offset: v1::ConnectorOffset) -> Self {
        let transaction = offset.transaction;
        Self {
            server: Some(offset.server).filter(|server| !server.is_empty()),
            lsn: offset.lsn,
            transaction: transaction
                .map(|one| PartialTransaction::new(one.id, one.lsn, one.changes)),
        }
    }

    pub(super) fn to_message(&self) -> v1::ConnectorOffset {
        v1::ConnectorOffset {
            server: self.server.clone().unwrap_or_default(),
            lsn: self.lsn,
            transaction: self
                .transaction
                .map(|one| v1::connector_offset::Transaction {
                    id: one.id,
                    lsn: one.lsn,
                    changes: one.changes,
                }),
        }
    }
}

impl PartialTransaction {
    pub fn new(id: u32, lsn: u64, changes: u64) -> Self {
        Self { id, lsn, changes }
    }
}

impl OffsetChange {
    pub(super) fn read(change: v1::connector::OffsetChange) -> Self {
        Self {
            number: change.number,
            offset: change.offset.map(ConnectorOffset::from_message),
        }
    }
}

impl Admin {
    /// Where a connector continues. `None` if it has no offset yet, or if no node captures.
    pub async fn connector_offset(
        &self,
        name: &WorkName,
    ) -> Result<Option<ConnectorOffset>, ClientError> {
        let name = name.to_string();
        let request = v1::DescribeConnectorOffsetRequest { name };
        let deadline = Instant::now() + REPLY_TIMEOUT;
        let response = self
            .core
            .call_until(deadline, Repeat::ReadOnly, request)
            .await?;
        Ok(response.offset.map(ConnectorOffset::from_message))
    }

    /// Sets the offset at which a paused connector continues when it is resumed. A connector without a replication slot takes
    /// over the existing slot `slot.name`. No table is copied. `None` resets the offset: the connector replaces its slot, and
    /// copies the tables as `snapshot.mode` says.
    pub async fn set_connector_offset(
        &self,
        name: &WorkName,
        offset: Option<&ConnectorOffset>,
    ) -> Result<(), ClientError> {
        let request = v1::SetConnectorOffsetRequest {
            name: name.to_string(),
            offset: offset.map(ConnectorOffset::to_message),
        };
        let deadline = Instant::now() + 2 * REPLY_TIMEOUT;
        let response = self.core.call_until(deadline, Repeat::IfDefinite, request);
        response.await.map(drop)
    }
}
