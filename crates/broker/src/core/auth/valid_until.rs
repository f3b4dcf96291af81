//! Expiry of credentials. A call may last longer than its credentials are valid.

use flotilla_protocol::ApiError;
use flotilla_state::access::KeyHash;
use flotilla_types::{ErrorCode, Timestamp};

/// Tolerance for expired tokens, because the clocks of issuers and nodes differ.
const LEEWAY_MS: u64 = 60_000;

/// When credentials expire, if they do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ValidUntil {
    end: Option<Timestamp>,
    /// Only the node that has authenticated the caller knows it.
    secret: Option<KeyHash>,
}

impl ValidUntil {
    /// The credentials do not expire, but can be revoked.
    pub(crate) const FOREVER: Self = Self {
        end: None,
        secret: None,
    };

    pub(crate) const fn at(end: Timestamp) -> Self {
        Self {
            end: Some(end),
            secret: None,
        }
    }

    /// Until the API key of the caller no longer accepts this secret.
    pub(super) const fn replaced(secret: KeyHash) -> Self {
        Self {
            end: None,
            secret: Some(secret),
        }
    }

    pub(crate) const fn secret(self) -> Option<KeyHash> {
        self.secret
    }

    /// For the expiry of a token, which another node may check with a slower clock.
    pub(crate) fn just_after(end: Timestamp) -> Self {
        let leeway = i64::try_from(LEEWAY_MS).unwrap_or(i64::MAX);
        Self::at(Timestamp::from_millis(
            end.as_millis().saturating_add(leeway),
        ))
    }

    pub(crate) const fn end(self) -> Option<Timestamp> {
        self.end
    }

    /// Fails if the credentials have expired.
    pub(crate) fn check(self, now: Timestamp) -> Result<(), ApiError> {
        match self.end {
            Some(end) if now > end => Err(ApiError::new(
                ErrorCode::Unauthenticated,
                "the token or certificate has expired: use a new one",
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_valid_until_they_expire() {
        let at = Timestamp::from_millis;
        assert!(ValidUntil::FOREVER.check(at(i64::MAX)).is_ok());
        assert!(ValidUntil::at(at(5)).check(at(5)).is_ok());
        assert!(ValidUntil::at(at(5)).check(at(6)).is_err());
        assert!(ValidUntil::just_after(at(5)).check(at(60_005)).is_ok());
        assert!(ValidUntil::just_after(at(5)).check(at(60_006)).is_err());
        assert!(ValidUntil::just_after(at(i64::MAX)).check(at(0)).is_ok());
    }
}
