//! Handles the requests of operators to copy tables again.

use std::sync::Arc;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::Client;
use flotilla_client::admin::{ConnectorDescription, ConnectorRequest};
use flotilla_worker::Tasks;

use super::new_tables::full_copy_event;
use super::progress_log::ProgressLog;
use crate::continuity::is_named;
use crate::progress::Progress;

pub(super) struct Requests {
    client: Client,
    settings: Arc<ConnectorSettings>,
    /// The call that marks a request as finished.
    finishing: Tasks<()>,
    /// The number of the event of the latest request. A busy capture always has later events that are not saved.
    recorded: u64,
    unknown_table: Option<String>,
}

impl Requests {
    pub(super) fn new(client: Client, settings: Arc<ConnectorSettings>) -> Self {
        Self {
            client,
            settings,
            finishing: Tasks::new(),
            recorded: 0,
            unknown_table: None,
        }
    }

    /// Records new requests in the progress, and marks them as finished when that is saved.
    pub(super) fn handle(&mut self, connector: &ConnectorDescription, progress: &mut ProgressLog) {
        for (&number, request) in &connector.requests {
            let is_known = number <= progress.current().last_request;
            if !is_known && let ConnectorRequest::CopyAgain { tables } = request {
                let tables = if tables.is_empty() {
                    self.tables_of_rows(progress.current())
                } else {
                    self.full_names(tables, connector, progress.current())
                };
                self.recorded = progress.apply(full_copy_event(&self.settings, tables, number));
            }
            if is_known && progress.saved() >= self.recorded {
                self.finish(connector, number);
            }
        }
    }

    /// Removes a request from the list, unless another one is being removed.
    pub(super) fn finish(&mut self, connector: &ConnectorDescription, number: u64) {
        if self.finishing.is_empty() {
            let (admin, name) = (self.client.admin(), connector.name.clone());
            self.finishing.spawn(async move {
                if let Err(error) = admin.finish_connector_request(&name, number).await {
                    tracing::debug!(%error, "a request stays listed for a moment");
                }
            });
        }
    }

    /// Waits for the call that marks a request as finished. Returns `None` at once if there is none. Cancel safe.
    pub(super) async fn next_finished(&mut self) -> Option<()> {
        self.finishing.join_next().await
    }

    /// A table of a request that is not captured.
    pub(super) fn unknown_table(&self) -> Option<&str> {
        self.unknown_table.as_deref()
    }

    /// All captured tables except outboxes, whose events would be repeated.
    fn tables_of_rows(&self, progress: &Progress) -> Vec<String> {
        let tables = progress.tables();
        let rows = tables.filter(|table| !self.settings.is_outbox(table));
        rows.cloned().collect()
    }

    /// The captured tables with these names, which may lack the schema.
    fn full_names(
        &mut self,
        names: &[String],
        connector: &ConnectorDescription,
        progress: &Progress,
    ) -> Vec<String> {
        let known: Vec<_> = progress.tables().collect();
        let mut found = Vec::new();
        for name in names {
            let mut tables = known.iter().filter(|table| is_named(table, name));
            match (tables.next(), tables.next()) {
                (Some(table), None) => found.push((*table).clone()),
                _ => {
                    tracing::warn!(connector = %connector.name, table = name, "there is no captured table with this name, or more than one");
                    self.unknown_table = Some(name.clone());
                }
            }
        }
        found
    }
}
