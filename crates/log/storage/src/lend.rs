//! Lends the payloads of large entries instead of reading them, so that their pages can go from the page cache to a socket.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_pages::{FileBytes, LentFile, TransferError};
use flotilla_types::LogIndex;

use crate::engine::Engine;
use crate::entry::EntryKind;
use crate::error::StorageError;
use crate::life::Life;
use crate::located::{LENT_BYTES_MIN, Located};
use crate::read::{self, Amount};
use crate::sealed::SealedLog;
use crate::tables::keys::EntryKey;

/// How far ahead of a replay the disk reads. Each read requests only as much as it has consumed, so a write of the journal
/// waits behind at most this much for each reader.
const PREFETCH_DISTANCE_BYTES: u64 = 4 << 20;

/// An entry whose payload may still be in its file.
#[derive(Debug)]
pub struct LentEntry {
    pub index: LogIndex,
    pub kind: EntryKind,
    /// The whole payload, or its first bytes if there is a rest.
    pub head: Bytes,
    /// If there is one, the entry has not been verified. The checksum of the rest covers the kind and the head too.
    pub rest: Option<FileBytes>,
}

/// Consecutive entries from the start of `range`, up to and including the one that reaches `bytes`.
pub(crate) fn lend(
    engine: &Arc<Engine>,
    sealed: &Arc<SealedLog>,
    range: Range<LogIndex>,
    bytes: usize,
) -> Result<Vec<LentEntry>, StorageError> {
    let life = sealed.life();
    let mut lender = Lender {
        engine,
        sealed,
        file: None,
    };
    let mut entries = Vec::new();
    let mut next = range.start;
    let mut total = 0;
    while next < range.end && total < bytes {
        let more = match lender.lend(next) {
            Some(lent) => vec![lent],
            None => lender.read(next..range.end)?,
        };
        let Some(last) = more.last() else { break };
        next = last.index.next();
        total += more.iter().map(LentEntry::payload_bytes).sum::<usize>();
        entries.extend(more);
    }
    prefetch(engine, sealed, range.start..next);
    if sealed.life() != life {
        entries.clear();
    }
    Ok(entries)
}

/// Requests what lies at a fixed distance after the entries that were lent. Lending reads only the head of each entry, which the kernel
/// does not take for a replay. Positions are estimated from the indexes, so consecutive calls request consecutive bytes.
fn prefetch(engine: &Engine, sealed: &SealedLog, read: Range<LogIndex>) {
    let Some(mut piece) = sealed.piece_at(read.start) else {
        return;
    };
    let first = piece.first.get();
    let bytes = u128::from(piece.bytes);
    let count = u128::from(piece.last.get() - first + 1);
    let ahead_of = |index: LogIndex| {
        (bytes * u128::from(index.get() - first) / count) as u64 + PREFETCH_DISTANCE_BYTES
    };
    let mut start = ahead_of(read.start);
    let mut end = ahead_of(read.end);
    while start < end {
        if start < piece.bytes
            && let Some(segment) = read::open_segment(engine, sealed.group, &piece)
        {
            segment.prefetch(
                EntryKey::new(sealed.group, piece.first),
                start..end.min(piece.bytes),
            );
        }
        start = start.saturating_sub(piece.bytes);
        end = end.saturating_sub(piece.bytes);
        match sealed.piece_at(piece.last.next()) {
            Some(next) => piece = next,
            None => return,
        }
    }
}

fn report_fault(
    engine: &Engine,
    sealed: &SealedLog,
    life: Life,
    index: LogIndex,
    fault: &TransferError,
) {
    // RocksDB can have an intact copy of the block in its cache. A read would then find nothing, and each fetch would fail again.
    if matches!(fault, TransferError::Checksum) && sealed.piece_at(index).is_some() {
        let damage = StorageError::DamagedEntry {
            group: sealed.group,
            index,
            source: Arc::new(TransferError::Checksum),
        };
        return engine.note_damage(sealed, life, &damage);
    }
    // An ordinary read reports the damage, if there is any.
    drop(read::read(
        engine,
        sealed,
        index..index.next(),
        Amount::AtMost(0),
    ));
}

impl LentEntry {
    pub fn payload_bytes(&self) -> usize {
        self.head.len() + self.rest.as_ref().map_or(0, FileBytes::size)
    }
}

struct Lender<'a> {
    engine: &'a Arc<Engine>,
    sealed: &'a Arc<SealedLog>,
    /// The file of the last entry that was lent.
    file: Option<Arc<LentFile>>,
}

impl Lender<'_> {
    fn lend(&mut self, index: LogIndex) -> Option<LentEntry> {
        let Located { head, file, rest } = self.locate(index)?;
        if !self.file.as_ref().is_some_and(|lent| lent.is(&file)) {
            self.file = LentFile::new(file);
        }
        let engine = Arc::clone(self.engine);
        let sealed = Arc::clone(self.sealed);
        let life = sealed.life();
        let on_fault =
            move |fault: &TransferError| report_fault(&engine, &sealed, life, index, fault);
        Some(LentEntry {
            index,
            kind: head.kind,
            head: head.payload,
            rest: Some(FileBytes {
                file: self.file.clone()?,
                range: rest,
                checksum_before: head.checksum_so_far,
                checksum: head.checksum,
                on_fault: Box::new(on_fault),
            }),
        })
    }

    fn locate(&self, index: LogIndex) -> Option<Located> {
        let group = self.sealed.group;
        match self.sealed.piece_at(index) {
            Some(piece) => {
                let segment = read::open_segment(self.engine, group, &piece)?;
                segment.locate(EntryKey::new(group, index))
            }
            // A journal file that was lent is deleted instead of reused, and a full disk may not give its space back.
            None if self.engine.space.missing_bytes() > 0 => None,
            None => self.engine.journal.locate(group, index),
        }
    }

    fn read(&self, range: Range<LogIndex>) -> Result<Vec<LentEntry>, StorageError> {
        let amount = Amount::AtLeast(LENT_BYTES_MIN);
        let entries = read::read(self.engine, self.sealed, range, amount)?;
        let whole = entries.into_iter().map(|entry| LentEntry {
            index: entry.id.index,
            kind: entry.kind,
            head: entry.payload,
            rest: None,
        });
        Ok(whole.collect())
    }
}
