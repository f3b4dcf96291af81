//! The periodic work of a capture: reports, heartbeats, new tables, requests and limits.

use std::time::Duration;

use flotilla_client::admin::{ConnectorDescription, ConnectorRequest, WorkOwner};
use flotilla_client::internal::owner_rights;
use flotilla_postgres::VisibleTransactions;
use tokio::time::Instant;

use super::changes::heartbeat;
use super::confirmation::ArchiveGate;
use super::new_tables::full_copy_event;
use super::proof::TableCheck;
use super::status::Observed;
use super::timer::Timer;
use super::{Capture, DRAIN_TIMEOUT};
use crate::access::OwnedConnector;
use crate::copy::emit_message;
use crate::error::CaptureError;
use crate::{deleted_topics, setup};

/// Interval between checks of the slot.
const SLOT_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between checks of the publication and the tables.
const TABLES_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Timers {
    slot: Timer,
    tables: Timer,
    heartbeat: Timer,
}

impl Timers {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self {
            slot: Timer::at(now),
            tables: Timer::at(now + TABLES_INTERVAL),
            heartbeat: Timer::at(now),
        }
    }
}

impl Capture {
    pub(super) async fn on_tick(&mut self) -> Result<(), CaptureError> {
        self.log_proof.note_checkpoint(&mut self.progress);
        self.confirm_saved();
        self.stream.send_status().await?;
        Box::pin(self.columns.on_tick(&self.session, &mut self.progress)).await?;
        let now = Instant::now();
        self.topic_watch.on_tick(now, self.progress.current())?;
        if self.timers.slot.fire(now, SLOT_INTERVAL) {
            self.check_slot().await?;
        }
        if self.timers.tables.fire(now, TABLES_INTERVAL)
            || self.table_proof.is_due(self.progress.current())
            || self
                .verifier
                .waits_for_survey(self.table_proof.checked(), self.progress.current())
        {
            self.check_tables().await?;
        }
        if let Some(interval) = self.settings.heartbeat
            && self.timers.heartbeat.fire(now, interval)
        {
            // The stream reaches this message even if nothing else changes in this database.
            emit_message(&self.session, &heartbeat(&self.connector)).await?;
            self.write_heartbeat_without_message().await?;
        }
        // A row that the stream has passed has no event if its table had left the publication.
        let confirmed = self.stream.confirmed().min(self.table_proof.checked());
        let progress = self.progress.current();
        self.cleaner
            .on_tick(now, &self.session, progress, confirmed)
            .await?;
        self.router.check_tables(&self.session, progress).await?;
        let (settings, progress) = (&self.settings, &mut self.progress);
        Box::pin(self.controls.on_tick(&self.session, settings, progress)).await?;
        self.handle_requests().await?;
        self.publish_status();
        Ok(())
    }

    /// Whether a request is about to start copies again, so that reading a chunk would be in vain.
    pub(super) fn has_copy_request(&self) -> bool {
        let last_request = self.progress.current().last_request;
        let mut new = self.connector.requests.range(last_request + 1..);
        new.any(|(_, request)| matches!(request, ConnectorRequest::CopyAgain { .. }))
    }

    /// A request to copy has to end the gaps that exist by then. So it waits until they are known.
    async fn handle_requests(&mut self) -> Result<(), CaptureError> {
        if self.has_copy_request() {
            if !self.log_proof.is_proven() {
                return Ok(());
            }
            self.check_tables().await?;
        }
        self.requests.handle(&self.connector, &mut self.progress);
        for number in self
            .table_proof
            .handled_acceptances(self.progress.current())
        {
            self.requests.finish(&self.connector, number);
        }
        Ok(())
    }

    /// Returns whether the capture has to start again.
    pub(super) async fn on_configured(&mut self) -> Result<bool, CaptureError> {
        let new = self.config.borrow_and_update().clone();
        let restarts = needs_restart(&self.connector, &self.owner, &new);
        let has_other_rules =
            owner_rights(&new.owner).access_version != owner_rights(&self.owner).access_version;
        self.table_proof.set_acceptances(&new.details.accepted_gaps);
        (self.connector, self.owner) = (new.work, new.owner);
        if !restarts {
            if has_other_rules {
                self.writer.check_topics().await?;
            }
            self.handle_requests().await?;
            return Ok(false);
        }
        if self.connector.is_paused {
            // If the slot is lost during the pause, the copy of an outbox leaves out the rows up to this survey.
            if self.settings.outbox.is_some() {
                let _ = tokio::time::timeout(DRAIN_TIMEOUT, self.check_tables()).await;
            }
            self.drain().await;
        }
        self.progress.save_all().await?;
        Ok(true)
    }

    /// Returns whether the stream has to start again now, so that it has the new tables.
    pub(super) async fn renew(&mut self) -> Result<bool, CaptureError> {
        let confirmed = self.stream.confirmed();
        let Some(renewal) = self
            .copier
            .renewal()
            .filter(|renewal| confirmed >= renewal.position())
        else {
            return Ok(false);
        };
        // The new stream begins there, and must not read the transactions from before the publication again.
        let slot = setup::find_slot(&self.session, &self.settings.slot).await?;
        if slot.is_none_or(|slot| slot.confirmed < renewal.position()) {
            return Ok(false);
        }
        let tables = renewal.settled_tables(self.progress.current());
        tracing::info!(connector = %self.connector.name, tables = tables.join(", "), "the stream starts again, so that it has the new tables");
        // It is unknown which of the later rows the server has left out, so all are copied.
        self.progress
            .apply(full_copy_event(&self.settings, tables, 0));
        self.progress.save_all().await?;
        self.drain().await;
        Ok(true)
    }

    async fn check_slot(&mut self) -> Result<(), CaptureError> {
        let end = self.session.log_end().await?;
        let snapshot = self.session.value("SELECT pg_current_snapshot()").await?;
        if let Some(visible) = snapshot.as_deref().and_then(VisibleTransactions::parse) {
            self.stream.forget_visible(&visible);
        }
        let Some(slot) = setup::find_slot(&self.session, &self.settings.slot).await? else {
            return Err(CaptureError::Transient(format!(
                "replication slot {} was dropped",
                self.settings.slot
            )));
        };
        let confirmed = self.stream.confirmed().max(slot.confirmed);
        self.status
            .check_log(&self.settings, confirmed, end, slot.kept_from)
    }

    /// Captures and copies tables that were created or published since the last check. Fails if a gap stops the connector.
    async fn check_tables(&mut self) -> Result<(), CaptureError> {
        let check = TableCheck {
            session: &self.session,
            connector: &self.connector,
            delivered: self.copier.delivered(),
            stream: Some(&mut self.log_proof),
        };
        self.table_proof.check(check, &mut self.progress).await?;
        self.copier.watch_new_outboxes(self.progress.current());
        Ok(())
    }

    fn publish_status(&mut self) {
        let progress_bytes = self.progress.measure();
        let progress = self.progress.current();
        let name = self.connector.name.as_str();
        let observed = Observed {
            oldest_micros: self.writer.oldest_step_micros(),
            copies: self.copier.copies(progress),
            progress_bytes,
            failure: self.progress.failure().or_else(|| self.writer.failure()),
            tables_warning: self.table_proof.warning(),
            gaps_warning: self.verifier.show_gaps(progress),
            is_proven: self.log_proof.is_proven(),
            row_warnings: (self
                .copier
                .warnings()
                .cloned()
                .chain(self.writer.warnings()))
            .collect(),
            server_warning: self.server.warning(),
            archive_warning: self.archive_gate.as_ref().and_then(ArchiveGate::warning),
            early_table: self.copier.early_table(progress),
            values: self.router.warning(),
            losses: self.router.losses().clone(),
            topic_warnings: [
                self.topic_watch.warning(name, &self.settings, progress),
                deleted_topics::warning(name, progress),
            ],
            shown_keys: self.columns.warning(),
            controls: self.controls.warning(&self.settings, progress),
            unknown_table: self.requests.unknown_table(),
        };
        self.status.publish(&self.settings, observed);
    }
}

/// Whether a capture with the earlier configuration and owner has to start again.
pub(crate) fn needs_restart(
    earlier: &ConnectorDescription,
    owner: &WorkOwner,
    new: &OwnedConnector,
) -> bool {
    let rights = owner_rights(owner);
    let new_rights = owner_rights(&new.owner);
    new.work.properties != earlier.properties
        || asks_for_restart(&new.work)
        || new.owner.refusal.is_some()
        || new_rights.principal != rights.principal
        || new_rights.is_restricted != rights.is_restricted
}

/// Whether the connector is paused, or has a request to start again.
pub(crate) fn asks_for_restart(connector: &ConnectorDescription) -> bool {
    let mut requests = connector.requests.values();
    connector.is_paused || requests.any(|request| *request == ConnectorRequest::Restart)
}
