//! The batches of one partition that have no final outcome yet, oldest first, and their sequence numbers.
//!
//! ```text
//!   take_in --> [ refused | settled | in flight | in flight | waiting ] --> next_to_send
//!                 '- head: the oldest batch without an outcome
//! ```
//!
//! These rules preserve the order and prevent duplicates:
//!
//! - Batches are sent in order, over one link at a time. After a failure, nothing is sent until every batch in
//!   flight has a response. Then all batches that are not acknowledged are sent again in order.
//! - The window contains at most as many batches as a node remembers per producer, so a node always recognises
//!   a retry.
//! - A node accepts a batch only after the one before it in sequence. So if the head was definitely not
//!   applied, neither were the batches after it, and they can be renumbered. They keep the same identity only
//!   if no copy of them can still be in transit. Otherwise they get a new identity, and a late copy is refused.
//! - A node refuses a whole batch even if only one record is invalid. Such a head is split until that record is
//!   alone. Meanwhile no batch after it is sent, because it would be refused.
//!
//! This module does not block and does no I/O.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_batch::{BatchBuilder, BatchError, BatchProducer, Compression, RecordBatch};
use flotilla_protocol::ApiError;
use flotilla_types::{Offset, ProducerEpoch, ProducerId, Sequence};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::accumulator::OpenBatch;
use super::delivery::{FirstError, Promise};
use super::packing::{pack, without};
use crate::ClientError;

pub(super) struct Window {
    batches: VecDeque<Entry>,
    /// Number of entries so far, which is also the id of the next entry.
    entry_count: u64,
    size_max: usize,
    numbering: Numbering,
    failures: Arc<FirstError>,
    /// Batches with smaller numbers have left the window.
    settled_before: u64,
}

/// The producer id and epoch that are written into batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
}

#[derive(Clone, Copy, Debug)]
enum Numbering {
    /// The producer is not idempotent.
    Off,
    /// Nothing can be sent before [`Window::adopt`] is called.
    IdentityNeeded,
    Under {
        identity: Identity,
        next: Sequence,
    },
}

struct Entry {
    /// Identifies the entry in responses.
    id: u64,
    /// The number of the batch. All parts of a split batch have the same number.
    number: u64,
    /// Whether this is a part of a refused batch, which may be refused as well.
    is_part: bool,
    content: Content,
    opened_at: Instant,
    progress: Progress,
    /// Whether an earlier attempt ended with an indefinite error.
    may_be_applied: bool,
}

enum Content {
    /// Has no sequence number yet.
    Records(BatchBuilder),
    Batch(RecordBatch),
}

enum Progress {
    Waiting(Unsettled),
    InFlight(Unsettled),
    Refused(Unsettled, ApiError),
    /// Acknowledged, or failed on its own.
    Settled,
}

/// Resources and callers that wait for the outcome of a batch.
struct Unsettled {
    promise: Promise,
    /// Released when the batch has an outcome.
    room: Option<OwnedSemaphorePermit>,
}

impl Window {
    pub(super) fn new(size_max: usize, idempotent: bool, failures: Arc<FirstError>) -> Self {
        Self {
            batches: VecDeque::with_capacity(size_max),
            entry_count: 0,
            size_max,
            numbering: if idempotent {
                Numbering::IdentityNeeded
            } else {
                Numbering::Off
            },
            failures,
            settled_before: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub(super) fn has_room(&self) -> bool {
        self.batches.len() < self.size_max
    }

    pub(super) fn needs_identity(&self) -> bool {
        matches!(self.numbering, Numbering::IdentityNeeded)
    }

    pub(super) fn is_idempotent(&self) -> bool {
        !matches!(self.numbering, Numbering::Off)
    }

    /// Batches with smaller numbers have an outcome.
    pub(super) fn settled_before(&self) -> u64 {
        self.settled_before
    }

    /// Why the head was refused in this round.
    pub(super) fn head_error(&self) -> Option<&ApiError> {
        match self.batches.front().map(|head| &head.progress) {
            Some(Progress::Refused(_, error)) => Some(error),
            _ => None,
        }
    }

    pub(super) fn is_head(&self, id: u64) -> bool {
        self.batches.front().is_some_and(|head| head.id == id)
    }

    pub(super) fn head_may_be_applied(&self) -> bool {
        self.batches.front().is_some_and(|head| head.may_be_applied)
    }

    /// Uses this identity from now on, and numbers batches from 0.
    pub(super) fn adopt(&mut self, identity: Identity) {
        self.numbering = Numbering::Under {
            identity,
            next: Sequence::new(0),
        };
    }

    /// Adds a batch at the end.
    pub(super) fn take_in(&mut self, batch: OpenBatch) {
        let id = self.next_id();
        self.batches.push_back(Entry {
            id,
            number: batch.number,
            is_part: false,
            content: Content::Records(batch.records),
            opened_at: batch.opened_at,
            progress: Progress::Waiting(Unsettled {
                promise: batch.promise,
                room: Some(batch.room),
            }),
            may_be_applied: false,
        });
    }

    /// Marks the next batch as in flight. Returns its id, the time when its first record was accepted, and its
    /// bytes.
    pub(super) fn next_to_send(&mut self) -> Option<(u64, Instant, Bytes)> {
        if self.needs_identity() {
            return None;
        }
        while let Some(position) = self.next_waiting() {
            let entry = &mut self.batches[position];
            match entry.content.number(&mut self.numbering) {
                Ok(bytes) => {
                    entry.progress.update(Progress::InFlight);
                    return Some((entry.id, entry.opened_at, bytes));
                }
                Err(error) => self.settle(position, Err(error.into())),
            }
        }
        None
    }

    /// Records the outcome of an attempt.
    pub(super) fn on_response(&mut self, id: u64, response: Result<Offset, ApiError>) {
        let Some(position) = self.batches.iter().position(|entry| entry.id == id) else {
            return;
        };
        match response {
            Ok(base_offset) => self.settle(position, Ok(base_offset)),
            Err(error) => {
                let entry = &mut self.batches[position];
                entry.may_be_applied |= !error.code.is_definite();
                (entry.progress).update(|unsettled| Progress::Refused(unsettled, error));
            }
        }
    }

    /// Marks all unacknowledged batches to be sent again. Must only be called if nothing is in flight.
    pub(super) fn retry_all(&mut self) {
        for entry in &mut self.batches {
            entry.progress.update(Progress::Waiting);
        }
    }

    /// Renumbers the head and all batches after it under a new identity. Must only be called if the head was
    /// definitely not applied.
    pub(super) fn start_over(&mut self) {
        self.numbering = Numbering::IdentityNeeded;
        self.unnumber_all();
    }

    /// Fails the head. `explain` creates the error from whether the head may have been applied.
    pub(super) fn fail_head(&mut self, explain: impl Fn(bool) -> ClientError) {
        let Some(head) = self.batches.front() else {
            return;
        };
        if !self.is_idempotent() {
            let error = explain(head.may_be_applied);
            self.settle(0, Err(error));
        } else if head.may_be_applied {
            // Batches that were sent after it may have been applied as well.
            while self.head_may_be_applied() {
                self.settle(0, Err(explain(true)));
            }
            self.start_over();
        } else {
            let first_free = head.content.base_sequence();
            self.settle(0, Err(explain(false)));
            self.renumber_from(first_free);
        }
    }

    /// Replaces a refused head by two halves, because the reason may be a single record. Returns false if it
    /// has only one record, or may have been applied.
    pub(super) fn split_head(&mut self) -> bool {
        let head = self.batches.front().filter(|head| !head.may_be_applied);
        let Some((first, second)) = head.and_then(|head| head.content.halves()) else {
            return false;
        };
        self.replace_head(|unsettled| {
            let (unsettled, rest) = unsettled.split(first.record_count());
            vec![(second, rest), (first, unsettled)]
        });
        true
    }

    /// Fails the records of the head that `error` names, so that the others can be sent without them. Says whether
    /// it did: not if it names none, and not if the head may have been applied.
    pub(super) fn fail_refused(&mut self, error: &ApiError) -> bool {
        let head = self.batches.front().filter(|head| !head.may_be_applied);
        let Some(Content::Batch(batch)) = head.map(|head| &head.content) else {
            return false;
        };
        let Some(rest) = without(batch, error.refused_records()) else {
            return false;
        };
        self.failures.note(&error.clone().into());
        let is_settled = rest.record_count() == 0;
        self.replace_head(|mut unsettled| {
            unsettled.promise = unsettled.promise.without(error);
            vec![(rest, unsettled)]
        });
        if is_settled {
            self.settle(0, Ok(Offset::ZERO));
        }
        true
    }

    /// Puts parts of the head, the last one first, in its place. Only when the head was surely not applied.
    fn replace_head(&mut self, divide: impl FnOnce(Unsettled) -> Vec<(BatchBuilder, Unsettled)>) {
        let Some(head) = self.batches.pop_front() else {
            return;
        };
        let first_free = head.content.base_sequence();
        if let Some(unsettled) = head.progress.unsettled() {
            for (records, unsettled) in divide(unsettled) {
                let id = self.next_id();
                self.batches.push_front(Entry {
                    id,
                    number: head.number,
                    is_part: true,
                    content: Content::Records(records),
                    opened_at: head.opened_at,
                    progress: Progress::Waiting(unsettled),
                    may_be_applied: false,
                });
            }
        }
        self.renumber_from(first_free);
    }

    /// Fails all batches.
    pub(super) fn fail_all(&mut self, explain: impl Fn(bool) -> ClientError) {
        while let Some(head) = self.batches.front() {
            let error = explain(head.may_be_applied);
            self.settle(0, Err(error));
        }
    }

    /// When the first record of the oldest batch was accepted.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.batches.front().map(|head| head.opened_at)
    }

    /// Fails the batches that are older than `timeout`.
    pub(super) fn expire(&mut self, now: Instant, timeout: Duration, last: &ApiError) {
        while let Some(head) = self.batches.front() {
            let waited = now.saturating_duration_since(head.opened_at);
            if waited < timeout {
                return;
            }
            self.fail_head(|may_be_applied| ClientError::GaveUp {
                waited,
                definite: !may_be_applied,
                last: last.clone(),
            });
        }
    }

    /// Notifies the callers, and removes settled batches from the front.
    fn settle(&mut self, position: usize, outcome: Result<Offset, ClientError>) {
        if let Err(error) = &outcome {
            self.failures.note(error);
        }
        let progress = &mut self.batches[position].progress;
        if let Some(unsettled) = std::mem::replace(progress, Progress::Settled).unsettled() {
            unsettled.promise.settle(outcome);
        }
        while let Some(head) = self.batches.front()
            && matches!(head.progress, Progress::Settled)
        {
            let number = head.number;
            self.batches.pop_front();
            let has_more_parts = (self.batches.front()).is_some_and(|next| next.number == number);
            self.settled_before = if has_more_parts { number } else { number + 1 };
        }
    }

    fn next_id(&mut self) -> u64 {
        let id = self.entry_count;
        self.entry_count += 1;
        id
    }

    /// The next batch to send. Limits the batches in flight to the number that a node remembers, and sends
    /// nothing after a part that may be refused.
    fn next_waiting(&self) -> Option<usize> {
        let is_part = self.batches.front().is_some_and(|head| head.is_part);
        let ahead = if is_part { 1 } else { self.size_max };
        (self.batches.iter().take(ahead)).position(Entry::is_waiting)
    }

    /// Renumbers the remaining batches after a head that was definitely not applied and had the sequence
    /// `first_free`.
    fn renumber_from(&mut self, first_free: Option<Sequence>) {
        let copies_under_way = self.batches.iter().any(|entry| entry.may_be_applied);
        match (&mut self.numbering, first_free) {
            (Numbering::Under { next, .. }, Some(sequence)) if !copies_under_way => {
                *next = sequence;
                self.unnumber_all();
            }
            (_, Some(_)) => self.start_over(),
            // The head was never sent or has no sequence, so neither have the batches after it.
            (_, None) => {}
        }
    }

    /// Removes the sequence numbers of all batches. No copies of them are in transit, so they can get new ones.
    fn unnumber_all(&mut self) {
        while let Some(position) = self.batches.iter().position(Entry::is_numbered) {
            let entry = &mut self.batches[position];
            entry.may_be_applied = false;
            if let Err(error) = entry.content.unnumber() {
                self.settle(position, Err(error.into()));
            }
        }
    }
}

impl Unsettled {
    /// Splits the waiting callers: the first `first_count` records, and the others.
    fn split(mut self, first_count: u32) -> (Self, Self) {
        let (first, second) = self.promise.split(first_count);
        let room = self.room.as_mut();
        let second = Self {
            promise: second,
            room: room.and_then(|room| room.split(room.num_permits() / 2)),
        };
        let first = Self {
            promise: first,
            room: self.room,
        };
        (first, second)
    }
}

impl Entry {
    fn is_waiting(&self) -> bool {
        matches!(self.progress, Progress::Waiting(_))
    }

    fn is_numbered(&self) -> bool {
        matches!(self.content, Content::Batch(_)) && !matches!(self.progress, Progress::Settled)
    }
}

impl Progress {
    fn unsettled(self) -> Option<Unsettled> {
        match self {
            Self::Waiting(unsettled) | Self::InFlight(unsettled) | Self::Refused(unsettled, _) => {
                Some(unsettled)
            }
            Self::Settled => None,
        }
    }

    /// Changes the state, unless the batch is already acknowledged.
    fn update(&mut self, next: impl FnOnce(Unsettled) -> Self) {
        if let Some(unsettled) = std::mem::replace(self, Self::Settled).unsettled() {
            *self = next(unsettled);
        }
    }
}

impl Content {
    fn base_sequence(&self) -> Option<Sequence> {
        match self {
            Self::Records(_) => None,
            Self::Batch(batch) => batch.producer().map(|producer| producer.base_sequence),
        }
    }

    /// Builds the batch with the next sequence number, unless it is already built.
    fn number(&mut self, numbering: &mut Numbering) -> Result<Bytes, BatchError> {
        let records = match self {
            Self::Batch(batch) => return Ok(batch.as_bytes().clone()),
            Self::Records(records) => {
                std::mem::replace(records, BatchBuilder::new(Compression::None))
            }
        };
        let record_count = records.record_count();
        let batch = match numbering {
            Numbering::Off | Numbering::IdentityNeeded => records.build(None)?,
            Numbering::Under { identity, next } => {
                let batch = records.build(Some(BatchProducer {
                    id: identity.id,
                    epoch: identity.epoch,
                    base_sequence: *next,
                }))?;
                *next = next.advance(record_count);
                batch
            }
        };
        let bytes = batch.as_bytes().clone();
        *self = Self::Batch(batch);
        Ok(bytes)
    }

    fn unnumber(&mut self) -> Result<(), BatchError> {
        let Self::Batch(batch) = self else {
            return Ok(());
        };
        *self = Self::Records(pack(batch.compression(), &batch.records()?)?);
        Ok(())
    }

    /// The records of a built batch in two parts. `None` if there is only one record.
    fn halves(&self) -> Option<(BatchBuilder, BatchBuilder)> {
        let Self::Batch(batch) = self else {
            return None;
        };
        let records = batch.records().ok()?;
        let (first, second) = records.split_at(records.len() / 2);
        if first.is_empty() {
            return None;
        }
        let pack = |records| pack(batch.compression(), records).ok();
        Some((pack(first)?, pack(second)?))
    }
}
