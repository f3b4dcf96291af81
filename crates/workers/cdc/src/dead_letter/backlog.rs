//! Watches the dead-letter topic, so that the state of every node that takes over says that changes were skipped.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_client::{Admin, ClientError, ErrorCode, OffsetSpec, TopicName};
use flotilla_worker::spawn_child;
use tokio_util::task::AbortOnDropHandle;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Backlog {
    state: Arc<State>,
    _checks: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct State {
    /// According to the latest check.
    has_letters: AtomicBool,
    /// A letter was stored since that check began.
    has_new_letter: AtomicBool,
}

impl Backlog {
    pub(super) fn watch(admin: Admin, topic: TopicName) -> Self {
        let state = Arc::new(State::default());
        let checks = spawn_child(check(admin, topic, Arc::clone(&state)));
        Self {
            state,
            _checks: checks,
        }
    }

    pub(super) fn note_letter(&self) {
        self.state.has_new_letter.store(true, Ordering::Release);
    }

    pub(super) fn is_empty(&self) -> bool {
        let state = &self.state;
        !state.has_new_letter.load(Ordering::Acquire) && !state.has_letters.load(Ordering::Acquire)
    }
}

async fn check(admin: Admin, topic: TopicName, state: Arc<State>) {
    loop {
        if state.has_new_letter.load(Ordering::Acquire) {
            state.has_letters.store(true, Ordering::Release);
            state.has_new_letter.store(false, Ordering::Release);
        }
        match has_records(&admin, &topic).await {
            Ok(has_letters) => state.has_letters.store(has_letters, Ordering::Release),
            Err(error) => match error.code() {
                ErrorCode::UnknownTopic => state.has_letters.store(false, Ordering::Release),
                // The owner may not know more than what this capture writes.
                ErrorCode::PermissionDenied => return,
                _ => tracing::debug!(%error, %topic, "cannot look for dead letters: trying again"),
            },
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

async fn has_records(admin: &Admin, topic: &TopicName) -> Result<bool, ClientError> {
    let mut sums = [0, 0];
    for (sum, spec) in sums
        .iter_mut()
        .zip([OffsetSpec::Earliest, OffsetSpec::Latest])
    {
        for partition in admin.list_offsets(topic, &[], spec).await? {
            *sum += partition.offset?.get();
        }
    }
    Ok(sums[0] < sums[1])
}
