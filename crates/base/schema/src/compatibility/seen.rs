//! Remembers completed comparisons, so that comparisons of recursive types terminate.
//!
//! A comparison that is reached again while it is in progress counts as successful. This is sound: a type refers to
//! itself only in a property or an item, so the assumption concerns smaller values.

use std::collections::HashMap;

/// The relation that a comparison checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Relation {
    /// The reader's schema accepts everything of the writer.
    Reads,
    /// The reader's schema accepts nothing of the writer.
    IsDisjoint,
}

/// A comparison, identified by the addresses of everything on which it depends.
pub(super) type Comparison = (Relation, Vec<usize>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// True as far as known. It may depend on a comparison in progress.
    Holds,
    Fails {
        is_reported: bool,
    },
}

#[derive(Default)]
pub(super) struct Seen {
    outcomes: HashMap<Comparison, Outcome>,
    /// The successful comparisons, in the order in which they were started.
    holding: Vec<Comparison>,
}

/// The position of a comparison in `holding`.
pub(super) struct Begun(usize);

impl Seen {
    /// The outcome if it is known. A failure that was not reported is checked again if it must be reported now.
    pub(super) fn outcome(&self, comparison: &Comparison, is_trial: bool) -> Option<bool> {
        match self.outcomes.get(comparison)? {
            Outcome::Holds => Some(true),
            Outcome::Fails { is_reported } => (is_trial || *is_reported).then_some(false),
        }
    }

    pub(super) fn begin(&mut self, comparison: Comparison) -> Begun {
        let begun = Begun(self.holding.len());
        self.outcomes.insert(comparison.clone(), Outcome::Holds);
        self.holding.push(comparison);
        begun
    }

    /// Records a failed comparison. Successful comparisons that were started after it may depend on it, so they are
    /// discarded.
    pub(super) fn fail(&mut self, begun: Begun, is_reported: bool) {
        let mut unsure = self.holding.drain(begun.0..);
        if let Some(failed) = unsure.next() {
            self.outcomes.insert(failed, Outcome::Fails { is_reported });
        }
        for comparison in unsure {
            self.outcomes.remove(&comparison);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_that_assumed_a_failed_comparison_are_discarded() {
        let comparison = |number: usize| (Relation::Reads, vec![number]);
        let mut seen = Seen::default();
        let earlier = seen.begin(comparison(0));
        let failing = seen.begin(comparison(1));
        seen.begin(comparison(2));
        assert_eq!(seen.outcome(&comparison(2), false), Some(true));
        seen.fail(failing, false);
        assert_eq!(seen.outcome(&comparison(0), false), Some(true));
        assert_eq!(seen.outcome(&comparison(1), true), Some(false));
        assert_eq!(seen.outcome(&comparison(1), false), None);
        assert_eq!(seen.outcome(&comparison(2), false), None);
        seen.fail(earlier, true);
        assert_eq!(seen.outcome(&comparison(0), false), Some(false));
    }
}
