//! The state of a connector, as reported by the node that captures its changes.

use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::v1;
use flotilla_protocol::v1::connector_state::Phase;

use crate::administration::millis;
use crate::{NodeId, Timestamp};

/// The state of a connector. It is about one second old.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectorState {
    /// The node that captures the changes.
    pub node: NodeId,
    pub phase: ConnectorPhase,
    /// Details of the phase, such as the reason why the node cannot capture. Can be empty.
    pub detail: String,
    pub reported_at: Timestamp,
    pub slot: String,
    pub publication: String,
    /// All changes up to this position of the database's log are stored, as in `16/B374D848`.
    pub confirmed_lsn: String,
    /// Bytes of the log between that position and the end of the log.
    pub lag_bytes: u64,
    /// Time since the commit of the oldest change that is not stored.
    pub lag: Duration,
    /// Bytes of the log that the database keeps for the connector.
    pub retained_bytes: u64,
    pub counts: ChangeCounts,
    /// Tables that are being copied or wait for it.
    pub copies: Vec<TableCopy>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectorPhase {
    /// The node connects to the database and reads the progress of the previous node.
    Starting,
    /// Rows are copied, and changes are captured at the same time.
    Copying,
    Streaming,
    Paused,
    /// The node cannot capture changes, and keeps retrying.
    Failing,
    /// The connector needs a change of its configuration, or a new copy.
    Stopped,
}

/// Numbers of changes since the node took over the connector.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChangeCounts {
    pub inserts: u64,
    pub updates: u64,
    pub deletes: u64,
    pub truncates: u64,
    pub copied_rows: u64,
    pub dead_lettered: u64,
    pub transactions: u64,
}

/// The progress of the copy of one table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableCopy {
    /// As in `public.orders`.
    pub table: String,
    pub rows: u64,
    /// According to the statistics of the database.
    pub rows_estimated: u64,
    /// Estimated time until all rows are copied.
    pub done_in: Option<Duration>,
}

impl ConnectorPhase {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Copying => "copying",
            Self::Streaming => "streaming",
            Self::Paused => "paused",
            Self::Failing => "failing",
            Self::Stopped => "stopped",
        }
    }

    fn read(phase: Phase) -> Self {
        match phase {
            Phase::Unspecified | Phase::Starting => Self::Starting,
            Phase::Copying => Self::Copying,
            Phase::Streaming => Self::Streaming,
            Phase::Paused => Self::Paused,
            Phase::Failing => Self::Failing,
            Phase::Stopped => Self::Stopped,
        }
    }

    const fn write(self) -> Phase {
        match self {
            Self::Starting => Phase::Starting,
            Self::Copying => Phase::Copying,
            Self::Streaming => Phase::Streaming,
            Self::Paused => Phase::Paused,
            Self::Failing => Phase::Failing,
            Self::Stopped => Phase::Stopped,
        }
    }
}

impl ConnectorState {
    /// Encodes the state for [`JobOwnership::report`](crate::JobOwnership::report) of the connector's job.
    pub fn to_report(&self) -> Bytes {
        self.to_message().to_bytes()
    }

    /// For fields that this type does not have.
    pub(crate) fn to_message(&self) -> v1::ConnectorState {
        let copies = self.copies.iter().map(|copy| v1::TableCopy {
            table: copy.table.clone(),
            rows: copy.rows,
            rows_estimated: copy.rows_estimated,
            done_in_ms: copy.done_in.map(millis),
        });
        v1::ConnectorState {
            node: self.node.get(),
            phase: self.phase.write().into(),
            detail: self.detail.clone(),
            reported_at_ms: self.reported_at.as_millis(),
            slot: self.slot.clone(),
            publication: self.publication.clone(),
            confirmed_lsn: self.confirmed_lsn.clone(),
            lag_bytes: self.lag_bytes,
            lag_ms: millis(self.lag),
            retained_bytes: self.retained_bytes,
            inserts: self.counts.inserts,
            updates: self.counts.updates,
            deletes: self.counts.deletes,
            truncates: self.counts.truncates,
            copied_rows: self.counts.copied_rows,
            dead_lettered: self.counts.dead_lettered,
            transactions: self.counts.transactions,
            copies: copies.collect(),
            ..v1::ConnectorState::default()
        }
    }

    pub(super) fn read(state: v1::ConnectorState) -> Self {
        let phase = ConnectorPhase::read(state.phase());
        let copies = state.copies.into_iter().map(|copy| TableCopy {
            table: copy.table,
            rows: copy.rows,
            rows_estimated: copy.rows_estimated,
            done_in: copy.done_in_ms.map(Duration::from_millis),
        });
        Self {
            node: NodeId::new(state.node),
            phase,
            detail: state.detail,
            reported_at: Timestamp::from_millis(state.reported_at_ms),
            slot: state.slot,
            publication: state.publication,
            confirmed_lsn: state.confirmed_lsn,
            lag_bytes: state.lag_bytes,
            lag: Duration::from_millis(state.lag_ms),
            retained_bytes: state.retained_bytes,
            counts: ChangeCounts {
                inserts: state.inserts,
                updates: state.updates,
                deletes: state.deletes,
                truncates: state.truncates,
                copied_rows: state.copied_rows,
                dead_lettered: state.dead_lettered,
                transactions: state.transactions,
            },
            copies: copies.collect(),
        }
    }
}
