//! Reads a partition with or without the records of open and aborted transactions.

use std::ops::Range;

use bytes::Bytes;
use flotilla_batch::{BatchFormat, RecordBatch};
use flotilla_types::{Defect, Offset, Timestamp};
use futures::future::BoxFuture;

use super::Partition;
use crate::machine::{Published, PurgeCount};
use crate::positions::{Batches, Cursor, ReadError, corrupt};

/// Bytes that are read at a time in the search for a record that is not aborted.
const SEARCH_BYTES: usize = 256 << 10;

/// Which records of transactions a reader gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Those of committed transactions, and only below the last stable offset.
    #[default]
    Committed,
    /// All that are stored.
    Uncommitted,
}

/// The ends of a partition at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ends {
    /// The last stable offset.
    pub stable: Offset,
    pub high_watermark: Offset,
}

impl Ends {
    pub fn of(partition: &Partition) -> Self {
        Self::published(&partition.cell.published())
    }

    /// The offset after the last record that a reader can get.
    pub const fn at(self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::Committed => self.stable,
            Isolation::Uncommitted => self.high_watermark,
        }
    }

    const fn published(published: &Published) -> Self {
        Self {
            stable: published.stable_offset,
            high_watermark: published.high_watermark,
        }
    }
}

impl Isolation {
    /// The offset after the last record that a reader can get from this replica.
    pub fn end(self, partition: &Partition) -> Offset {
        Ends::of(partition).at(self)
    }

    /// Waits until a read at `offset` advances, or until the log start offset is greater.
    pub async fn wait_readable(self, partition: &Partition, offset: Offset) {
        let mut published = partition.cell.watch();
        // An error means that the group has stopped. Then there is nothing to wait for.
        let _ = published
            .wait_for(|now| Ends::published(now).at(self) > offset || now.log_start > offset)
            .await;
    }

    /// Like [`Partition::read`]. Aborted batches count towards `bytes_max`, so a read may advance and return none.
    pub fn read(
        self,
        partition: &Partition,
        from: (Offset, Option<Cursor>),
        bytes_max: usize,
        log_start: Offset,
    ) -> BoxFuture<'_, Result<Batches, ReadError>> {
        let (offset, cursor) = from;
        if self == Self::Uncommitted {
            return partition.read(offset, cursor, bytes_max, log_start);
        }
        Box::pin(async move {
            loop {
                let purges = partition.cell.aborts().purge_count();
                let ends = Ends::of(partition);
                if (ends.stable.max(log_start)..ends.high_watermark).contains(&offset) {
                    return Ok(Batches {
                        batches: Vec::new(),
                        next_offset: offset,
                        has_gaps: false,
                        cursor,
                    });
                }
                let mut read = partition.read(offset, cursor, bytes_max, log_start).await?;
                // A deletion of records moves the last stable offset to the log start, although no transaction has ended.
                let now = partition.cell.published();
                let stable = Some(now.stable_offset).filter(|stable| *stable > now.log_start);
                cut_at(&mut read, stable.unwrap_or(ends.stable).max(offset))?;
                if let Some(read) = without_aborted(partition, read, purges).await? {
                    return Ok(read);
                }
            }
        })
    }

    /// Like [`Partition::first_record`], for a record that such a reader can get.
    pub fn first_record(
        self,
        partition: &Partition,
        mut offset: Offset,
    ) -> BoxFuture<'_, Result<Option<(Offset, Timestamp)>, ReadError>> {
        Box::pin(async move {
            if !partition.has_transactions() {
                return partition.first_record(offset).await;
            }
            let mut cursor = None;
            offset = offset.max(partition.trimmed_to());
            while offset < self.end(partition) {
                let from = (offset, cursor);
                let read = self
                    .read(partition, from, SEARCH_BYTES, Offset::ZERO)
                    .await?;
                if let Some(first) = read.batches.first() {
                    let start = parse(first)?.base_offset().max(offset);
                    return partition.first_record(start).await;
                }
                (offset, cursor) = (read.next_offset, read.cursor);
                tokio::task::coop::consume_budget().await;
            }
            Ok(None)
        })
    }
}

/// Removes the batches from `end` on.
fn cut_at(read: &mut Batches, end: Offset) -> Result<(), ReadError> {
    if read.next_offset <= end {
        return Ok(());
    }
    while let Some(last) = read.batches.last()
        && parse(last)?.end_offset() > end
    {
        read.batches.pop();
    }
    (read.next_offset, read.cursor) = (end, None);
    Ok(())
}

/// `None` if the batches must be read again.
async fn without_aborted(
    partition: &Partition,
    mut read: Batches,
    purges: PurgeCount,
) -> Result<Option<Batches>, ReadError> {
    let Some(offsets) = transactional_offsets(&read.batches)? else {
        return Ok(Some(read));
    };
    let aborts = partition.cell.aborts();
    let Some(aborted) = aborts.within(&partition.group.log, offsets, purges).await? else {
        return Ok(None);
    };
    for bytes in std::mem::take(&mut read.batches) {
        let batch = RecordBatch::parse_trusted(bytes).map_err(corrupt)?;
        if aborted.contains(&batch) && !Defect::ServeAborted.is_planted() {
            read.has_gaps = true;
        } else {
            read.batches.push(batch.into_bytes());
        }
    }
    Ok(Some(read))
}

/// From the first transactional batch to the last one, if there are any.
fn transactional_offsets(batches: &[Bytes]) -> Result<Option<Range<Offset>>, ReadError> {
    let mut transactional = batches
        .iter()
        .filter(|bytes| BatchFormat::peek(bytes).is_some_and(BatchFormat::is_transactional));
    let Some(first) = transactional.next() else {
        return Ok(None);
    };
    let last = transactional.next_back().unwrap_or(first);
    Ok(Some(parse(first)?.base_offset()..parse(last)?.end_offset()))
}

fn parse(bytes: &Bytes) -> Result<RecordBatch, ReadError> {
    RecordBatch::parse_trusted(bytes.clone()).map_err(corrupt)
}
