//! Verifies signatures as in Standard Webhooks 1.0.0, with symmetric secrets.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use axum::http::HeaderMap;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

pub(crate) const PREFIX: &str = "webhook-";
pub(crate) const ID: &str = "webhook-id";
const TIMESTAMP: &str = "webhook-timestamp";
const SIGNATURE: &str = "webhook-signature";

const SECRET_PREFIX: &str = "whsec_";
const SECRET_BYTES_MIN: usize = 24;

/// The secrets with which a message may be signed. They are never printed.
pub(crate) struct SigningSecrets {
    keys: Vec<hmac::Key>,
    /// Maximum difference between the clocks of sender and receiver.
    pub(crate) tolerance: Duration,
}

/// Why the signature of a request is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SignatureError {
    #[error("the request is not signed: it needs {ID}, {TIMESTAMP} and {SIGNATURE}")]
    Missing,
    #[error("{TIMESTAMP} is not a time in seconds")]
    InvalidTimestamp,
    #[error("{TIMESTAMP} differs by more than {} s from the clock of this machine", tolerance.as_secs())]
    WrongTime { tolerance: Duration },
    #[error("the signature is not valid: compare the secret with that of the subscription")]
    Invalid,
}

impl SigningSecrets {
    /// Reads secrets in the format `whsec_BASE64`. The error is the number of the first invalid secret, and what is wrong
    /// with it.
    pub(crate) fn parse(
        secrets: &[String],
        tolerance: Duration,
    ) -> Result<Self, (usize, &'static str)> {
        let keys = secrets.iter().zip(1..).map(|(secret, number)| {
            let key = key_bytes(secret.trim()).map_err(|problem| (number, problem))?;
            Ok(hmac::Key::new(hmac::HMAC_SHA256, &key))
        });
        Ok(Self {
            keys: keys.collect::<Result<_, _>>()?,
            tolerance,
        })
    }

    pub(crate) fn verify(
        &self,
        headers: &HeaderMap,
        body: &[u8],
        now: SystemTime,
    ) -> Result<(), SignatureError> {
        let header = |name| headers.get(name).ok_or(SignatureError::Missing);
        let (id, timestamp, _) = (header(ID)?, header(TIMESTAMP)?, header(SIGNATURE)?);
        let seconds = timestamp.to_str().ok().and_then(|text| text.parse().ok());
        let seconds: u64 = seconds.ok_or(SignatureError::InvalidTimestamp)?;
        let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        if seconds.abs_diff(now) > self.tolerance.as_secs() {
            let tolerance = self.tolerance;
            return Err(SignatureError::WrongTime { tolerance });
        }
        let mut is_valid = false;
        for key in &self.keys {
            let mut context = hmac::Context::with_key(key);
            for part in [id.as_bytes(), b".", timestamp.as_bytes(), b".", body] {
                context.update(part);
            }
            let expected = format!("v1,{}", STANDARD.encode(context.sign()));
            let lines = headers.get_all(SIGNATURE).into_iter();
            for signature in lines.flat_map(|line| line.as_bytes().split(u8::is_ascii_whitespace)) {
                is_valid |= verify_slices_are_equal(signature, expected.as_bytes()).is_ok();
            }
        }
        is_valid.then_some(()).ok_or(SignatureError::Invalid)
    }
}

impl fmt::Debug for SigningSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} signing secrets", self.keys.len())
    }
}

fn key_bytes(secret: &str) -> Result<Vec<u8>, &'static str> {
    let encoded = secret.strip_prefix(SECRET_PREFIX);
    let encoded = encoded.ok_or("does not begin with whsec_")?;
    let key = STANDARD.decode(encoded);
    let key = key.map_err(|_| "is not in base64 after whsec_")?;
    if key.len() < SECRET_BYTES_MIN {
        return Err("is shorter than 24 bytes");
    }
    Ok(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOLERANCE: Duration = Duration::from_secs(300);
    const SIGNED_AT: u64 = 1_614_265_330;

    fn secrets(secrets: &[&str]) -> Result<SigningSecrets, (usize, &'static str)> {
        let secrets: Vec<_> = secrets.iter().map(|&secret| secret.to_owned()).collect();
        SigningSecrets::parse(&secrets, TOLERANCE)
    }

    fn headers(id: &str, timestamp: &str, signature: &str) -> HeaderMap {
        let headers = [(ID, id), (TIMESTAMP, timestamp), (SIGNATURE, signature)];
        let headers = headers.into_iter();
        headers
            .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
            .collect()
    }

    /// The values are those in the test suites of the published libraries.
    #[test]
    fn signatures_are_those_of_standard_webhooks() {
        let id = "msg_p5jXN8AQM9LWM0D4loKWxJek";
        let right = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
        let body = br#"{"test": 2432232314}"#;
        let at = SIGNED_AT.to_string();
        let old = secrets(&["whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"]).unwrap();
        let new = secrets(&["whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oD"]).unwrap();
        let both = secrets(&[
            "whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oD",
            " whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n",
        ]);
        let both = both.unwrap();
        let verify = |secrets: &SigningSecrets, headers: &HeaderMap, body: &[u8], now: u64| {
            secrets.verify(headers, body, UNIX_EPOCH + Duration::from_secs(now))
        };
        let signed = headers(id, &at, right);
        assert_eq!(verify(&old, &signed, body, SIGNED_AT), Ok(()));
        assert_eq!(verify(&both, &signed, body, SIGNED_AT), Ok(()));
        assert_eq!(
            verify(&new, &signed, body, SIGNED_AT),
            Err(SignatureError::Invalid)
        );
        assert_eq!(
            verify(&old, &signed, b"{}", SIGNED_AT),
            Err(SignatureError::Invalid)
        );
        let several = headers(id, &at, &format!("v1a,AAAA v1,AAAA {right}"));
        assert_eq!(verify(&old, &several, body, SIGNED_AT), Ok(()));
        for signature in [&right[..20], &right[3..], &right.replace("v1", "v2"), ""] {
            let wrong = headers(id, &at, signature);
            assert_eq!(
                verify(&old, &wrong, body, SIGNED_AT),
                Err(SignatureError::Invalid)
            );
        }
        let other = headers("msg_2", &at, right);
        assert_eq!(
            verify(&old, &other, body, SIGNED_AT),
            Err(SignatureError::Invalid)
        );

        for now in [SIGNED_AT - 300, SIGNED_AT + 300] {
            assert_eq!(verify(&old, &signed, body, now), Ok(()));
        }
        let tolerance = TOLERANCE;
        for now in [0, SIGNED_AT - 301, SIGNED_AT + 301] {
            let error = SignatureError::WrongTime { tolerance };
            assert_eq!(verify(&old, &signed, body, now), Err(error));
        }
        let in_words = headers(id, "now", right);
        let error = SignatureError::InvalidTimestamp;
        assert_eq!(verify(&old, &in_words, body, SIGNED_AT), Err(error));
        let unsigned = HeaderMap::new();
        assert_eq!(
            verify(&old, &unsigned, body, SIGNED_AT),
            Err(SignatureError::Missing)
        );
    }

    #[test]
    fn an_invalid_secret_is_named_by_its_number() {
        let good = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
        for wrong in [
            "",
            "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
            "whsec_!",
            "whsec_aGlkZGVu",
        ] {
            let (number, problem) = secrets(&[good, wrong]).unwrap_err();
            assert!(
                number == 2 && !problem.contains("aGlk"),
                "{wrong}: {problem}"
            );
        }
    }
}
