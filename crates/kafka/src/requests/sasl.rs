//! SaslHandshake and SaslAuthenticate: the client shows a key or a token.

use flotilla_client::ErrorCode;

use super::{Call, Exchange};
use crate::errors::KafkaError;
use crate::reader::Malformed;
use crate::writer::Writer;

const PLAIN: &str = "PLAIN";
const OAUTHBEARER: &str = "OAUTHBEARER";

pub(super) fn handshake(call: &Call, (request, answer): Exchange<'_>) -> Result<(), Malformed> {
    let mechanism = request.string()?;
    let error = match mechanism.as_str() {
        // After version 0, the client would send bytes without a header.
        _ if call.version == 0 => KafkaError::UNSUPPORTED_VERSION,
        PLAIN | OAUTHBEARER => KafkaError::NONE,
        _ => KafkaError::UNSUPPORTED_SASL_MECHANISM,
    };
    answer.i16(error.0);
    answer.array([PLAIN, OAUTHBEARER], Writer::string);
    Ok(())
}

pub(super) async fn authenticate(
    call: &Call,
    (request, answer): Exchange<'_>,
) -> Result<(), Malformed> {
    let shown = request.nullable_bytes()?.unwrap_or_default();
    let authenticated = match read_token(&shown) {
        Some(token) => call.session.authenticate(token).await,
        None => return Err(Malformed),
    };
    let (error, message) = match authenticated {
        Ok(()) => (KafkaError::NONE, None),
        Err(error) if error.code() == ErrorCode::LeaderNotAvailable => return Err(Malformed),
        Err(error) => (
            KafkaError::SASL_AUTHENTICATION_FAILED,
            Some(error.to_string()),
        ),
    };
    answer.i16(error.0);
    answer.nullable_string(message.as_deref());
    answer.bytes(Vec::new());
    if call.version >= 1 {
        // The credentials are checked with each request anyway.
        answer.i64(0);
    }
    answer.end();
    Ok(())
}

/// The key or the token: the password of PLAIN (RFC 4616), or what OAUTHBEARER has after `Bearer` (RFC 7628).
fn read_token(shown: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(shown).ok()?;
    if text.starts_with("n,") {
        let mut fields = text.split('\u{1}');
        let token = fields.find_map(|field| field.strip_prefix("auth=Bearer "))?;
        return Some(token.trim().to_owned());
    }
    let mut parts = text.split('\0');
    let (_, _user, password) = (parts.next()?, parts.next()?, parts.next()?);
    Some(password.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_found_in_both_mechanisms() {
        assert_eq!(read_token(b"\0billing\0secret").as_deref(), Some("secret"));
        let bearer = b"n,,\x01auth=Bearer ey.J.0\x01\x01";
        assert_eq!(read_token(bearer).as_deref(), Some("ey.J.0"));
        assert_eq!(read_token(b"nonsense"), None);
    }
}
