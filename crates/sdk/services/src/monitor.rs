//! Publishes each change of the health of a running service at once, and its traffic regularly.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::Registration;
use tokio::time::{sleep, timeout};
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tracing::{debug, info, warn};

use crate::instance::Instance;

const TRAFFIC_INTERVAL: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub(crate) async fn monitor(
    instance: Arc<Instance>,
    registration: Option<Arc<Registration>>,
    reporter: HealthReporter,
) {
    let reporting = async {
        loop {
            let _ = tokio::join!(
                sleep(TRAFFIC_INTERVAL),
                timeout(TRAFFIC_INTERVAL, report_traffic(&instance))
            );
        }
    };
    tokio::select! {
        () = publish(&instance, registration.as_deref(), &reporter) => {}
        () = reporting => {}
    }
}

async fn publish(
    instance: &Instance,
    registration: Option<&Registration>,
    reporter: &HealthReporter,
) {
    let (service, router) = (instance.context.service_type(), &instance.context.router);
    let (mut state, mut was_healthy) = (instance.probe.watch(), true);
    state.mark_changed();
    while state.changed().await.is_ok() {
        let Some(health) = state.borrow_and_update().result() else {
            continue;
        };
        match &health {
            Err(error) if was_healthy => {
                warn!(
                    error,
                    "the service is unhealthy, and gets no messages or calls until it recovers"
                );
            }
            Ok(()) if !was_healthy => info!("the service is healthy again"),
            _ => {}
        }
        was_healthy = health.is_ok();
        router.meters.on_health(service, was_healthy);
        if let Some(registration) = registration {
            registration.report_health(health);
        }
        let status = if was_healthy {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        };
        reporter.set_service_status(service.as_str(), status).await;
    }
}

pub(crate) async fn report_traffic(instance: &Instance) {
    let (service, router) = (instance.context.service_type(), &instance.context.router);
    let traffic = router.meters.take_unreported(service);
    if let Some(cluster) = router.cluster.as_ref().filter(|_| !traffic.is_empty())
        && let Err(error) = cluster
            .service_messages()
            .report_traffic(service, &traffic)
            .await
    {
        debug!(%error, "the graph of services lacks the last seconds of this instance");
    }
}
