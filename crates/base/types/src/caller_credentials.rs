//! Credentials of a caller.

use crate::Timestamp;

/// All credentials of a caller. The type does not implement `Debug`, so that it cannot be logged.
#[derive(Clone, Copy, Default)]
pub struct CallerCredentials<'a> {
    /// A token or an API key. It takes precedence over the certificate, which may belong to a proxy.
    pub token: Option<&'a str>,
    /// The client certificate of the connection, verified by TLS.
    pub certificate: Option<CertificateIdentity<'a>>,
}

/// The relevant fields of a client certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateIdentity<'a> {
    /// The name in the certificate, if it has one.
    pub name: Option<&'a str>,
    /// When the certificate expires. A connection may stay open longer.
    pub expires_at: Timestamp,
}

/// Extracts the token or key from `Bearer TOKEN` (RFC 6750, section 2.1).
pub fn bearer(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bearer_header_yields_one_token() {
        assert_eq!(bearer("Bearer abc"), Some("abc"));
        assert_eq!(bearer("bearer  abc "), Some("abc"));
        for other in ["", "abc", "Bearer", "Bearer ", "Basic abc", "Bearerabc"] {
            assert_eq!(bearer(other), None, "{other:?}");
        }
    }
}
