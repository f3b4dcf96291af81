//! A leadership of this node: whether a majority still confirms it, and how it ends.
//!
//! Openraft leads until it sees a later term. A leader that is cut off or whose disk hangs may not see one for a long time.
//! Therefore this node can *resign*: it no longer acts as the leader of the term, whatever the task of the group is doing, and all
//! requests that wait for that leadership fail.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flotilla_types::{NodeId, Term};
use futures::FutureExt;
use openraft::async_runtime::{Instant as _, WatchReceiver};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::coop::unconstrained;
use tokio::time::Instant;

use super::Group;

/// Each resignation doubles the time that later leaderships get, at most this many times.
const BACKOFF_DOUBLINGS_MAX: u32 = 4;
/// After this time without a resignation, the earlier ones no longer count.
const BACKOFF_MEMORY: Duration = Duration::from_secs(120);

#[derive(Default)]
pub(crate) struct Tenure {
    /// The last term whose leadership this node has given up.
    ended_in: AtomicU64,
    pub(super) ended: Notify,
    times: Mutex<Times>,
}

#[derive(Default)]
struct Times {
    /// The last heartbeat that was due after all earlier ones had been answered, and its term.
    asked: Option<(Term, Instant)>,
    /// When pings last stood in for the responses that an idle group does not have, and in which term.
    vouched: Option<(Term, Instant)>,
    /// The last term in which a transfer began, and when.
    handover: Option<(Term, Instant)>,
    /// The number of recent resignations for lack of progress, and the time of the last.
    resignations: Option<(u32, Instant)>,
}

impl Tenure {
    pub(super) fn has_ended(&self, term: Term) -> bool {
        self.ended_in.load(Ordering::SeqCst) >= term.get()
    }

    /// Records that a majority has confirmed the leader without a heartbeat.
    pub(super) fn note_confirmed(&self) {
        self.times.lock().asked = None;
    }

    pub(super) fn note_vouched(&self, term: Term) {
        self.times.lock().vouched = Some((term, Instant::now()));
    }

    /// The factor for the timeouts after which a leader resigns.
    pub(crate) fn backoff(&self) -> u32 {
        1 << self.times.lock().recent_resignations()
    }

    pub(crate) fn note_lack_of_progress(&self) {
        let mut times = self.times.lock();
        let count = (times.recent_resignations() + 1).min(BACKOFF_DOUBLINGS_MAX);
        times.resignations = Some((count, Instant::now()));
    }
}

impl Times {
    fn recent_resignations(&self) -> u32 {
        match self.resignations {
            Some((count, at)) if at.elapsed() < BACKOFF_MEMORY => count,
            _ => 0,
        }
    }
}

impl Group {
    /// Whether this node leads, and no heartbeat has been waiting for a majority for two leases.
    pub(crate) fn is_confirmed_leader(&self) -> bool {
        if self.leading_term().is_none() {
            return false;
        }
        self.is_only_voter()
            || (self.confirmed_before().is_some() && self.unanswered_for() < 2 * self.lease())
    }

    /// Whether a majority has responded so recently that a proposal will probably be committed.
    pub(crate) fn has_lease(&self) -> bool {
        let usual = self.timing.config.silence_timeout();
        let is_recent = |age| age < usual || age < self.lease();
        self.confirmed_before().is_some_and(is_recent) || self.is_only_voter()
    }

    /// Whether this leader has a lease, or has just been idle and awaits its first responses.
    pub(super) fn may_propose(&self, term: Term) -> bool {
        let is_vouched = || {
            let vouched = self.tenure.times.lock().vouched;
            vouched.is_some_and(|(vouched, at)| vouched == term && at.elapsed() < self.lease())
        };
        self.has_lease() || is_vouched()
    }

    /// Whether all followers on running nodes have responded so recently that none needs a heartbeat. A majority is not enough: a
    /// follower that waits for its turn to catch up gets nothing else.
    pub(crate) fn was_just_confirmed(&self, is_running: impl Fn(NodeId) -> bool) -> bool {
        let pause = self.timing.config.heartbeat_pause();
        if self.confirmed_before().is_none_or(|age| age >= pause) {
            return false;
        }
        let metrics = self.raft.data_metrics();
        let metrics = metrics.borrow_watched();
        metrics.heartbeat.iter().flatten().all(|(node, heard_at)| {
            let node = NodeId::new(*node);
            node == self.node
                || !is_running(node)
                || heard_at.is_some_and(|at| at.elapsed() < pause)
        })
    }

    /// For how long a heartbeat has been waiting for a majority. Zero if none was sent: under load they may be rare.
    pub(crate) fn unanswered_for(&self) -> Duration {
        let asked = self.tenure.times.lock().asked;
        let waited = match asked {
            Some((term, at)) if self.leading_term() == Some(term) => at.elapsed(),
            _ => return Duration::ZERO,
        };
        // A follower that has just responded gets no heartbeat.
        let tolerance = self.timing.config.ping_interval();
        match self.confirmed_before() {
            Some(age) if age <= waited + tolerance => Duration::ZERO,
            _ if self.is_only_voter() => Duration::ZERO,
            _ => waited,
        }
    }

    /// Starts the time of [`Self::unanswered_for`], unless it is running.
    pub(crate) fn expect_confirmation(&self) {
        if self.unanswered_for().is_zero() {
            let asked = self.leading_term().map(|term| (term, Instant::now()));
            self.tenure.times.lock().asked = asked;
        }
    }

    /// Sends a heartbeat to the followers that have not just responded. Does nothing if the queue of the group is full.
    pub(crate) fn send_heartbeat(&self) {
        self.expect_confirmation();
        // Otherwise tokio would suspend the call after many others of the same task.
        let _ = unconstrained(self.raft.trigger().heartbeat()).now_or_never();
    }

    /// Starts a transfer. Openraft accepts no more proposals in this term, even if the transfer fails.
    pub(super) fn note_handover(&self, term: Term) {
        let mut times = self.tenure.times.lock();
        if times.handover.is_none_or(|(earlier, _)| earlier < term) {
            times.handover = Some((term, Instant::now()));
        }
    }

    /// For how long this leader has been transferring its leadership.
    pub(crate) fn handover_time(&self) -> Option<Duration> {
        let (term, at) = self.tenure.times.lock().handover?;
        (self.leading_term() == Some(term)).then(|| at.elapsed())
    }

    pub(super) fn is_handing_over(&self) -> bool {
        self.handover_time().is_some()
    }

    /// Tells the followers that they need not wait for this leader.
    pub(crate) fn announce_successor(&self, successor: NodeId) {
        let trigger = self.raft.trigger();
        let _ = unconstrained(trigger.transfer_leader(successor.get())).now_or_never();
    }

    /// Ends the leadership of this term, if that has not happened yet, and fails the requests that still wait for it.
    pub(crate) fn resign(&self, term: Term) {
        self.tenure.ended_in.fetch_max(term.get(), Ordering::SeqCst);
        self.tenure.ended.notify_waiters();
        self.finish_resignation();
    }

    /// Makes openraft step down after a resignation. It may have to be repeated.
    pub(crate) fn finish_resignation(&self) {
        let term = self.elected_term();
        if let Some(term) = term.filter(|term| self.tenure.has_ended(*term)) {
            self.enter_term(term.get() + 1);
        }
    }

    /// Runs `work`, unless this node resigns from the leadership of this term first.
    pub(crate) async fn unless_resigned<T>(
        &self,
        term: Term,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let resigned = async {
            loop {
                let ended = self.tenure.ended.notified();
                if self.tenure.has_ended(term) {
                    return;
                }
                ended.await;
            }
        };
        tokio::select! {
            biased;
            result = work => Some(result),
            () = resigned => None,
        }
    }

    pub(crate) fn is_only_voter(&self) -> bool {
        self.voters() == [self.node]
    }

    /// The age of the last request that a majority has answered.
    pub(super) fn confirmed_before(&self) -> Option<Duration> {
        let acked = self.raft.data_metrics().borrow_watched().last_quorum_acked;
        acked.map(|acked| acked.elapsed())
    }
}
