//! Kafka allows any string as the id of a group or a member, and Flotilla only the characters of topic names. Other ids are
//! stored in an escaped form: `shop:billing` becomes `shop_3Abilling.escaped`.

use flotilla_client::GroupId;

const SUFFIX: &str = ".escaped";

/// The id that the coordinator stores.
pub(crate) fn escape(id: &str) -> String {
    if id.is_empty() || GroupId::parse(id).is_ok() && !id.ends_with(SUFFIX) {
        return id.to_owned();
    }
    let bytes = id.bytes().map(|byte| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' => char::from(byte).to_string(),
        _ => format!("_{byte:02X}"),
    });
    bytes.collect::<String>() + SUFFIX
}

/// The id that the client knows.
pub(crate) fn unescape(stored: &str) -> String {
    let original = stored.strip_suffix(SUFFIX).and_then(|escaped| {
        let mut parts = escaped.split('_');
        let mut bytes = parts.next()?.as_bytes().to_vec();
        for part in parts {
            let (code, rest) = part.split_at_checked(2)?;
            bytes.push(u8::from_str_radix(code, 16).ok()?);
            bytes.extend(rest.bytes());
        }
        String::from_utf8(bytes).ok()
    });
    original
        .filter(|id| escape(id) == stored)
        .unwrap_or_else(|| stored.to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn escaped_ids_are_valid_and_round_trip(id in ".{1,19}|[a-z_.]{1,9}(\\.escaped)?") {
            let stored = escape(&id);
            prop_assert!(GroupId::parse(&stored).is_ok());
            prop_assert_eq!(unescape(&stored), id);
        }
    }
}
