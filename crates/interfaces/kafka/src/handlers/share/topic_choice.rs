//! Chooses the queue for the next batch of a member whose group has several.
//!
//! Different nodes can deliver these queues, so none of them knows all that the member holds. Each fetch therefore watches all
//! queues. The member's fetches at other nodes see the same states and choose the same queue, which serves one of them.

use std::time::Duration;

use flotilla_client::internal::share_groups::{
    self, QueueMemberState, WatchQueueRequest, WatchQueueResponse,
};
use flotilla_client::{Client, ErrorCode};
use futures::future::{OptionFuture, join_all, select_all};
use tokio::time::{Instant, timeout, timeout_at};

use crate::session::share::ShareSession;

/// A queue that does not respond in this time is left out, so that it does not stop the others.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
const SILENT_FOR: Duration = Duration::from_secs(10);

pub(super) enum Choice {
    Queue(String),
    /// The member has finished a batch while this fetch waited. It may be closing, so it must ask again.
    Outdated,
    /// No queue has a batch for the member before the deadline.
    Nothing,
}

pub(super) async fn next_queue(
    client: &Client,
    session: &mut ShareSession,
    deadline: Instant,
) -> Choice {
    let mut queues = session.watchable.clone();
    session.silent.retain(|_, until| *until > Instant::now());
    let mut was_busy = false;
    loop {
        let states = read_states(client, session, &queues).await;
        match choose(&states) {
            Some(_) if was_busy => return Choice::Outdated,
            Some(index) => return Choice::Queue(queues.swap_remove(index)),
            None => was_busy |= is_busy(&states),
        }
        let Some(wait) = deadline.checked_duration_since(Instant::now()) else {
            return Choice::Nothing;
        };
        let mut changes = Vec::new();
        for (queue, known) in queues.iter().zip(&states) {
            let request = WatchQueueRequest {
                known_state: known.state,
                max_wait_ms: (wait + RESPONSE_TIMEOUT).as_millis() as u32,
                is_busy: is_busy(&states),
                ..request_for(session, queue)
            };
            changes.push(Box::pin(watch(client, request)));
        }
        let Ok((_, index, _)) = timeout_at(deadline, select_all(changes)).await else {
            return Choice::Nothing;
        };
        session.silent.remove(&queues[index]);
    }
}

/// Whether the member has got a batch of another queue too. That happens if a state changes while its fetches choose.
pub(super) async fn is_busy_elsewhere(
    client: &Client,
    session: &mut ShareSession,
    queue: &str,
) -> bool {
    let mut others = session.watchable.clone();
    others.retain(|other| other != queue);
    is_busy(&read_states(client, session, &others).await)
}

/// The queue with work that has served the member least recently.
fn choose(states: &[WatchQueueResponse]) -> Option<usize> {
    if is_busy(states) {
        return None;
    }
    let ready = (0..states.len()).filter(|index| states[*index].state() == QueueMemberState::Ready);
    ready.min_by_key(|index| states[*index].served_at_ms)
}

fn is_busy(states: &[WatchQueueResponse]) -> bool {
    states
        .iter()
        .any(|watched| watched.state() == QueueMemberState::Busy)
}

async fn read_states(
    client: &Client,
    session: &mut ShareSession,
    queues: &[String],
) -> Vec<WatchQueueResponse> {
    let mut reads = Vec::new();
    for queue in queues {
        let is_asked = !session.silent.contains_key(queue);
        let read =
            is_asked.then(|| timeout(RESPONSE_TIMEOUT, watch(client, request_for(session, queue))));
        reads.push(OptionFuture::from(read));
    }
    let reads = join_all(reads).await;
    let mut states = Vec::new();
    for (queue, read) in queues.iter().zip(reads) {
        if matches!(read, Some(Err(_))) {
            session
                .silent
                .insert(queue.clone(), Instant::now() + SILENT_FOR);
        }
        states.push(read.and_then(Result::ok).unwrap_or_default());
    }
    states
}

fn request_for(session: &ShareSession, queue: &str) -> WatchQueueRequest {
    let (_, partitions) = session.partitions_of(queue).unwrap_or_default();
    WatchQueueRequest {
        queue: queue.to_owned(),
        worker: session.worker.clone(),
        partitions,
        ..WatchQueueRequest::default()
    }
}

/// After an error, the state is unspecified. It is returned at the end of the wait, so that the caller does not spin.
async fn watch(client: &Client, request: WatchQueueRequest) -> WatchQueueResponse {
    let wait = Duration::from_millis(request.max_wait_ms.into());
    match share_groups::call(client, &request).await {
        Ok(response) => response,
        // The attempt to receive reports this to the client.
        Err(error)
            if error.code() == ErrorCode::PermissionDenied
                && wait.is_zero()
                && !request.partitions.is_empty() =>
        {
            WatchQueueResponse {
                state: QueueMemberState::Ready.into(),
                served_at_ms: None,
            }
        }
        Err(error) => {
            tracing::debug!(queue = %request.queue, %error, "a share consumer cannot watch a queue");
            tokio::time::sleep(wait).await;
            WatchQueueResponse::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use QueueMemberState::{Busy, Idle, Ready, Unspecified};

    use super::*;

    fn choice<const N: usize>(states: [(QueueMemberState, Option<i64>); N]) -> Option<usize> {
        choose(&states.map(|(state, served_at_ms)| WatchQueueResponse {
            state: state.into(),
            served_at_ms,
        }))
    }

    #[test]
    fn queues_with_work_take_turns() {
        assert_eq!(
            choice([(Ready, Some(9)), (Idle, None), (Ready, Some(5))]),
            Some(2)
        );
        assert_eq!(
            choice([(Unspecified, None), (Ready, None), (Ready, None)]),
            Some(1)
        );
    }

    #[test]
    fn a_busy_member_gets_no_batch_of_another_queue() {
        assert_eq!(choice([(Ready, None), (Busy, Some(5))]), None);
    }
}
