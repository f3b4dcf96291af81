//! Reads entries: from memory if possible, otherwise from the files.
//!
//! No lock is held while a file is read. In the meantime, the entry may be copied forward or released, and its file
//! may be reused. Then its checksum does not match and its position in the index has changed, so the reader tries
//! again. If the position has not changed, the data is damaged.

use std::io::ErrorKind;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use flotilla_types::{LogId, LogIndex, RaftGroupId};

use super::file::ExpectedFrame;
use super::format::{FileSequence, FrameHeader};
use super::group::{Group, GroupIndex, Place};
use super::handle::Journal;
use super::prefetch::Prefetch;
use super::shared::Shared;
use crate::buffers::SHARED_BYTES_MAX;
use crate::entry::{EntryKind, LogEntry};
use crate::error::{FileError, StorageError};
use crate::located::{HEAD_BYTES, LENT_BYTES_MIN, Located};

/// Entries whose frames have a smaller distance than this are read together.
const GAP_BYTES_MAX: u64 = 4 << 10;
/// Limits of a read on a thread that must not block. It then takes a fraction of a millisecond.
const QUICK_BYTES_MAX: usize = 256 << 10;
const QUICK_ENTRIES_MAX: u64 = 64;

/// An entry to be returned, and the location of its payload.
#[derive(Debug)]
struct Planned {
    id: LogId,
    kind: EntryKind,
    payload: Payload,
}

impl Planned {
    const fn frame(&self, group: RaftGroupId, payload_bytes: u32) -> ExpectedFrame {
        ExpectedFrame::Entry {
            group,
            id: self.id,
            kind: self.kind,
            payload_bytes,
        }
    }
}

#[derive(Debug)]
enum Payload {
    Cached(Bytes),
    OnDisk { place: Place, bytes: u32 },
}

/// An entry that could not be read at its position.
struct Miss {
    id: LogId,
    place: Place,
    error: StorageError,
}

/// Reads consecutive entries from the start of the range, as far as they are in the journal: at most `bytes_max`
/// payload bytes, but at least one entry if the first one exists.
pub(super) fn read(
    shared: &Shared,
    group: &Arc<Group>,
    range: Range<LogIndex>,
    bytes_max: usize,
) -> Result<Vec<LogEntry>, StorageError> {
    loop {
        let plan = plan(&group.index.lock(), &range, bytes_max, Memory::AndDisk);
        let miss = match fetch(shared, group, plan, Wait::ForDisk) {
            Ok(entries) => return Ok(entries),
            Err(miss) => miss,
        };
        let index = group.index.lock();
        let slot = index.slot(miss.id.index);
        let is_still_there =
            slot.is_some_and(|slot| slot.term == miss.id.term && slot.place == Some(miss.place));
        drop(index);
        if is_still_there {
            if matches!(miss.error, StorageError::Corrupt(_)) {
                shared.failure.report(&miss.error);
            }
            return Err(miss.error);
        }
    }
}

/// Like `read`, but from memory only. Returns `None` if the first entry is not in memory.
pub(super) fn read_cached(
    group: &Group,
    range: &Range<LogIndex>,
    bytes_max: usize,
) -> Option<Vec<LogEntry>> {
    let plan = plan(&group.index.lock(), range, bytes_max, Memory::Only);
    if plan.is_empty() {
        return None;
    }
    let entries = plan
        .into_iter()
        .filter_map(|planned| match planned.payload {
            Payload::Cached(payload) => Some(LogEntry {
                id: planned.id,
                kind: planned.kind,
                payload,
            }),
            Payload::OnDisk { .. } => None,
        });
    Some(entries.collect())
}

impl Journal {
    /// Like [`Journal::read`], for a small read that needs no disk access. Returns `None` otherwise, and after any error, which
    /// a normal read then reports.
    pub(crate) fn read_quickly(
        &self,
        group: RaftGroupId,
        range: &Range<LogIndex>,
        bytes_max: usize,
    ) -> Option<Vec<LogEntry>> {
        let group = self.shared.group(group)?;
        let end = range.start.get().saturating_add(QUICK_ENTRIES_MAX + 1);
        let range = range.start..range.end.min(LogIndex::new(end));
        let plan = plan(&group.index.lock(), &range, bytes_max, Memory::AndDisk);
        let on_disk = plan.iter().map(|planned| match planned.payload {
            Payload::Cached(_) => 0,
            Payload::OnDisk { bytes, .. } => bytes as usize,
        });
        let is_small = on_disk.sum::<usize>() <= QUICK_BYTES_MAX;
        if !is_small || !(1..=QUICK_ENTRIES_MAX).contains(&(plan.len() as u64)) {
            return None;
        }
        fetch(&self.shared, &group, plan, Wait::Never).ok()
    }

    /// The position of an entry that is large enough to be lent, unless it is in memory. Its file is not recycled afterwards.
    pub(crate) fn locate(&self, group: RaftGroupId, index: LogIndex) -> Option<Located> {
        let group = self.shared.group(group)?;
        let planned = plan(
            &group.index.lock(),
            &(index..index.next()),
            0,
            Memory::AndDisk,
        )
        .pop()?;
        let Payload::OnDisk { place, bytes } = planned.payload else {
            return None;
        };
        if (bytes as usize) < LENT_BYTES_MIN {
            return None;
        }
        // A file leaves the table before it is recycled, so the lock makes the mark visible in time.
        let files = self.shared.files.lock();
        let handle = Arc::clone(files.handle(place.file)?);
        let file = handle.file.share()?;
        handle.forbids_reuse.store(true, Ordering::Relaxed);
        drop(files);
        let expected = planned.frame(group.id, bytes);
        let head = handle.read_frames(place.position, HEAD_BYTES).ok()?;
        let (found, head) = FrameHeader::decode_head(handle.generation.checksum_seed(), &head)?;
        let start = u64::from(place.position);
        let rest = start + HEAD_BYTES as u64..start + expected.frame_bytes() as u64;
        expected.is(&found).then_some(Located { head, file, rest })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    Never,
    ForDisk,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Memory {
    Only,
    AndDisk,
}

fn plan(
    index: &GroupIndex,
    range: &Range<LogIndex>,
    bytes_max: usize,
    memory: Memory,
) -> Vec<Planned> {
    let mut plan = Vec::new();
    let mut bytes = 0;
    for number in range.start.get()..range.end.get() {
        let number = LogIndex::new(number);
        let Some(slot) = index.slot(number) else {
            break;
        };
        bytes += slot.payload_bytes as usize;
        if bytes > bytes_max && !plan.is_empty() {
            break;
        }
        let payload = match (index.cached(number), slot.place) {
            (Some(payload), _) => Payload::Cached(payload.clone()),
            (None, Some(place)) if memory == Memory::AndDisk => Payload::OnDisk {
                place,
                bytes: slot.payload_bytes,
            },
            // A payload is removed from memory only when its position is known.
            (None, _) => break,
        };
        plan.push(Planned {
            id: LogId::new(slot.term, number),
            kind: slot.kind,
            payload,
        });
    }
    plan
}

fn fetch(
    shared: &Shared,
    group: &Group,
    plan: Vec<Planned>,
    wait: Wait,
) -> Result<Vec<LogEntry>, Miss> {
    let mut entries = Vec::with_capacity(plan.len());
    let mut rest = plan.as_slice();
    let mut prefetched_end = 0;
    while let Some(next) = rest.first() {
        let taken = match &next.payload {
            Payload::Cached(payload) => {
                entries.push(entry(next, payload.clone()));
                1
            }
            Payload::OnDisk { place, .. } => {
                let piece = Piece::of(rest, *place);
                let known = entries.len();
                let is_scattered = piece.planned.len() < rest.len();
                if wait == Wait::Never || !is_scattered || known < prefetched_end {
                    piece.read(shared, group, wait, &mut entries)?;
                } else if piece
                    .read(shared, group, Wait::Never, &mut entries)
                    .is_err()
                {
                    entries.truncate(known);
                    prefetched_end = known + prefetch(shared, rest);
                    piece.read(shared, group, wait, &mut entries)?;
                }
                piece.planned.len()
            }
        };
        rest = &rest[taken..];
    }
    Ok(entries)
}

/// Asks the disk for the next entries together, and returns their number.
fn prefetch(shared: &Shared, planned: &[Planned]) -> usize {
    let frames = planned.iter().map_while(|planned| match planned.payload {
        Payload::Cached(_) => None,
        Payload::OnDisk { place, bytes } => Some((place, bytes)),
    });
    let prefetch = Prefetch::covering(frames);
    for (file, range) in prefetch.ranges {
        let handle = shared.files.lock().handle(file).map(Arc::clone);
        if let Some(handle) = handle {
            handle.file.prefetch(range);
        }
    }
    prefetch.frame_count
}

fn entry(planned: &Planned, payload: Bytes) -> LogEntry {
    LogEntry {
        id: planned.id,
        kind: planned.kind,
        payload,
    }
}

/// Entries that are read together.
struct Piece<'a> {
    planned: &'a [Planned],
    file: FileSequence,
    start: u64,
    end: u64,
}

impl<'a> Piece<'a> {
    /// The longest range that starts with the first planned entry, which is stored at `first`.
    fn of(planned: &'a [Planned], first: Place) -> Self {
        let mut piece = Self {
            planned: &[],
            file: first.file,
            start: u64::from(first.position),
            end: u64::from(first.position),
        };
        for (count, next) in planned.iter().enumerate() {
            let Payload::OnDisk { place, bytes } = next.payload else {
                break;
            };
            let start = u64::from(place.position);
            let end = start + super::format::FRAME_HEADER_BYTES as u64 + u64::from(bytes);
            let is_near = place.file == piece.file
                && (piece.end..=piece.end + GAP_BYTES_MAX).contains(&start)
                && end - piece.start <= SHARED_BYTES_MAX as u64;
            if count > 0 && !is_near {
                break;
            }
            piece.end = end;
            piece.planned = &planned[..=count];
        }
        piece
    }

    fn read(
        &self,
        shared: &Shared,
        group: &Group,
        wait: Wait,
        entries: &mut Vec<LogEntry>,
    ) -> Result<(), Miss> {
        let Some(first) = self.planned.first() else {
            return Ok(());
        };
        let handle = shared
            .files
            .lock()
            .handle(self.file)
            .map(Arc::clone)
            .ok_or_else(|| self.miss(first, StorageError::Closed))?;
        let bytes = (self.end - self.start) as usize;
        let position = self.start as u32;
        let piece = match wait {
            Wait::Never => handle
                .read_cached_frames(position, bytes)
                .ok_or_else(|| FileError::new("read", &handle.path, ErrorKind::WouldBlock.into())),
            Wait::ForDisk => handle.read_frames(position, bytes),
        };
        let piece = piece.map_err(|failure| self.miss(first, failure.into()))?;
        for planned in self.planned {
            let Payload::OnDisk { place, bytes } = planned.payload else {
                continue;
            };
            let expected = planned.frame(group.id, bytes);
            let start = (u64::from(place.position) - self.start) as usize;
            let frame = piece.slice(start..start + expected.frame_bytes());
            let payload = handle.check_frame(&frame, &expected).map_err(|defect| {
                let corruption = handle.corruption(u64::from(place.position), defect);
                self.miss(planned, corruption.into())
            })?;
            entries.push(entry(planned, payload));
        }
        Ok(())
    }

    fn miss(&self, planned: &Planned, error: StorageError) -> Miss {
        let position = match planned.payload {
            Payload::OnDisk { place, .. } => place.position,
            Payload::Cached(_) => self.start as u32,
        };
        Miss {
            id: planned.id,
            place: Place {
                file: self.file,
                position,
            },
            error,
        }
    }
}
