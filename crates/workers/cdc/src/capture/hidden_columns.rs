//! Stops the capture before an event shows a column that a rule has hidden under another name. See [`hidden`].

use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::Session;
use flotilla_postgres::pgoutput::Relation;
use tokio::time::{Instant, sleep};

use super::progress_log::ProgressLog;
use super::timer::Timer;
use crate::error::CaptureError;
use crate::hidden::{self, HiddenColumns};
use crate::progress::{Event, Progress};

const INTERVAL: Duration = Duration::from_secs(5);
/// The stream has a transaction before queries see it. A name that the catalog lacks for longer counts as an earlier one.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct ColumnGuard {
    settings: Arc<ConnectorSettings>,
    hidden: HiddenColumns,
    timer: Timer,
    warning: Option<String>,
}

impl ColumnGuard {
    pub(super) fn new(settings: Arc<ConnectorSettings>, progress: &Progress) -> Self {
        Self {
            hidden: progress.hidden.still_hidden(&settings, &progress.system),
            settings,
            timer: Timer::at(Instant::now()),
            warning: None,
        }
    }

    /// About keys that show hidden columns.
    pub(super) fn warning(&self) -> Option<String> {
        self.warning.clone()
    }

    /// Notes the columns that the rules match now, if that is due.
    pub(super) async fn on_tick(
        &mut self,
        session: &Session,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        if !self.timer.fire(Instant::now(), INTERVAL) {
            return Ok(());
        }
        let mut columns = hidden::all_columns(session, &self.settings).await?;
        self.hidden.check(&self.settings, &columns)?;
        // The names of partitions do not count if their events have the name of their table.
        columns.retain(|column| progress.current().knows(&column.table_name()));
        for column in &columns {
            self.hidden.learn(&self.settings, column);
        }
        self.warning = hidden::key_warning(&self.settings, &columns);
        let saved = &progress.current().hidden;
        if *saved != self.hidden && !(saved.is_empty() && self.hidden.is_empty()) {
            progress.apply(Event::Hidden(self.hidden.clone()));
        }
        Ok(())
    }

    /// Must be called after a query has read rows, and before they are written.
    pub(super) async fn on_rows(&self, session: &Session) -> Result<(), CaptureError> {
        let columns = hidden::columns_of(session, &self.hidden.tables()).await?;
        self.hidden.check(&self.settings, &columns)
    }

    /// The stream has described a table, whose changes follow.
    pub(super) async fn on_relation(
        &self,
        session: &Session,
        relation: &Relation,
    ) -> Result<(), CaptureError> {
        if !self.hidden.has_table(relation.id.0) {
            return Ok(());
        }
        let deadline = Instant::now() + VISIBILITY_TIMEOUT;
        loop {
            let columns = hidden::columns_of(session, &[relation.id.0]).await?;
            let is_known = |name: &String| columns.iter().any(|one| one.name == *name);
            if columns.is_empty()
                || relation.columns.iter().all(|one| is_known(&one.name))
                || Instant::now() >= deadline
            {
                return self.hidden.check_stream(&self.settings, &columns, relation);
            }
            sleep(VISIBILITY_TIMEOUT / 20).await;
        }
    }
}
