//! Calls the `health` of a service, which may hang or panic, and keeps the last result.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

use crate::Service;
use crate::error::{TimedOut, described, guarded};
use crate::health_state::{Health, HealthState};

const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum time between the checks that failed handlers cause.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(crate) struct HealthProbe {
    /// Callers share a call that is in progress, so a call that blocks its thread never takes a second one.
    last_call: Mutex<Option<Shared<BoxFuture<'static, Health>>>>,
    state: watch::Sender<HealthState>,
    has_failed_handler: Notify,
}

impl HealthProbe {
    pub(crate) async fn check(&self, service: &Arc<dyn Service>) -> Health {
        let call = {
            let mut last = self.last_call.lock();
            last.take_if(|call| call.clone().now_or_never().is_some());
            last.get_or_insert_with(|| call(Arc::clone(service)).boxed().shared())
                .clone()
        };
        let in_time = timeout(HEALTH_TIMEOUT, call).await;
        let health = in_time.unwrap_or_else(|_| Err(timeout_message()));
        self.state.send_if_modified(|state| state.update(&health));
        health
    }

    /// As [`check`](Self::check), but not with a call that has begun earlier.
    pub(crate) async fn check_anew(&self, service: &Arc<dyn Service>) -> Health {
        let earlier = self.last_call.lock().clone();
        if let Some(earlier) = earlier {
            let _ = timeout(HEALTH_TIMEOUT, earlier).await;
        }
        self.check(service).await
    }

    pub(crate) fn watch(&self) -> watch::Receiver<HealthState> {
        self.state.subscribe()
    }

    /// Waits until the service is healthy. The token is cancelled when that ends.
    pub(crate) async fn wait_healthy(&self) -> CancellationToken {
        let mut state = self.watch();
        loop {
            if let HealthState::Healthy(period) = &*state.borrow_and_update() {
                return period.clone();
            }
            let changed = state.changed().await;
            changed.expect("invariant: this probe has the sender");
        }
    }

    /// `None` before the first check.
    pub(crate) fn last_result(&self) -> Option<Health> {
        self.state.borrow().result()
    }

    pub(crate) fn on_failed_handler(&self) {
        self.has_failed_handler.notify_one();
    }

    /// Checks at this interval, and sooner after a handler has failed. Runs until it is dropped.
    pub(crate) async fn keep_checking(&self, service: &Arc<dyn Service>, interval: Duration) {
        loop {
            let early = async {
                sleep(RECHECK_INTERVAL).await;
                self.has_failed_handler.notified().await;
            };
            let _ = timeout(interval, early).await;
            let _ = self.check(service).await;
        }
    }
}

fn call(service: Arc<dyn Service>) -> impl Future<Output = Health> {
    let checked = async move { guarded(HEALTH_TIMEOUT, service.health()).await };
    let task = AbortOnDropHandle::new(tokio::spawn(checked.in_current_span()));
    task.map(|ended| match ended {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) if !error.is::<TimedOut>() => Err(described(&error)),
        Ok(Err(_)) | Err(_) => Err(timeout_message()),
    })
}

fn timeout_message() -> String {
    format!(
        "its health check has not returned within {} ms",
        HEALTH_TIMEOUT.as_millis()
    )
}
