//! Collects the counts and warnings of a capture, and publishes them with its phase.

use flotilla_cdc_config::{ConnectorSettings, CopyMode};
use flotilla_client::admin::{ChangeCounts, ConnectorPhase, TableCopy};
use flotilla_postgres::Lsn;

use crate::error::CaptureError;
use crate::events::Losses;
use crate::report::Report;
use crate::setup;

pub(super) struct Status {
    report: Report,
    /// Counts since the last call of [`Self::publish`].
    counts: ChangeCounts,
    /// The retained log is above its limit.
    log_warning: Option<String>,
}

/// The state of the other parts of the capture.
pub(super) struct Observed<'a> {
    /// The commit time of the oldest change that is not stored.
    pub(super) oldest_micros: Option<i64>,
    /// The tables that are not copied completely.
    pub(super) copies: Vec<TableCopy>,
    pub(super) progress_bytes: u64,
    /// Why records or the progress cannot be written.
    pub(super) failure: Option<&'a str>,
    /// Selected tables that are not captured, and other warnings about tables. Empty if there are none.
    pub(super) tables_warning: String,
    /// The tables whose topics may lack changes.
    pub(super) gaps_warning: Option<String>,
    /// The stream has repeated the latest records that the connector had read.
    pub(super) is_proven: bool,
    /// Of copies and dead letters.
    pub(super) row_warnings: Vec<String>,
    /// Warnings about standbys and the encoding. Empty if there are none.
    pub(super) server_warning: String,
    /// Why positions are not confirmed.
    pub(super) archive_warning: Option<String>,
    /// A table whose copy has to wait.
    pub(super) early_table: Option<&'a str>,
    /// What events lack. Empty if they lack nothing.
    pub(super) values: String,
    pub(super) losses: Losses,
    /// About deleted topics whose tables are not marked.
    pub(super) topic_warnings: [Option<String>; 2],
    /// Hidden columns that keys show.
    pub(super) shown_keys: Option<String>,
    /// About signals, replica identities and topics. Empty if there is nothing to say.
    pub(super) controls: String,
    /// A table of a request that is not captured.
    pub(super) unknown_table: Option<&'a str>,
}

impl Status {
    pub(super) fn new(report: Report) -> Self {
        Self {
            report,
            counts: ChangeCounts::default(),
            log_warning: None,
        }
    }

    pub(super) fn counts(&mut self) -> &mut ChangeCounts {
        &mut self.counts
    }

    pub(super) fn had_no_publication(&self) -> bool {
        self.report.had_no_publication()
    }

    /// `end` is the end of the database's log, which is kept from `kept_from` on. Fails if the slot has to be dropped.
    pub(super) fn check_log(
        &mut self,
        settings: &ConnectorSettings,
        confirmed: Lsn,
        end: Lsn,
        kept_from: Lsn,
    ) -> Result<(), CaptureError> {
        self.report.note_log(confirmed, end, kept_from);
        let retained = end.bytes_since(kept_from);
        self.log_warning = setup::check_retained(retained, &settings.retained_log)?;
        Ok(())
    }

    pub(super) fn publish(&mut self, settings: &ConnectorSettings, observed: Observed<'_>) {
        let warning = self.warning(&observed);
        let is_copying = !observed.copies.is_empty();
        self.report.count(std::mem::take(&mut self.counts));
        self.report.note_lag(observed.oldest_micros);
        self.report.note_copies(observed.copies);
        self.report.note_losses(observed.losses);
        self.report.note_progress_bytes(observed.progress_bytes);
        let (phase, detail) = match observed.failure {
            Some(failure) => (ConnectorPhase::Failing, failure),
            None if !observed.is_proven => (
                ConnectorPhase::Starting,
                "checking that the log of the database has the changes that were captured last",
            ),
            None if is_copying => (ConnectorPhase::Copying, warning.as_str()),
            None if settings.copy == CopyMode::InitialOnly => {
                let done = "all rows are copied, and snapshot.mode is initial_only";
                let separator = if warning.is_empty() { "" } else { "; " };
                let detail = format!("{done}{separator}{warning}");
                return self.report.set_finished(&detail);
            }
            None => (ConnectorPhase::Streaming, warning.as_str()),
        };
        self.report.set_phase(phase, detail);
    }

    fn warning(&self, observed: &Observed<'_>) -> String {
        let early = observed
            .early_table
            .map(|table| format!("the copy of {table} waits until older transactions have ended"));
        let unknown = observed.unknown_table.map(|table| {
            format!("{table} was not copied again: name a captured table with its schema, as in public.orders")
        });
        let left_out = Some(observed.tables_warning.clone());
        let warnings = [
            observed.gaps_warning.clone(),
            early,
            self.log_warning.clone(),
            observed.archive_warning.clone(),
            left_out,
            unknown,
        ];
        let warnings = observed
            .topic_warnings
            .clone()
            .into_iter()
            .chain(warnings)
            .flatten();
        let warnings = warnings.chain([observed.values.clone(), observed.controls.clone()]);
        let warnings = warnings.chain(observed.shown_keys.clone());
        let warnings = warnings.chain([observed.server_warning.clone()]);
        let warnings = warnings.chain(self.report.verifications().warning());
        let warnings = warnings.chain(observed.row_warnings.iter().cloned());
        let warnings = warnings.filter(|warning| !warning.is_empty());
        warnings.collect::<Vec<_>>().join("; ")
    }
}
