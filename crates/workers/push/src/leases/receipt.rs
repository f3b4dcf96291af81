//! Receipts: the text with which a worker names a lease.
//!
//! A receipt has the place of the message, a random number of the lease, and a checksum that depends on the queue. The random
//! number makes it unguessable, even across owners. The checksum only tells a foreign or damaged receipt from a stale one.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::{Buf, BufMut};
use flotilla_types::{Offset, PartitionIndex, Timestamp, WorkName};

use crate::progress::{MessagePlace, Origin, Source};

const FIELD_BYTES: usize = 21;
const BYTES: usize = FIELD_BYTES + 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Receipt {
    pub(super) place: MessagePlace,
    pub(super) nonce: u64,
}

/// Writes and reads the receipts of one queue.
#[derive(Clone, Copy, Debug)]
pub(super) struct Receipts {
    seed: u32,
}

impl Receipts {
    pub(super) fn new(queue: &WorkName, created_at: Timestamp) -> Self {
        let of_name = crc32c::crc32c(queue.as_str().as_bytes());
        let seed = crc32c::crc32c_append(of_name, &created_at.as_millis().to_be_bytes());
        Self { seed }
    }

    /// The text begins with a letter, so that a command line does not take it for an option.
    pub(super) fn write(self, Receipt { place, nonce }: Receipt) -> String {
        let mut bytes = [0; BYTES];
        let mut fields = &mut bytes[..];
        fields.put_u8((place.source.origin == Origin::DeadLetters).into());
        fields.put_u32(place.source.partition.get());
        fields.put_u64(place.offset.get());
        fields.put_u64(nonce);
        let checksum = self.checksum(&bytes);
        bytes[FIELD_BYTES..].copy_from_slice(&checksum);
        BASE64_URL_SAFE_NO_PAD.encode(bytes)
    }

    /// `None` if this queue has not written the text.
    pub(super) fn read(self, text: &str) -> Option<Receipt> {
        let mut bytes = [0; BYTES];
        let length = BASE64_URL_SAFE_NO_PAD.decode_slice(text, &mut bytes).ok()?;
        if length != BYTES || bytes[FIELD_BYTES..] != self.checksum(&bytes) {
            return None;
        }
        let mut fields = &bytes[..];
        let origin = match fields.get_u8() {
            0 => Origin::Topic,
            1 => Origin::DeadLetters,
            _ => return None,
        };
        let partition = PartitionIndex::new(fields.get_u32());
        let place = MessagePlace {
            source: Source { origin, partition },
            offset: Offset::new(fields.get_u64()),
        };
        let nonce = fields.get_u64();
        Some(Receipt { place, nonce })
    }

    fn checksum(self, bytes: &[u8; BYTES]) -> [u8; 4] {
        crc32c::crc32c_append(self.seed, &bytes[..FIELD_BYTES]).to_be_bytes()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn receipts(queue: &str, created_ms: i64) -> Receipts {
        Receipts::new(
            &WorkName::parse(queue).unwrap(),
            Timestamp::from_millis(created_ms),
        )
    }

    proptest! {
        #[test]
        fn only_its_own_queue_reads_a_receipt(is_letter: bool, partition: u32, offset: u64, nonce: u64, cut in 0..34_usize) {
            let origin = if is_letter { Origin::DeadLetters } else { Origin::Topic };
            let source = Source { origin, partition: PartitionIndex::new(partition) };
            let receipt = Receipt { place: MessagePlace { source, offset: Offset::new(offset) }, nonce };
            let text = receipts("jobs", 1).write(receipt);
            prop_assert!(text.starts_with('A'));
            prop_assert_eq!(receipts("jobs", 1).read(&text), Some(receipt));
            prop_assert_eq!(receipts("jobs", 1).read(&text[..cut]), None);
            prop_assert_eq!(receipts("jobs", 2).read(&text), None);
            prop_assert_eq!(receipts("mail", 1).read(&text), None);
        }

        #[test]
        fn other_text_is_no_receipt(text in ".{0,40}|[A-Za-z0-9_-]{34}") {
            prop_assert_eq!(receipts("jobs", 1).read(&text), None);
        }
    }
}
