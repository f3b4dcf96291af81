//! Releases journal files: data that is still needed is copied to the end of the journal.
//!
//! Entries that are in a segment, that were purged or truncated, or that belong to removed groups are not needed.
//! Everything else (a vote, a purge point, uncommitted entries) is copied forward and synced. Only then is the file
//! released. A group without a quorum therefore cannot keep a file in use.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_types::{LogId, LogIndex, RaftGroupId, invariant};

use super::file::{ExpectedFrame, JournalFileHandle};
use super::format::{FRAME_HEADER_BYTES, FileSequence, FrameHeader, FrameKind};
use super::group::{Group, GroupIndex, Latest, Place, Slot};
use super::table::{FileState, IndexSpan};
use super::writer::{CopyRequest, NO_ENTRY, Writer, life_id, plain_frame};
use crate::entry::EntryKind;
use crate::error::StorageError;
use crate::life::Life;

/// The progress of a request to release files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Finished,
    /// A change in flight must become durable before it is known which data in a file is needed.
    Waits,
}

/// The data that is still needed in one file.
#[derive(Debug, Default)]
struct Leftovers {
    items: Vec<Leftover>,
    bytes: u64,
}

#[derive(Debug)]
struct Leftover {
    group: Arc<Group>,
    /// Frames of one life have no meaning for the next one.
    life: Life,
    what: Item,
}

#[derive(Debug)]
enum Item {
    Entry {
        id: LogId,
        slot: Slot,
        old: Place,
        cached: Option<Bytes>,
    },
    Vote(Bytes),
    Purged(LogId),
    Sealed(LogId),
    Removal,
    Life(Life),
}

impl Writer {
    /// Releases full files, oldest first, as far as the request allows.
    pub(super) fn copy_forward(&mut self, request: &CopyRequest) -> Result<Progress, StorageError> {
        // The copied data may fill new files. They are not part of this request.
        let newest = self.shared.files.lock().newest();
        let mut copied_bytes = 0;
        loop {
            let oldest = self.shared.files.lock().oldest().cloned();
            let Some(oldest) = oldest.filter(|file| Some(file.handle.sequence) < newest) else {
                return Ok(Progress::Finished);
            };
            let Some(leftovers) = self.leftovers(&oldest) else {
                return Ok(Progress::Waits);
            };
            if leftovers.bytes > request.copy_bytes_max {
                return Ok(Progress::Finished);
            }
            // Stop after a while, because other changes wait for the writer, and the files are recycled only after
            // this.
            copied_bytes += leftovers.bytes;
            if copied_bytes > leftovers.bytes.max(self.shared.config.file_bytes) {
                return Ok(Progress::Finished);
            }
            if !self.rewrite(&oldest.handle, &leftovers)? {
                return Ok(Progress::Finished);
            }
            self.assert_unneeded(&oldest);
            self.shared.files.lock().remove(oldest.handle.sequence);
            request.released.lock().push(oldest.handle);
        }
    }

    /// Collects the needed data in a file. Returns `None` if it depends on a change in flight.
    fn leftovers(&self, file: &FileState) -> Option<Leftovers> {
        let mut leftovers = Leftovers::default();
        for (id, span) in &file.groups {
            let Some(group) = self.shared.group(*id) else {
                continue;
            };
            let index = group.index.lock();
            if index.drops_in_flight > 0 {
                return None;
            }
            leftovers.collect(&group, &index, file.handle.sequence, *span);
        }
        Some(leftovers)
    }

    /// Checks that no group refers to a file any more.
    fn assert_unneeded(&self, file: &FileState) {
        let sequence = file.handle.sequence;
        for (id, span) in &file.groups {
            let Some(group) = self.shared.group(*id) else {
                continue;
            };
            let index = group.index.lock();
            if index.is_removed() {
                continue;
            }
            let vote = index.vote.as_ref().and_then(|vote| vote.file);
            let purge = index.purged.as_ref().and_then(|purged| purged.file);
            invariant!(
                1,
                vote != Some(sequence) && purge != Some(sequence),
                "journal file {sequence:?} is released, but group {id} has its vote in {vote:?} and its purge point in {purge:?}"
            );
            let entry =
                span.and_then(|(first, last)| entries_in(&index, sequence, first, last).next());
            invariant!(
                1,
                entry.is_none(),
                "journal file {sequence:?} is released, but group {id} still needs {entry:?}"
            );
        }
    }

    /// Returns false if the disk has no space. Then nothing has changed.
    fn rewrite(
        &mut self,
        from: &JournalFileHandle,
        leftovers: &Leftovers,
    ) -> Result<bool, StorageError> {
        for leftover in &leftovers.items {
            let (header, payload) = leftover.frame(from)?;
            self.block.push(header, payload);
        }
        if self.block.is_empty() {
            return Ok(true);
        }
        match self.chain.make_room(&self.block) {
            Err(failure) if failure.is_for_space() => {
                self.block.clear();
                return Ok(false);
            }
            made => made?,
        }
        let (file, frames) = self.chain.write(&mut self.block)?;
        for (leftover, frame) in leftovers.items.iter().zip(frames) {
            let position = frame.position;
            leftover.publish(Place { file, position });
        }
        self.owe_watermark();
        Ok(true)
    }
}

impl Leftovers {
    fn collect(
        &mut self,
        group: &Arc<Group>,
        index: &GroupIndex,
        file: FileSequence,
        span: Option<IndexSpan>,
    ) {
        if let Some(removal) = &index.removal {
            if removal.file == Some(file) {
                self.add(group, index, Item::Removal);
            }
            return;
        }
        if let Some(reset) = index
            .reset
            .as_ref()
            .filter(|reset| reset.file == Some(file))
        {
            self.add(group, index, Item::Life(reset.value));
        }
        if let Some(vote) = index.vote.as_ref().filter(|vote| vote.file == Some(file)) {
            self.add(group, index, Item::Vote(vote.value.clone()));
        }
        if let Some(purged) = index
            .purged
            .as_ref()
            .filter(|purged| purged.file == Some(file))
        {
            self.add(group, index, Item::Purged(purged.value));
        }
        if let Some(sealed) = index.sealed {
            let on_disk = index.sealed_on_disk.as_ref();
            let is_safe = on_disk
                .is_some_and(|on_disk| on_disk.value == sealed && on_disk.file != Some(file));
            if !is_safe {
                self.add(group, index, Item::Sealed(sealed));
            }
        }
        let Some((first, last)) = span else {
            return;
        };
        for (id, slot, old) in entries_in(index, file, first, last) {
            let cached = index.cached(id.index).cloned();
            self.bytes += FRAME_HEADER_BYTES as u64 + u64::from(slot.payload_bytes);
            let what = Item::Entry {
                id,
                slot,
                old,
                cached,
            };
            self.add(group, index, what);
        }
    }

    fn add(&mut self, group: &Arc<Group>, index: &GroupIndex, what: Item) {
        self.items.push(Leftover {
            group: Arc::clone(group),
            life: index.life(),
            what,
        });
    }
}

/// The needed entries of a range whose position is in this file.
pub(super) fn entries_in(
    index: &GroupIndex,
    file: FileSequence,
    first: LogIndex,
    last: LogIndex,
) -> impl DoubleEndedIterator<Item = (LogId, Slot, Place)> {
    #[expect(
        clippy::reversed_empty_ranges,
        reason = "an empty log has no entry in any span"
    )]
    let range = index.range().map_or(1..=0, |(start, end)| {
        first.max(start.index).get()..=last.min(end.index).get()
    });
    range.filter_map(move |number| {
        let number = LogIndex::new(number);
        let slot = *index.slot(number)?;
        let place = slot.place.filter(|place| place.file == file)?;
        Some((LogId::new(slot.term, number), slot, place))
    })
}

impl Leftover {
    fn frame(&self, from: &JournalFileHandle) -> Result<(FrameHeader, Bytes), StorageError> {
        let group = self.group.id;
        let frame = match &self.what {
            Item::Entry {
                id,
                slot,
                old,
                cached,
            } => {
                let payload = match cached {
                    Some(payload) => payload.clone(),
                    None => read_entry(from, group, *id, slot, *old)?,
                };
                let header = FrameHeader {
                    kind: FrameKind::Moved,
                    entry_kind: slot.kind,
                    group,
                    id: *id,
                    payload_bytes: slot.payload_bytes,
                };
                (header, payload)
            }
            Item::Vote(vote) => {
                let header = FrameHeader {
                    kind: FrameKind::Vote,
                    entry_kind: EntryKind::Blank,
                    group,
                    id: NO_ENTRY,
                    payload_bytes: vote.len() as u32,
                };
                (header, vote.clone())
            }
            Item::Purged(id) => (plain_frame(FrameKind::Purge, group, *id), Bytes::new()),
            Item::Sealed(id) => (plain_frame(FrameKind::Sealed, group, *id), Bytes::new()),
            Item::Removal => (
                plain_frame(FrameKind::Remove, group, NO_ENTRY),
                Bytes::new(),
            ),
            Item::Life(life) => (
                plain_frame(FrameKind::Life, group, life_id(*life)),
                Bytes::new(),
            ),
        };
        Ok(frame)
    }

    fn publish(&self, new: Place) {
        let mut index = self.group.index.lock();
        let file = new.file;
        if index.life() != self.life && !matches!(self.what, Item::Vote(_)) {
            return;
        }
        match &self.what {
            Item::Entry { id, old, .. } => index.move_place(*id, *old, new),
            Item::Vote(_) => Latest::set_file(&mut index.vote, file),
            Item::Purged(_) => Latest::set_file(&mut index.purged, file),
            Item::Sealed(id) => {
                index.sealed_on_disk = Some(Latest {
                    value: *id,
                    file: Some(file),
                });
            }
            Item::Removal => Latest::set_file(&mut index.removal, file),
            Item::Life(_) => Latest::set_file(&mut index.reset, file),
        }
    }
}

fn read_entry(
    file: &JournalFileHandle,
    group: RaftGroupId,
    id: LogId,
    slot: &Slot,
    place: Place,
) -> Result<Bytes, StorageError> {
    let expected = ExpectedFrame::Entry {
        group,
        id,
        kind: slot.kind,
        payload_bytes: slot.payload_bytes,
    };
    let bytes = file.read_frames(place.position, expected.frame_bytes())?;
    let payload = file.check_frame(&bytes, &expected);
    payload.map_err(|defect| file.corruption(u64::from(place.position), defect).into())
}
