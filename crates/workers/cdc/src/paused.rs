//! Watches the log that a database keeps for a paused connector.

use std::convert::Infallible;
use std::time::Duration;

use flotilla_client::admin::{ConnectorDescription, ConnectorPhase};
use flotilla_postgres::Lsn;

use crate::capture::Tools;
use crate::error::Problem;
use crate::report::Report;
use crate::{resolve, setup};

const INTERVAL: Duration = Duration::from_secs(30);

/// Returns only if the slot has to be dropped.
pub(crate) async fn watch_log(
    connector: &ConnectorDescription,
    tools: &Tools,
    report: &Report,
) -> Problem {
    match look_at_intervals(connector, tools, report).await {
        Ok(never) => match never {},
        Err(problem) => problem,
    }
}

async fn look_at_intervals(
    connector: &ConnectorDescription,
    tools: &Tools,
    report: &Report,
) -> Result<Infallible, Problem> {
    report.set_phase(ConnectorPhase::Paused, "");
    loop {
        let warning = match look(connector, tools, report).await {
            Err(problem @ Problem::DropSlot) => return Err(problem),
            Err(problem) => {
                format!("it is unknown how much of its log the database keeps: {problem}")
            }
            Ok(warning) => warning.unwrap_or_default(),
        };
        report.set_phase(ConnectorPhase::Paused, &warning);
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Returns a warning if the database keeps too much of its log.
async fn look(
    connector: &ConnectorDescription,
    tools: &Tools,
    report: &Report,
) -> Result<Option<String>, Problem> {
    let own = report.slot();
    if !own.exists {
        return Ok(None);
    }
    let (session, settings) = resolve::connect(connector, tools, &own).await?;
    if !setup::is_here(&session, &own).await? {
        return Ok(None);
    }
    let end: Option<Lsn> = session
        .value("SELECT pg_current_wal_lsn()")
        .await?
        .and_then(|end| end.parse().ok());
    let found = setup::find_slot(&session, resolve::own_name(&settings, &own)).await?;
    let (Some(end), Some(slot)) = (end, found) else {
        return Ok(None);
    };
    if slot.wal_status == "lost" {
        let advice = format!(
            "`flotilla connector resnapshot {}` copies all tables again",
            connector.name
        );
        let lost = "the database has removed the log that the connector needs, because of max_slot_wal_keep_size";
        return Ok(Some(format!("{lost}: {advice}")));
    }
    report.note_log(slot.confirmed, end, slot.kept_from);
    setup::check_retained(end.bytes_since(slot.kept_from), &settings.retained_log)
}
