//! Headers that HTTP cannot carry as they are, such as a binary key.

use std::collections::BTreeSet;

use flotilla_client::HeaderEncoding;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_encode};

/// Lists the headers whose values are percent-encoded.
const ENCODED: &str = "x-kb-encoded";
const IN_VALUES: &AsciiSet = &CONTROLS.add(b' ').add(b'%');
const IN_NAMES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Percent-encodes the names and values that would be dropped or changed on the way. All others stay as they are.
pub(super) fn encode(headers: &mut Vec<(String, Vec<u8>)>, encoding: HeaderEncoding) {
    let mut encoded = BTreeSet::new();
    for (name, value) in headers.iter_mut() {
        if name.is_empty() {
            name.push('%');
        } else if !name.bytes().all(is_token_byte) {
            *name = percent_encode(name.as_bytes(), IN_NAMES).to_string();
        }
        if !is_carried(value, encoding) {
            encoded.insert(name.to_ascii_lowercase());
        }
    }
    if encoded.is_empty() {
        return;
    }
    // A name can occur more than once, and the list speaks for all its values.
    for (name, value) in headers.iter_mut() {
        if encoded.contains(&name.to_ascii_lowercase()) {
            *value = percent_encode(value, IN_VALUES).to_string().into_bytes();
        }
    }
    let names = Vec::from_iter(encoded).join(", ");
    headers.push((ENCODED.to_owned(), names.into_bytes()));
}

/// RFC 9110, section 5.6.2.
fn is_token_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte)
}

/// RFC 9110, section 5.5: a value has no control characters except tabs, and receivers remove white space at its ends.
/// Frameworks that read other bytes than ASCII at all expect text.
fn is_carried(value: &[u8], encoding: HeaderEncoding) -> bool {
    let is_text = match encoding {
        HeaderEncoding::Ascii => value.is_ascii(),
        _ => str::from_utf8(value).is_ok(),
    };
    let is_allowed = |byte: &u8| *byte == b'\t' || !byte.is_ascii_control();
    is_text && value.iter().all(is_allowed) && value.trim_ascii().len() == value.len()
}

#[cfg(test)]
mod tests {
    use percent_encoding::percent_decode;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_what_http_cannot_carry_is_encoded() {
        let given: [(&str, &[u8]); 5] = [
            ("x-kb-key", &[0, 0, 3, 0xe9]),
            ("x-kb-messageid", b"50% "),
            ("name", "Zoë, 50%".as_bytes()),
            ("Trace ID", b"a\r\n"),
            ("trace id", b"b c"),
        ];
        let mut headers = Vec::from(given.map(|(name, value)| (name.to_owned(), value.to_vec())));
        encode(&mut headers, HeaderEncoding::Utf8);
        let expected = [
            ("x-kb-key", "%00%00%03%E9"),
            ("x-kb-messageid", "50%25%20"),
            ("name", "Zoë, 50%"),
            ("Trace%20ID", "a%0D%0A"),
            ("trace%20id", "b%20c"),
            (ENCODED, "trace%20id, x-kb-key, x-kb-messageid"),
        ];
        assert_eq!(
            headers,
            expected.map(|(name, value)| (name.to_owned(), Vec::from(value)))
        );
    }

    proptest! {
        #[test]
        fn every_key_can_be_restored(key in prop_oneof![any::<Vec<u8>>(), ".*".prop_map(String::into_bytes)], is_ascii: bool) {
            let encoding = if is_ascii { HeaderEncoding::Ascii } else { HeaderEncoding::Utf8 };
            let mut headers = vec![("x-kb-key".to_owned(), key.clone())];
            encode(&mut headers, encoding);
            let sent = &headers[0].1;
            prop_assert!(is_carried(sent, encoding));
            let restored: Vec<_> = match headers.get(1) {
                Some(_) => percent_decode(sent).collect(),
                None => sent.clone(),
            };
            prop_assert_eq!(restored, key);
        }
    }
}
