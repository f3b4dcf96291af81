//! Names of slots and publications, and sizes.

use crate::reader::Reader;

/// Longest name in PostgreSQL.
const BYTES_MAX: usize = 63;
const PREFIX: &str = "flotilla_";

/// The default name for the slot and the publication of a connector. A hash distinguishes connectors whose names differ only in
/// characters that a slot cannot have.
pub(crate) fn identifier(connector: &str) -> String {
    let plain = plain_identifier(connector);
    if plain.strip_prefix(PREFIX) == Some(connector) {
        return plain;
    }
    with_hash(plain, connector)
}

/// The default name without a hash, unless it is too long.
pub(crate) fn plain_identifier(connector: &str) -> String {
    let lowercase = connector.to_lowercase();
    let allowed = lowercase
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '_' });
    let name: String = PREFIX.chars().chain(allowed).collect();
    if name.len() > BYTES_MAX {
        return with_hash(name, connector);
    }
    name
}

fn with_hash(mut name: String, connector: &str) -> String {
    let hash = format!("_{:08x}", hash(connector));
    if !name.ends_with(&hash) {
        name.truncate(BYTES_MAX - hash.len());
        name.push_str(&hash);
    }
    name
}

/// FNV-1a. It must stay the same in all versions, because it is a part of the names of slots and topics.
pub(crate) fn hash(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    })
}

pub(crate) fn slot(reader: &mut Reader, default: &str) -> String {
    const NAME: &str = "slot.name";
    let slot = reader.text(NAME).unwrap_or_else(|| default.to_owned());
    let is_valid = slot.len() <= BYTES_MAX
        && slot
            .chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    if !is_valid && reader.known(NAME).is_some() {
        let message = format!(
            "`{slot}` is not a name for a slot: up to 63 lower-case letters, digits and `_`"
        );
        reader.error(NAME, message);
    }
    slot
}

pub(crate) fn publication(reader: &mut Reader, default: &str) -> String {
    const NAME: &str = "publication.name";
    let publication = reader.text(NAME).unwrap_or_else(|| default.to_owned());
    if publication.len() > BYTES_MAX && reader.known(NAME).is_some() {
        reader.error(NAME, "is longer than 63 bytes");
    }
    publication
}

/// Reads a number of bytes as in `1000`, `10 GB` or `512MiB`. Units are powers of 1024, as in PostgreSQL.
pub(crate) fn size(text: &str) -> Option<u64> {
    let text = text.replace([' ', '_'], "").to_lowercase();
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let exponent = match &text[digits.len()..] {
        "" | "b" => 0,
        "k" | "kb" | "kib" => 1,
        "m" | "mb" | "mib" => 2,
        "g" | "gb" | "gib" => 3,
        "t" | "tb" | "tib" => 4,
        _ => return None,
    };
    digits
        .parse::<u64>()
        .ok()?
        .checked_mul(1024_u64.pow(exponent))
        .filter(|bytes| *bytes > 0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_valid_for_postgresql() {
        assert_eq!(identifier("orders_2"), "flotilla_orders_2");
        let long = identifier(&"x".repeat(100));
        assert_eq!(long.len(), BYTES_MAX);
        assert_eq!(long, plain_identifier(&"x".repeat(100)));
        assert_ne!(long, identifier(&"x".repeat(101)));
        assert_eq!(plain_identifier("größe"), "flotilla_gr__e");
    }

    #[test]
    fn similar_connectors_have_different_names() {
        let names = ["a-b", "a_b", "a.b", "A_b"].map(identifier);
        assert_eq!(names[1], "flotilla_a_b");
        assert!(names[0].starts_with("flotilla_a_b_"), "{names:?}");
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), 4, "{names:?}");
        assert_eq!(plain_identifier("a-b"), names[1]);
    }

    #[test]
    fn sizes_may_have_units() {
        for (text, expected) in [
            ("1000", Some(1000)),
            ("10 GB", Some(10 << 30)),
            ("512MiB", Some(512 << 20)),
            ("0", None),
            ("-1", None),
            ("ten", None),
            ("99999999999 TB", None),
        ] {
            assert_eq!(size(text), expected, "{text}");
        }
    }
}
