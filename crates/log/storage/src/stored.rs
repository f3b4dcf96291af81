//! The contents of the tables when a directory is opened.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use flotilla_types::{LogIndex, RaftGroupId};

use crate::catalog::{Catalog, SharedSegment};
use crate::engine::{reset_rows, sweep_pieces};
use crate::identity::Identity;
use crate::life::Life;
use crate::pieces::Piece;
use crate::tables::run_list::RunList;
use crate::tables::values::{self, LeftoverRun, ValueError};
use crate::tables::{Change, Durability, EntryFamily, RowFamily, Tables, TablesError, keys};

/// Lists of runs that are in memory at a time.
const LISTS_PER_READ: usize = 256;

/// The information from the tables before the journal is read.
pub(crate) struct Stored {
    pub(crate) identity: Option<Identity>,
    /// Sorted.
    pub(crate) removed: Vec<RaftGroupId>,
    /// No piece in it is retained yet.
    pub(crate) catalog: Catalog,
    /// In no order. They may overlap, or be purged.
    pub(crate) pieces: BTreeMap<RaftGroupId, Vec<Piece>>,
    /// The changes that delete leftover runs whose entries are also in a segment.
    pub(crate) obsolete: BTreeMap<RaftGroupId, Vec<Change>>,
    /// For groups that were reset: the life before which all rows are deleted.
    rows_lives: BTreeMap<RaftGroupId, Life>,
    /// For groups that were reset: the life before which all pieces are deleted.
    pieces_lives: BTreeMap<RaftGroupId, Life>,
}

impl Stored {
    pub(crate) fn read(tables: &dyn Tables) -> Result<Self, TablesError> {
        let identity = tables
            .row(RowFamily::System, &keys::identity())?
            .map(|value| values::decode_identity(&value).map_err(damaged))
            .transpose()?;
        let mut removed = Vec::new();
        for (key, value) in tables.rows(RowFamily::System, keys::all_tombstones(), usize::MAX)? {
            values::decode_tombstone(&value).map_err(damaged)?;
            removed.push(keys::decode_tombstone(&key).ok_or_else(misplaced)?);
        }
        let mut stored = Self {
            identity,
            removed,
            catalog: Catalog::default(),
            pieces: BTreeMap::new(),
            obsolete: BTreeMap::new(),
            rows_lives: lives(tables, keys::all_rows_lives())?,
            pieces_lives: lives(tables, keys::all_pieces_lives())?,
        };
        stored.add_segments(tables)?;
        stored.add_leftovers(tables)?;
        stored.add_shared_segments(tables)?;
        Ok(stored)
    }

    fn add_segments(&mut self, tables: &dyn Tables) -> Result<(), TablesError> {
        for segment in tables.segments()? {
            self.pieces
                .entry(segment.first.group)
                .or_default()
                .push(Piece {
                    first: segment.first.index,
                    last: segment.last,
                    bytes: segment.bytes,
                    family: EntryFamily::Segments,
                    closed: true,
                });
        }
        Ok(())
    }

    fn add_leftovers(&mut self, tables: &dyn Tables) -> Result<(), TablesError> {
        for (key, value) in tables.rows(RowFamily::System, keys::all_leftover_runs(), usize::MAX)? {
            let first = keys::decode_leftover_run(&key).ok_or_else(misplaced)?;
            let LeftoverRun {
                last,
                bytes,
                closed,
            } = LeftoverRun::decode(&value).map_err(damaged)?;
            let family = EntryFamily::Leftovers;
            let piece = Piece {
                first: first.index,
                last,
                bytes,
                family,
                closed,
            };
            let pieces = self.pieces.entry(first.group).or_default();
            // A segment that was written from leftovers has the same end. It begins later if a purge had removed
            // the start of the leftovers.
            if pieces
                .iter()
                .any(|segment| segment.first <= last && last <= segment.last)
            {
                let obsolete = self.obsolete.entry(first.group).or_default();
                obsolete.extend(drop_leftovers(first.group, &piece));
            } else {
                pieces.push(piece);
            }
        }
        Ok(())
    }

    fn add_shared_segments(&mut self, tables: &dyn Tables) -> Result<(), TablesError> {
        let mut files: BTreeMap<_, _> = tables.shared_segments()?.into_iter().collect();
        let mut unread = keys::all_run_lists();
        loop {
            let rows = tables.rows(RowFamily::System, unread.clone(), LISTS_PER_READ)?;
            let Some((last, _)) = rows.last() else { break };
            unread.start = [last, &[0][..]].concat();
            for (key, value) in rows {
                let id = keys::decode_run_list(&key).ok_or_else(misplaced)?;
                match files.remove(&id) {
                    Some(bytes) => self.add_shared_segment(
                        id,
                        bytes,
                        RunList::decode(&value).map_err(damaged)?,
                    ),
                    // A crash interrupted its creation or its deletion. If it was lost instead, its groups have a gap.
                    None => self.catalog.insert(id, SharedSegment::default()),
                }
            }
        }
        for (id, bytes) in files {
            self.catalog.reserve(id);
            tracing::error!(
                segment = id.number(),
                bytes,
                "the tables have lost the list of runs of a segment; the file is kept, but not used"
            );
        }
        Ok(())
    }

    fn add_shared_segment(&mut self, id: keys::SegmentId, file_bytes: u64, list: RunList) {
        let segment = SharedSegment {
            class: list.class,
            file_bytes,
            entry_bytes: list.entry_bytes,
            ..SharedSegment::default()
        };
        self.catalog.insert(id, segment);
        for run in list.runs {
            let is_removed = self.removed.binary_search(&run.group).is_ok();
            if is_removed || self.pieces_lives.get(&run.group) > Some(&run.life) {
                self.catalog.get_mut(id).abandoned_bytes += run.bytes;
                continue;
            }
            self.pieces.entry(run.group).or_default().push(Piece {
                first: run.first,
                last: run.last,
                bytes: run.bytes,
                family: EntryFamily::Shared(id),
                closed: run.closed,
            });
        }
    }

    /// The last life that is stored in the tables.
    pub(crate) fn life(&self, id: RaftGroupId) -> Life {
        let known = [&self.rows_lives, &self.pieces_lives];
        let lives = known.iter().filter_map(|lives| lives.get(&id).copied());
        lives.max().unwrap_or_default()
    }

    /// Returns the pieces of a group. If the tables contain data of a life before the one in the journal, a crash
    /// interrupted the reset. This data is deleted first.
    pub(crate) fn take_pieces(
        &mut self,
        tables: &dyn Tables,
        id: RaftGroupId,
        life: Life,
    ) -> Result<Vec<Piece>, TablesError> {
        let pieces = self.pieces.remove(&id).unwrap_or_default();
        let known = |lives: &BTreeMap<_, _>| lives.get(&id).copied().unwrap_or_default();
        if known(&self.rows_lives) < life {
            tables.write(&reset_rows(id, life), Durability::Synced)?;
        }
        if known(&self.pieces_lives) < life {
            sweep_pieces(tables, id, life)?;
            self.obsolete.remove(&id);
            return Ok(Vec::new());
        }
        Ok(pieces)
    }
}

/// Divides the pieces of a log that begins at `start` into the needed ones, in order, and the others.
///
/// An entry that was rewritten has two copies until the older file is deleted. Both are valid. The larger piece is preferred, and
/// then the newer one.
pub(crate) fn select_pieces(mut pieces: Vec<Piece>, start: LogIndex) -> (Vec<Piece>, Vec<Piece>) {
    pieces.sort_unstable_by_key(|piece| {
        (piece.first.max(start), Reverse((piece.last, piece.family)))
    });
    let mut end = start;
    let is_unneeded = |piece: &mut Piece| {
        if piece.last < end {
            return true;
        }
        if piece.first < end && matches!(piece.family, EntryFamily::Shared(_)) {
            *piece = piece.starting_at(end);
        }
        end = piece.last.next();
        false
    };
    let unneeded = pieces.extract_if(.., is_unneeded).collect();
    (pieces, unneeded)
}

fn lives(
    tables: &dyn Tables,
    keys: Range<Vec<u8>>,
) -> Result<BTreeMap<RaftGroupId, Life>, TablesError> {
    let rows = tables.rows(RowFamily::System, keys, usize::MAX)?;
    rows.into_iter()
        .map(|(key, value)| {
            let group = keys::decode_life(&key).ok_or_else(misplaced)?;
            Ok((group, values::decode_life(&value).map_err(damaged)?))
        })
        .collect()
}

/// The changes that delete a leftover run.
pub(crate) fn drop_leftovers(id: RaftGroupId, piece: &Piece) -> [Change; 2] {
    let first = keys::EntryKey::new(id, piece.first);
    let range = piece.first..piece.last.next();
    [
        Change::DropLeftovers(id, range),
        Change::Delete(RowFamily::System, keys::leftover_run(first)),
    ]
}

pub(crate) fn write_version(tables: &dyn Tables, version: u32) -> Result<(), TablesError> {
    let value = values::encode_format_version(version);
    let change = Change::Put(RowFamily::System, keys::format_version(), value);
    tables.write(&[change], Durability::Synced)
}

pub(crate) fn damaged(error: ValueError) -> TablesError {
    TablesError::Corrupt(Arc::new(error))
}

fn misplaced() -> TablesError {
    damaged(ValueError::Length(0))
}
