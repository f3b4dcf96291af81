//! Secrets that sign messages as in Standard Webhooks.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const PREFIX: &str = "whsec_";
/// The keys of asymmetric signatures.
const ASYMMETRIC_PREFIXES: [&str; 2] = ["whsk_", "whpk_"];

/// The key of a secret: the bytes of `whsec_BASE64`, or else the text itself. Receivers depend on this, so it must not change.
pub fn signing_key(secret: &str) -> Vec<u8> {
    let encoded = secret.strip_prefix(PREFIX);
    let decoded = encoded.and_then(|encoded| STANDARD.decode(encoded).ok());
    decoded.unwrap_or_else(|| secret.as_bytes().to_vec())
}

/// Refuses a secret from which the libraries of Standard Webhooks get another key than [`signing_key`]. The error says what to
/// do, and does not contain the secret.
pub fn check_signing_secret(secret: &str) -> Result<(), &'static str> {
    let mut asymmetric = ASYMMETRIC_PREFIXES.iter();
    if asymmetric.any(|prefix| secret.starts_with(prefix)) {
        return Err(
            "is a key for asymmetric signatures, which are not supported: use whsec_BASE64",
        );
    }
    let Some(encoded) = secret.strip_prefix(PREFIX) else {
        return match resembles_base64(secret) {
            true => Err(
                "can be read as base64 or as text: if it is base64, put whsec_ before it and keep its padding; if it \
                 is text, write whsec_ and the output of `printf %s TEXT | base64`",
            ),
            false => Ok(()),
        };
    };
    match STANDARD.decode(encoded) {
        Ok(key) if !key.is_empty() => Ok(()),
        Err(_) if resembles_base64(encoded) && !encoded.len().is_multiple_of(4) => {
            Err("lacks its padding: add = until the length after whsec_ is a multiple of 4")
        }
        _ => Err(
            "is not standard base64 after whsec_: create one with `echo whsec_$(openssl rand -base64 32)`",
        ),
    }
}

/// With or without padding. No encoding ends with a single character.
fn resembles_base64(text: &str) -> bool {
    let digits = text.trim_end_matches('=');
    let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"+/".contains(&byte);
    digits.bytes().all(is_digit) && digits.len() % 4 != 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_secrets_are_refused_but_keep_their_key() {
        for (secret, advice) in [
            ("c2VjcmV0cw==", "put whsec_ before it"),
            ("c2VjcmV0cw", "put whsec_ before it"),
            ("whsec_c2VjcmV0cw", "padding"),
            ("whsec_c2Vj-_V0", "not standard base64"),
            ("whsec_!!", "not standard base64"),
            ("whsk_c2VjcmV0", "asymmetric"),
        ] {
            let refused = check_signing_secret(secret).unwrap_err();
            assert!(refused.contains(advice), "{secret}: {refused}");
            assert_eq!(signing_key(secret), secret.as_bytes());
        }
        assert!(check_signing_secret("whsec_").is_err());
        for (secret, key) in [("whsec_c2VjcmV0cw==", "secrets"), ("a-text!", "a-text!")] {
            assert_eq!(check_signing_secret(secret), Ok(()));
            assert_eq!(signing_key(secret), key.as_bytes());
        }
    }
}
