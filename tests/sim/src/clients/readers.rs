//! Readers: some read a partition from its start on any node, others request its high watermark.

use flotilla_checker::history::{
    Action, Assign, AssignedBy, Fetch, Fetched, Offset as At, TailRead,
};
use flotilla_types::{Offset, RaftGroupId};
use rand::RngExt;

use super::{ClientContext, Guess, named};
use crate::calls::{Request, Response};
use crate::record::seen;

const DELAY_MS: u64 = 80;
/// A consumer crashes after one in this many reads, on average.
const CRASH_ONE_IN: u32 = 150;

pub(super) async fn follow(mut field: ClientContext, group: RaftGroupId) {
    while !field.is_over() {
        let process = field.process();
        let partitions = [named(group)].into();
        process.begin(Assign { partitions }).ok(());
        let mut guess = Guess::new(&mut field);
        let mut position = Offset::ZERO;
        while !field.is_over() {
            field.pause(DELAY_MS).await;
            let fetching = process.begin(Fetch {
                assigned_by: AssignedBy::Assign,
            });
            let request = Request::Read {
                group,
                offset: position,
                of_leader: field.rng.random_bool(0.7),
            };
            match field.ask(guess.0, request).await {
                Some(Response::Read(read)) => {
                    if read.next < position {
                        // This replica lags behind the one that was read before.
                        fetching.ok(Fetched::default());
                        guess.correct(&mut field, None);
                        continue;
                    }
                    position = read.next;
                    let records = read
                        .records
                        .iter()
                        .map(|(offset, value)| seen(*offset, value.as_deref()))
                        .collect();
                    fetching.ok(Fetched::of(named(group), records));
                }
                Some(Response::Refused { reason, leader }) => {
                    fetching.failed(&reason);
                    guess.correct(&mut field, leader);
                }
                Some(_) | None => {
                    fetching.unknown("no answer");
                    guess.correct(&mut field, None);
                }
            }
            if field.rng.random_ratio(1, CRASH_ONE_IN) {
                process.event(Action::Crash);
                break;
            }
        }
    }
}

pub(super) async fn tails(mut field: ClientContext, group: RaftGroupId) {
    let process = field.process();
    while !field.is_over() {
        field.pause(DELAY_MS).await;
        // Any node is asked. A former leader that does not know of its successor must refuse.
        let node = field.anyone();
        let reading = process.begin(TailRead {
            partition: named(group),
        });
        match field.ask(node, Request::Tail(group)).await {
            Some(Response::Tail(offset)) => reading.ok(At::new(offset.get())),
            Some(Response::Refused { reason, .. }) => reading.failed(&reason),
            Some(_) | None => reading.unknown("no answer"),
        }
    }
}
