//! An image from a backup, which arrives in several log entries.

use minicbor::{Decode, Encode};

use crate::limits::RESTORED_IMAGE_BYTES_MAX;

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImagePart {
    /// The random number of the restore.
    #[n(0)]
    pub restore: u64,
    #[n(1)]
    pub position: u64,
    #[cbor(n(2), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

/// The parts that have arrived.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ImageParts {
    #[n(0)]
    pub(crate) restore: u64,
    #[cbor(n(1), with = "minicbor::bytes")]
    pub(crate) bytes: Vec<u8>,
}

impl ImageParts {
    /// Returns false unless the part is the next one, a repeated one, or the first one of another restore.
    pub(crate) fn add(&mut self, part: &ImagePart) -> bool {
        if part.position == 0 && part.restore != self.restore {
            *self = Self {
                restore: part.restore,
                bytes: Vec::new(),
            };
        }
        let (length, end) = (
            self.bytes.len() as u64,
            part.position.saturating_add(part.bytes.len() as u64),
        );
        if part.restore != self.restore || end > RESTORED_IMAGE_BYTES_MAX as u64 {
            return false;
        }
        if part.position == length {
            self.bytes.extend(&part.bytes);
        }
        end <= self.bytes.len() as u64
    }
}
