//! Status of a capture, for the list of connectors, metrics and the log.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use flotilla_client::admin::{ChangeCounts, ConnectorPhase, ConnectorState, TableCopy};
use flotilla_client::internal::write_connector_state;
use flotilla_client::{JobOwnership, NodeId};
use flotilla_net::expiry::ExpiryWatch;
use flotilla_postgres::{Lsn, PostgresError};
use flotilla_worker::Clock;
use metrics::{counter, describe_counter, describe_gauge, gauge};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::events::Losses;
use crate::progress::OwnSlot;
use crate::verify::Verifications;

const CHANGES: &str = "flotilla_connector_changes_total";
const DEAD_LETTERS: &str = "flotilla_connector_dead_letters_total";
const COPIED_ROWS: &str = "flotilla_connector_copied_rows";
const ESTIMATED_ROWS: &str = "flotilla_connector_copy_rows_estimated";
const FINISHED: &str = "flotilla_connector_finished";
const LAG_BYTES: &str = "flotilla_connector_lag_bytes";
const LAG_SECONDS: &str = "flotilla_connector_lag_seconds";
const RETAINED: &str = "flotilla_connector_retained_wal_bytes";
const ACCESS_LOST: &str = "flotilla_connector_access_lost";
const GAP: &str = "flotilla_connector_gap";
const STALE_TABLES: &str = "flotilla_connector_stale_tables";
const TABLE_GAP: &str = "flotilla_connector_table_gap";
const RUNNING: &str = "flotilla_connector_running";
/// How long to wait for the progress of the previous node.
const SLOT_TIMEOUT: Duration = Duration::from_secs(15);
/// PostgreSQL reads its log with the catalog of that time, and the publication did not exist then.
const UNDEFINED_OBJECT: &str = "42704";
/// A state with more tables would be too large.
const TABLES_MAX: usize = 100;

pub(crate) fn describe_metrics() {
    describe_counter!(
        CHANGES,
        "Changes and copied rows that connectors have captured, by kind"
    );
    describe_counter!(
        DEAD_LETTERS,
        "Changes that were written to the dead-letter topic of a connector"
    );
    describe_gauge!(
        COPIED_ROWS,
        "Rows of a table that a connector has copied, while it copies the table"
    );
    describe_gauge!(
        ESTIMATED_ROWS,
        "Approximate number of rows of a table that a connector copies"
    );
    describe_gauge!(
        FINISHED,
        "1 when a connector with snapshot.mode=initial_only has copied all rows"
    );
    describe_gauge!(
        LAG_BYTES,
        "Bytes of the database's log that a connector has not stored yet"
    );
    describe_gauge!(
        LAG_SECONDS,
        "Time since the commit of the oldest change that a connector has not stored yet"
    );
    describe_gauge!(
        RETAINED,
        "Bytes of its log that a database keeps for a connector"
    );
    describe_gauge!(
        ACCESS_LOST,
        "1 while a connector is stopped because its owner lacks a right"
    );
    describe_gauge!(
        GAP,
        "1 while a connector is stopped because its topics may lack changes"
    );
    describe_gauge!(
        STALE_TABLES,
        "Captured tables whose topics may lack changes"
    );
    describe_gauge!(
        TABLE_GAP,
        "1 while a connector captures a table whose topic may lack changes"
    );
    describe_gauge!(
        RUNNING,
        "1 while a connector captures changes, 0 if it is paused, fails or has stopped"
    );
}

/// The latest state of a connector. It is reported regularly, because reports are not stored.
#[derive(Clone)]
pub(crate) struct Report(Arc<Inner>);

struct Inner {
    ownership: Arc<JobOwnership>,
    clock: Clock,
    name: String,
    /// `None` until the progress of the previous node is read.
    slot: watch::Sender<Option<OwnSlot>>,
    /// The latest version of the configuration with which the connector has paused.
    paused_version: watch::Sender<u64>,
    /// It has stopped because it has nothing more to do.
    is_finished: AtomicBool,
    progress_bytes: AtomicU64,
    /// The connector has dropped its slot on request.
    is_slot_dropped: AtomicBool,
    /// The publication did not exist for some time.
    had_no_publication: AtomicBool,
    gap: Mutex<Option<String>>,
    /// The tables with a gap that does not stop the connector, and the warning about them.
    marked: Mutex<(Vec<String>, Option<String>)>,
    losses: Mutex<Losses>,
    state: Mutex<ConnectorState>,
    verifications: Verifications,
    expiry_watch: Mutex<Option<ExpiryWatch>>,
}

impl Inner {
    fn show_copy(&self, table: &str, rows: u64, estimated: u64) {
        self.show_table(COPIED_ROWS, table, rows);
        self.show_table(ESTIMATED_ROWS, table, estimated);
    }

    fn show_marked(&self, tables: &[String], is_marked: bool) {
        for table in tables.iter().take(TABLES_MAX) {
            self.show_table(TABLE_GAP, table, is_marked.into());
        }
    }

    fn show_table(&self, metric: &'static str, table: &str, value: u64) {
        // The exporter takes a backslash in a label for the start of an escape.
        let (connector, table) = (self.name.clone(), table.replace('\\', r"\\"));
        gauge!(metric, "connector" => connector, "table" => table).set(value as f64);
    }
}

impl Drop for Inner {
    /// Another node may capture now.
    fn drop(&mut self) {
        for name in [
            LAG_BYTES,
            LAG_SECONDS,
            RETAINED,
            ACCESS_LOST,
            GAP,
            STALE_TABLES,
            RUNNING,
        ] {
            gauge!(name, "connector" => self.name.clone()).set(0.0);
        }
        gauge!(FINISHED, "connector" => self.name.clone()).set(0.0);
        self.show_marked(&self.marked.lock().0, false);
        for copy in &self.state.lock().copies {
            self.show_copy(&copy.table, 0, 0);
        }
    }
}

impl Report {
    pub(crate) fn new(
        ownership: Arc<JobOwnership>,
        clock: Clock,
        node: NodeId,
        name: String,
    ) -> Self {
        let state = ConnectorState {
            node,
            phase: ConnectorPhase::Starting,
            detail: String::new(),
            reported_at: clock(),
            slot: String::new(),
            publication: String::new(),
            confirmed_lsn: String::new(),
            lag_bytes: 0,
            lag: Duration::ZERO,
            retained_bytes: 0,
            counts: ChangeCounts::default(),
            copies: Vec::new(),
        };
        Self(Arc::new(Inner {
            verifications: Verifications::new(name.clone(), Arc::clone(&clock)),
            ownership,
            clock,
            name,
            slot: watch::Sender::default(),
            paused_version: watch::Sender::default(),
            is_finished: AtomicBool::new(false),
            progress_bytes: AtomicU64::new(0),
            is_slot_dropped: AtomicBool::new(false),
            had_no_publication: AtomicBool::new(false),
            gap: Mutex::default(),
            marked: Mutex::default(),
            losses: Mutex::default(),
            state: Mutex::new(state),
            expiry_watch: Mutex::default(),
        }))
    }

    pub(crate) fn verifications(&self) -> &Verifications {
        &self.0.verifications
    }

    pub(crate) fn set_expiry_watch(&self, watch: Option<ExpiryWatch>) {
        *self.0.expiry_watch.lock() = watch;
    }

    pub(crate) fn note_slot(&self, slot: OwnSlot) {
        self.0.slot.send_replace(Some(slot));
    }

    pub(crate) fn slot(&self) -> OwnSlot {
        self.0.slot.borrow().clone().unwrap_or_default()
    }

    /// Waits until it is known which slot belongs to the connector.
    pub(crate) async fn known_slot(&self) -> Option<OwnSlot> {
        let mut slot = self.0.slot.subscribe();
        let known = timeout(SLOT_TIMEOUT, slot.wait_for(Option::is_some)).await;
        known.ok()?.ok()?.clone()
    }

    pub(crate) fn note_paused(&self, version: u64) {
        self.0.paused_version.send_replace(version);
    }

    /// Waits until the capture has ended because of this or a later version of the configuration.
    pub(crate) async fn is_paused_since(&self, version: u64) -> bool {
        let mut paused = self.0.paused_version.subscribe();
        let waiting = timeout(SLOT_TIMEOUT, paused.wait_for(|paused| *paused >= version));
        waiting.await.is_ok()
    }

    /// Earlier errors do not concern a new slot.
    pub(crate) fn note_new_slot(&self, slot: OwnSlot) {
        self.note_slot(slot);
        self.0.is_slot_dropped.store(false, Ordering::Release);
        self.0.had_no_publication.store(false, Ordering::Release);
    }

    pub(crate) fn note_stream_error(&self, error: &PostgresError) {
        if error.state() == Some(UNDEFINED_OBJECT) {
            self.0.had_no_publication.store(true, Ordering::Release);
        }
    }

    pub(crate) fn had_no_publication(&self) -> bool {
        self.0.had_no_publication.load(Ordering::Acquire)
    }

    /// Why the topics may lack changes, if the connector has stopped for that.
    pub(crate) fn note_gap(&self, gap: Option<String>) {
        gauge!(GAP, "connector" => self.0.name.clone()).set(u8::from(gap.is_some()));
        *self.0.gap.lock() = gap;
    }

    pub(crate) fn gap(&self) -> Option<String> {
        self.0.gap.lock().clone()
    }

    pub(crate) fn note_marked_tables(&self, tables: Vec<String>, warning: Option<String>) {
        gauge!(STALE_TABLES, "connector" => self.0.name.clone()).set(tables.len() as f64);
        let mut marked = self.0.marked.lock();
        if marked.0 != tables {
            self.0.show_marked(&marked.0, false);
            self.0.show_marked(&tables, true);
        }
        *marked = (tables, warning);
    }

    pub(crate) fn marked_tables_warning(&self) -> Option<String> {
        self.0.marked.lock().1.clone()
    }

    pub(crate) fn note_losses(&self, losses: Losses) {
        *self.0.losses.lock() = losses;
    }

    /// What the events of the latest capture have lacked.
    pub(crate) fn losses(&self) -> Losses {
        self.0.losses.lock().clone()
    }

    pub(crate) fn connector(&self) -> &str {
        &self.0.name
    }

    pub(crate) fn note_dropped_slot(&self) {
        self.0.is_slot_dropped.store(true, Ordering::Release);
    }

    pub(crate) fn is_slot_dropped(&self) -> bool {
        self.0.is_slot_dropped.load(Ordering::Acquire)
    }

    /// Reports the state until it is dropped.
    pub(crate) async fn repeat(self) {
        let mut ticks = tokio::time::interval(Duration::from_secs(1));
        loop {
            ticks.tick().await;
            self.publish();
        }
    }

    pub(crate) fn set_phase(&self, phase: ConnectorPhase, detail: &str) {
        gauge!(ACCESS_LOST, "connector" => self.0.name.clone()).set(0);
        self.0.is_finished.store(false, Ordering::Release);
        self.change_phase(phase, detail);
    }

    /// Whether the state has this phase, and a detail that begins like this.
    pub(crate) fn shows(&self, phase: ConnectorPhase, detail: &str) -> bool {
        let state = self.0.state.lock();
        state.phase == phase && state.detail.starts_with(detail)
    }

    /// The connector is stopped, and has not failed.
    pub(crate) fn set_finished(&self, detail: &str) {
        self.0.is_finished.store(true, Ordering::Release);
        self.change_phase(ConnectorPhase::Stopped, detail);
    }

    fn is_finished(&self) -> bool {
        self.0.is_finished.load(Ordering::Acquire)
    }

    /// The connector is stopped, because its owner lacks a right.
    pub(crate) fn set_denied(&self, detail: &str) {
        gauge!(ACCESS_LOST, "connector" => self.0.name.clone()).set(1);
        self.0.is_finished.store(false, Ordering::Release);
        self.change_phase(ConnectorPhase::Stopped, detail);
    }

    fn change_phase(&self, phase: ConnectorPhase, detail: &str) {
        let is_new = {
            let mut state = self.0.state.lock();
            let is_new = state.phase != phase || state.detail != detail;
            state.phase = phase;
            detail.clone_into(&mut state.detail);
            is_new
        };
        if is_new {
            let (connector, phase) = (&self.0.name, phase.as_str());
            match phase {
                "failing" => {
                    tracing::warn!(connector, detail, "the connector fails and tries again")
                }
                "stopped" if !self.is_finished() => {
                    tracing::error!(connector, detail, "the connector has stopped")
                }
                _ => tracing::info!(connector, detail, phase, "the connector has another state"),
            }
            self.publish();
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        let phase = self.0.state.lock().phase;
        matches!(phase, ConnectorPhase::Copying | ConnectorPhase::Streaming)
    }

    pub(crate) fn set_names(&self, slot: &str, publication: &str) {
        let mut state = self.0.state.lock();
        slot.clone_into(&mut state.slot);
        publication.clone_into(&mut state.publication);
    }

    /// `end` is the end of the database's log, which is kept from `kept_from` on.
    pub(crate) fn note_log(&self, confirmed: Lsn, end: Lsn, kept_from: Lsn) {
        let mut state = self.0.state.lock();
        state.confirmed_lsn = confirmed.to_string();
        state.lag_bytes = end.bytes_since(confirmed);
        state.retained_bytes = end.bytes_since(kept_from);
    }

    pub(crate) fn note_lag(&self, oldest_micros: Option<i64>) {
        let now = (self.0.clock)().as_millis();
        let lag_ms = oldest_micros.map_or(0, |oldest| now - oldest / 1_000);
        self.0.state.lock().lag = Duration::from_millis(u64::try_from(lag_ms).unwrap_or_default());
    }

    pub(crate) fn note_copies(&self, mut copies: Vec<TableCopy>) {
        copies.truncate(TABLES_MAX);
        let mut state = self.0.state.lock();
        // Those that are complete by now.
        state
            .copies
            .iter()
            .for_each(|copy| self.0.show_copy(&copy.table, 0, 0));
        for copy in &copies {
            self.0
                .show_copy(&copy.table, copy.rows, copy.rows_estimated);
        }
        state.copies = copies;
    }

    pub(crate) fn count(&self, new: ChangeCounts) {
        let connector = &self.0.name;
        for (kind, count) in [
            ("insert", new.inserts),
            ("update", new.updates),
            ("delete", new.deletes),
            ("truncate", new.truncates),
            ("read", new.copied_rows),
        ] {
            if count > 0 {
                counter!(CHANGES, "connector" => connector.clone(), "kind" => kind)
                    .increment(count);
            }
        }
        if new.dead_lettered > 0 {
            counter!(DEAD_LETTERS, "connector" => connector.clone()).increment(new.dead_lettered);
        }
        let counts = &mut self.0.state.lock().counts;
        counts.inserts += new.inserts;
        counts.updates += new.updates;
        counts.deletes += new.deletes;
        counts.truncates += new.truncates;
        counts.copied_rows += new.copied_rows;
        counts.dead_lettered += new.dead_lettered;
        counts.transactions += new.transactions;
    }

    fn publish(&self) {
        let mut state = self.0.state.lock();
        let now = (self.0.clock)();
        let is_running = matches!(
            state.phase,
            ConnectorPhase::Copying | ConnectorPhase::Streaming
        );
        if !is_running && !self.is_finished() {
            // It is unknown what the database has committed since, so the lag is the most that it can be.
            let elapsed_ms = now.as_millis() - state.reported_at.as_millis();
            state.lag += Duration::from_millis(elapsed_ms.max(0).unsigned_abs());
        }
        state.reported_at = now;
        let label = self.0.name.clone();
        gauge!(LAG_BYTES, "connector" => label.clone()).set(state.lag_bytes as f64);
        gauge!(LAG_SECONDS, "connector" => label.clone()).set(state.lag.as_secs_f64());
        gauge!(RETAINED, "connector" => label.clone()).set(state.retained_bytes as f64);
        gauge!(RUNNING, "connector" => label.clone()).set(u8::from(is_running));
        let mut message = write_connector_state(&state);
        message.finished = self.is_finished();
        message.progress_bytes = self.0.progress_bytes.load(Ordering::Relaxed);
        self.0.verifications.note_phase(state.phase, &state.detail);
        (message.verification, message.differing_keys) = self.0.verifications.last();
        gauge!(FINISHED, "connector" => label).set(u8::from(message.finished));
        self.0.ownership.report(message.to_bytes());
    }

    pub(crate) fn note_progress_bytes(&self, bytes: u64) {
        self.0.progress_bytes.store(bytes, Ordering::Relaxed);
    }
}
