//! Ends a capture that has to stop or start again, even while it waits for a query.

use std::time::Duration;

use flotilla_client::admin::{ConnectorDescription, WorkOwner};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::upkeep::needs_restart;
use super::{DRAIN_TIMEOUT, Ended};
use crate::access::OwnedConnector;

/// How long a capture has to end by itself. Dropping it is safe, but its successor has more to repeat.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Returns when the capture with this configuration and owner should have ended.
pub(super) async fn overdue(
    connector: ConnectorDescription,
    owner: WorkOwner,
    mut config: watch::Receiver<OwnedConnector>,
    stop: &CancellationToken,
) -> Ended {
    let reconfigured = async {
        let changed = config.wait_for(|new| needs_restart(&connector, &owner, new));
        changed.await.ok().map(|new| new.work.is_paused)
    };
    let (ended, drain_time) = tokio::select! {
        () = stop.cancelled() => (Ended::Stopped, DRAIN_TIMEOUT),
        // Before a pause, the capture also checks its tables.
        Some(is_paused) = reconfigured => (Ended::Configured, 2 * DRAIN_TIMEOUT * u32::from(is_paused)),
    };
    sleep(drain_time + GRACE_PERIOD).await;
    ended
}
