//! How a verification takes turns with the capture.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use flotilla_postgres::{Lsn, Row, TransactionId, Value};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::events::payload;
use crate::change::{Change, ChangeKind, Table};
use crate::continuity::Removal;
use crate::error::CaptureError;
use crate::event::Event;

/// How long to wait for a capture that is behind.
const TURN_TIMEOUT: Duration = Duration::from_secs(600);
/// Limit of the hashes in [`Changed`], which need about 10 bytes each.
const CHANGED_MAX: usize = 900_000;

/// A place in the stream, between two transactions. The capture replies when all records up to there are stored.
pub(crate) struct Turn {
    pub(crate) table: String,
    /// The stream has to pass this position first.
    pub(crate) after: Lsn,
    /// The capture adds the changes of the table to it, from this turn on.
    pub(crate) changed: Option<Arc<Changed>>,
    /// Written at this place, unless their rows have changed. Each has its hash in `changed`.
    pub(crate) repairs: Vec<(u64, Vec<Event>)>,
    pub(crate) reply: oneshot::Sender<CaptureView>,
}

/// The state of the capture at a turn.
#[derive(Clone, Debug, Default)]
pub(crate) struct CaptureView {
    /// Captured transactions that may not be visible to queries yet.
    pub(crate) recent: Vec<TransactionId>,
    pub(crate) is_copying: bool,
    /// The commit time in milliseconds and the position of the latest truncate of the table that has no event.
    pub(crate) skipped_truncate: Option<(i64, u64)>,
    /// Includes the partitions that were removed before the position of the turn.
    pub(crate) removal: Option<Removal>,
}

/// The end of a verification from which turns are requested.
pub(crate) struct CaptureLink(pub(crate) mpsc::Sender<Turn>);

/// The rows of a table that have changed since a turn. A repair of such a row could be older than its latest event.
pub(crate) struct Changed {
    table: String,
    hasher: RandomState,
    /// Of primary keys, and of the keys of events. `None` if any row may have changed.
    hashes: Mutex<Option<HashSet<u64>>>,
}

impl CaptureLink {
    pub(super) async fn pass(&self, table: &str, after: Lsn) -> Result<CaptureView, CaptureError> {
        self.take_turn(table, after, None, Vec::new()).await
    }

    pub(super) async fn take_turn(
        &self,
        table: &str,
        after: Lsn,
        changed: Option<Arc<Changed>>,
        repairs: Vec<(u64, Vec<Event>)>,
    ) -> Result<CaptureView, CaptureError> {
        let (reply, replied) = oneshot::channel();
        let turn = Turn {
            table: table.to_owned(),
            after,
            changed,
            repairs,
            reply,
        };
        // If the capture has ended, the reply is dropped with the turn.
        let _ = self.0.send(turn).await;
        match timeout(TURN_TIMEOUT, replied).await {
            Ok(Ok(view)) => Ok(view),
            Ok(Err(_)) => Err(CaptureError::Transient("the capture has ended".to_owned())),
            Err(_) => Err(CaptureError::Permanent(format!(
                "the connector has not stored the changes up to {after} within {} minutes: verify again when it has caught up",
                TURN_TIMEOUT.as_secs() / 60
            ))),
        }
    }
}

impl Changed {
    pub(super) fn new(table: &str) -> Self {
        Self {
            table: table.to_owned(),
            hasher: RandomState::new(),
            hashes: Mutex::new(Some(HashSet::new())),
        }
    }

    pub(crate) fn table(&self) -> &str {
        &self.table
    }

    /// Notes a change of the table, with its events.
    pub(crate) fn note(&self, change: &Change<'_>, events: &[Event]) {
        let table = change.table;
        let has_key = |row: &Row| {
            let mut values = table.key.iter().map(|place| row.0.get(*place));
            values.all(|value| matches!(value, Some(Value::Text(_))))
        };
        let rows = match change.kind {
            ChangeKind::Read { row, .. } | ChangeKind::Insert { new: row } => [Some(row), None],
            ChangeKind::Update { old, new } => [Some(new), old.map(|old| old.row())],
            ChangeKind::Delete { old } if has_key(old.row()) => [Some(old.row()), None],
            ChangeKind::Delete { .. } | ChangeKind::Truncate => return self.note_all(),
        };
        let rows = rows
            .into_iter()
            .flatten()
            .map(|row| self.of_row(table, row));
        let keys = events.iter().filter_map(Event::decoded_key);
        let mut hashes = self.hashes.lock();
        if let Some(hashes) = hashes.as_mut() {
            hashes.extend(rows.chain(keys.map(|key| self.of_key(payload(&key)))));
        }
        hashes.take_if(|hashes| hashes.len() > CHANGED_MAX);
    }

    /// Any row may have changed.
    pub(crate) fn note_all(&self) {
        *self.hashes.lock() = None;
    }

    pub(crate) fn may_contain(&self, hash: u64) -> bool {
        self.hashes
            .lock()
            .as_ref()
            .is_none_or(|hashes| hashes.contains(&hash))
    }

    pub(super) fn is_exact(&self) -> bool {
        self.hashes.lock().is_some()
    }

    pub(super) fn of_row(&self, table: &Table, row: &Row) -> u64 {
        self.hasher.hash_one(table.key_of(row))
    }

    /// The key of an event, without its schema.
    pub(super) fn of_key(&self, key: &[u8]) -> u64 {
        self.hasher.hash_one(key)
    }
}
