//! Writes the subject of a certificate as Kafka does: in the notation of RFC 2253, with the escapes of Java.

use flotilla_types::kafka_user::{KEYWORDS, SPECIAL_CHARACTERS};
use x509_parser::asn1_rs::{Any, Tag, ToDer};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// `None` if a value cannot be encoded.
pub(crate) fn write(name: &X509Name<'_>) -> Option<String> {
    let mut parts = Vec::new();
    for part in name.iter_rdn() {
        let attributes: Option<Vec<_>> = part.iter().map(write_attribute).collect();
        parts.push(attributes?.join("+"));
    }
    parts.reverse();
    Some(parts.join(","))
}

fn write_attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let oid = attribute.attr_type().to_id_string();
    let known = KEYWORDS.iter().find(|(known, _)| *known == oid);
    let keyword = known.map(|(_, keyword)| *keyword);
    if let Some(keyword) = keyword
        && let Some(text) = text_of(attribute.attr_value())
    {
        return Some(format!("{keyword}={}", escape(&text)));
    }
    let encoded = attribute.attr_value().to_der_vec().ok()?;
    let mut text = format!("{}=#", keyword.unwrap_or(&oid));
    text.extend(encoded.iter().map(|byte| format!("{byte:02x}")));
    Some(text)
}

/// `None` if the value is not a valid string.
fn text_of(value: &Any<'_>) -> Option<String> {
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::GeneralString => {
            String::from_utf8(value.data.to_vec()).ok()
        }
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (pairs, []) = value.data.as_chunks::<2>() else {
                return None;
            };
            let units: Vec<_> = pairs.iter().copied().map(u16::from_be_bytes).collect();
            String::from_utf16(&units).ok()
        }
        _ => None,
    }
}

fn escape(text: &str) -> String {
    let start = text.len() - text.trim_start_matches(' ').len();
    let end = text.trim_end_matches(' ').len();
    let mut escaped = String::new();
    for (position, character) in text.char_indices() {
        if SPECIAL_CHARACTERS.contains(character) || !(start..end).contains(&position) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use flotilla_types::kafka_user::is_distinguished_name;
    use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyPair};

    use super::*;

    fn subject_of(attributes: Vec<(DnType, DnValue)>) -> String {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        for (kind, value) in attributes {
            params.distinguished_name.push(kind, value);
        }
        let signed = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let (_, certificate) = x509_parser::parse_x509_certificate(signed.der()).unwrap();
        let subject = write(certificate.subject()).unwrap();
        assert!(is_distinguished_name(&subject), "{subject}");
        subject
    }

    #[test]
    fn attributes_are_reversed_and_escaped() {
        let subject = subject_of(vec![
            (DnType::CountryName, "DE".into()),
            (DnType::OrganizationName, "  x y  ".into()),
            (DnType::CommonName, r#"a=b#c;d,e+f<g"h\i"#.into()),
        ]);
        let expected = r#"CN=a\=b\#c\;d\,e\+f\<g\"h\\i,O=\ \ x y\ \ ,C=DE"#;
        assert_eq!(subject, expected);
    }

    #[test]
    fn attribute_without_keyword_is_hexadecimal() {
        let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
        let subject = subject_of(vec![
            (
                DnType::LocalityName,
                DnValue::BmpString("Köln".try_into().unwrap()),
            ),
            (email, DnValue::Ia5String("a@b.c".try_into().unwrap())),
        ]);
        assert_eq!(subject, "1.2.840.113549.1.9.1=#16056140622e63,L=Köln");
    }
}
