//! Calls the `health` of a service, which may hang or panic.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

use crate::Service;
use crate::error::{TimedOut, described, guarded};

pub(crate) const HEALTH_INTERVAL: Duration = Duration::from_secs(2);
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

/// `Err` says why a service is unhealthy.
pub(crate) type Health = Result<(), String>;

/// The last call. Callers share one that is in progress, so a call that blocks its thread never takes a second one.
#[derive(Default)]
pub(crate) struct HealthProbe(Mutex<Option<Shared<BoxFuture<'static, Health>>>>);

impl HealthProbe {
    pub(crate) async fn check(&self, service: &Arc<dyn Service>) -> Health {
        let call = {
            let mut last = self.0.lock();
            last.take_if(|call| call.clone().now_or_never().is_some());
            last.get_or_insert_with(|| call(Arc::clone(service)).boxed().shared())
                .clone()
        };
        let in_time = tokio::time::timeout(HEALTH_TIMEOUT, call).await;
        in_time.unwrap_or_else(|_| Err(timeout_message()))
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
