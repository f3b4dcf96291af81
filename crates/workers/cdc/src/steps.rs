//! Which transactions and pieces of copies are stored completely.

use std::collections::VecDeque;

use flotilla_postgres::Lsn;

/// The result of storing all records of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StepEnd {
    /// The log of the database is not needed up to here.
    Captured(Lsn),
    /// This piece of a copy is stored.
    Piece(u64),
    /// A verification has had its turn.
    Turn,
}

#[derive(Debug)]
struct Step {
    /// Number of groups of records that are not stored yet.
    pending: u64,
    /// `None` while more groups can follow.
    end: Option<StepEnd>,
    committed_at_micros: i64,
}

/// Steps in their order. A step counts as done only after all earlier ones.
#[derive(Debug, Default)]
pub(crate) struct Steps {
    /// Number of the first step in the queue.
    first: u64,
    steps: VecDeque<Step>,
}

impl Steps {
    /// Begins a step and returns its number.
    pub(crate) fn begin(&mut self, committed_at_micros: i64) -> u64 {
        self.steps.push_back(Step {
            pending: 0,
            end: None,
            committed_at_micros,
        });
        self.first + self.steps.len() as u64 - 1
    }

    pub(crate) fn add(&mut self, step: u64, groups: u64) {
        if let Some(step) = self.step(step) {
            step.pending += groups;
        }
    }

    pub(crate) fn store(&mut self, step: u64, count: u64) {
        if let Some(step) = self.step(step) {
            step.pending = step.pending.saturating_sub(count);
        }
    }

    pub(crate) fn end(&mut self, step: u64, end: StepEnd) {
        if let Some(step) = self.step(step) {
            step.end = Some(end);
        }
        // Transactions without records would pile up behind a step that cannot be stored.
        let is_done =
            |step: &Step| step.pending == 0 && matches!(step.end, Some(StepEnd::Captured(_)));
        let latest = self.steps.iter().rev().take(2);
        if latest.filter(|step| is_done(step)).count() == 2
            && let Some(last) = self.steps.pop_back()
            && let Some(previous) = self.steps.back_mut()
        {
            previous.end = last.end;
        }
    }

    /// There is nothing to capture up to a position, after all steps so far.
    pub(crate) fn reach(&mut self, position: Lsn, now_micros: i64) {
        let end = Some(StepEnd::Captured(position));
        match self.steps.back_mut() {
            Some(Step {
                pending: 0,
                end: last @ Some(StepEnd::Captured(_)),
                ..
            }) => *last = end,
            _ => self.steps.push_back(Step {
                pending: 0,
                end,
                committed_at_micros: now_micros,
            }),
        }
    }

    /// The next step that is done, if all earlier ones are done.
    pub(crate) fn next_done(&mut self) -> Option<StepEnd> {
        let first = self.steps.front()?;
        if first.pending > 0 || first.end.is_none() {
            return None;
        }
        self.first += 1;
        self.steps.pop_front()?.end
    }

    /// When the oldest step that is not done was committed.
    pub(crate) fn oldest_micros(&self) -> Option<i64> {
        self.steps.front().map(|step| step.committed_at_micros)
    }

    fn step(&mut self, number: u64) -> Option<&mut Step> {
        let index = number.checked_sub(self.first)?;
        self.steps.get_mut(usize::try_from(index).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_position_waits_for_earlier_steps() {
        let mut steps = Steps::default();
        let piece = steps.begin(1);
        steps.add(piece, 1);
        steps.end(piece, StepEnd::Piece(1));
        steps.reach(Lsn::new(5), 2);
        steps.reach(Lsn::new(7), 3);
        assert_eq!(steps.next_done(), None);
        steps.store(piece, 1);
        let done: Vec<_> = std::iter::from_fn(|| steps.next_done()).collect();
        assert_eq!(done, [StepEnd::Piece(1), StepEnd::Captured(Lsn::new(7))]);
    }

    #[test]
    fn a_transaction_waits_for_the_earlier_ones() {
        let mut steps = Steps::default();
        let [first, second] = [1, 2].map(|at| {
            let step = steps.begin(at);
            steps.add(step, 1);
            steps.end(step, StepEnd::Captured(Lsn::new(at as u64)));
            step
        });
        steps.store(second, 1);
        assert_eq!(steps.next_done(), None);
        assert_eq!(steps.oldest_micros(), Some(1));
        steps.store(first, 1);
        let done: Vec<_> = std::iter::from_fn(|| steps.next_done()).collect();
        assert_eq!(done, [1, 2].map(|at| StepEnd::Captured(Lsn::new(at))));
        assert_eq!(steps.oldest_micros(), None);
    }
}
