//! What a capture does from time to time: reports, heartbeats, new tables, requests and limits.

use std::time::Duration;

use flotilla_cdc_config::CopyMode;
use flotilla_client::admin::{ConnectorDescription, ConnectorPhase, ConnectorRequest};
use flotilla_postgres::VisibleTransactions;
use tokio::time::Instant;

use super::Capture;
use super::messages::heartbeat;
use super::new_tables::{copy_of_new, outboxes_of};
use crate::copy::emit_message;
use crate::error::Problem;
use crate::progress::Event;
use crate::publication::{self, publish, selected_tables};
use crate::setup;

/// Interval between checks of the slot.
const SLOT_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between checks for new tables.
const TABLES_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between searches for outbox rows that were not deleted.
const OUTBOX_INTERVAL: Duration = Duration::from_secs(60);

/// When these things are due, and what the lanes have said.
pub(super) struct Times {
    slot: Instant,
    tables: Instant,
    heartbeat: Instant,
    /// Why records cannot be written at present.
    pub(super) failure: Option<String>,
    /// The retained log is above its limit.
    warning: Option<String>,
    /// Selected tables that are not captured. Empty if there are none.
    left_out: String,
    /// A table of a request that is not captured.
    unknown_table: Option<String>,
    /// When to look for outbox rows whose events are stored, also those of previous nodes.
    outbox: Instant,
    /// When rows can be deleted again, if one was locked.
    pub(super) deletion: Instant,
}

impl Times {
    pub(super) fn new(left_out: String) -> Self {
        let now = Instant::now();
        Self {
            slot: now,
            tables: now + TABLES_INTERVAL,
            heartbeat: now,
            failure: None,
            warning: None,
            left_out,
            unknown_table: None,
            outbox: now,
            deletion: now,
        }
    }

    /// `early` is a table whose copy has to wait.
    fn warning(&self, early: Option<&str>) -> String {
        let early = early
            .map(|table| format!("the copy of {table} waits until older transactions have ended"));
        let unknown = self.unknown_table.as_ref().map(|table| {
            format!("{table} was not copied again: name a captured table with its schema, as in public.orders")
        });
        let left_out = Some(self.left_out.clone());
        let warnings = [early, self.warning.clone(), left_out, unknown];
        let warnings = warnings.into_iter().flatten();
        let warnings = warnings.filter(|warning| !warning.is_empty());
        warnings.collect::<Vec<_>>().join("; ")
    }
}

impl Capture {
    pub(super) async fn on_tick(&mut self) -> Result<(), Problem> {
        self.replication.send_status().await?;
        let now = Instant::now();
        if now >= self.upkeep.slot {
            self.upkeep.slot = now + SLOT_INTERVAL;
            self.check_slot().await?;
        }
        if now >= self.upkeep.tables {
            self.upkeep.tables = now + TABLES_INTERVAL;
            self.add_tables().await?;
        }
        if let Some(interval) = self.settings.heartbeat
            && now >= self.upkeep.heartbeat
        {
            self.upkeep.heartbeat = now + interval;
            // The stream comes to this message, also if nothing else changes in this database.
            emit_message(&self.session, &heartbeat(&self.connector)).await?;
        }
        if now >= self.upkeep.outbox {
            self.upkeep.outbox = now + OUTBOX_INTERVAL;
            self.find_stored_rows().await?;
        }
        if now >= self.upkeep.deletion {
            self.delete_stored_rows().await?;
        }
        self.take_requests();
        self.publish_state();
        Ok(())
    }

    fn publish_state(&mut self) {
        self.report.count(std::mem::take(&mut self.counts));
        self.report.note_lag(self.steps.oldest_micros());
        self.report.note_copies(self.copies());
        let failure = self
            .journal
            .failure()
            .map(str::to_owned)
            .or_else(|| self.upkeep.failure.clone());
        let early = self.copying.early_table();
        let early = early.filter(|table| self.progress.copy_of(table).is_some());
        let warning = self.upkeep.warning(early);
        let is_copying = !self.progress.copies.is_empty();
        let (phase, detail) = match failure {
            Some(failure) => (ConnectorPhase::Failing, failure),
            None if is_copying => (ConnectorPhase::Copying, warning),
            None if self.settings.copy == CopyMode::InitialOnly => (
                ConnectorPhase::Stopped,
                "all rows are copied, and snapshot.mode is initial_only".to_owned(),
            ),
            None => (ConnectorPhase::Streaming, warning),
        };
        self.report.set_phase(phase, &detail);
    }

    async fn check_slot(&mut self) -> Result<(), Problem> {
        let query = "SELECT pg_current_wal_lsn(), pg_current_snapshot()";
        let row = self.session.row(query).await?.unwrap_or_default();
        let end = row.number(0).unwrap_or_default();
        if let Some(visible) = VisibleTransactions::parse(row.text(1)) {
            self.recent
                .retain(|transaction| !visible.sees(*transaction));
        }
        let Some(slot) = setup::find_slot(&self.session, &self.settings.slot).await? else {
            return Err(Problem::Transient(format!(
                "replication slot {} was dropped",
                self.settings.slot
            )));
        };
        self.report
            .note_log(self.replication.confirmed(), end, slot.kept_from);
        let retained = end.bytes_since(slot.kept_from);
        self.upkeep.warning = setup::check_retained(retained, &self.settings.retained_log)?;
        Ok(())
    }

    /// Captures and copies tables that were created or published since the last check.
    async fn add_tables(&mut self) -> Result<(), Problem> {
        let selected = selected_tables(&self.session, &self.settings).await?;
        let published = publish(&self.session, &self.settings, &selected).await?;
        let new = published.new_tables(&self.progress);
        self.skip_complete(&published);
        self.upkeep.left_out = published.left_out;
        if !new.is_empty() {
            tracing::info!(connector = %self.connector.name, tables = new.join(", "), "new tables are captured");
            let copying = (&*self.settings, &self.copying.delivered);
            let copy = copy_of_new(&self.session, copying, new).await?;
            self.change(copy);
            self.watch_new_outboxes();
        }
        Ok(())
    }

    /// The stream has all rows of tables that were created in a publication for all tables.
    fn skip_complete(&mut self, published: &publication::Published) {
        let tables = published.complete_tables(&self.progress);
        if !tables.is_empty() {
            self.change(Event::Skip { tables });
        }
    }

    /// Returns whether the capture has to start again.
    pub(super) async fn on_configured(&mut self) -> Result<bool, Problem> {
        let new = self.config.borrow_and_update().clone();
        let restarts = needs_restart(&self.connector, &new);
        self.connector = new;
        if !restarts {
            self.take_requests();
            return Ok(false);
        }
        self.save().await?;
        Ok(true)
    }

    /// All captured tables except outboxes, whose events would be repeated.
    fn tables_of_rows(&self) -> Vec<String> {
        let tables = self.progress.tables();
        let rows = tables.filter(|table| !self.settings.is_outbox(table));
        rows.cloned().collect()
    }

    /// The captured tables with these names, which may lack the schema.
    fn full_names(&mut self, names: &[String]) -> Vec<String> {
        let known: Vec<_> = self.progress.tables().collect();
        let mut found = Vec::new();
        for name in names {
            let is_named = |table: &&&String| {
                let short = table.split_once('.').map(|(_, short)| short);
                table.as_str() == name || short == Some(name)
            };
            let mut tables = known.iter().filter(is_named);
            match (tables.next(), tables.next()) {
                (Some(table), None) => found.push((*table).clone()),
                _ => {
                    tracing::warn!(connector = %self.connector.name, table = name, "there is no captured table with this name, or more than one");
                    self.upkeep.unknown_table = Some(name.clone());
                }
            }
        }
        found
    }

    /// Notes new requests in the progress, and reports them as carried out when that is saved.
    fn take_requests(&mut self) {
        for (number, request) in self.connector.requests.clone() {
            let is_known = number <= self.progress.last_request;
            if !is_known && let ConnectorRequest::CopyAgain { tables } = request {
                let tables = if tables.is_empty() {
                    self.tables_of_rows()
                } else {
                    self.full_names(&tables)
                };
                self.change(Event::Copy {
                    outboxes: outboxes_of(&self.settings, &tables),
                    tables,
                    request: number,
                    with_slot: false,
                    published: String::new(),
                });
            }
            if is_known && self.journal.is_saved() && self.requests.is_empty() {
                let (admin, name) = (self.tools.client.admin(), self.connector.name.clone());
                self.requests.spawn(async move {
                    if let Err(error) = admin.finish_connector_request(&name, number).await {
                        tracing::debug!(%error, "a request stays listed for a moment");
                    }
                });
            }
        }
    }
}

/// Whether a capture with the earlier configuration has to start again.
pub(crate) fn needs_restart(earlier: &ConnectorDescription, new: &ConnectorDescription) -> bool {
    let mut requests = new.requests.values();
    new.properties != earlier.properties
        || new.is_paused
        || requests.any(|request| *request == ConnectorRequest::Restart)
}
