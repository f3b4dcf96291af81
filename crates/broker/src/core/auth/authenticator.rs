//! Authenticates callers by their credentials.

use std::sync::Arc;
use std::time::Duration;

use flotilla_identity::{
    ApiKey, ApiKeyError, ApiKeyId, Finding, Issuers, IssuersError, ScramKey, ScramMechanism,
    ScramVerifier, TokenRefused, VerifiedToken,
};
use flotilla_net::SUBJECT_NAME_PREFIX;
use flotilla_protocol::ApiError;
use flotilla_state::access::{AccessKey, KeyHash};
use flotilla_state::metadata::MetadataState;
use flotilla_types::kafka_user::{SUBJECT_CLAIM, percent_encode};
use flotilla_types::{
    CallerCredentials, CertificateIdentity, ErrorCode, KeyName, Principal, PrincipalKind,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::config::AuthConfig;
use super::valid_until::ValidUntil;
use crate::core::copy_note::doubt_refusal;
use crate::core::time::clock::Clock;

/// Prefix of API keys. Tokens never start with it.
const KEY_PREFIX: &str = "flk_";
/// Claims that describe a single token, not its user. They differ in the user's next token.
const OF_ONE_TOKEN: &[&str] = &[
    "aio",
    "at_hash",
    "c_hash",
    "event_id",
    "jti",
    "nonce",
    "origin_jti",
    "rh",
    "session_state",
    "sid",
    "uti",
    "xms_ftd",
];
/// Name of the API key from the configuration.
pub(crate) const BOOTSTRAP: &str = "bootstrap";

/// Authenticates callers with the trusted issuers and the API keys of the cluster.
#[derive(Clone)]
pub(crate) struct Authenticator {
    pub(crate) config: Arc<AuthConfig>,
    issuers: Issuers,
    state: watch::Receiver<Arc<MetadataState>>,
    is_registered: watch::Receiver<bool>,
    clock: Arc<dyn Clock>,
}

impl Authenticator {
    pub(crate) fn start(
        config: AuthConfig,
        state: watch::Receiver<Arc<MetadataState>>,
        is_registered: watch::Receiver<bool>,
        clock: Arc<dyn Clock>,
        stop: &CancellationToken,
    ) -> Result<Self, IssuersError> {
        let now = {
            let clock = clock.clone();
            Arc::new(move || clock.now())
        };
        let issuers = Issuers::start(config.issuers.clone(), now, stop)?;
        Ok(Self {
            config: Arc::new(config),
            issuers,
            state,
            is_registered,
            clock,
        })
    }

    /// Returns the principal of the credentials, and when they expire.
    pub(crate) async fn identify(
        &self,
        credentials: CallerCredentials<'_>,
    ) -> Result<(Principal, ValidUntil), ApiError> {
        match (credentials.token, credentials.certificate) {
            (Some(key), _) if key.starts_with(KEY_PREFIX) => self.identify_key(key),
            (Some(token), _) => match self.issuers.verify(token).await {
                Ok(verified) => Ok((
                    principal_of(&verified)?,
                    ValidUntil::just_after(verified.expires_at),
                )),
                Err(refused) => Err(refusal(&refused)),
            },
            (None, Some(certificate)) => {
                let valid_until = ValidUntil::at(certificate.expires_at);
                valid_until.check(self.clock.now())?;
                Ok((
                    principal_of_certificate(certificate, &self.config)?,
                    valid_until,
                ))
            }
            (None, None) if self.config.anonymous => {
                Ok((Principal::anonymous(), ValidUntil::FOREVER))
            }
            (None, None) => Err(ApiError::new(
                ErrorCode::Unauthenticated,
                "no credentials: send `Authorization: Bearer` with a token or an API key, or connect with a \
                 client certificate",
            )),
        }
    }

    /// Returns the result of each check of a token. `None` for an API key, which has no individual checks.
    pub(crate) async fn explain(&self, token: &str) -> Option<Vec<Finding>> {
        if token.starts_with(KEY_PREFIX) {
            None
        } else {
            Some(self.issuers.explain(token).await)
        }
    }

    /// The time until a token expires. `None` for an API key, and for a token that is not valid.
    pub(crate) async fn time_left(&self, token: &str) -> Option<Duration> {
        if token.starts_with(KEY_PREFIX) {
            return None;
        }
        let end = self.issuers.verify(token).await.ok()?.expires_at;
        let left = end.as_millis().saturating_sub(self.clock.now().as_millis());
        Some(Duration::from_millis(u64::try_from(left).unwrap_or(0)))
    }

    /// Whether the API key of the caller exists, and still accepts this secret.
    pub(crate) fn accepts_secret(&self, caller: &Principal, secret: &KeyHash) -> bool {
        let Ok(name) = KeyName::parse(caller.name()) else {
            return false;
        };
        let state = self.state.borrow();
        let key = state.access_keys().named(&name);
        key.is_some_and(|key| key.accepts(secret, self.clock.now()))
    }

    /// Whether the API key of the caller was deleted.
    pub(crate) fn has_lost_key(&self, caller: &Principal) -> bool {
        if caller.kind() != PrincipalKind::Key || caller.name() == BOOTSTRAP {
            return false;
        }
        let name = KeyName::parse_user(caller.name());
        !name.is_ok_and(|name| self.state.borrow().access_keys().named(&name).is_some())
    }

    /// What SCRAM needs to check the API key with this name, and the principal of this key.
    pub(crate) fn scram_key(&self, name: &str) -> Result<(Principal, ScramKey), ApiError> {
        if let Some(bootstrap) = &self.config.bootstrap_key
            && name == BOOTSTRAP
        {
            return Ok((
                named(PrincipalKind::Key, BOOTSTRAP)?,
                bootstrap.scram.clone(),
            ));
        }
        let refused = |message: String| ApiError::new(ErrorCode::Unauthenticated, message);
        let is_registered = *self.is_registered.borrow();
        let state = self.state.borrow().clone();
        let known = KeyName::parse_user(name).ok();
        // The name is not repeated, because it may be a secret in the wrong field.
        let known = known
            .and_then(|name| state.access_keys().named(&name))
            .ok_or_else(|| {
                let message = "unknown user: with SCRAM, the user is the name of an API key, or of a user with a password";
                doubt_refusal(is_registered, refused(message.to_owned()))
            })?;
        let key = scram_key_of(known).ok_or_else(|| {
            refused(format!(
                "the API key {name} was created before the cluster supported SCRAM: use the mechanism PLAIN, or create the key again"
            ))
        })?;
        let key = match self.old_scram_key(known) {
            Some(old) => key.with_old_secret(old),
            None => key,
        };
        Ok((known.principal(), key))
    }

    fn old_scram_key(&self, key: &AccessKey) -> Option<ScramKey> {
        let digests = key.overlap(self.clock.now())?.scram.as_ref()?;
        let id = ApiKeyId::parse(key.id.as_str()).ok()?;
        ScramKey::from_parts(&id, digests.as_bytes())
    }

    fn identify_key(&self, credentials: &str) -> Result<(Principal, ValidUntil), ApiError> {
        let unknown = |reason: &str| {
            let message = format!("unknown API key: {reason}");
            ApiError::new(ErrorCode::Unauthenticated, message)
        };
        let key = ApiKey::parse(credentials).map_err(|error| match error {
            ApiKeyError::Mistyped => {
                unknown("its checksum does not match, so it was copied incompletely or incorrectly")
            }
            ApiKeyError::NotAnApiKey => unknown("it does not have the format of an API key"),
        })?;
        if let Some(bootstrap) = &self.config.bootstrap_key
            && bootstrap.id == key.id()
        {
            return if bootstrap.hash.verify(&key) {
                Ok((named(PrincipalKind::Key, BOOTSTRAP)?, ValidUntil::FOREVER))
            } else {
                Err(unknown("its secret does not match"))
            };
        }
        let is_registered = *self.is_registered.borrow();
        let state = self.state.borrow().clone();
        let Some(known) = state.access_keys().with_id(key.id().as_str()) else {
            let refusal = unknown("it was deleted or never existed");
            return Err(doubt_refusal(is_registered, refusal));
        };
        let secret = KeyHash::new(*key.hash().as_bytes());
        if known.accepts(&secret, self.clock.now()) {
            Ok((known.principal(), ValidUntil::replaced(secret)))
        } else {
            let refusal = unknown("its secret does not match: the key may have been rotated");
            Err(doubt_refusal(is_registered, refusal))
        }
    }
}

/// What SCRAM needs to check an API key or a user. `None` for a key that is older than SCRAM.
pub(crate) fn scram_key_of(key: &AccessKey) -> Option<ScramKey> {
    if key.passwords.is_empty() {
        let id = ApiKeyId::parse(key.id.as_str()).ok()?;
        return ScramKey::from_parts(&id, key.scram.as_ref()?.as_bytes());
    }
    let verifiers = ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
        let stored = key.passwords.get(&mechanism.number())?;
        ScramVerifier::from_bytes(mechanism, stored.as_bytes())
    });
    Some(ScramKey::of_user(verifiers.collect()))
}

/// The principal of a token that has passed all checks.
fn principal_of(verified: &VerifiedToken) -> Result<Principal, ApiError> {
    let principal = named(PrincipalKind::Token, &verified.principal)?;
    let claims = verified
        .claims
        .iter()
        .filter(|(name, _)| *name != SUBJECT_CLAIM && !OF_ONE_TOKEN.contains(&name.as_str()))
        .map(|(name, value)| (name.clone(), value.clone()));
    // A rule can deny the subject, so it must not be among the claims that are dropped.
    let subject = verified.subject.clone();
    let subject = subject.map(|subject| (SUBJECT_CLAIM.to_owned(), subject));
    let claims = subject.into_iter().chain(claims);
    Ok(principal.with_facts(verified.scopes.iter().cloned(), claims))
}

fn principal_of_certificate(
    certificate: CertificateIdentity<'_>,
    config: &AuthConfig,
) -> Result<Principal, ApiError> {
    let unfit = |reason: &str| {
        let message = format!("the client certificate cannot be used for authentication: {reason}");
        ApiError::new(ErrorCode::Unauthenticated, message)
    };
    let name = certificate
        .name
        .filter(|name| config.kafka_acls || !name.starts_with(SUBJECT_NAME_PREFIX))
        .ok_or_else(|| unfit("it has neither a common name in its subject nor a DNS name"))?;
    let named = if config.kafka_acls && name.contains(' ') {
        Principal::named(PrincipalKind::Certificate, &percent_encode(name))
    } else {
        Principal::named(PrincipalKind::Certificate, name)
    };
    named.map_err(|error| unfit(&error.to_string()))
}

fn named(kind: PrincipalKind, name: &str) -> Result<Principal, ApiError> {
    Principal::named(kind, name)
        .map_err(|error| ApiError::new(ErrorCode::Unauthenticated, error.to_string()))
}

fn refusal(refused: &TokenRefused) -> ApiError {
    let code = if refused.is_retryable() {
        ErrorCode::IdentityUnavailable
    } else {
        ErrorCode::Unauthenticated
    };
    ApiError::new(code, refused.to_string())
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use flotilla_types::Timestamp;

    use super::*;

    fn token(claims: &[(&str, &str)]) -> VerifiedToken {
        let claims = claims
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        VerifiedToken {
            issuer: "https://login.example/v2.0".to_owned(),
            principal: "weather".to_owned(),
            subject: None,
            client_id: None,
            scopes: BTreeSet::new(),
            claims: claims.collect::<BTreeMap<_, _>>(),
            expires_at: Timestamp::from_millis(0),
        }
    }

    #[test]
    fn subject_is_kept_among_many_claims() {
        let mut verified = token(&[]);
        verified.claims = (0..32).map(|n| (format!("a{n}"), "x".to_owned())).collect();
        verified.subject = Some("ann".to_owned());
        let principal = principal_of(&verified).unwrap();
        assert_eq!(principal.claim(SUBJECT_CLAIM), Some("ann"));
    }

    #[test]
    fn renewed_token_has_same_principal() {
        let tenant = ("tid", "contoso");
        let first = [
            ("uti", "a1"),
            ("aio", "b1"),
            ("jti", "c1"),
            ("rh", "d1"),
            tenant,
        ];
        let second = [
            ("uti", "a2"),
            ("aio", "b2"),
            ("jti", "c2"),
            ("rh", "d2"),
            tenant,
        ];
        let first = principal_of(&token(&first)).unwrap();
        assert_eq!(first, principal_of(&token(&second)).unwrap());
        assert_eq!(first.claim("tid"), Some("contoso"));
        let other = principal_of(&token(&[("tid", "fabrikam")])).unwrap();
        assert_ne!(first, other, "rules can name this claim");
    }
}
