//! A history of a million operations is checked within minutes on any machine that can build this crate.

use super::scenario::{READER, Scenario, at, commit, orders, send};
use crate::history::{Nanos, Offset, Operation, ProcessNumber, TailRead};
use crate::{Contract, Verdict, judge};

const OPERATIONS: u64 = 1_000_000;

#[test]
fn a_million_operations_are_checked() {
    // Of four operations, two send, one fetches both records, and one reads the tail or commits.
    let mut scenario = Scenario::default();
    let mut values = Vec::new();
    for round in 0..OPERATIONS / 4 {
        let (first, second) = ((1, round), (2, round));
        let now = round * 100;
        scenario.between(1, now..now + 30, send(first), at(2 * round));
        scenario.between(2, now + 10..now + 40, send(second), at(2 * round + 1));
        scenario.fetched(READER, 2 * round, &[first, second]);
        if round % 2 == 0 {
            let tail = TailRead {
                partition: orders(),
            };
            let call = Operation::call(ProcessNumber::new(3), Nanos::new(now + 70), tail);
            let end = Offset::new(2 * round + 2);
            scenario.history.push(call.ok(Nanos::new(now + 80), end));
        } else {
            scenario.done(4, 2 * round - 2, 2 * round + 2);
            scenario.committed(4, 1, 2 * round + 2);
        }
        values.extend([first, second]);
    }
    scenario.next(4, commit(1, 1), |draft, end| draft.failed(end, "fenced"));
    scenario.stored(1, 0, &values);
    scenario.stored(2, 0, &values);
    assert!(scenario.history.operations().len() as u64 >= OPERATIONS);
    let report = judge(&scenario.history, &Contract::default());
    assert_eq!(report.verdict, Verdict::Valid, "{report}");
}
