//! Message ids, which applications set for deduplication.

use sha2::{Digest, Sha256};

use crate::limits::MESSAGE_ID_BYTES_MAX;

/// The stored form of a message id: the first 16 bytes of its SHA-256. Collisions are practically impossible,
/// so different ids are never treated as equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId([u8; 16]);

/// Why a string is not a valid message id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a message id must have 1 to {MESSAGE_ID_BYTES_MAX} bytes, but has {bytes}")]
pub struct MessageIdError {
    pub bytes: usize,
}

impl MessageId {
    /// Accepts any text of 1 to 256 bytes.
    pub fn of(text: &str) -> Result<Self, MessageIdError> {
        Self::check(text)?;
        Ok(Self::of_parts(&[text]))
    }

    /// The id of strings of any length, such as the name of a sender and its own id. Only the last may contain a line break.
    pub fn of_parts(parts: &[&str]) -> Self {
        let mut hasher = Sha256::new();
        for (nth, part) in parts.iter().enumerate() {
            hasher.update(if nth == 0 { "" } else { "\n" });
            hasher.update(part);
        }
        let digest = hasher.finalize();
        let mut id = [0; 16];
        for (byte, digit) in id.iter_mut().zip(digest) {
            *byte = digit;
        }
        Self(id)
    }

    /// Checks whether a string is a valid message id, without hashing it.
    pub fn check(text: &str) -> Result<(), MessageIdError> {
        if (1..=MESSAGE_ID_BYTES_MAX).contains(&text.len()) {
            Ok(())
        } else {
            Err(MessageIdError { bytes: text.len() })
        }
    }

    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    pub const fn to_bytes(self) -> [u8; 16] {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_id_length_is_validated() {
        assert!(MessageId::of("order-1").is_ok());
        assert!(MessageId::of(&"a".repeat(256)).is_ok());
        assert_eq!(MessageId::of(""), Err(MessageIdError { bytes: 0 }));
        let long = MessageId::of(&"a".repeat(257));
        assert_eq!(long, Err(MessageIdError { bytes: 257 }));
    }

    #[test]
    fn equal_strings_have_equal_ids() {
        assert_eq!(MessageId::of("a"), MessageId::of("a"));
        assert_ne!(MessageId::of("a"), MessageId::of("b"));
        let id = MessageId::of("a").unwrap();
        assert_eq!(MessageId::from_bytes(id.to_bytes()), id);
    }
}
