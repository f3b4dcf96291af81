//! The names that Kafka gives to callers: the subject of a token, and the distinguished name of a certificate.
//!
//! An access rule refers to one as `token:user=NAME` or `certificate:user=NAME`. Earlier releases read this as an ordinary
//! name, so they can store the rule.

use std::borrow::Cow;

pub use crate::percent::{percent_decode, percent_encode};
use crate::{Principal, PrincipalKind};

/// The claim of a principal that holds the subject of its token or certificate.
pub const SUBJECT_CLAIM: &str = "sub";
/// The attributes that RFC 2253 writes with a keyword, by their OID.
pub const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];
/// Java escapes these characters anywhere in the value of an attribute.
pub const SPECIAL_CHARACTERS: &str = ",=+<>#;\"\\";
/// Keywords of other tools, for attributes that Kafka writes with their OID.
const OTHER_KEYWORDS: [&str; 3] = ["E", "EMAILADDRESS", "SERIALNUMBER"];
const MARKER: &str = "user=";

/// The name that Kafka would give to this caller. `None` if it is not known, and for keys, which have only one name.
pub fn of(principal: &Principal) -> Option<&str> {
    let subject = principal.claim(SUBJECT_CLAIM);
    match principal.kind() {
        PrincipalKind::Token => subject.or_else(|| Some(principal.name())),
        PrincipalKind::Certificate => subject,
        PrincipalKind::Anonymous | PrincipalKind::Key | PrincipalKind::Node => None,
    }
}

/// The principal of a rule for this user. Characters that a rule cannot contain are percent-encoded.
pub fn to_rule_principal(kind: PrincipalKind, user: &str) -> String {
    format!("{}:{MARKER}{}", kind.as_str(), percent_encode(user))
}

/// The user to which the principal `KIND:NAME` of a rule refers. `None` if the name is an ordinary one.
pub fn from_rule_principal(kind: PrincipalKind, name: &str) -> Option<Cow<'_, str>> {
    if !matches!(kind, PrincipalKind::Token | PrincipalKind::Certificate) {
        return None;
    }
    name.strip_prefix(MARKER).map(percent_decode)
}

/// Whether the name begins like a distinguished name, in the notation of any tool.
pub fn resembles_distinguished_name(name: &str) -> bool {
    let Some((attribute, _)) = name.split_once('=') else {
        return false;
    };
    let attribute = attribute.trim_matches([' ', '/']).to_ascii_uppercase();
    is_keyword(&attribute) || OTHER_KEYWORDS.contains(&attribute.as_str()) || is_oid(&attribute)
}

/// Whether the name is a distinguished name exactly as Kafka writes it. No other notation ever equals that of a certificate.
pub fn is_distinguished_name(name: &str) -> bool {
    attributes(name).all(|attribute| match attribute.split_once('=') {
        Some((keyword, value)) if is_keyword(keyword) => unescape(value).is_some(),
        Some((oid, value)) => is_oid(oid) && is_encoded(value),
        None => false,
    })
}

/// The common names in a distinguished name.
pub fn common_names(name: &str) -> impl Iterator<Item = String> {
    attributes(name).filter_map(|attribute| unescape(attribute.strip_prefix("CN=")?))
}

fn attributes(name: &str) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    name.split(move |character: char| {
        let is_separator = !is_escaped && matches!(character, ',' | '+');
        is_escaped = !is_escaped && character == '\\';
        is_separator
    })
}

/// `None` if Kafka would have escaped the value differently.
fn unescape(value: &str) -> Option<String> {
    if value.starts_with(' ') || (value.ends_with(' ') && !value.ends_with("\\ ")) {
        return None;
    }
    let mut text = String::new();
    let mut characters = value.chars();
    while let Some(character) = characters.next() {
        if character == '\\' {
            let escaped = characters.next()?;
            if escaped != ' ' && !SPECIAL_CHARACTERS.contains(escaped) {
                return None;
            }
            text.push(escaped);
        } else if SPECIAL_CHARACTERS.contains(character) {
            return None;
        } else {
            text.push(character);
        }
    }
    Some(text)
}

fn is_keyword(text: &str) -> bool {
    KEYWORDS.iter().any(|(_, keyword)| *keyword == text)
}

fn is_oid(text: &str) -> bool {
    let is_number = |arc: &str| !arc.is_empty() && arc.bytes().all(|byte| byte.is_ascii_digit());
    text.contains('.') && text.split('.').all(is_number)
}

/// Whether the value is `#` and hexadecimal digits in lower case.
fn is_encoded(value: &str) -> bool {
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let digits = value.strip_prefix('#');
    digits.is_some_and(|digits| !digits.is_empty() && digits.bytes().all(is_digit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_round_trips_through_a_valid_principal() {
        for user in [
            "billing",
            "CN=*.shop,O=A B",
            "100%20",
            "a\u{a0}\tb%",
            "Köln",
        ] {
            let text = to_rule_principal(PrincipalKind::Certificate, user);
            assert!(!text.contains('*'), "{text}");
            let principal = Principal::parse(&text).unwrap();
            let read = from_rule_principal(principal.kind(), principal.name());
            assert_eq!(read.as_deref(), Some(user));
        }
        assert_eq!(from_rule_principal(PrincipalKind::Key, "user=a"), None);
        assert_eq!(from_rule_principal(PrincipalKind::Token, "billing"), None);
    }

    #[test]
    fn only_the_notation_of_kafka_is_a_distinguished_name() {
        for name in [
            "CN=billing",
            r"CN=a\+b+OU=c,O=Shop\, Inc.\ ,C=DE",
            "1.2.840.113549.1.9.1=#16056140622e63,CN=a",
        ] {
            assert!(resembles_distinguished_name(name), "{name}");
            assert!(is_distinguished_name(name), "{name}");
        }
        for name in [
            "CN=billing, O=Shop",
            "CN = billing",
            "cn=billing",
            "/C=DE/CN=billing",
            "CN=billing,",
            "CN=a,O=Shop, Inc.",
            r"CN=K\C3\B6ln",
            "emailAddress=a@b.c,CN=a",
        ] {
            assert!(resembles_distinguished_name(name), "{name}");
            assert!(!is_distinguished_name(name), "{name}");
        }
        for name in ["billing", "YWJjZA==", "a@b.c"] {
            assert!(!resembles_distinguished_name(name), "{name}");
        }
    }

    #[test]
    fn escaped_separator_does_not_begin_a_common_name() {
        let names: Vec<_> = common_names(r"O=a\,CN\=b,OU=c\\,CN=d\+e").collect();
        assert_eq!(names, ["d+e"]);
    }
}
