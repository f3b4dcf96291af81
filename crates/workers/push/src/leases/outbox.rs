//! Holds back the responses of a quiet queue until their leases are saved, so that even an immediate crash repeats no job.
//!
//! A busy queue responds at once, because a second write for each job would halve the speed of its workers.

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_local::QueueReply;
use flotilla_protocol::v1;
use tokio::time::Instant;

/// A response does not wait longer for a slow disk.
pub(super) const HOLD_MAX: Duration = Duration::from_millis(250);
/// A queue is busy while it sends this many responses in this time.
const BUSY_RESPONSES: usize = 20;
const BUSY_PERIOD: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Outbox {
    /// Each with the number of the event that it waits for, and its deadline. The oldest first.
    held: VecDeque<(u64, Instant, Outgoing)>,
    /// The times of the latest responses. The newest first.
    recent: VecDeque<Instant>,
}

pub(super) struct Outgoing {
    pub(super) call_id: u64,
    pub(super) response: v1::ReceiveResponse,
    pub(super) reply: QueueReply<v1::ReceiveResponse>,
}

impl Outbox {
    /// Counts a response, and returns whether the queue is quiet.
    pub(super) fn count_response(&mut self, now: Instant) -> bool {
        self.recent.truncate(BUSY_RESPONSES);
        self.recent.push_front(now);
        self.recent
            .get(BUSY_RESPONSES)
            .is_none_or(|oldest| now - *oldest > BUSY_PERIOD)
    }

    pub(super) fn hold(&mut self, outgoing: Outgoing, event: u64, now: Instant) {
        self.held.push_back((event, now + HOLD_MAX, outgoing));
    }

    pub(super) fn take_ready(&mut self, saved: u64, now: Instant) -> Option<Outgoing> {
        let ready = self
            .held
            .pop_front_if(|(event, deadline, _)| *event <= saved || *deadline <= now);
        ready.map(|(_, _, outgoing)| outgoing)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.held.front().map(|(_, deadline, _)| *deadline)
    }

    pub(super) fn call_ids(&self) -> impl Iterator<Item = u64> {
        self.held.iter().map(|(_, _, outgoing)| outgoing.call_id)
    }
}
