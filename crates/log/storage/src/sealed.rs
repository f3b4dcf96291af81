//! The state of the sealed part of the log of one group, and of the entries that may be sealed next.
//!
//! ```text
//!          purged      sealed (pieces)         journal
//!        ─────────┬──────┬────┬────────┬─────────────────────────►
//!                 │ seg  │ lo │  seg   │  …  applied  …  last
//!                                         ▲ boundaries: a piece never reaches across one
//! ```
//!
//! This state is in memory only. At startup, the pieces are read from the tables. The caller knows from its own
//! state which entries may be sealed, and reports them again.

use std::collections::VecDeque;
use std::ops::Range;

use flotilla_types::{LogId, LogIndex, RaftGroupId};
use parking_lot::Mutex;

use crate::health::usage::Usage;
use crate::life::Life;
use crate::pieces::{Piece, Pieces};
use crate::tables::EntryFamily;

/// The sealed log of one group, shared by its handles and by the sealer.
#[derive(Debug)]
pub(crate) struct SealedLog {
    pub(crate) group: RaftGroupId,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    life: Life,
    /// The last life whose beginning is durable in the journal and in the rows.
    begun: Life,
    /// The tables contain no data of earlier lives than this one. Nothing is sealed until it equals the current
    /// life, because pieces of two lives could not be distinguished.
    swept: Life,
    /// Pieces that cannot be read any more, but keep their space until a reset or the removal is durable.
    retired: Vec<Piece>,
    pieces: Pieces,
    applied: Option<LogIndex>,
    /// The last entry that is applied and known to be synced in the journal.
    sealable: Option<LogIndex>,
    /// Ends of checkpoint intervals above the last piece, in order.
    boundaries: VecDeque<LogIndex>,
    /// The purge point that is durable in the journal.
    purged: Option<LogId>,
    removed: bool,
    missing: Option<LogIndex>,
    /// With a missing entry: what fills the gaps between the retired pieces. Empty if the end of the log is lost too.
    lost: Vec<Piece>,
}

impl State {
    fn start(&self) -> LogIndex {
        self.purged
            .map_or(LogIndex::new(0), |purged| purged.index.next())
    }

    fn take_all_pieces(&mut self) -> Vec<Piece> {
        let mut pieces = self.pieces.remove_all();
        pieces.append(&mut self.retired);
        pieces
    }

    fn run_from(&self, first: LogIndex) -> Option<Run> {
        let sealable = self.sealable?;
        if first > sealable || self.removed || self.swept != self.life {
            return None;
        }
        let next_boundary = self
            .boundaries
            .iter()
            .copied()
            .find(|boundary| *boundary >= first);
        let boundary = next_boundary.filter(|boundary| *boundary <= sealable);
        Some(Run {
            life: self.life,
            first,
            last: boundary.unwrap_or(sealable),
            ends_at_boundary: boundary.is_some(),
        })
    }

    fn drop_sealed_boundaries(&mut self) {
        let sealed = self.pieces.last().map(|piece| piece.last);
        while self
            .boundaries
            .front()
            .is_some_and(|boundary| Some(*boundary) <= sealed)
        {
            self.boundaries.pop_front();
        }
    }
}

impl SealedLog {
    pub(crate) fn new(group: RaftGroupId) -> Self {
        Self {
            group,
            state: Mutex::default(),
        }
    }

    /// Sets the life that was found at startup. No data of an earlier life remains.
    pub(crate) fn recovered(&self, life: Life) {
        let mut state = self.state.lock();
        (state.life, state.begun, state.swept) = (life, life, life);
    }

    pub(crate) fn life(&self) -> Life {
        self.state.lock().life
    }

    /// Calls `act` with the current life, which does not end during the call.
    pub(crate) fn in_life<T>(&self, act: impl FnOnce(Life) -> T) -> T {
        let state = self.state.lock();
        act(state.life)
    }

    /// Ends the current life and begins the next one. `begin` submits it to the journal.
    pub(crate) fn begin_life<T>(&self, begin: impl FnOnce(Life) -> T) -> T {
        let mut state = self.state.lock();
        let life = state.life.next();
        let begun = begin(life);
        let retired = state.take_all_pieces();
        *state = State {
            life,
            begun: state.begun,
            swept: state.swept,
            retired,
            removed: state.removed,
            ..State::default()
        };
        begun
    }

    /// Called when the beginning of a life is durable. Data of earlier lives in the tables may now be deleted.
    pub(crate) fn set_begun(&self, life: Life) {
        let mut state = self.state.lock();
        state.begun = state.begun.max(life);
    }

    /// The life before which all data must be deleted from the tables, if there is any.
    pub(crate) fn life_to_sweep_for(&self) -> Option<Life> {
        let state = self.state.lock();
        (state.begun > state.swept && !state.removed).then_some(state.begun)
    }

    /// Called when no data of an earlier life is needed. Returns its pieces.
    pub(crate) fn set_swept(&self, life: Life) -> Vec<Piece> {
        let mut state = self.state.lock();
        state.swept = life;
        std::mem::take(&mut state.retired)
    }

    /// Adds a durable piece at the end, or in place of the pieces with the same entries. Returns the pieces that are no longer
    /// needed: the replaced ones, or the new one if its life has ended.
    pub(crate) fn put(&self, life: Life, piece: Piece) -> Vec<Piece> {
        let mut state = self.state.lock();
        if state.life != life {
            return vec![piece];
        }
        let end = state.pieces.last().map(|last| last.last.next());
        assert!(
            end.is_none_or(|end| piece.first <= end),
            "sealed pieces leave no gap"
        );
        let replaced = state.pieces.put(piece);
        let start = state.start();
        assert!(
            replaced
                .iter()
                .all(|old| piece.first <= old.first.max(start) && old.last <= piece.last),
            "a piece has all needed entries of those that it replaces"
        );
        state.drop_sealed_boundaries();
        replaced
    }

    /// The piece that contains an entry.
    pub(crate) fn piece_at(&self, index: LogIndex) -> Option<Piece> {
        self.state.lock().pieces.at(index)
    }

    /// Whether the copy of an entry in this family may still be read, now or after a crash.
    pub(crate) fn needs(&self, family: EntryFamily, index: LogIndex) -> bool {
        let state = self.state.lock();
        let is_listed = state
            .pieces
            .at(index)
            .is_some_and(|piece| piece.family == family);
        (is_listed && index >= state.start()) || !state.retired.is_empty()
    }

    /// The piece that has both purged and needed entries, if it is in this family.
    pub(crate) fn partly_purged(&self, family: EntryFamily) -> Option<(Life, Piece)> {
        let state = self.state.lock();
        let piece = state.pieces.at(state.start())?;
        (piece.first < state.start() && piece.family == family).then_some((state.life, piece))
    }

    /// Calls `look` with the current life and its pieces, under the lock.
    pub(crate) fn with_pieces<T>(&self, look: impl FnOnce(Life, &Pieces) -> T) -> T {
        let state = self.state.lock();
        look(state.life, &state.pieces)
    }

    pub(crate) fn last_piece(&self) -> Option<Piece> {
        self.state.lock().pieces.last()
    }

    pub(crate) fn first_sealed(&self) -> Option<LogIndex> {
        self.state.lock().pieces.first().map(|piece| piece.first)
    }

    pub(crate) fn last_sealed(&self) -> Option<LogIndex> {
        self.last_piece().map(|piece| piece.last)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.state.lock().pieces.bytes()
    }

    pub(crate) fn bytes_in(&self, range: Range<LogIndex>) -> u64 {
        self.state.lock().pieces.bytes_in(range)
    }

    pub(crate) fn add_to(&self, usage: &mut Usage) {
        self.state.lock().pieces.add_to(usage);
    }

    #[cfg(test)]
    pub(crate) fn pieces(&self) -> Vec<Piece> {
        self.with_pieces(|_, pieces| pieces.through(LogIndex::new(u64::MAX)).collect())
    }

    /// Records the last applied entry of the group, and the ends of checkpoint intervals.
    pub(crate) fn allow(&self, life: Life, applied: LogIndex, boundaries: &[LogIndex]) {
        let mut state = self.state.lock();
        if state.life != life {
            return;
        }
        state.applied = state.applied.max(Some(applied));
        let sealed = state.pieces.last().map(|piece| piece.last);
        for boundary in boundaries
            .iter()
            .copied()
            .filter(|boundary| Some(*boundary) > sealed)
        {
            if let Err(position) = state.boundaries.binary_search(&boundary) {
                state.boundaries.insert(position, boundary);
            }
        }
    }

    /// The current life, and its last applied entry.
    pub(crate) fn applied(&self) -> Option<(Life, LogIndex)> {
        let state = self.state.lock();
        state.applied.map(|applied| (state.life, applied))
    }

    /// Called when a sync of the journal has covered the applied entries up to `index`.
    pub(crate) fn set_sealable(&self, life: Life, index: LogIndex) {
        let mut state = self.state.lock();
        if state.life != life {
            return;
        }
        state.sealable = state.sealable.max(Some(index));
    }

    /// The next range that may be sealed as one piece, given the first entry in the journal.
    pub(crate) fn next_run(&self, first_in_journal: LogIndex) -> Option<Run> {
        let state = self.state.lock();
        let last_piece = state.pieces.last();
        if last_piece.is_some_and(|piece| piece.last.next() != first_in_journal) {
            return None;
        }
        state.run_from(first_in_journal)
    }

    /// The run that may be sealed together with this one, after it.
    pub(crate) fn run_after(&self, run: Run) -> Option<Run> {
        let next = self.state.lock().run_from(run.last.next())?;
        (next.life == run.life).then_some(next)
    }

    /// The last entry that may be sealed.
    pub(crate) fn sealable(&self) -> Option<LogIndex> {
        self.state.lock().sealable
    }

    /// Whether a complete checkpoint interval is not sealed yet.
    pub(crate) fn has_complete_interval(&self) -> bool {
        let state = self.state.lock();
        state
            .boundaries
            .front()
            .is_some_and(|boundary| Some(*boundary) <= state.applied)
    }

    /// The purge point that is durable in the journal.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.state.lock().purged
    }

    pub(crate) fn set_purged(&self, life: Life, purged: LogId) {
        let mut state = self.state.lock();
        if state.life != life {
            return;
        }
        state.purged = state.purged.max(Some(purged));
    }

    /// The first index above the durable purge point.
    pub(crate) fn start(&self) -> LogIndex {
        self.state.lock().start()
    }

    /// Removes the pieces that end at or before `last` from the list.
    pub(crate) fn forget_through(&self, last: LogIndex) -> Vec<Piece> {
        self.state.lock().pieces.remove_through(last)
    }

    /// Called when the removal of the group is durable.
    pub(crate) fn forget_all(&self) -> Vec<Piece> {
        self.state.lock().take_all_pieces()
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.state.lock().removed
    }

    pub(crate) fn set_removed(&self) {
        self.state.lock().removed = true;
    }

    /// An acknowledged entry that was not found at startup. The group cannot be read.
    pub(crate) fn missing(&self) -> Option<LogIndex> {
        self.state.lock().missing
    }

    pub(crate) fn set_missing(&self, index: LogIndex, remaining: Vec<Piece>, lost: Vec<Piece>) {
        let mut state = self.state.lock();
        state.missing = Some(index);
        state.retired = remaining;
        state.lost = lost;
    }

    /// Makes the remaining pieces readable. Returns the lost ones, or none if nothing has changed.
    pub(crate) fn accept_lost_pieces(&self) -> Vec<Piece> {
        let mut state = self.state.lock();
        let lost = std::mem::take(&mut state.lost);
        if lost.is_empty() {
            return lost;
        }
        let mut pieces = std::mem::take(&mut state.retired);
        pieces.extend(&lost);
        pieces.sort_by_key(|piece| piece.last);
        for piece in pieces {
            state.pieces.put(piece);
        }
        state.missing = None;
        lost
    }
}

/// Entries that become one piece. Both ends are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    pub(crate) life: Life,
    pub(crate) first: LogIndex,
    pub(crate) last: LogIndex,
    pub(crate) ends_at_boundary: bool,
}

impl Run {
    pub(crate) const fn entry_count(&self) -> u64 {
        self.last.get() - self.first.get() + 1
    }

    pub(crate) const fn as_piece(&self, family: EntryFamily, bytes: u64) -> Piece {
        Piece {
            first: self.first,
            last: self.last,
            bytes,
            family,
            closed: self.ends_at_boundary,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIFE: Life = Life::new(0);

    const fn index(value: u64) -> LogIndex {
        LogIndex::new(value)
    }

    fn piece(first: u64, last: u64) -> Piece {
        Piece {
            first: index(first),
            last: index(last),
            bytes: 1,
            family: EntryFamily::Segments,
            closed: true,
        }
    }

    fn log() -> SealedLog {
        SealedLog::new(RaftGroupId::new(7))
    }

    #[test]
    fn nothing_is_sealed_before_the_sync_that_covers_it() {
        let log = log();
        log.allow(log.life(), index(9), &[]);
        assert_eq!(log.next_run(index(1)), None);
        log.set_sealable(LIFE, index(6));
        let run = log.next_run(index(1)).unwrap();
        assert_eq!((run.first, run.last), (index(1), index(6)));
    }

    #[test]
    fn a_run_stops_at_the_next_boundary() {
        let log = log();
        log.allow(log.life(), index(9), &[index(4), index(8)]);
        log.set_sealable(LIFE, index(9));
        assert_eq!(log.next_run(index(1)).unwrap().last, index(4));
        log.put(LIFE, piece(1, 4));
        assert_eq!(log.next_run(index(5)).unwrap().last, index(8));
        log.put(LIFE, piece(5, 8));
        let open = log.next_run(index(9)).unwrap();
        assert_eq!((open.last, open.ends_at_boundary), (index(9), false));
    }

    #[test]
    fn entries_are_found_in_the_piece_that_holds_them() {
        let log = log();
        log.put(LIFE, piece(3, 5));
        log.put(LIFE, piece(6, 6));
        assert_eq!(log.piece_at(index(2)), None);
        assert_eq!(log.piece_at(index(4)), Some(piece(3, 5)));
        assert_eq!(log.piece_at(index(6)), Some(piece(6, 6)));
        assert_eq!(log.piece_at(index(7)), None);
        log.forget_through(index(5));
        assert_eq!(log.piece_at(index(4)), None);
    }

    #[test]
    fn larger_piece_replaces_the_small_ones() {
        let log = log();
        for (first, last) in [(1, 1), (2, 3), (4, 4), (5, 9)] {
            log.put(LIFE, piece(first, last));
        }
        log.put(LIFE, piece(2, 4));
        assert_eq!(log.pieces(), [piece(1, 1), piece(2, 4), piece(5, 9)]);
    }

    #[test]
    fn sealing_begun_before_a_reset_changes_nothing() {
        let log = log();
        log.allow(log.life(), index(9), &[]);
        log.set_sealable(LIFE, index(9));
        log.put(LIFE, piece(1, 4));
        let run = log.next_run(index(5)).unwrap();
        assert_eq!(log.begin_life(|life| life), Life::new(1));
        log.put(run.life, piece(5, 9));
        log.put(run.life, piece(1, 9));
        log.set_sealable(run.life, index(9));
        log.set_purged(run.life, LogId::new(flotilla_types::Term::new(1), index(3)));
        assert_eq!(
            (log.pieces(), log.purged(), log.applied()),
            (Vec::new(), None, None)
        );
        assert_eq!(log.next_run(index(1)), None);
    }

    #[test]
    fn sealing_waits_until_pieces_from_before_a_reset_are_deleted() {
        let log = log();
        log.put(LIFE, piece(1, 4));
        let life = log.begin_life(|life| life);
        assert_eq!(log.life_to_sweep_for(), None, "it may be undone by a crash");
        log.allow(log.life(), index(3), &[]);
        log.set_sealable(life, index(3));
        log.set_begun(life);
        assert_eq!(log.next_run(index(1)), None);
        assert_eq!(log.life_to_sweep_for(), Some(life));
        log.set_swept(life);
        assert_eq!(log.life_to_sweep_for(), None);
        assert_eq!(log.next_run(index(1)).unwrap().last, index(3));
    }
}
