//! The members of a share group, as the node that delivers sees them.
//!
//! A member asks each node for the partitions that this node leads. Java and franz-go ask all nodes at once, and librdkafka asks
//! one after the other. All these calls arrive here, where two rules make them act as one:
//!
//! - A member holds one batch at a time. The leases of a second one would run while it waits in the client's buffer.
//! - If the member should ask for another partition, its calls end early. This is called a redirection.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::Timestamp;
use flotilla_protocol::internal::v1::QueueMemberState;
use flotilla_types::PartitionIndex;
use tokio::time::Instant;

use super::table::LeaseTable;
use crate::backlog::{Backlog, Operation};
use crate::limits::QUEUE_RECEIVERS_MAX;

/// A member that does not follow a redirection in this time has paused the partition, or cannot reach its leader.
const REDIRECTION_TIMEOUT: Duration = Duration::from_millis(500);
/// The longest wait of a call that is redirected.
pub(super) const REDIRECTED_WAIT_MAX: Duration = Duration::from_millis(100);
/// For this time after a call, a part of the backlog is left for the member.
const ACTIVE_FOR: Duration = Duration::from_secs(2);
const FORGET_AFTER: Duration = Duration::from_secs(60);
/// Beyond this number, only the partitions of a member's latest calls are kept.
const PARTITIONS_MAX: usize = 4_096;

#[derive(Default)]
pub(super) struct Members(HashMap<Arc<str>, Member>);

pub(super) struct Member {
    /// Those that it has asked for, through any node.
    partitions: BTreeSet<PartitionIndex>,
    /// Its latest leases. Some may have ended.
    batch: Vec<(PartitionIndex, Operation)>,
    served_at: Option<Timestamp>,
    /// The arrival number of the latest call that has waited during that batch.
    outdated_call: Option<u64>,
    called_at: Instant,
    redirection: Option<Redirection>,
}

#[derive(Clone, Copy)]
struct Redirection {
    to: PartitionIndex,
    began_at: Instant,
    repeated_at: Instant,
}

/// What happens to a call that waits.
pub(super) enum CallPlan {
    Serve,
    Wait,
    /// The member may be closing, so it must ask again.
    End,
    Redirect(PartitionIndex),
}

impl Members {
    pub(super) fn get_mut(&mut self, worker: &str) -> Option<&mut Member> {
        self.0.get_mut(worker)
    }

    pub(super) fn holds_batch(&self, worker: &str, backlog: &Backlog) -> bool {
        let mut batch = self
            .0
            .get(worker)
            .into_iter()
            .flat_map(|member| &member.batch);
        batch.any(|(_, lease)| backlog.is_current(*lease))
    }

    pub(super) fn note_call(
        &mut self,
        worker: &str,
        partitions: &BTreeSet<PartitionIndex>,
        table: &LeaseTable,
    ) {
        let now = Instant::now();
        if !self.0.contains_key(worker) {
            self.make_room();
            // The previous owner of the queue may have given it a batch.
            let held = table.iter().filter(|lease| &*lease.worker == worker);
            let batch = held.map(|lease| (lease.message.record.partition, lease.operation));
            self.0
                .insert(worker.into(), Member::new(batch.collect(), now));
        }
        if let Some(member) = self.0.get_mut(worker) {
            member.note_call(partitions, now);
        }
    }

    /// The most messages for one batch, so that a small backlog is spread over the members.
    pub(super) fn fair_share(
        &mut self,
        available: usize,
        backlog: &Backlog,
        now: Instant,
    ) -> usize {
        let mut active = 0;
        for member in self
            .0
            .values_mut()
            .filter(|member| !member.partitions.is_empty())
        {
            active += usize::from(now < member.called_at + ACTIVE_FOR || member.is_busy(backlog));
        }
        available.div_ceil(active.max(1))
    }

    /// The next call of a member finds its leases again.
    pub(super) fn forget_silent(&mut self) {
        self.0
            .retain(|_, member| member.called_at.elapsed() < FORGET_AFTER);
    }

    fn make_room(&mut self) {
        if self.0.len() >= QUEUE_RECEIVERS_MAX {
            let oldest = self.0.values().map(|member| member.called_at).min();
            self.0.retain(|_, member| Some(member.called_at) != oldest);
        }
    }
}

impl Member {
    fn new(batch: Vec<(PartitionIndex, Operation)>, now: Instant) -> Self {
        Self {
            partitions: BTreeSet::new(),
            batch,
            served_at: None,
            outdated_call: None,
            called_at: now,
            redirection: None,
        }
    }

    pub(super) fn served_at(&self) -> Option<Timestamp> {
        self.served_at
    }

    pub(super) fn state(&mut self, backlog: &Backlog, may_lease: bool) -> QueueMemberState {
        if self.is_busy(backlog) {
            QueueMemberState::Busy
        } else if may_lease && longest_waiting(&self.partitions, backlog).is_some() {
            QueueMemberState::Ready
        } else {
            QueueMemberState::Idle
        }
    }

    /// Decides about a call for the `wanted` partitions.
    pub(super) fn plan(
        &mut self,
        wanted: &BTreeSet<PartitionIndex>,
        arrival: u64,
        backlog: &Backlog,
    ) -> CallPlan {
        if self.is_busy(backlog) {
            self.outdated_call = self.outdated_call.max(Some(arrival));
            return CallPlan::Wait;
        }
        if Some(arrival) <= self.outdated_call {
            return CallPlan::End;
        }
        let has_work = longest_waiting(wanted, backlog).is_some();
        let elsewhere = longest_waiting(&self.partitions, backlog)
            .filter(|partition| !wanted.contains(partition));
        match elsewhere {
            // Without the second condition, the node whose calls arrive last would never be served.
            Some(partition) if !has_work || backlog.offers().is_overdue(partition) => {
                CallPlan::Redirect(partition)
            }
            _ if has_work => CallPlan::Serve,
            _ => CallPlan::Wait,
        }
    }

    /// Returns how long the call may still wait. That time grows, so that a member that does not follow does not spin.
    pub(super) fn redirect(&mut self, to: PartitionIndex, now: Instant) -> Duration {
        // After a pause, it is about other messages.
        self.redirection
            .take_if(|earlier| now > earlier.repeated_at + 2 * REDIRECTED_WAIT_MAX);
        let redirection = self.redirection.get_or_insert(Redirection {
            to,
            began_at: now,
            repeated_at: now,
        });
        redirection.repeated_at = now;
        let elapsed = now - redirection.began_at;
        if elapsed < REDIRECTION_TIMEOUT {
            return (elapsed / 4).min(REDIRECTED_WAIT_MAX);
        }
        // Its next calls show which partitions it still asks for.
        self.partitions.clear();
        self.redirection = None;
        Duration::ZERO
    }

    pub(super) fn note_leased(
        &mut self,
        batch: Vec<(PartitionIndex, Operation)>,
        latest_arrival: u64,
        clock: Timestamp,
    ) {
        self.batch = batch;
        self.outdated_call = Some(latest_arrival);
        self.served_at = Some(clock);
        self.redirection = None;
    }

    fn note_call(&mut self, wanted: &BTreeSet<PartitionIndex>, now: Instant) {
        self.called_at = now;
        // A share session passes on no prefetch. So the member wants more records, or has lost the session of these leases.
        self.batch
            .retain(|(partition, _)| !wanted.contains(partition));
        self.redirection
            .take_if(|redirection| wanted.contains(&redirection.to));
        if self.partitions.len() > PARTITIONS_MAX {
            self.partitions.clear();
        }
        self.partitions.extend(wanted);
    }

    fn is_busy(&mut self, backlog: &Backlog) -> bool {
        while self
            .batch
            .pop_if(|(_, lease)| !backlog.is_current(*lease))
            .is_some()
        {}
        !self.batch.is_empty()
    }
}

/// Unlike another worker, a member that names no partitions wants none.
fn longest_waiting(
    partitions: &BTreeSet<PartitionIndex>,
    backlog: &Backlog,
) -> Option<PartitionIndex> {
    if partitions.is_empty() {
        return None;
    }
    backlog.offers().next_partition(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: PartitionIndex = PartitionIndex::new(1);

    fn member(now: Instant) -> Member {
        let mut member = Member::new(Vec::new(), now);
        member.note_call(&BTreeSet::from([PARTITION]), now);
        member
    }

    #[test]
    fn a_member_that_does_not_follow_is_redirected_only_a_few_times() {
        let mut now = Instant::now();
        let mut member = member(now);
        let round_trip = Duration::from_micros(100);
        for _ in 0..40 {
            now += member.redirect(PARTITION, now) + round_trip;
        }
        assert!(member.partitions.is_empty());
    }

    #[test]
    fn separate_redirections_do_not_add_up() {
        let mut now = Instant::now();
        let mut member = member(now);
        for _ in 0..10 {
            assert_eq!(member.redirect(PARTITION, now), Duration::ZERO);
            now += REDIRECTED_WAIT_MAX;
            member.note_call(&BTreeSet::from([PARTITION]), now);
        }
        member.redirect(PARTITION, now);
        member.redirect(PARTITION, now + REDIRECTION_TIMEOUT);
        assert!(member.partitions.contains(&PARTITION));
    }
}
