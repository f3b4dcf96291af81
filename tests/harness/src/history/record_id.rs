//! The ID of a record in a test, and the value that contains it.

use std::fmt;

use bytes::Bytes;

const LETTERS: usize = 26;

/// Identifies a record by its producer and its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordId {
    pub producer: u32,
    pub number: u64,
}

impl RecordId {
    pub const fn new(producer: u32, number: u64) -> Self {
        Self { producer, number }
    }

    /// A value of at least `value_bytes` bytes that begins with this ID. The bytes after it depend on the ID, so that
    /// a truncated or corrupted value has no valid ID.
    pub fn value(self, value_bytes: usize) -> Bytes {
        let mut value = format!("{self}:{value_bytes}:").into_bytes();
        let name_bytes = value.len();
        // The filler repeats, and copying it is much faster than computing each byte.
        let period: Vec<_> = (name_bytes..name_bytes + LETTERS)
            .map(|at| self.filler(at))
            .collect();
        value.extend_from_slice(&period.repeat(value_bytes.div_ceil(LETTERS)));
        value.truncate(value_bytes.max(name_bytes));
        value.into()
    }

    /// The ID in a value. `None` if the value is not exactly as it was written.
    pub fn of_value(value: &[u8]) -> Option<Self> {
        let mut parts = value.splitn(3, |byte| *byte == b':');
        let name = std::str::from_utf8(parts.next()?).ok()?;
        let value_bytes: usize = std::str::from_utf8(parts.next()?).ok()?.parse().ok()?;
        let (producer, number) = name.split_once('-')?;
        let id = Self::new(producer.parse().ok()?, number.parse().ok()?);
        // A corrupted value may contain a wrong length. It must not cause an allocation that is larger than the value.
        (value == id.value(value_bytes.min(value.len()))).then_some(id)
    }

    fn filler(self, at: usize) -> u8 {
        let mixed = u64::from(self.producer)
            .wrapping_mul(31)
            .wrapping_add(self.number)
            .wrapping_mul(31)
            .wrapping_add(at as u64);
        b'a' + (mixed % LETTERS as u64) as u8
    }
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.producer, self.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_contains_its_record_id() {
        let id = RecordId::new(3, 70_000);
        for value_bytes in [0, 1, 20, 1_000] {
            let value = id.value(value_bytes);
            assert!(value.len() >= value_bytes);
            assert_eq!(RecordId::of_value(&value), Some(id), "{value_bytes}");
        }
    }

    #[test]
    fn damaged_value_has_no_record_id() {
        let value = RecordId::new(3, 7).value(100);
        assert_eq!(RecordId::of_value(&value[..99]), None);
        assert_eq!(RecordId::of_value(&[&value[..], b"a"].concat()), None);
        let mut flipped = value.to_vec();
        flipped[60] ^= 1;
        assert_eq!(RecordId::of_value(&flipped), None);
        assert_eq!(RecordId::of_value(b"a line of text"), None);
    }
}
