//! The replication stream: its connection, its tables, its position and the open transaction.

use std::collections::BTreeMap;

use bytes::Bytes;
use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::pgoutput::{Begin, DecodeError, Message, Relation, RelationId};
use flotilla_postgres::{
    Lsn, Notice, PostgresError, Replication, ReplicationEvent, Session, SqlState, TransactionId,
    VisibleTransactions,
};
use flotilla_worker::Clock;

use super::progress_log::ProgressLog;
use crate::change::Origin;
use crate::error::CaptureError;
use crate::position::Part;
use crate::report::Report;
use crate::sink::Placement;
use crate::tables::{Captured, Tables};

pub(super) struct Stream {
    replication: Replication,
    tables: Tables,
    transaction: Option<Transaction>,
    /// End of the latest transaction.
    previous_end: Option<Lsn>,
    /// The stream has passed this position.
    reached: Lsn,
    /// Captured transactions that may not be visible to queries yet.
    recent: Vec<TransactionId>,
    clock: Clock,
    report: Report,
}

/// The transaction whose changes are being received.
struct Transaction {
    begin: Begin,
    step: u64,
    /// Number of its changes, including those that are not selected.
    number: u64,
    /// Number of its changes by table.
    tables: BTreeMap<RelationId, u64>,
}

/// A change of a captured table.
pub(super) struct CountedChange {
    pub(super) captured: Captured,
    pub(super) origin: Origin,
    /// The beginning of its transaction.
    pub(super) begin: Begin,
}

/// A transaction whose changes have all been received.
pub(super) struct Committed {
    pub(super) step: u64,
    /// `order` is the number of its changes.
    pub(super) origin: Origin,
    /// Number of its changes by `schema.table`.
    pub(super) tables: Vec<(String, u64)>,
}

impl Stream {
    pub(super) fn new(replication: Replication, clock: Clock, report: Report) -> Self {
        Self {
            replication,
            tables: Tables::default(),
            transaction: None,
            previous_end: None,
            reached: Lsn::default(),
            recent: Vec::new(),
            clock,
            report,
        }
    }

    /// Waits for the next event. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<ReplicationEvent, PostgresError> {
        let event = self.replication.next().await;
        self.checked(event)
    }

    /// An event that was already received.
    pub(super) fn received(&mut self) -> Result<Option<ReplicationEvent>, PostgresError> {
        let event = self.replication.received();
        self.checked(event)
    }

    pub(super) fn decode(&self, message: Bytes) -> Result<Message, DecodeError> {
        self.replication.decode(message)
    }

    /// Fails if the server has warned, before this event, that it leaves out changes.
    fn checked<T>(&mut self, event: Result<T, PostgresError>) -> Result<T, PostgresError> {
        let notices = self.replication.take_notices();
        let event = notices
            .into_iter()
            .find_map(missing_publication)
            .map_or(event, Err);
        event.inspect_err(|error| self.report.note_stream_error(error))
    }

    /// Allows the database to remove its log before this position.
    pub(super) fn confirm(&mut self, position: Lsn) {
        self.replication.confirm(position);
    }

    pub(super) fn confirmed(&self) -> Lsn {
        self.replication.confirmed()
    }

    /// Sends the confirmed position now. Cancel safe.
    pub(super) async fn send_status(&mut self) -> Result<(), PostgresError> {
        self.replication.send_status().await
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// The stream has passed this position.
    pub(super) fn reached(&self) -> Lsn {
        self.reached
    }

    /// The position that the current change or copied row belongs to.
    pub(super) fn position(&self) -> Lsn {
        let transaction = self.transaction.as_ref();
        transaction.map_or(self.reached, |transaction| transaction.begin.commit)
    }

    /// Never moves the position backwards.
    pub(super) fn advance(&mut self, position: Lsn) {
        self.reached = self.reached.max(position);
    }

    /// Captured transactions that may not be visible to queries yet.
    pub(super) fn recent_transactions(&self) -> &[TransactionId] {
        &self.recent
    }

    pub(super) fn forget_visible(&mut self, visible: &VisibleTransactions) {
        self.recent
            .retain(|transaction| !visible.sees(*transaction));
    }

    pub(super) async fn learn_table(
        &mut self,
        relation: &Relation,
        settings: &ConnectorSettings,
        session: &Session,
        progress: &mut ProgressLog,
    ) -> Result<(), PostgresError> {
        let saved = &progress.current().avro;
        self.tables
            .learn(relation, settings, session, saved)
            .await?;
        if let Some(captured) = self.tables.get(relation.id) {
            progress.note_columns(settings, captured.table());
        }
        Ok(())
    }

    /// Opens a transaction whose records belong to `step`.
    pub(super) fn begin(&mut self, begin: Begin, step: u64) -> Origin {
        self.transaction = Some(Transaction {
            begin,
            step,
            number: 0,
            tables: BTreeMap::new(),
        });
        self.origin(begin, begin.commit)
    }

    /// Numbers a change of the open transaction. Returns `None` if its table is not captured.
    pub(super) fn count_change(
        &mut self,
        relation: RelationId,
        lsn: Lsn,
    ) -> Result<Option<CountedChange>, CaptureError> {
        let Some(transaction) = &mut self.transaction else {
            return Err(CaptureError::Transient(
                "the database has sent a change without its transaction".to_owned(),
            ));
        };
        transaction.number += 1;
        let Some(captured) = self.tables.get(relation).cloned() else {
            return match self.tables.is_known(relation) {
                true => Ok(None),
                false => Err(CaptureError::Transient(format!(
                    "the database has sent a change of the table with OID {} without describing that table",
                    relation.0
                ))),
            };
        };
        let in_table = transaction.tables.entry(relation).or_default();
        *in_table += 1;
        let (begin, order, order_in_table) = (transaction.begin, transaction.number, *in_table);
        let origin = Origin {
            order,
            order_in_table,
            ..self.origin(begin, lsn)
        };
        Ok(Some(CountedChange {
            captured,
            origin,
            begin,
        }))
    }

    /// Numbers a logical message, if it belongs to a transaction. `order` of the result is that number.
    pub(super) fn count_message(&mut self, lsn: Lsn) -> Origin {
        if let Some(transaction) = &mut self.transaction {
            transaction.number += 1;
            let (begin, order) = (transaction.begin, transaction.number);
            return Origin {
                order,
                ..self.origin(begin, lsn)
            };
        }
        let now_ms = (self.clock)().as_millis();
        Origin {
            lsn,
            previous_end: self.previous_end,
            committed_at_micros: now_ms.saturating_mul(1_000),
            captured_at_ms: now_ms,
            ..Origin::default()
        }
    }

    /// The placement of the change with this number in the open transaction.
    pub(super) fn placement(&self, number: u64) -> Option<Placement> {
        let Transaction { begin, step, .. } = self.transaction.as_ref()?;
        Some(Placement {
            part: Part::Change {
                commit: begin.commit,
                number,
            },
            step: *step,
            number,
            timestamp_ms: begin.committed_at_micros / 1_000,
        })
    }

    /// Records the commit of the open transaction. It stays open for its last event, until [`Self::end_transaction`].
    pub(super) fn commit(&mut self) -> Option<Committed> {
        let transaction = self.transaction.as_ref()?;
        let begin = transaction.begin;
        let tables = transaction.tables.iter().filter_map(|(relation, count)| {
            let captured = self.tables.get(*relation)?;
            Some((captured.table().full_name(), *count))
        });
        let committed = Committed {
            step: transaction.step,
            origin: Origin {
                order: transaction.number,
                ..self.origin(begin, begin.commit)
            },
            tables: tables.collect(),
        };
        self.recent.push(begin.transaction);
        Some(committed)
    }

    pub(super) fn end_transaction(&mut self, end: Lsn) {
        self.transaction = None;
        self.previous_end = Some(end);
        self.advance(end);
    }

    fn origin(&self, begin: Begin, lsn: Lsn) -> Origin {
        Origin {
            lsn,
            previous_end: self.previous_end,
            transaction: Some(begin.transaction),
            committed_at_micros: begin.committed_at_micros,
            captured_at_ms: (self.clock)().as_millis(),
            order: 0,
            order_in_table: 0,
        }
    }
}

/// Since version 18, PostgreSQL only warns that the publication is missing, and skips the changes. Returns the error of older
/// versions for that.
fn missing_publication(notice: Notice) -> Option<PostgresError> {
    if notice.routine != "LoadPublications" {
        tracing::warn!(
            state = notice.state.0,
            text = notice.message,
            "PostgreSQL has sent a warning with the changes"
        );
        return None;
    }
    Some(PostgresError::Server {
        state: SqlState("42704".to_owned()),
        message: notice.message,
        detail: notice.detail,
    })
}
