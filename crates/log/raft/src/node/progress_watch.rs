//! Decides when a leader resigns. A leader is a leader while its entries get committed, not while it answers pings.

use std::time::Duration;

use flotilla_types::{Defect, NodeId, Term};
use tokio::time::Instant;

use super::peers::most_advanced;
use crate::group::Group;

/// A leader resigns when no majority has answered it for this many leases. The others have elected a successor by then.
const UNANSWERED_LEASES: u32 = 4;
/// A transfer that takes this many leases has failed.
const HANDOVER_LEASES: u32 = 2;

/// Observes one leadership of this node.
pub(super) struct ProgressWatch {
    pub(super) term: Term,
    pub(super) checked_at: Instant,
    position: Option<u64>,
    /// For how long the leader has been waiting for its followers at `position`. Pauses of this node do not count.
    waited: Duration,
}

/// Why a leader resigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resignation {
    HandoverFailed,
    Unanswered,
    NothingCommitted,
}

/// The facts that decide a resignation.
#[derive(Clone, Copy, Debug)]
struct Observation {
    lease: Duration,
    commit_timeout: Duration,
    backoff: u32,
    waited: Duration,
    unanswered_for: Duration,
    handover_time: Option<Duration>,
    /// The other voters that respond are a majority without this node.
    is_replaceable: bool,
}

impl ProgressWatch {
    pub(super) fn new(term: Term) -> Self {
        Self {
            term,
            checked_at: Instant::now(),
            position: None,
            waited: Duration::ZERO,
        }
    }

    /// Resigns if necessary. `responsive` are the peers that respond to pings.
    pub(super) fn check(&mut self, group: &Group, responsive: &[NodeId]) {
        let config = &group.timing.config;
        let elapsed = std::mem::replace(&mut self.checked_at, Instant::now()).elapsed();
        let position = group.awaited_position();
        let unanswered_for = group.unanswered_for();
        // Without a majority and without proposals, the leader waits for nothing, and can continue when the others return.
        let is_ignored =
            !unanswered_for.is_zero() && group.is_majority(|voter| responsive.contains(&voter));
        if position == self.position && (position.is_some() || is_ignored) {
            self.waited += elapsed.min(2 * config.ping_interval());
        } else {
            self.waited = Duration::ZERO;
        }
        self.position = position;
        let handover_time = group.handover_time();
        if (self.waited.is_zero() && handover_time.is_none()) || group.is_only_voter() {
            return;
        }
        let observation = Observation {
            lease: group.lease(),
            commit_timeout: config.replication_timeout() + 4 * group.majority_round_trip(),
            backoff: group.tenure.backoff(),
            waited: self.waited,
            unanswered_for,
            handover_time,
            is_replaceable: group.is_quorum(|voter| responsive.contains(&voter)),
        };
        if let Some(reason) = observation.resignation() {
            self.resign(group, reason, responsive);
        }
    }

    fn resign(&self, group: &Group, reason: Resignation, responsive: &[NodeId]) {
        let waited_ms = self.waited.as_millis() as u64;
        match reason {
            Resignation::HandoverFailed => {
                tracing::debug!(group = %group.id, "resigning, because a leadership transfer has failed");
            }
            Resignation::Unanswered => {
                tracing::info!(group = %group.id, waited_ms, "resigning as the leader, because no majority responds");
                group.tenure.note_lack_of_progress();
            }
            Resignation::NothingCommitted => {
                tracing::warn!(
                    group = %group.id,
                    waited_ms,
                    "resigning as the leader, because the followers respond but do not store its entries: check the network and \
                     their disks"
                );
                group.tenure.note_lack_of_progress();
                if let Some(successor) = most_advanced(group, responsive) {
                    group.announce_successor(successor);
                }
                // This replica has the longest log, and would win again.
                group.postpone_candidacy(UNANSWERED_LEASES * group.lease());
            }
        }
        group.resign(self.term);
    }
}

impl Observation {
    fn resignation(self) -> Option<Resignation> {
        if self.handover_time > Some(HANDOVER_LEASES * self.lease) {
            return Some(Resignation::HandoverFailed);
        }
        if self.waited.min(self.unanswered_for) >= UNANSWERED_LEASES * self.lease * self.backoff {
            return Some(Resignation::Unanswered);
        }
        let is_stuck = self.waited >= self.commit_timeout * self.backoff;
        let gives_way = is_stuck && self.is_replaceable && !Defect::LeadWithoutCommits.is_planted();
        gives_way.then_some(Resignation::NothingCommitted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const STUCK: Observation = Observation {
        lease: SECOND,
        commit_timeout: Duration::from_secs(5),
        backoff: 1,
        waited: Duration::from_secs(6),
        unanswered_for: Duration::ZERO,
        handover_time: None,
        is_replaceable: true,
    };

    #[test]
    fn leader_without_commits_resigns_only_if_others_can_replace_it() {
        assert_eq!(STUCK.resignation(), Some(Resignation::NothingCommitted));
        let needed = Observation {
            is_replaceable: false,
            ..STUCK
        };
        assert_eq!(needed.resignation(), None);
    }

    #[test]
    fn leader_that_is_cut_off_resigns_although_it_sees_no_successor() {
        let cut_off = Observation {
            is_replaceable: false,
            unanswered_for: 4 * SECOND,
            ..STUCK
        };
        assert_eq!(cut_off.resignation(), Some(Resignation::Unanswered));
        let was_paused = Observation {
            waited: SECOND,
            ..cut_off
        };
        assert_eq!(was_paused.resignation(), None);
    }

    #[test]
    fn leader_gets_more_time_after_a_resignation() {
        let again = Observation {
            backoff: 2,
            unanswered_for: 6 * SECOND,
            ..STUCK
        };
        assert_eq!(again.resignation(), None);
    }

    #[test]
    fn failed_transfer_ends_the_leadership() {
        let after = |seconds| {
            let transferring = Observation {
                waited: Duration::ZERO,
                handover_time: Some(seconds * SECOND),
                ..STUCK
            };
            transferring.resignation()
        };
        assert_eq!(after(1), None);
        assert_eq!(after(3), Some(Resignation::HandoverFailed));
    }
}
