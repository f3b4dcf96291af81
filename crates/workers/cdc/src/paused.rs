//! Watches the log that a database keeps for a paused connector.

use std::convert::Infallible;
use std::time::Duration;

use flotilla_client::admin::{ConnectorDescription, ConnectorPhase};
use flotilla_postgres::Lsn;

use crate::context::Context;
use crate::error::CaptureError;
use crate::report::Report;
use crate::{resolve, setup};

const INTERVAL: Duration = Duration::from_secs(30);

/// Returns only if the slot has to be dropped.
pub(crate) async fn watch_log(
    connector: &ConnectorDescription,
    context: &Context,
    report: &Report,
) -> CaptureError {
    match check_periodically(connector, context, report).await {
        Ok(never) => match never {},
        Err(error) => error,
    }
}

async fn check_periodically(
    connector: &ConnectorDescription,
    context: &Context,
    report: &Report,
) -> Result<Infallible, CaptureError> {
    report.set_phase(ConnectorPhase::Paused, "");
    loop {
        let warning = match check(connector, context, report).await {
            Err(error @ CaptureError::DropSlot) => return Err(error),
            Err(error) => {
                format!("it is unknown how much of its log the database keeps: {error}")
            }
            Ok(warning) => warning.unwrap_or_default(),
        };
        report.set_phase(ConnectorPhase::Paused, &warning);
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Returns a warning if the database keeps too much of its log.
async fn check(
    connector: &ConnectorDescription,
    context: &Context,
    report: &Report,
) -> Result<Option<String>, CaptureError> {
    let own = report.slot();
    if !own.exists {
        return Ok(None);
    }
    let (session, settings) = resolve::connect(connector, context, &own).await?;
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
