//! A request that all its readers share, and that goes on when they stop waiting.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::ArchiveError;

/// For this long, readers get an error without a new request.
const RETRY_DELAY: Duration = Duration::from_secs(2);

type Ended<T> = (Instant, Result<T, ArchiveError>);

/// The request is cancelled when the last clone is dropped.
#[derive(Clone)]
pub(super) struct Download<T> {
    result: watch::Receiver<Option<Ended<T>>>,
    _task: Arc<JoinSet<()>>,
}

impl<T: Clone + Send + Sync + 'static> Download<T> {
    pub(super) fn start(
        request: impl Future<Output = Result<T, ArchiveError>> + Send + 'static,
    ) -> Self {
        let ((sender, result), mut task) = (watch::channel(None), JoinSet::new());
        task.spawn(async move {
            let result = request.await;
            sender.send_replace(Some((Instant::now(), result)));
        });
        Self {
            result,
            _task: Arc::new(task),
        }
    }

    pub(super) async fn wait(mut self) -> Result<T, ArchiveError> {
        let ended = self
            .result
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|ended| ended.clone());
        ended.map_or_else(
            || {
                Err(ArchiveError::Unavailable(
                    "the request was cancelled".to_owned(),
                ))
            },
            |(_, result)| result,
        )
    }

    /// Whether a result is older than `age_max`, or an error is old enough for another attempt.
    pub(super) fn is_outdated(&self, age_max: Duration) -> bool {
        match &*self.result.borrow() {
            Some((at, Ok(_))) => at.elapsed() >= age_max,
            Some((at, Err(_))) => at.elapsed() >= RETRY_DELAY,
            None => false,
        }
    }
}
