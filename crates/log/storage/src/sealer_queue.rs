//! The queue of tasks for the sealer. Adding a task never blocks.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use flotilla_types::RaftGroupId;
use parking_lot::{Condvar, Mutex};

#[derive(Default)]
pub(crate) struct SealerQueue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    queues: [GroupQueue; SealerTask::ALL.len()],
    stop: bool,
}

/// Groups in the order in which they were added, without duplicates. A busy group that is added again waits behind
/// all others.
#[derive(Default)]
struct GroupQueue {
    order: VecDeque<RaftGroupId>,
    present: HashSet<RaftGroupId>,
}

/// A task for a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SealerTask {
    /// The group may have a run that is large enough for a segment.
    Seal,
    /// Like `Seal`, and the journal has synced everything that was applied when the task was requested.
    SealNow,
    /// Like `SealNow`, but the run must leave the journal even if it is small.
    MakeRoom,
    /// A purge point is durable.
    DropPurged,
    /// Its tombstone is durable in the journal and in the tables.
    DropRemoved,
    /// A reset is durable. Data of earlier lives must be deleted from the tables.
    SweepReset,
}

impl SealerTask {
    const ALL: [Self; 6] = [
        Self::Seal,
        Self::SealNow,
        Self::MakeRoom,
        Self::DropPurged,
        Self::DropRemoved,
        Self::SweepReset,
    ];

    /// Tasks that are not urgent wait for the next regular check of the sealer.
    const fn is_urgent(self) -> bool {
        !matches!(self, Self::Seal)
    }
}

impl GroupQueue {
    fn push(&mut self, group: RaftGroupId) -> bool {
        let is_new = self.present.insert(group);
        if is_new {
            self.order.push_back(group);
        }
        is_new
    }

    fn pop(&mut self) -> Option<RaftGroupId> {
        let group = self.order.pop_front()?;
        self.present.remove(&group);
        Some(group)
    }
}

impl State {
    fn queue(&mut self, task: SealerTask) -> &mut GroupQueue {
        &mut self.queues[task as usize]
    }

    fn is_urgent(&self) -> bool {
        let mut urgent = SealerTask::ALL.into_iter().filter(|task| task.is_urgent());
        self.stop || urgent.any(|task| !self.queues[task as usize].order.is_empty())
    }
}

impl SealerQueue {
    pub(crate) fn ask(&self, task: SealerTask, group: RaftGroupId) {
        self.ask_all(task, [group]);
    }

    /// The sealer sees all of these groups at once, so that their runs can share a file.
    pub(crate) fn ask_all(&self, task: SealerTask, groups: impl IntoIterator<Item = RaftGroupId>) {
        let mut state = self.state.lock();
        for group in groups {
            if state.queue(task).push(group) && task.is_urgent() {
                self.changed.notify_all();
            }
        }
    }

    /// All groups that wait for this task.
    pub(crate) fn take_all(&self, task: SealerTask) -> Vec<RaftGroupId> {
        let queue = std::mem::take(self.state.lock().queue(task));
        queue.order.into()
    }

    pub(crate) fn take_one(&self, task: SealerTask) -> Option<RaftGroupId> {
        self.state.lock().queue(task).pop()
    }

    pub(crate) fn is_waiting(&self, task: SealerTask) -> bool {
        !self.state.lock().queue(task).order.is_empty()
    }

    pub(crate) fn stop(&self) {
        self.state.lock().stop = true;
        self.changed.notify_all();
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.state.lock().stop
    }

    /// Waits until an urgent task is added, but at most `longest`.
    pub(crate) fn wait(&self, longest: Duration) {
        let mut state = self.state.lock();
        if !state.is_urgent() {
            self.changed.wait_for(&mut state, longest);
        }
    }

    /// Waits for the given time, unless the sealer is stopped.
    pub(crate) fn pause(&self, time: Duration) {
        let mut state = self.state.lock();
        self.changed
            .wait_while_for(&mut state, |state| !state.stop, time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_queued_once_and_in_order() {
        let sealer_queue = SealerQueue::default();
        for group in [7, 3, 7, 5] {
            sealer_queue.ask(SealerTask::SealNow, RaftGroupId::new(group));
        }
        assert_eq!(
            sealer_queue.take_one(SealerTask::SealNow),
            Some(RaftGroupId::new(7))
        );
        sealer_queue.ask(SealerTask::SealNow, RaftGroupId::new(7));
        let rest: Vec<_> = sealer_queue.take_all(SealerTask::SealNow);
        assert_eq!(rest, [3, 5, 7].map(RaftGroupId::new));
        assert!(!sealer_queue.is_waiting(SealerTask::SealNow));
    }
}
