//! Keeps an instance in the registry.

use std::time::Duration;

use flotilla_types::ErrorCode;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, warn};

use super::{InstanceLease, NewInstance, ServiceRegistry, renewal};
use crate::ClientError;
use crate::backoff::Backoff;

/// Changes of the health are sent at most this often, because each one is replicated.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// A registered instance. Its lease is renewed in the background. If the lease ends nevertheless, for example after a pause
/// of the process, the instance registers again.
///
/// If this is dropped, the instance stays in the registry until its lease ends. [`deregister`](Self::deregister) removes it
/// at once.
#[derive(Debug)]
#[must_use = "the lease is renewed only while this exists"]
pub struct Registration {
    registry: ServiceRegistry,
    lease: InstanceLease,
    error: watch::Sender<Option<String>>,
    renewal: AbortOnDropHandle<()>,
}

struct Renewal {
    registry: ServiceRegistry,
    instance: NewInstance,
    duration: Duration,
    error: watch::Receiver<Option<String>>,
    /// Number of failed attempts. Each attempt goes to another node.
    failures: usize,
}

impl Registration {
    pub(super) fn start(
        registry: ServiceRegistry,
        instance: NewInstance,
        duration: Duration,
        error: Option<String>,
    ) -> Self {
        let (error, reported) = watch::channel(error);
        let lease = instance.lease.clone();
        let renewal = Renewal {
            registry: registry.clone(),
            instance,
            duration,
            error: reported,
            failures: 0,
        };
        let renewal = AbortOnDropHandle::new(tokio::spawn(renewal.run()));
        Self {
            registry,
            lease,
            error,
            renewal,
        }
    }

    pub const fn lease(&self) -> &InstanceLease {
        &self.lease
    }

    /// Reports that the instance is healthy, or why it is not. The registry gets it in the background.
    pub fn report_health(&self, health: Result<(), String>) {
        let error = health.err();
        self.error.send_if_modified(|known| {
            let is_changed = *known != error;
            *known = error;
            is_changed
        });
    }

    /// Removes the instance from the registry.
    pub async fn deregister(self) -> Result<(), ClientError> {
        self.renewal.abort();
        // Otherwise the task could register the instance again.
        let _ = self.renewal.await;
        match self.registry.release_lease(&self.lease).await {
            // The lease has ended, and another process has taken the id.
            Err(error) if error.code() == ErrorCode::InstanceExists => Ok(()),
            released => released,
        }
    }
}

impl Renewal {
    async fn run(mut self) {
        let mut backoff = Backoff::new(&self.registry.core.config);
        let mut renewed_at = Instant::now();
        loop {
            let due = renewed_at + self.duration / 3;
            tokio::select! {
                () = sleep_until(due) => {}
                Ok(()) = self.error.changed() => sleep_until(due.min(renewed_at + REPORT_INTERVAL)).await,
            }
            renewed_at = loop {
                let asked_at = Instant::now();
                let Err(error) = self.renew().await else {
                    backoff.reset();
                    break asked_at;
                };
                let InstanceLease { service, id, .. } = &self.instance.lease;
                if error.code().is_retryable() {
                    debug!(%service, instance = %id, %error, "cannot renew the lease of an instance");
                    backoff.pause_until(asked_at + self.duration / 3).await;
                    self.failures += 1;
                } else {
                    warn!(%service, instance = %id, %error, "an instance cannot stay in the registry; trying again");
                    sleep_until(asked_at + self.duration).await;
                }
            };
        }
    }

    async fn renew(&mut self) -> Result<(), ClientError> {
        let error = self.error.borrow_and_update().clone();
        let (core, lease) = (&self.registry.core, &self.instance.lease);
        let request = renewal(lease, error.as_deref());
        // Leaves time for a third attempt after two nodes that do not respond.
        let timeout = (self.duration / 5).min(core.config.attempt_timeout);
        match core.attempt_nth(self.failures, timeout, request).await {
            Err(ended) if ended.code == ErrorCode::UnknownInstance => {
                warn!(service = %lease.service, instance = %lease.id, "the lease of an instance has ended: it registers again");
                let registered = self
                    .registry
                    .acquire_lease(&self.instance, error.as_deref());
                registered.await.map(drop)
            }
            renewed => Ok(renewed.map(drop)?),
        }
    }
}
