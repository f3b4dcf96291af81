//! Reads entries straight from the file of a segment: one copy into the buffer that is sent, and one checksum.
//!
//! The positions come from the index that RocksDB wrote when the segment was sealed, so segments of all releases have them.
//! No function here reports damage. They return less, and the caller then asks RocksDB.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flotilla_types::LogIndex;

use crate::buffers::{Buffer, SHARED_BYTES_MAX};
use crate::disk::prefetch;
use crate::entry::LogEntry;
use crate::located::{HEAD_BYTES, LENT_BYTES_MIN, Located};
use crate::tables::EntryFamily;
use crate::tables::block_format::{self, BlockIndex, FOOTER_BYTES, Item};
use crate::tables::keys::EntryKey;
use crate::tables::values::StoredEntry;

/// A damaged length must not cause a large allocation.
const BLOCK_BYTES_MAX: u64 = 64 << 20;

pub(crate) struct SegmentReader {
    file: Arc<File>,
    family: EntryFamily,
    /// It is read at the first use.
    index: OnceLock<Option<BlockIndex>>,
}

impl SegmentReader {
    pub(crate) fn new(file: File, family: EntryFamily) -> Self {
        expect_replay(&file);
        Self {
            file: Arc::new(file),
            family,
            index: OnceLock::new(),
        }
    }

    /// Verified entries from `first` on, of about `bytes` but of one buffer at most. Reads no block after that of `last`.
    pub(crate) fn read(
        &self,
        first: EntryKey,
        last: LogIndex,
        bytes: usize,
    ) -> Option<Vec<LogEntry>> {
        let blocks = self.blocks_to_read(first, last, bytes)?;
        let start = blocks.first()?.start;
        let mut buffer = Buffer::take(size_of_block(&(start..blocks.last()?.end))?);
        self.file.read_exact_at(buffer.bytes_mut(), start).ok()?;
        let buffer = buffer.freeze();
        let mut entries = Vec::new();
        let mut next = first;
        for block in blocks {
            let block = buffer.slice((block.start - start) as usize..(block.end - start) as usize);
            block_format::visit_items(&block, |key, value| {
                if block_format::entry_key(key) == Some(next)
                    && let Ok(entry) = StoredEntry::decode(next, &block.slice(value))
                {
                    entries.push(entry);
                    next.index = next.index.next();
                }
            })?;
        }
        (!entries.is_empty()).then_some(entries)
    }

    /// The position of an entry that is large enough to be lent, and has a block of its own.
    pub(crate) fn locate(&self, key: EntryKey) -> Option<Located> {
        let block = self.block_of(key)?;
        if size_of_block(&block)? < LENT_BYTES_MIN {
            return None;
        }
        let head = Bytes::from(read_block(
            &self.file,
            block.start..block.start + HEAD_BYTES as u64,
        )?);
        let item = Item::at(&head, 0)?;
        let end = block.start + item.value.end as u64;
        if item.first_key()? != key || item.value.len() < LENT_BYTES_MIN || end > block.end {
            return None;
        }
        Some(Located {
            head: StoredEntry::decode_head(key, &head.slice(item.value.start..))?,
            file: Arc::clone(&self.file),
            rest: block.start + HEAD_BYTES as u64..end,
        })
    }

    /// Starts to read these bytes of the run that begins with `first`.
    pub(crate) fn prefetch(&self, first: EntryKey, bytes: Range<u64>) {
        if let Some(block) = self.block_of(first) {
            let position = |offset| block.start.saturating_add(offset);
            prefetch(&self.file, position(bytes.start)..position(bytes.end));
        }
    }

    fn block_of(&self, key: EntryKey) -> Option<Range<u64>> {
        self.blocks_from(key)?.next()
    }

    fn blocks_from(&self, key: EntryKey) -> Option<impl Iterator<Item = Range<u64>>> {
        let index = self.index.get_or_init(|| read_index(&self.file)).as_ref()?;
        Some(index.blocks_from(&self.family.stored_key(key)))
    }

    /// Blocks in ascending order, without overlaps.
    fn blocks_to_read(
        &self,
        first: EntryKey,
        last: LogIndex,
        bytes: usize,
    ) -> Option<Vec<Range<u64>>> {
        let end = self.block_of(EntryKey::new(first.group, last))?.end;
        let mut blocks: Vec<Range<u64>> = Vec::new();
        for block in self
            .blocks_from(first)?
            .take_while(|block| block.start < end)
        {
            if let (Some(first), Some(last)) = (blocks.first(), blocks.last())
                && (block.start < last.end
                    || last.end - first.start >= bytes as u64
                    || block.end - first.start > SHARED_BYTES_MAX as u64)
            {
                break;
            }
            blocks.push(block);
        }
        Some(blocks)
    }
}

fn read_index(file: &File) -> Option<BlockIndex> {
    let footer_position = file
        .metadata()
        .ok()?
        .len()
        .checked_sub(FOOTER_BYTES as u64)?;
    let mut footer = [0; FOOTER_BYTES];
    file.read_exact_at(&mut footer, footer_position).ok()?;
    let meta_index = read_block(file, block_format::meta_index(&footer, footer_position)?)?;
    BlockIndex::new(read_block(file, block_format::index(&meta_index)?)?)
}

/// Doubles how far the kernel reads ahead.
#[cfg(target_os = "linux")]
fn expect_replay(file: &File) {
    if let Err(error) = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::Sequential) {
        tracing::debug!(%error, "cannot announce a replay of a segment");
    }
}

#[cfg(not(target_os = "linux"))]
fn expect_replay(_: &File) {}

fn read_block(file: &File, block: Range<u64>) -> Option<Vec<u8>> {
    let mut bytes = vec![0; size_of_block(&block)?];
    file.read_exact_at(&mut bytes, block.start).ok()?;
    Some(bytes)
}

fn size_of_block(block: &Range<u64>) -> Option<usize> {
    let bytes = block.end - block.start;
    (bytes <= BLOCK_BYTES_MAX).then_some(bytes as usize)
}
