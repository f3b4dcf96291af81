//! Kafka allows any string as the id of a group or a member, and Flotilla only the characters of topic names. Other ids are
//! stored in an escaped form: `shop:billing` becomes `shop_3Abilling.escaped`. If that is too long for a group, it is
//! shortened: its start is followed by a hash of the id. The start remains so that access rules for a prefix apply.

use sha2::{Digest, Sha256};

use crate::GroupId;
use crate::limits::NAME_BYTES_MAX;

const SUFFIX: &str = ".escaped";
const SHORTENED_SUFFIX: &str = ".shortened";
const HASH_DIGITS: usize = 32;

/// The id under which a group is stored. It is valid for every string, including the empty one.
pub fn stored_id(name: &str) -> String {
    let mut id = match name {
        "" => SUFFIX.to_owned(),
        name => escape(name),
    };
    if id.len() > NAME_BYTES_MAX {
        let hash = format!("{:x}", Sha256::digest(name));
        let end = format!(".{}{SHORTENED_SUFFIX}", &hash[..HASH_DIGITS]);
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
    escape_bytes(id) + SUFFIX
}

/// Whether the id that the client knows begins with `prefix`. `None` if the part that would tell was cut off.
pub fn has_prefix(stored: &str, prefix: &str) -> Option<bool> {
    let kept_bytes = NAME_BYTES_MAX - SHORTENED_SUFFIX.len() - HASH_DIGITS - 1;
    let is_shortened = stored.len() == NAME_BYTES_MAX && stored.ends_with(SHORTENED_SUFFIX);
    match stored.get(..kept_bytes) {
        Some(kept) if is_shortened => {
            let escaped = escape_bytes(prefix);
            if kept.starts_with(&escaped) {
                return Some(true);
            }
            // A client can also choose an id that only looks shortened.
            let is_possible = escaped.starts_with(kept) || stored.starts_with(prefix);
            if is_possible { None } else { Some(false) }
        }
        _ if stored.ends_with(SUFFIX) => Some(name_of(stored, None).starts_with(prefix)),
        _ => Some(stored.starts_with(prefix)),
    }
}

fn escape_bytes(id: &str) -> String {
    let bytes = id.bytes().map(|byte| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' => char::from(byte).to_string(),
        _ => format!("_{byte:02X}"),
    });
    bytes.collect()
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
        fn prefix_of_a_stored_id_is_never_judged_wrongly(id in "[a_:3A]{0,300}", other in "[a_:3A]{1,3}", length in 0..300_usize) {
            let stored = stored_id(&id);
            prop_assert_ne!(has_prefix(&stored, &id[..length.min(id.len())]), Some(false));
            prop_assert_ne!(has_prefix(&stored, &other), Some(!id.starts_with(&other)));
        }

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
