//! Random batches, markers and deletions, compared with a list of all records.

use flotilla_types::{Offset, ProducerId};
use proptest::prelude::*;

use super::rules_test::{end, write};
use crate::partition::test_batches::{Replica, appended, millis, producer, small_batch};
use crate::partition::{AbortedTransaction, Change, Outcome, PartitionCommand, PartitionState};
use crate::transaction::Verdict;

const PRODUCERS: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Step {
    Write(usize),
    End(usize, Verdict),
    /// A batch and a marker of the producer's previous transaction arrive again.
    Late(usize, Verdict),
    Plain,
    Trim(u64),
    Restart,
}

fn step() -> impl Strategy<Value = Step> {
    let verdict = || prop_oneof![Just(Verdict::Commit), Just(Verdict::Abort)];
    prop_oneof![
        6 => (0..PRODUCERS).prop_map(Step::Write),
        4 => (0..PRODUCERS, verdict()).prop_map(|(at, verdict)| Step::End(at, verdict)),
        2 => (0..PRODUCERS, verdict()).prop_map(|(at, verdict)| Step::Late(at, verdict)),
        2 => Just(Step::Plain),
        1 => (0_u64..20).prop_map(Step::Trim),
        1 => Just(Step::Restart),
    ]
}

/// A record with its producer, and its verdict if it has one.
type Written = (Option<usize>, Option<Verdict>);

struct Model {
    replica: Replica,
    /// By offset.
    records: Vec<Written>,
    /// The current transaction and the next sequence of each producer.
    producers: [(u64, u32); PRODUCERS],
    aborts: Vec<AbortedTransaction>,
}

impl Model {
    fn run(&mut self, step: Step) {
        let next = self.records.len() as u64;
        match step {
            Step::Write(at) => {
                let (number, sequence) = self.producers[at];
                let outcome = write(&mut self.replica, number, producer(at as u64, 0, sequence));
                assert_eq!(outcome, appended(next, next + 1));
                self.producers[at].1 += 1;
                self.records.push((Some(at), None));
            }
            Step::End(at, verdict) => {
                let applied = end(
                    &mut self.replica,
                    self.producers[at].0,
                    (at as u64, 0),
                    verdict,
                );
                for change in applied.changes {
                    let Change::Aborted(aborted) = change else {
                        panic!("a marker has caused {change:?}");
                    };
                    self.aborts.push(aborted);
                }
                self.producers[at].0 += 1;
                for record in &mut self.records {
                    if *record == (Some(at), None) {
                        record.1 = Some(verdict);
                    }
                }
            }
            Step::Late(at, verdict) if self.producers[at].0 > 1 => {
                let (number, sequence) = self.producers[at];
                let batch = producer(at as u64, 0, sequence);
                let outcome = write(&mut self.replica, number - 1, batch);
                assert!(matches!(outcome, Outcome::Rejected(_)), "{outcome:?}");
                let applied = end(&mut self.replica, number - 1, (at as u64, 0), verdict);
                assert!(applied.changes.is_empty());
            }
            Step::Late(..) => {}
            Step::Plain => {
                let _ = self
                    .replica
                    .append(&small_batch(1, millis(0), None), millis(0));
                self.records.push((None, Some(Verdict::Commit)));
            }
            Step::Trim(offset) => {
                let log_start = Offset::new(offset.min(next));
                let _ = self
                    .replica
                    .apply(&PartitionCommand::TrimTo { log_start }, millis(0));
            }
            Step::Restart => {
                let restored = PartitionState::decode(&self.replica.state.encode()).unwrap();
                assert_eq!(restored, self.replica.state);
                self.replica.state = restored;
            }
        }
    }

    /// Searches as a reader does: up to the first abort after which the offset is decided.
    fn is_listed(&self, offset: Offset, at: usize) -> bool {
        for aborted in self.aborts.iter().filter(|one| one.end_offset > offset) {
            if aborted.producer == ProducerId::new(at as u64) && aborted.first_offset <= offset {
                return true;
            }
            if aborted.decided_to > offset {
                break;
            }
        }
        false
    }
}

proptest! {
    #[test]
    fn stable_offset_and_aborts_match_the_verdicts(steps in prop::collection::vec(step(), 1..60)) {
        let mut model = Model {
            replica: Replica::new(),
            records: Vec::new(),
            producers: [(1, 0); PRODUCERS],
            aborts: Vec::new(),
        };
        let mut before = Offset::ZERO;
        for step in steps {
            model.run(step);
            let first_open = model.records.iter().position(|record| record.1.is_none());
            let expected = Offset::new(first_open.unwrap_or(model.records.len()) as u64);
            let stable = model.replica.state.stable_offset();
            prop_assert_eq!(stable, expected.max(model.replica.state.log_start()));
            prop_assert!(stable >= before);
            before = stable;
        }
        for (offset, (producer, verdict)) in (0..).zip(&model.records) {
            let is_listed = producer.is_some_and(|at| model.is_listed(Offset::new(offset), at));
            prop_assert_eq!(is_listed, *verdict == Some(Verdict::Abort), "offset {}", offset);
        }
    }
}
