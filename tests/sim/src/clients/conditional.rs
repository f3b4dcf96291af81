//! Writers that race with conditional appends to one partition.

use flotilla_checker::history::{Offset as At, Produce, TailRead};
use flotilla_state::partition::Rejection;
use flotilla_types::{Offset, RaftGroupId};

use super::producers::places;
use super::{ClientContext, Guess, named};
use crate::calls::{Request, Response, Terms};
use crate::record::{batch, produce};

const DELAY_MS: u64 = 60;

/// Sends each record once, and expects the end of the log that the last response has named.
pub(super) async fn race(mut field: ClientContext, group: RaftGroupId) {
    let mut process = field.process();
    let mut guess = Guess::new(&mut field);
    let mut expected = Offset::ZERO;
    while !field.is_over() {
        field.pause(DELAY_MS).await;
        let values = [process.next_value()];
        let pending = process.begin(produce(group, &values).expecting(At::new(expected.get())));
        // A conflict is also a read of the end.
        let reading = process.begin(TailRead {
            partition: named(group),
        });
        let terms = Terms::EndsAt(expected);
        let request = Request::AppendOnTerms(group, batch(group, &values, None), terms);
        match field.ask(guess.0, request).await {
            Some(Response::Rejected(Rejection::UnexpectedOffset { end, .. })) => {
                expected = end;
                pending.failed(Produce::CONFLICT);
                reading.ok(At::new(end.get()));
                continue;
            }
            Some(Response::Appended(appended)) => {
                expected = appended.end_offset;
                pending.ok(places(&appended));
            }
            Some(Response::Rejected(rejection)) => pending.failed(&rejection.to_string()),
            Some(Response::Refused { reason, leader }) => {
                pending.failed(&reason);
                guess.correct(&mut field, leader);
            }
            Some(_) | None => {
                pending.unknown("no answer");
                guess.correct(&mut field, None);
            }
        }
        reading.failed("there was no conflict");
    }
}
