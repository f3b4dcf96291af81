//! Reads entries from segments, from leftovers or from the journal.
//!
//! The sealer first adds a piece to the list of the group, and then releases the entries from the journal. A purge
//! or a rewrite first becomes visible, and then deletes files. Therefore an entry that is not found is searched again before it
//! counts as missing. If the group is reset during a read, the read starts again.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use flotilla_types::{LogIndex, RaftGroupId, Term};

use crate::buffers::Packer;
use crate::engine::Engine;
use crate::entry::LogEntry;
use crate::error::StorageError;
use crate::life::Life;
use crate::pieces::Piece;
use crate::sealed::SealedLog;
use crate::tables::keys::EntryKey;
use crate::tables::segment_reader::SegmentReader;
use crate::tables::values::StoredEntry;
use crate::tables::{EntryScan, TablesError};

/// Maximum number of attempts if entries move during a read. Each move is a whole segment. If this many attempts
/// fail, the cause is not a race: an entry is missing.
const LOOKS_MAX: usize = 8;
/// A consumer's read of this size is taken for a part of a replay.
const REPLAY_BYTES_MIN: usize = 128 << 10;

/// How many bytes of payloads to read. At least one entry is always read.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Amount {
    /// Segments are read through RocksDB, which also verifies their other parts.
    AtMost(usize),
    /// For consumers. The entry that exceeds the amount is kept, so that the next read need not read it again.
    AtLeast(usize),
}

/// `None` if this piece can be read only through the tables.
pub(crate) fn open_segment(
    engine: &Engine,
    group: RaftGroupId,
    piece: &Piece,
) -> Option<Arc<SegmentReader>> {
    engine
        .tables
        .open_segment(piece.family, EntryKey::new(group, piece.last))
}

pub(crate) fn term_at(
    engine: &Engine,
    sealed: &SealedLog,
    index: LogIndex,
) -> Result<Option<Term>, StorageError> {
    if let Some(term) = engine.journal.term_at(sealed.group, index) {
        return Ok(Some(term));
    }
    let entries = read(engine, sealed, index..index.next(), Amount::AtMost(0))?;
    Ok(entries.first().map(|entry| entry.id.term))
}

/// Reads entries and reports damage. Entries of a life that has ended are not returned.
pub(crate) fn read(
    engine: &Engine,
    sealed: &SealedLog,
    range: Range<LogIndex>,
    amount: Amount,
) -> Result<Vec<LogEntry>, StorageError> {
    loop {
        let life = sealed.life();
        let found = look(engine, sealed, life, range.clone(), amount);
        if sealed.life() != life {
            continue;
        }
        if let Err(error) = &found {
            engine.note_damage(sealed, life, error);
        }
        return found;
    }
}

fn look(
    engine: &Engine,
    sealed: &SealedLog,
    life: Life,
    range: Range<LogIndex>,
    amount: Amount,
) -> Result<Vec<LogEntry>, StorageError> {
    let (Amount::AtMost(bytes_max) | Amount::AtLeast(bytes_max)) = amount;
    let mut reading = Reading {
        engine,
        sealed,
        life,
        next: range.start,
        found: Vec::new(),
        bytes: 0,
        bytes_max,
        may_exceed: matches!(amount, Amount::AtLeast(_)),
    };
    let mut looks = 0;
    loop {
        let Some(end) = reading.end(range.end) else {
            return Ok(reading.found);
        };
        if reading.next >= end || reading.is_full() {
            return Ok(reading.found);
        }
        let before = reading.next;
        reading.advance(end)?;
        looks = if reading.next > before { 0 } else { looks + 1 };
        if looks == LOOKS_MAX {
            return Err(StorageError::MissingEntry {
                group: sealed.group,
                index: before,
            });
        }
    }
}

/// A read in progress. All entries before `next` are in `found`.
struct Reading<'a> {
    engine: &'a Engine,
    sealed: &'a SealedLog,
    life: Life,
    next: LogIndex,
    found: Vec<LogEntry>,
    bytes: usize,
    bytes_max: usize,
    may_exceed: bool,
}

impl Reading<'_> {
    /// The end of the log for this read. `None` if the next entry is before the start of the log.
    fn end(&self, wanted: LogIndex) -> Option<LogIndex> {
        let group = self.sealed.group;
        // The journal is checked first: entries that leave it in the meantime are then found among the pieces.
        let in_journal = self
            .engine
            .journal
            .group_range(group)
            .map(|(first, _)| first.index);
        let bounds = self.engine.journal.bounds(group);
        let start = match bounds.last_purged {
            Some(purged) => Some(purged.index.next()),
            None => self.sealed.first_sealed().or(in_journal),
        };
        let end = bounds.last?.index.next().min(wanted);
        start.is_some_and(|start| start <= self.next).then_some(end)
    }

    const fn is_full(&self) -> bool {
        !self.found.is_empty() && self.bytes >= self.bytes_max
    }

    const fn is_replay(&self) -> bool {
        self.may_exceed && self.bytes_max >= REPLAY_BYTES_MIN
    }

    fn advance(&mut self, end: LogIndex) -> Result<(), StorageError> {
        if !self.is_replay() {
            return self.take_stored(end);
        }
        let Engine {
            recent_reads,
            clock,
            ..
        } = self.engine;
        let group = self.sealed.group;
        let shared = recent_reads.get(group, self.life, self.next..end);
        if !shared.is_empty() {
            self.take_all(shared, end);
            return Ok(());
        }
        let known = self.found.len();
        self.take_stored(end)?;
        // Otherwise the entries can belong to the next life.
        if self.sealed.life() == self.life {
            recent_reads.note(group, self.life, &self.found[known..], clock.now());
        }
        Ok(())
    }

    fn take_stored(&mut self, end: LogIndex) -> Result<(), StorageError> {
        let group = self.sealed.group;
        let rest = self.bytes_max.saturating_sub(self.bytes);
        let Some(piece) = self.sealed.piece_at(self.next) else {
            let entries = self.engine.journal.read(group, self.next..end, rest)?;
            self.take_all(entries, end);
            return Ok(());
        };
        if self.may_exceed
            && let Some(segment) = open_segment(self.engine, group, &piece)
            && let Some(entries) = segment.read(EntryKey::new(group, self.next), piece.last, rest)
        {
            self.take_all(entries, end);
            return Ok(());
        }
        self.take_from_tables(&piece, end)
    }

    fn take_all(&mut self, entries: Vec<LogEntry>, end: LogIndex) {
        for entry in entries {
            if entry.id.index != self.next || self.next >= end || self.take(entry).is_break() {
                break;
            }
        }
    }

    fn take_from_tables(&mut self, piece: &Piece, end: LogIndex) -> Result<(), StorageError> {
        let scan = EntryScan {
            family: piece.family,
            group: self.sealed.group,
            range: self.next..end.min(piece.last.next()),
        };
        let (mut packer, mut next, mut bytes) = (Packer::default(), self.next, self.bytes);
        let scanned = self.engine.tables.scan(&scan, &mut |key, value| {
            if key.index != next {
                return ControlFlow::Break(());
            }
            let count = usize::try_from(scan.range.end.get() - next.get()).unwrap_or(usize::MAX);
            let wanted = self.bytes_max.saturating_sub(bytes);
            let expected = wanted.saturating_add(value.len());
            packer.push(value, expected.min(count.saturating_mul(value.len())));
            (next, bytes) = (next.next(), bytes + StoredEntry::payload_bytes(value));
            if bytes >= self.bytes_max {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        let group = self.sealed.group;
        for value in packer.finish() {
            let index = self.next;
            let decoded = StoredEntry::decode(EntryKey::new(group, index), &value);
            let entry = decoded.map_err(|error| StorageError::DamagedEntry {
                group,
                index,
                source: Arc::new(error),
            })?;
            if self.take(entry).is_break() {
                break;
            }
        }
        let index = self.next;
        match scanned {
            Err(TablesError::Corrupt(source)) => Err(StorageError::DamagedEntry {
                group,
                index,
                source,
            }),
            other => Ok(other?),
        }
    }

    fn take(&mut self, entry: LogEntry) -> ControlFlow<()> {
        let bytes = entry.payload.len();
        if !self.may_exceed && !self.found.is_empty() && self.bytes + bytes > self.bytes_max {
            // The next entry does not fit into the limit. Nothing is missing.
            self.bytes = self.bytes_max;
            return ControlFlow::Break(());
        }
        self.bytes += bytes;
        self.next = entry.id.index.next();
        self.found.push(entry);
        if self.bytes >= self.bytes_max {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }
}
