//! Lists and starts the retries of a queue that are not due yet.

use flotilla_protocol::v1;
use flotilla_types::{Offset, PartitionIndex, Timestamp};

use super::{expedite, move_forward};
use crate::backlog::Backlog;
use crate::progress::{Event, Ledger, MessagePlace, OpenMessage, Origin, Source, Waiting};
use crate::reading::Reading;

pub(crate) fn list(
    request: &v1::ListRetriesRequest,
    ledger: &Ledger,
    now: Timestamp,
) -> v1::ListRetriesResponse {
    let places = ledger.waiting(Waiting::All, now.as_millis());
    let after = request.after.map(place_at);
    let rest = &places[places.partition_point(|place| Some(*place) <= after)..];
    let page = &rest[..rest.len().min(request.max_retries as usize)];
    let retries = page.iter().map(|&place| {
        let open = ledger.open(place).unwrap_or_default();
        v1::WaitingRetry {
            position: Some(position_of(place)),
            attempts: open.attempts,
            due_at_ms: open.due_ms,
            first_attempt_at_ms: open.first_attempt_ms,
        }
    });
    let last = page.last().copied().map(position_of);
    v1::ListRetriesResponse {
        retries: retries.collect(),
        next: if page.len() < rest.len() { last } else { None },
        total: places.len() as u64,
    }
}

/// Returns the number of messages that were waiting.
pub(crate) fn start(
    request: &v1::StartRetriesRequest,
    now: Timestamp,
    backlog: &mut Backlog,
    reading: &Reading,
) -> usize {
    if request.all {
        return expedite(Waiting::All, now, backlog, reading);
    }
    let due_ms = now.as_millis();
    let mut started = 0;
    for place in request.positions.iter().copied().map(place_at) {
        if let Some(open) = backlog.ledger().open(place)
            && open.waits(Waiting::All, due_ms)
        {
            let event = Event::Retry(place, OpenMessage { due_ms, ..open });
            backlog.progress_mut().change(event);
            move_forward(place, due_ms, backlog, reading);
            started += 1;
        }
    }
    started
}

fn place_at(position: v1::RetryPosition) -> MessagePlace {
    let origin = if position.redriven {
        Origin::DeadLetters
    } else {
        Origin::Topic
    };
    let partition = PartitionIndex::new(position.partition);
    MessagePlace {
        source: Source { origin, partition },
        offset: Offset::new(position.offset),
    }
}

fn position_of(place: MessagePlace) -> v1::RetryPosition {
    v1::RetryPosition {
        partition: place.source.partition.get(),
        offset: place.offset.get(),
        redriven: place.source.origin == Origin::DeadLetters,
    }
}
