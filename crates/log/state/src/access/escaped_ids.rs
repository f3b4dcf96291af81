//! Matches the ids of Kafka's groups and transactions, which can be stored with escapes: `my_shop:1` as `my_5Fshop_3A1.escaped`.
//!
//! An underscore in a pattern must not match the start of an escape. Otherwise `shop_*` would cover `shop:billing`, and `my_shop*`
//! would miss `my_shop:1`.

use flotilla_types::Principal;

use super::name_pattern::NamePattern;

const SUFFIXES: [&str; 2] = [".escaped", ".shortened"];

pub(super) fn matches(pattern: &NamePattern, stored: &str, principal: &Principal) -> bool {
    let is_escaped = SUFFIXES.iter().any(|suffix| stored.ends_with(suffix));
    if !is_escaped || pattern.literal().is_some() {
        return pattern.matches(stored, principal);
    }
    let spells_escape = || {
        pattern
            .to_string()
            .split('_')
            .skip(1)
            .any(|rest| escape_in(rest).is_some())
    };
    pattern.matches(&without_escapes(stored), principal)
        || spells_escape() && pattern.matches(stored, principal)
}

/// Each character that no pattern can spell becomes `?`.
fn without_escapes(stored: &str) -> String {
    let mut parts = stored.split('_');
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |name, part| match escape_in(part) {
        Some(("5F", rest)) => name + "_" + rest,
        Some((_, rest)) => name + "?" + rest,
        None => name + "_" + part,
    })
}

/// Divides the text after an underscore into the code of an escape, and the rest.
fn escape_in(text: &str) -> Option<(&str, &str)> {
    text.split_at_checked(2).filter(|(code, _)| {
        code.bytes()
            .all(|digit| matches!(digit, b'0'..=b'9' | b'A'..=b'F'))
    })
}
