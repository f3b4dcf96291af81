//! The payload of a record: its value, followed by padding that is derived from the value. Incomplete or damaged
//! records are therefore detected.

use flotilla_checker::history::RecordValue;

/// Minimum length of a payload in bytes.
pub(crate) const PAYLOAD_BYTES: usize = 100;

/// The payload has the form `value|padding`.
pub(crate) fn encode(value: RecordValue) -> Vec<u8> {
    let mut bytes = format!("{value}|").into_bytes();
    let mut state = seed_of(&bytes);
    while bytes.len() < PAYLOAD_BYTES {
        // A linear congruential generator is sufficient: the padding only has to differ between values.
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        bytes.push(b'a' + ((state >> 33) % 26) as u8);
    }
    bytes
}

/// Returns the value if this is a complete and undamaged payload of the run.
pub(crate) fn decode(bytes: &[u8]) -> Option<RecordValue> {
    let end = bytes.iter().position(|byte| *byte == b'|')?;
    let value: RecordValue = std::str::from_utf8(&bytes[..end]).ok()?.parse().ok()?;
    (encode(value) == bytes).then_some(value)
}

fn seed_of(bytes: &[u8]) -> u64 {
    bytes.iter().fold(7, |seed: u64, byte| {
        seed.wrapping_mul(31).wrapping_add(u64::from(*byte))
    })
}

#[cfg(test)]
mod tests {
    use flotilla_checker::history::ProcessNumber;

    use super::*;

    #[test]
    fn damaged_record_has_no_value() {
        let value = RecordValue::new(ProcessNumber::new(3), 1_234);
        let bytes = encode(value);
        assert_eq!(bytes.len(), PAYLOAD_BYTES);
        assert_eq!(decode(&bytes), Some(value));
        for at in 0..bytes.len() {
            let mut harmed = bytes.clone();
            harmed[at] ^= 1;
            assert_eq!(decode(&harmed), None, "at {at}");
        }
        assert_eq!(decode(&bytes[..99]), None);
        assert_eq!(decode(b""), None);
    }
}
