//! Decodes the response that a consumer is returning records from.

use std::fmt;

use flotilla_batch::{BatchError, Record};
use flotilla_compute::{Panicked, Share};
use flotilla_types::Offset;
use tokio_util::task::AbortOnDropHandle;

use super::fetched::Batches;
use crate::PartitionName;

type DecodedBatch = Result<Vec<Record>, BatchError>;

/// The batches of one response, which are decoded one by one.
pub(super) struct Current {
    pub(super) source: PartitionName,
    batches: Batches,
    /// Records of the batch that was decoded last.
    records: std::vec::IntoIter<Record>,
    /// Set if large batches are decoded in the background, because the consumer runs on the threads of a node.
    share: Option<Share>,
    /// Decodes the next batch. It is a task, so that a cancelled `poll` does not start it again.
    deferred: Option<AbortOnDropHandle<Result<DecodedBatch, Panicked>>>,
    /// The records of the next batch, if they were decoded in the background.
    decoded: Option<DecodedBatch>,
}

impl Current {
    pub(super) fn new(source: PartitionName, batches: Batches, share: Option<Share>) -> Self {
        Self {
            source,
            batches,
            records: Vec::new().into_iter(),
            share,
            deferred: None,
            decoded: None,
        }
    }

    /// Whether the next batch is being decoded in the background.
    pub(super) fn is_deferred(&self) -> bool {
        self.deferred.is_some()
    }

    /// The position of the consumer after all records were returned.
    pub(super) fn end(&self) -> Offset {
        let (next, end) = (self.batches.next, self.batches.end);
        end.map_or(next, |end| end.min(next))
    }

    /// Decodes batches until a requested record is found. Returns false at the end, or at a batch that is deferred.
    pub(super) fn decode(&mut self) -> Result<bool, BatchError> {
        loop {
            match self.records.as_slice().first() {
                Some(record) if record.offset < self.batches.start => {
                    self.records.next();
                }
                Some(record) => {
                    let end = self.batches.end;
                    return Ok(end.is_none_or(|end| record.offset < end));
                }
                None => match self.decode_next() {
                    Some(records) => self.records = records?.into_iter(),
                    None => return Ok(false),
                },
            }
        }
    }

    fn decode_next(&mut self) -> Option<DecodedBatch> {
        let batch = self.batches.batches.front();
        let batch = batch.filter(|_| self.deferred.is_none())?;
        let records = match (self.decoded.take(), &self.share) {
            (Some(records), _) => records,
            (None, None) => batch.records(),
            (None, Some(_)) if let Some(records) = batch.records_briefly() => records,
            (None, Some(share)) => {
                let (share, batch) = (share.clone(), batch.clone());
                let task =
                    async move { flotilla_compute::run(&share, move || batch.records()).await };
                self.deferred = Some(AbortOnDropHandle::new(tokio::spawn(task)));
                return None;
            }
        };
        self.batches.batches.pop_front();
        Some(records)
    }

    /// Cancel safe.
    pub(super) async fn finish_deferred(&mut self) {
        if let Some(deferred) = &mut self.deferred {
            self.decoded = deferred.await.ok().and_then(Result::ok);
            self.deferred = None;
            // After a panic, the batch is decoded on this thread, so that the caller sees it.
            self.share.take_if(|_| self.decoded.is_none());
        }
    }

    /// The next requested record, if it is already decoded.
    pub(super) fn next_decoded(&mut self) -> Option<Record> {
        let record = self.records.as_slice().first()?;
        let is_wanted = (self.batches.end).is_none_or(|end| record.offset < end);
        if is_wanted { self.records.next() } else { None }
    }
}

impl fmt::Debug for Current {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Current")
            .field("source", &self.source)
            .finish_non_exhaustive()
    }
}
