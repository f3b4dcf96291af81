//! Decides whether a connector may continue from an existing replication slot. It changes nothing.

use std::time::Duration;

use flotilla_cdc_config::{ConnectorSettings, HashedNames};
use flotilla_client::admin::{ConnectorOffset, ConnectorPhase, ConnectorState};
use flotilla_client::{Client, ErrorCode};
use flotilla_postgres::{Lsn, PostgresError, Session, quote_literal};
use flotilla_types::WorkName;
use flotilla_worker::Journal;
use tokio::time::{Instant, sleep};

use super::journal_place;
use crate::error::CaptureError;
use crate::progress::Progress;
use crate::setup::{self, Slot};

/// Time for the server to notice that the previous reader has gone.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const RELEASE_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct SlotCheck<'a> {
    /// With the identity of the node.
    pub(crate) client: &'a Client,
    pub(crate) session: &'a Session,
    pub(crate) settings: &'a ConnectorSettings,
    pub(crate) connector: &'a WorkName,
    /// The connector has no slot yet, so another program has written its topics.
    pub(crate) is_first_slot: bool,
}

impl SlotCheck<'_> {
    /// Fails with the way out if the slot may be needed by somebody else, or does not have all changes after the offset.
    pub(crate) async fn run(&self, offset: Option<&ConnectorOffset>) -> Result<(), CaptureError> {
        let (name, prefix) = (&self.settings.slot, &self.settings.topics.prefix);
        if let Some(server) = offset.and_then(|offset| offset.server.as_ref())
            && server != prefix
        {
            return refuse(format!(
                "the offset belongs to the connector with topic.prefix {server}, and this one has {prefix}: use its own \
                 offset, or set topic.prefix"
            ));
        }
        let system = setup::check_server(self.session).await?;
        let Some(slot) = idle_slot(self.session, name).await? else {
            return refuse(format!(
                "there is no replication slot {name} to continue from: set slot.name to the slot that has the changes. To \
                 start with a new slot, reset the offsets and remove slot.adopt"
            ));
        };
        let taken = slots_of_others(self.client, self.connector, &system, &[name]).await?;
        if !taken.is_empty() {
            return refuse(format!(
                "replication slot {name} belongs to another connector of this cluster, or to a deleted one that has kept \
                 it: set slot.name to another name"
            ));
        }
        self.check_slot(&slot)?;
        self.check_publication().await?;
        self.check_topic_names().await?;
        if self.is_first_slot && !self.settings.lifecycle.has_connect_keys {
            return refuse(
                "the connector was created before all nodes were upgraded, so its keys can have other partitions than those \
                 of Debezium: delete it, and create it again"
                    .to_owned(),
            );
        }
        match offset {
            Some(offset) => self.check_position(&slot, Lsn::new(offset.lsn)).await,
            None => Ok(()),
        }
    }

    fn check_slot(&self, slot: &Slot) -> Result<(), CaptureError> {
        let (name, database) = (&self.settings.slot, &self.settings.database.name);
        refuse(if slot.database != *database {
            format!(
                "replication slot {name} does not have the changes of database {database}: correct slot.name or \
                 database.dbname"
            )
        } else if slot.is_active {
            format!(
                "another program reads replication slot {name}: stop it first. In Kafka Connect, send PUT \
                 /connectors/NAME/stop, because a paused connector keeps its connection"
            )
        } else if slot.wal_status == "lost" {
            format!(
                "the database has removed the log that replication slot {name} needs: reset the offsets, and start with a \
                 new slot and a copy of all tables"
            )
        } else if slot.plugin != "pgoutput" {
            format!(
                "replication slot {name} has the plug-in {}: if the publication is older than the offset, run SELECT \
                 pg_copy_logical_replication_slot('{name}', 'NEW', false, 'pgoutput') and set slot.name to NEW",
                slot.plugin
            )
        } else {
            return Ok(());
        })
    }

    async fn check_publication(&self) -> Result<(), CaptureError> {
        let name = &self.settings.publication;
        let query = format!(
            "SELECT 1 FROM pg_publication WHERE pubname = {}",
            quote_literal(name)
        );
        if self.session.row(&query).await?.is_some() {
            return Ok(());
        }
        refuse(format!(
            "there is no publication {name}, and a new one would lack the changes that wait in the slot: set \
             publication.name to the one that was used with the slot"
        ))
    }

    /// By default, a new connector gives some tables other topics than Debezium does.
    async fn check_topic_names(&self) -> Result<(), CaptureError> {
        let settings = self.settings;
        if !self.is_first_slot || settings.topics.hashed != HashedNames::NonAscii {
            return Ok(());
        }
        let query = "SELECT schemaname, tablename FROM pg_catalog.pg_tables WHERE schemaname || tablename ~ '[^ -~]'";
        for table in self.session.rows(query).await? {
            let (schema, name) = (table.text(0), table.text(1));
            if settings.selection.selects_table(schema, name) {
                return refuse(format!(
                    "table {schema}.{name} would get another topic than it has with Debezium: set \
                     topic.name.adjustment.mode to `underscore` to keep the topic, or to `hash` for a new one"
                ));
            }
        }
        Ok(())
    }

    async fn check_position(&self, slot: &Slot, offset: Lsn) -> Result<(), CaptureError> {
        let (name, confirmed) = (&self.settings.slot, slot.confirmed);
        if offset < confirmed {
            return refuse(format!(
                "the offset {offset} is before the position of replication slot {name}, {confirmed}, and the database does \
                 not send the changes in between again. Read the offset again after its connector has stopped. If that \
                 connector has moved the slot while its tables were idle, or if the changes are not needed, set the offset \
                 {{\"lsn\": {}}}",
                confirmed.get()
            ));
        }
        let query = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END";
        let row = self.session.row(query).await?.unwrap_or_default();
        let end: Lsn = row.number(0).unwrap_or_default();
        if offset > end {
            return refuse(format!(
                "the offset {offset} is after the end of the database's log, {end}: use an offset of this database"
            ));
        }
        Ok(())
    }
}

/// Those of the slots that belong to other connectors of the cluster, including deleted ones. Only the progress of a connector says
/// which slot it has, and in which database cluster.
pub(crate) async fn slots_of_others<'a>(
    client: &Client,
    connector: &WorkName,
    system: &str,
    slots: &[&'a str],
) -> Result<Vec<&'a str>, CaptureError> {
    let reads_another = |state: &ConnectorState| {
        let phases = [ConnectorPhase::Copying, ConnectorPhase::Streaming];
        phases.contains(&state.phase) && !slots.contains(&state.slot.as_str())
    };
    let mut found = Vec::new();
    if slots.is_empty() {
        return Ok(found);
    }
    for (other, _) in client.admin().list_connector_details(true).await? {
        if other.name == *connector || other.state.as_ref().is_some_and(reads_another) {
            continue;
        }
        let slot = match Journal::<Progress>::peek(client, &journal_place(&other)).await {
            // It has been deleted meanwhile.
            Err(error) if error.code() == ErrorCode::UnknownTopic => continue,
            progress => progress?.own_slot(),
        };
        let has_name = |name: &&str| match slot.name.as_str() {
            "" => (other.state.as_ref()).is_none_or(|state| state.slot == *name),
            own => own == *name,
        };
        if slot.is_own && setup::is_same_system(system, &slot.system) {
            found.extend(slots.iter().copied().filter(has_name));
        }
    }
    Ok(found)
}

/// The slot, after a reader that is just leaving has confirmed its last position.
pub(super) async fn idle_slot(
    session: &Session,
    name: &str,
) -> Result<Option<Slot>, PostgresError> {
    let gives_up_at = Instant::now() + RELEASE_TIMEOUT;
    loop {
        let slot = setup::find_slot(session, name).await?;
        if slot.as_ref().is_none_or(|slot| !slot.is_active) || Instant::now() >= gives_up_at {
            return Ok(slot);
        }
        sleep(RELEASE_POLL_INTERVAL).await;
    }
}

fn refuse(reason: String) -> Result<(), CaptureError> {
    Err(CaptureError::Permanent(reason))
}
