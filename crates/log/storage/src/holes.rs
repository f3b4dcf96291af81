//! Lets a log be used although some of its sealed entries are damaged or lost. Reads of these entries still fail.

use std::ops::Range;

use flotilla_types::LogIndex;

use crate::engine::Engine;
use crate::error::StorageError;
use crate::pieces::Piece;
use crate::read::{self, Amount};
use crate::sealed::SealedLog;
use crate::tables::EntryFamily;

/// Stands for the entries of a lost file. No other piece is without bytes.
const fn lost_piece(entries: Range<LogIndex>) -> Piece {
    Piece {
        first: entries.start,
        last: LogIndex::new(entries.end.get() - 1),
        bytes: 0,
        family: EntryFamily::Segments,
        closed: true,
    }
}

/// The pieces that stand for those of the `sealed` entries that none of `pieces` has.
pub(crate) fn lost_pieces(pieces: &[Piece], sealed: Range<LogIndex>) -> Vec<Piece> {
    let mut lost = Vec::new();
    let mut end = sealed.start;
    for piece in pieces {
        if end < piece.first {
            lost.push(lost_piece(end..piece.first));
        }
        end = piece.last.next();
    }
    if end < sealed.end {
        lost.push(lost_piece(end..sealed.end));
    }
    lost
}

/// Opens a log that was closed at the start because files are lost. Does nothing for any other log.
pub(crate) fn accept_lost_files(engine: &Engine, log: &SealedLog) {
    let lost = log.accept_lost_pieces();
    for piece in &lost {
        let entries = piece.first..piece.last.next();
        engine.damage.note_range(log.group, entries);
    }
    if !lost.is_empty()
        && let Some(last) = log.last_sealed()
    {
        engine.journal.release_sealed(log.group, log.life(), last);
    }
}

/// The consecutive entries that cannot be read, around one that is known to be damaged.
pub(crate) fn damaged_around(
    engine: &Engine,
    log: &SealedLog,
    index: LogIndex,
) -> Result<Range<LogIndex>, StorageError> {
    if let Some(known) = engine.damage.range_with(log.group, index) {
        return Ok(known);
    }
    let mut range = index..index.next();
    while let Some(before) = range.start.get().checked_sub(1).map(LogIndex::new)
        && let Some(damaged) = damaged_at(engine, log, before)?
    {
        range.start = damaged.start;
    }
    while let Some(damaged) = damaged_at(engine, log, range.end)? {
        range.end = damaged.end;
    }
    engine.damage.note_range(log.group, range.clone());
    Ok(range)
}

/// This entry if it is damaged, together with the others of its file if that is lost.
fn damaged_at(
    engine: &Engine,
    log: &SealedLog,
    index: LogIndex,
) -> Result<Option<Range<LogIndex>>, StorageError> {
    let Some(piece) = log.piece_at(index) else {
        return Ok(None);
    };
    let entries = piece.first..piece.last.next();
    if piece == lost_piece(entries.clone()) {
        return Ok(Some(entries));
    }
    match read::read(engine, log, index..index.next(), Amount::AtLeast(0)) {
        Ok(_) => Ok(None),
        Err(error) if error.damaged_entry().is_some() => Ok(Some(index..index.next())),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(pieces: &[Range<u64>], sealed: Range<u64>) -> Vec<Range<u64>> {
        let indexes = |range: &Range<u64>| LogIndex::new(range.start)..LogIndex::new(range.end);
        let pieces: Vec<_> = pieces.iter().map(indexes).map(lost_piece).collect();
        let lost = lost_pieces(&pieces, indexes(&sealed));
        lost.iter()
            .map(|piece| piece.first.get()..piece.last.next().get())
            .collect()
    }

    #[test]
    fn gaps_before_between_and_after_the_pieces_are_lost() {
        assert_eq!(lost(&[3..5, 8..9], 0..12), [0..3, 5..8, 9..12]);
        assert_eq!(lost(&[3..5, 5..9], 4..9), []);
    }
}
