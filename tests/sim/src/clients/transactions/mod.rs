//! The clients of the scenario `transactions`. They also do the work of the broker between the coordinator and the
//! partitions, so that each message between those can be lost, delayed or repeated.

mod caller;
mod coordinator;
mod producer;

use flotilla_checker::history::CommittedRead;
use flotilla_types::{Offset, RaftGroupId};
use rand::RngExt;

use super::{ClientContext, conditional, named, readers};
use crate::calls::{Request, Response};
use crate::node::{COMPACTED, SHARED, SHORT_LIVED};

/// The partitions of transactions. The remaining one gets conditional appends.
pub(crate) const TRANSACTIONAL: [RaftGroupId; 3] = [SHORT_LIVED, SHARED[0], COMPACTED];
const CONDITIONAL: RaftGroupId = SHARED[1];
const PRODUCERS: usize = 4;
const WRITERS: usize = 3;
const READ_DELAY_MS: u64 = 100;
/// A reader begins again at the start of the log after one in this many reads, on average.
const RESTART_ONE_IN: u32 = 40;

/// Starts all clients in the current runtime.
pub(crate) fn start(field: &ClientContext) {
    let producers = (0..PRODUCERS).map(|_| tokio::spawn(producer::live(field.fork())));
    let producers = producers.collect();
    tokio::spawn(coordinator::maintain(field.fork(), producers));
    for group in TRANSACTIONAL {
        tokio::spawn(follow(field.fork(), group));
    }
    for _ in 0..WRITERS {
        tokio::spawn(conditional::race(field.fork(), CONDITIONAL));
    }
    tokio::spawn(readers::follow(field.fork(), CONDITIONAL));
}

/// Reads committed records, each time from another replica.
async fn follow(mut field: ClientContext, group: RaftGroupId) {
    let process = field.process();
    let mut position = Offset::ZERO;
    while !field.is_over() {
        field.pause(READ_DELAY_MS).await;
        if field.rng.random_ratio(1, RESTART_ONE_IN) {
            position = Offset::ZERO;
        }
        let reading = process.begin(CommittedRead {
            partition: named(group),
            final_of: None,
        });
        let (node, request) = (field.anyone(), Request::ReadCommitted(group, position));
        match field.ask(node, request).await {
            Some(Response::Committed(found)) => {
                position = Offset::new(found.next.get());
                reading.ok(found);
            }
            Some(Response::Refused { reason, .. }) => reading.failed(&reason),
            Some(_) | None => reading.unknown("no answer"),
        }
    }
}
