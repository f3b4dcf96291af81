//! The offset of the newest record of each key, in a fixed amount of memory.

use std::hash::{BuildHasher, RandomState};

use flotilla_types::Offset;

/// Bytes of one key in memory.
const SLOT_BYTES: usize = 16;
/// The share of the slots that is used, in percent. Above it, searches become long.
const FILL_MAX_PERCENT: usize = 80;
/// Bits of a slot that hold the distance of its offset from the first one, plus 1.
const DISTANCE_BITS: u32 = 40;
const DISTANCE_MASK: u64 = (1 << DISTANCE_BITS) - 1;

/// A hash table with open addressing. Of each key, it has 88 bits of a hash, and the slot depends on further ones, so two
/// keys are practically never confused. The hash functions are chosen anew each time, so that nobody can choose keys that
/// are.
pub(super) struct NewestOffsets {
    slots: Vec<[u64; 2]>,
    used: usize,
    first: Offset,
    hashers: [RandomState; 2],
}

impl NewestOffsets {
    /// Space for `keys`, or for as many as fit into `bytes_max`. No offset may be below `first`.
    pub(super) fn new(first: Offset, keys: u64, bytes_max: usize) -> Self {
        let wanted = usize::try_from(keys).unwrap_or(usize::MAX);
        let wanted = wanted.saturating_mul(100) / FILL_MAX_PERCENT + 2;
        Self {
            slots: vec![[0; 2]; wanted.min(bytes_max / SLOT_BYTES).max(2)],
            used: 0,
            first,
            hashers: [RandomState::new(), RandomState::new()],
        }
    }

    /// Notes the record with the greatest offset so far. Returns false if there is no space for another key.
    pub(super) fn note(&mut self, key: &[u8], offset: Offset) -> bool {
        let (slot, tag) = self.find(key);
        let distance = offset.distance_from(self.first) + 1;
        if distance > DISTANCE_MASK {
            return false;
        }
        if self.slots[slot][1] == 0 {
            if (self.used + 1) * 100 > self.slots.len() * FILL_MAX_PERCENT {
                return false;
            }
            self.used += 1;
        }
        self.slots[slot] = [tag[0], tag[1] | distance];
        true
    }

    /// Whether the key has a record with a greater offset.
    pub(super) fn has_newer(&self, key: &[u8], offset: Offset) -> bool {
        let distance = self.slots[self.find(key).0][1] & DISTANCE_MASK;
        distance > 0 && self.first.advance(distance - 1) > offset
    }

    /// The slot of the key, which may be free, and its hash in the form of the slots.
    fn find(&self, key: &[u8]) -> (usize, [u64; 2]) {
        let [one, other] = self.hashers.each_ref().map(|hasher| hasher.hash_one(key));
        let tag = [one, other & !DISTANCE_MASK];
        // The high bits of the product spread the low bits of the hash, which the tag does not have, over all slots.
        let spread = u128::from(other.rotate_left(32)) * self.slots.len() as u128;
        let mut slot = (spread >> 64) as usize;
        loop {
            let [first, second] = self.slots[slot];
            let is_free = second == 0;
            if is_free || first == tag[0] && second & !DISTANCE_MASK == tag[1] {
                return (slot, tag);
            }
            slot = (slot + 1) % self.slots.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn newest_offset_of_each_key_is_kept(
            keys in prop::collection::vec(prop::collection::vec(0_u8..4, 0..3), 1..200),
        ) {
            let first = Offset::new(1_000);
            let mut newest = NewestOffsets::new(first, keys.len() as u64, usize::MAX);
            let mut expected = HashMap::new();
            for (position, key) in (0..).zip(&keys) {
                prop_assert!(newest.note(key, first.advance(position)));
                expected.insert(key, first.advance(position));
            }
            for (position, key) in (0..).zip(&keys) {
                let offset = first.advance(position);
                prop_assert_eq!(newest.has_newer(key, offset), expected[key] > offset);
            }
            prop_assert!(!newest.has_newer(b"another", Offset::new(0)));
        }
    }

    #[test]
    fn memory_for_keys_is_bounded() {
        let mut newest = NewestOffsets::new(Offset::new(0), u64::MAX, 1_600);
        let stored_value =
            (0..).take_while(|key: &u64| newest.note(&key.to_be_bytes(), Offset::new(*key)));
        assert_eq!(stored_value.count(), 80);
        assert!(newest.note(&0_u64.to_be_bytes(), Offset::new(200)));
        assert!(newest.has_newer(&0_u64.to_be_bytes(), Offset::new(199)));
    }
}
