//! Reasons for refusing a token.

use flotilla_types::Timestamp;

use crate::explanation::Check;
use crate::sanitized::{OrMissing, SanitizedText};

/// Maximum size of a token, in bytes. It must fit into a request header.
pub(crate) const TOKEN_BYTES_MAX: usize = 8 << 10;

/// The check that failed, with the value that was checked. It never contains the token or its signature.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenRefused {
    #[error("the token has {bytes} bytes, but the limit is {TOKEN_BYTES_MAX}")]
    TooLarge { bytes: usize },
    #[error("this is not a signed JWT: {problem}")]
    NotAJwt { problem: &'static str },
    #[error("{name} occurs more than once in the {part} of the token")]
    Duplicate {
        part: &'static str,
        name: SanitizedText,
    },
    #[error("{name} in the header of the token is missing or not a string")]
    InvalidHeader { name: &'static str },
    #[error("the header of the token has \"crit\", but no extensions are supported")]
    CriticalHeader,
    #[error("tokens signed with {seen} are not accepted, only {accepted}")]
    AlgorithmNotAllowed {
        seen: SanitizedText,
        accepted: String,
    },
    #[error(
        "tokens of the type {} are not accepted, only {accepted}",
        OrMissing(seen)
    )]
    WrongType {
        seen: Option<SanitizedText>,
        accepted: String,
    },
    #[error("the issuer {issuer} is not one of those configured")]
    UnknownIssuer { issuer: SanitizedText },
    #[error(
        "the token is for the audience {seen}, but {expected} is required: request a token for this audience, or \
         add the token's audience to the configuration"
    )]
    WrongAudience {
        seen: SanitizedText,
        expected: String,
    },
    #[error("the token expired {} s ago", seconds_between(*expired_at, *now))]
    Expired {
        expired_at: Timestamp,
        now: Timestamp,
    },
    #[error("the token becomes valid in {} s", seconds_between(*now, *valid_from))]
    NotYetValid {
        valid_from: Timestamp,
        now: Timestamp,
    },
    #[error("the claim {claim} {fault}")]
    InvalidClaim {
        claim: SanitizedText,
        fault: ClaimFault,
    },
    /// The token may be valid, but the issuer has been unreachable for too long. The same token may be accepted
    /// later.
    #[error("the keys of the issuer {issuer} are not available: {problem}")]
    KeysUnavailable {
        issuer: SanitizedText,
        problem: String,
    },
    #[error("the issuer has no key {} for {algorithm}", OrMissing(key_id))]
    UnknownKey {
        key_id: Option<SanitizedText>,
        algorithm: &'static str,
    },
    #[error("the signature does not match the issuer's key {}", OrMissing(key_id))]
    BadSignature { key_id: Option<SanitizedText> },
}

/// Why a claim is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClaimFault {
    #[error("is missing")]
    Missing,
    #[error("is not {expected}")]
    WrongType { expected: &'static str },
}

impl TokenRefused {
    /// Whether the same token may be accepted later without any other change.
    pub const fn is_retryable(&self) -> bool {
        matches!(self, Self::KeysUnavailable { .. })
    }

    /// The check that failed.
    pub fn check(&self) -> Check {
        match self {
            Self::TooLarge { .. } | Self::NotAJwt { .. } | Self::Duplicate { .. } => Check::Form,
            Self::InvalidHeader { name } => match *name {
                "alg" => Check::Algorithm,
                "typ" => Check::Type,
                _ => Check::Key,
            },
            Self::CriticalHeader => Check::Critical,
            Self::AlgorithmNotAllowed { .. } => Check::Algorithm,
            Self::WrongType { .. } => Check::Type,
            Self::UnknownIssuer { .. } => Check::Issuer,
            Self::WrongAudience { .. } => Check::Audience,
            Self::Expired { .. } => Check::Expiry,
            Self::NotYetValid { .. } => Check::NotBefore,
            Self::InvalidClaim { claim, .. } => match claim.as_str() {
                "iss" => Check::Issuer,
                "aud" => Check::Audience,
                "exp" => Check::Expiry,
                "nbf" => Check::NotBefore,
                "scope" | "scp" | "permissions" => Check::Scopes,
                _ => Check::Principal,
            },
            Self::KeysUnavailable { .. } | Self::UnknownKey { .. } => Check::Key,
            Self::BadSignature { .. } => Check::Signature,
        }
    }
}

/// Whole seconds between two times, for messages.
pub(crate) fn seconds_between(earlier: Timestamp, later: Timestamp) -> i64 {
    later.as_millis().saturating_sub(earlier.as_millis()) / 1_000
}
