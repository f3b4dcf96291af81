//! Watches the log that a database keeps for a connector that does not capture: it is paused, stopped or failing.

use std::convert::Infallible;
use std::time::Duration;

use flotilla_client::TopicName;
use flotilla_client::admin::{ConnectorDescription, ConnectorPhase};
use flotilla_postgres::Session;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::access::{OwnedConnector, TopicAccess};
use crate::capture::asks_for_restart;
use crate::certificates::watch_expiry;
use crate::context::Context;
use crate::error::CaptureError;
use crate::report::Report;
use crate::{resolve, setup};

const INTERVAL: Duration = Duration::from_secs(30);
/// Shorter, because nobody has planned this stop.
const DENIED_INTERVAL: Duration = Duration::from_secs(5);
/// A check delays the next attempt to capture.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns only if the slot has to be dropped.
pub(crate) async fn watch_log(
    connector: &OwnedConnector,
    context: &Context,
    report: &Report,
) -> CaptureError {
    match check_periodically(connector, context, report).await {
        Ok(never) => match never {},
        Err(error) => error,
    }
}

/// Waits until the owner has the rights that the connector needs, and may publish to `topic`, or until the connector is
/// changed. `known` is the connector that was stopped.
pub(crate) async fn wait_for_rights(
    config: &mut watch::Receiver<OwnedConnector>,
    known: &ConnectorDescription,
    topic: Option<TopicName>,
    context: &Context,
    report: &Report,
) -> Result<(), CaptureError> {
    loop {
        let connector = config.borrow_and_update().clone();
        if connector.work.properties != known.properties || asks_for_restart(&connector.work) {
            return Ok(());
        }
        let refusal = match (&connector.owner.refusal, &topic) {
            (Some(refusal), _) => refusal.clone(),
            (None, None) => return Ok(()),
            (None, Some(topic)) => {
                let access = TopicAccess::new(context.client.clone(), &connector.owner);
                let Some(refusal) = access.refusal(topic).await? else {
                    return Ok(());
                };
                refusal
            }
        };
        tokio::select! {
            Ok(()) = config.changed() => {}
            error = watch_denied(&connector, context, report, &refusal) => return Err(error),
        }
    }
}

/// Reports why the connector has stopped or failed, with the state of its log. Fails if the slot has to be dropped.
pub(crate) async fn report_end(
    connector: &OwnedConnector,
    context: &Context,
    report: &Report,
    phase: ConnectorPhase,
    reason: &str,
) -> Result<(), CaptureError> {
    // The same reason as before keeps its warning.
    if !report.shows(phase, reason) {
        report.set_phase(phase, reason);
    }
    match timeout(CHECK_TIMEOUT, check(connector, context, report)).await {
        Ok(Err(error @ CaptureError::DropSlot)) => return Err(error),
        Ok(Ok(Some(warning))) => {
            report.set_phase(phase, &format!("{reason}; {warning}"));
        }
        Ok(Ok(_)) => report.set_phase(phase, reason),
        // The reason usually is that the database cannot be reached.
        failed => tracing::debug!(
            ?failed,
            "it is unknown how much of its log the database keeps"
        ),
    }
    Ok(())
}

/// Reports why the connector is stopped. Returns only if the slot has to be dropped.
async fn watch_denied(
    connector: &OwnedConnector,
    context: &Context,
    report: &Report,
    refusal: &str,
) -> CaptureError {
    report.set_denied(refusal);
    loop {
        match check(connector, context, report).await {
            Err(error @ CaptureError::DropSlot) => return error,
            Err(error) => report.set_denied(&format!(
                "{refusal}; it is unknown how much of its log the database keeps: {error}"
            )),
            Ok(Some(warning)) => report.set_denied(&format!("{refusal}; {warning}")),
            Ok(None) => report.set_denied(refusal),
        }
        tokio::time::sleep(DENIED_INTERVAL).await;
    }
}

async fn check_periodically(
    connector: &OwnedConnector,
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

/// Returns a warning if the slot is lost, or if the database keeps too much of its log.
async fn check(
    connector: &OwnedConnector,
    context: &Context,
    report: &Report,
) -> Result<Option<String>, CaptureError> {
    let own = report.slot();
    if !own.exists {
        return Ok(None);
    }
    let (settings, source) = resolve::resolve(connector, context, &own).await?;
    report.set_names(resolve::own_name(&settings, &own), &settings.publication);
    watch_expiry(&connector.work.name, &source.tls, report).await;
    let session = Session::connect(&source).await?;
    if !setup::is_here(&session, &own).await? {
        return Ok(Some(
            "it reaches another database than that of its slot".to_owned(),
        ));
    }
    let end = session.log_end().await?;
    let found = setup::find_slot(&session, resolve::own_name(&settings, &own)).await?;
    let advice = format!(
        "`flotilla connector resnapshot {}` copies all tables again",
        connector.work.name
    );
    let Some(slot) = found else {
        return Ok(Some(format!("its replication slot is missing: {advice}")));
    };
    if let Some(lost) = slot.invalidation(resolve::own_name(&settings, &own)) {
        return Ok(Some(format!("{lost}: {advice}")));
    }
    report.note_log(slot.confirmed, end, slot.kept_from);
    setup::check_retained(end.bytes_since(slot.kept_from), &settings.retained_log)
}
