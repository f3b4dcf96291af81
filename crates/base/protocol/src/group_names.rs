//! Kafka allows any string as the id of a group or a member, and Flotilla only the characters of topic names. Other ids are
//! stored in an escaped form: `shop:billing` becomes `shop_3Abilling.escaped`. If that is too long for a group, it is
//! shortened: its start is followed by a hash of the id. The start remains so that access rules for a prefix apply.

use flotilla_types::GroupId;
use flotilla_types::limits::NAME_BYTES_MAX;
use sha2::{Digest, Sha256};

const SUFFIX: &str = ".escaped";
const SHORTENED_SUFFIX: &str = ".shortened";

/// The id under which a group is stored. It is valid for every string, including the empty one.
pub fn stored_id(name: &str) -> String {
    let mut id = match name {
        "" => SUFFIX.to_owned(),
        name => escape(name),
    };
    if id.len() > NAME_BYTES_MAX {
        let hash = format!("{:x}", Sha256::digest(name));
        let end = format!(".{}{SHORTENED_SUFFIX}", &hash[..32]);
        id.truncate(NAME_BYTES_MAX - end.len());
        id.push_str(&end);
    }
    id
}

/// The stored id of a name that a person has given, which may be the stored id itself. The empty name stays empty.
pub fn id_of(name: &str) -> String {
    if name.is_empty() || GroupId::parse(name).is_ok() {
        name.to_owned()
    } else {
        stored_id(name)
    }
}

/// The name, if it cannot be read from its [`stored_id`]. The coordinator then stores it with the group.
pub fn name_if_shortened(name: &str) -> Option<String> {
    (escape(name).len() > NAME_BYTES_MAX).then(|| name.to_owned())
}

/// The id of a group as Kafka's clients know it.
pub fn name_of(stored: &str, full_name: Option<&str>) -> String {
    match full_name {
        Some(name) => name.to_owned(),
        None if stored == SUFFIX => String::new(),
        None => unescape(stored),
    }
}

/// The id with only the characters of topic names. The empty id stays empty.
pub fn escape(id: &str) -> String {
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
pub fn unescape(stored: &str) -> String {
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

        #[test]
        fn names_of_any_length_have_their_own_valid_id(name in ".{0,300}|[a-z]{240,260}") {
            let stored = stored_id(&name);
            prop_assert!(GroupId::parse(&stored).is_ok());
            prop_assert_ne!(&stored, &stored_id(&format!("{name}x")));
            prop_assert_eq!(name_of(&stored, name_if_shortened(&name).as_deref()), name);
        }
    }
}
