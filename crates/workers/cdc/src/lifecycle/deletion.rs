//! Removes a deleted connector whose slot is not meant to be kept.

use std::time::Duration;

use flotilla_client::admin::KeptSlot;
use tokio::sync::watch;

use crate::access::OwnedConnector;
use crate::context::Context;
use crate::report::Report;
use crate::resolve;

/// Also leaves time for the call that deletes the connector to remove it itself.
const DELAY_MIN: Duration = Duration::from_secs(3);
const DELAY_MAX: Duration = Duration::from_secs(30);

/// Never returns: the job ends when the connector is removed.
pub(crate) async fn finish_deletion(
    mut config: watch::Receiver<OwnedConnector>,
    context: &Context,
    report: &Report,
) {
    let is_deleted = |connector: &OwnedConnector| connector.details.kept_slot().is_some();
    let mut delay = DELAY_MIN;
    while config.wait_for(is_deleted).await.is_ok() {
        tokio::time::sleep(delay).await;
        let connector = config.borrow().clone();
        if !is_deleted(&connector) {
            delay = DELAY_MIN;
            continue;
        }
        delay = (delay + DELAY_MIN).min(DELAY_MAX);
        if is_due(&connector, context, report).await {
            let (admin, name) = (context.client.admin(), &connector.work.name);
            if let Err(error) = admin.drop_kept_slot(name, false).await {
                tracing::warn!(connector = %name, %error, "cannot drop the slot of a deleted connector: trying again");
            }
        }
    }
    std::future::pending().await
}

async fn is_due(connector: &OwnedConnector, context: &Context, report: &Report) -> bool {
    // Until then, a capture may still create a slot.
    if !report.is_paused_since(connector.work.version).await {
        return false;
    }
    let slot = report.slot();
    // Each attempt is in the audit log, so there is none while the database is down.
    !slot.is_own
        || (connector.details.kept_slot() == Some(KeptSlot::UntilDropped)
            && resolve::connect(connector, context, &slot).await.is_ok())
}
