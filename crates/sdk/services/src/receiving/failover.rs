//! Keeps an instance in the consumer group of its service only while it is healthy. Otherwise the other instances get its
//! partitions, and the messages that are addressed to it wait.

use std::pin::pin;
use std::sync::Arc;

use flotilla_client::{Client, Inbox};
use flotilla_types::ErrorChain;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use super::cluster::{Bookmark, InboxReader, Period, commit_own};
use crate::instance::Instance;

pub(super) async fn run(
    instance: Arc<Instance>,
    client: Client,
    inbox: Inbox,
    stop: CancellationToken,
) {
    // The next process with this id must find the messages that this one never reads.
    if instance.probe.last_result() != Some(Ok(())) {
        let committing = commit_own(&instance, &client, &inbox, inbox.start);
        if let Some(Err(error)) = stop.run_until_cancelled(committing).await {
            warn!(error = %ErrorChain(&error), "cannot commit the offset of the instance");
        }
    }
    let mut bookmark = Bookmark {
        inbox,
        opened_at: Instant::now(),
    };
    loop {
        let healthy = tokio::select! {
            biased;
            healthy = instance.probe.wait_healthy() => healthy,
            () = stop.cancelled() => return,
        };
        let end = healthy.child_token();
        let period = Period {
            healthy,
            end: end.clone(),
        };
        let reader = match InboxReader::new(Arc::clone(&instance), client.clone(), bookmark, period)
        {
            Ok(reader) => reader,
            Err(cause) => {
                error!(error = %ErrorChain(&cause), "the instance cannot receive messages");
                return;
            }
        };
        let mut reading = pin!(reader.run());
        bookmark = tokio::select! {
            bookmark = &mut reading => bookmark,
            () = stop.cancelled() => {
                end.cancel();
                reading.await
            }
        };
        if stop.is_cancelled() {
            return;
        }
    }
}
