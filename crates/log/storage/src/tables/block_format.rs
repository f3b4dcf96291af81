//! The parts of RocksDB's file format that are needed to find a value in a segment. Numbers are little-endian.
//!
//! ```text
//! file     data block*  index block  …  meta index block  footer
//! block    item*  position of each restart:u32*  number of restarts:u32        and 5 bytes with its own checksum
//! item     shared key bytes  other key bytes  [value bytes]  key  value         lengths are varints
//! ```
//!
//! The index has one item for each data block. Its key is at least the last key of the block, and less than the next one.
//!
//! Nothing here is trusted. The checksum of each entry covers its key, and RocksDB's iterator takes over after any error.

use std::ops::Range;

use crate::tables::keys::EntryKey;

pub(super) const FOOTER_BYTES: usize = 53;
const BLOCK_TRAILER_BYTES: u64 = 5;
const MAGIC: u64 = 0x88e2_41b7_85f4_cff7;
/// Earlier versions have another footer. No release has written them.
const FORMAT_VERSION_MIN: u32 = 6;
const INDEX_NAME: &[u8] = b"rocksdb.index";
/// The higher bits of the number of restarts are flags.
const RESTARTS_MASK: u32 = (1 << 28) - 1;

/// An item of a data block or of the meta index.
pub(super) struct Item<'a> {
    shared_bytes: usize,
    key_end: &'a [u8],
    /// Its position in the block. It can end after the bytes that were read.
    pub(super) value: Range<usize>,
}

/// The index of a file. Each of its items is a restart, so it has a whole key.
pub(super) struct BlockIndex {
    block: Vec<u8>,
    restarts: Range<usize>,
}

/// The position of the meta index, in a file whose footer begins at `footer_position`.
pub(super) fn meta_index(footer: &[u8; FOOTER_BYTES], footer_position: u64) -> Option<Range<u64>> {
    if *footer.last_chunk()? != MAGIC.to_le_bytes() || u32_at(footer, 41)? < FORMAT_VERSION_MIN {
        return None;
    }
    let end = footer_position.checked_sub(BLOCK_TRAILER_BYTES)?;
    Some(end.checked_sub(u32_at(footer, 13)?.into())?..end)
}

/// The position of the index, according to the meta index.
pub(super) fn index(meta_index: &[u8]) -> Option<Range<u64>> {
    let mut found = None;
    visit_items(meta_index, |key, value| {
        if key == INDEX_NAME {
            found = handle(&mut &meta_index[value]);
        }
    })?;
    found
}

/// Calls `visit` with each key and the position of its value. `None` if the block is malformed.
pub(super) fn visit_items(block: &[u8], mut visit: impl FnMut(&[u8], Range<usize>)) -> Option<()> {
    let items = &block[..restarts(block)?.start];
    let mut key = Vec::new();
    let mut position = 0;
    while position < items.len() {
        let item = Item::at(items, position)?;
        if item.shared_bytes > key.len() || item.value.end > items.len() {
            return None;
        }
        key.truncate(item.shared_bytes);
        key.extend_from_slice(item.key_end);
        position = item.value.end;
        visit(&key, item.value);
    }
    Some(())
}

/// RocksDB appends a sequence number and a type to the keys of data blocks.
pub(super) fn entry_key(stored: &[u8]) -> Option<EntryKey> {
    let (key, _) = stored.split_last_chunk::<8>()?;
    EntryKey::of_key(key)
}

impl<'a> Item<'a> {
    pub(super) fn at(block: &'a [u8], position: usize) -> Option<Self> {
        let mut rest = block.get(position..)?;
        let shared_bytes = length(&mut rest)?;
        let key_bytes = length(&mut rest)?;
        let value_bytes = length(&mut rest)?;
        let start = block.len() - rest.len() + key_bytes;
        Some(Self {
            shared_bytes,
            key_end: rest.get(..key_bytes)?,
            value: start..start.checked_add(value_bytes)?,
        })
    }

    /// The key of the first item of a block.
    pub(super) fn first_key(&self) -> Option<EntryKey> {
        entry_key(self.key_end)
    }
}

impl BlockIndex {
    pub(super) fn new(block: Vec<u8>) -> Option<Self> {
        let restarts = restarts(&block)?;
        Some(Self { block, restarts })
    }

    /// The positions of the data blocks, from the one that has this key on.
    pub(super) fn blocks_from(&self, key: &[u8]) -> impl Iterator<Item = Range<u64>> + use<'_> {
        let (restarts, _) = self.block[self.restarts.clone()].as_chunks::<4>();
        let is_before = |restart: &[u8; 4]| self.item(*restart).is_some_and(|(last, _)| last < key);
        let first = restarts.partition_point(is_before);
        let items = restarts[first..]
            .iter()
            .map_while(|restart| self.item(*restart));
        items.map(|(_, block)| block)
    }

    fn item(&self, restart: [u8; 4]) -> Option<(&[u8], Range<u64>)> {
        let mut rest = self.block.get(u32::from_le_bytes(restart) as usize..)?;
        let _shared_bytes = length(&mut rest)?;
        let key_bytes = length(&mut rest)?;
        let (key, mut value) = rest.split_at_checked(key_bytes)?;
        Some((key, handle(&mut value)?))
    }
}

/// The position of the restarts in a block. The items end there.
fn restarts(block: &[u8]) -> Option<Range<usize>> {
    let end = block.len().checked_sub(4)?;
    let count = (u32_at(block, end)? & RESTARTS_MASK) as usize;
    Some(end.checked_sub(4 * count)?..end)
}

/// The position of a block, without its checksum.
fn handle(bytes: &mut &[u8]) -> Option<Range<u64>> {
    let start = varint(bytes)?;
    Some(start..start.checked_add(varint(bytes)?)?)
}

fn length(bytes: &mut &[u8]) -> Option<usize> {
    Some(u32::try_from(varint(bytes)?).ok()? as usize)
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

fn u32_at(bytes: &[u8], position: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(position..)?.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use flotilla_types::{LogIndex, RaftGroupId};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn damaged_blocks_give_only_positions_within_them(
            mut block in prop::collection::vec(prop_oneof![0..6_u8, any::<u8>()], 0..80),
            restart_count in 0..4_u32,
        ) {
            block.extend(restart_count.to_le_bytes());
            let mut ends = Vec::new();
            visit_items(&block, |_, value| ends.push(value.end));
            prop_assert!(ends.iter().all(|end| *end <= block.len()));
            prop_assert_eq!(index(&block), None);
            if let Some(index) = BlockIndex::new(block) {
                let key = EntryKey::new(RaftGroupId::new(1), LogIndex::new(2));
                prop_assert!(index.blocks_from(&key.encode()).count() <= restart_count as usize);
            }
        }
    }
}
