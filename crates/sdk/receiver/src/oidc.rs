//! Access tokens of an OpenID Connect issuer.

use std::fmt;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::http::{HeaderMap, StatusCode};
use flotilla_identity::{IssuerConfig, Issuers, IssuersError, VerifiedToken};
use flotilla_kbroker_config::AllowedClients;
use flotilla_types::Timestamp;
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::{Refusal, bearer};

/// The scope that a sender needs.
const RECEIVE: &str = "event-receive";

/// An issuer, and which of its clients may send messages.
pub(crate) struct TokenIssuer {
    config: IssuerConfig,
    senders: Senders,
}

/// Verifies access tokens.
pub(crate) struct AccessTokens {
    issuers: Issuers,
    senders: Senders,
}

struct Senders {
    /// The scope with the name of this service.
    own_scope: String,
    allowed: AllowedClients,
}

impl TokenIssuer {
    pub(crate) fn new(config: IssuerConfig, workload: &str, allowed: AllowedClients) -> Self {
        let own_scope = format!("{workload}.{RECEIVE}");
        Self {
            config,
            senders: Senders { own_scope, allowed },
        }
    }

    /// Fetches the keys of the issuer in the background, until the receiver is dropped.
    pub(crate) fn start(self) -> Result<AccessTokens, IssuersError> {
        let clock = Arc::new(|| timestamp(now()));
        let never = CancellationToken::new();
        Ok(AccessTokens {
            issuers: Issuers::start(vec![self.config], clock, &never)?,
            senders: self.senders,
        })
    }
}

impl AccessTokens {
    pub(crate) async fn verify(&self, headers: &HeaderMap) -> Result<(), Refusal> {
        let token = bearer::token_of(headers)?;
        match self.issuers.verify(token).await {
            Ok(token) => self.senders.check(&token),
            Err(refused) if refused.is_retryable() => {
                Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, refused))
            }
            Err(refused) => Err(Refusal::unauthorized(
                "Bearer error=\"invalid_token\"",
                refused,
            )),
        }
    }
}

impl Senders {
    fn check(&self, token: &VerifiedToken) -> Result<(), Refusal> {
        let client = &token.principal;
        let reason = if !token.has_scope(&self.own_scope) && !token.has_scope(RECEIVE) {
            format!(
                "the token of {client} has neither the scope {} nor {RECEIVE}",
                self.own_scope
            )
        } else if !self.allowed.has_scope(client, RECEIVE) {
            format!("allowed_clients does not give {client} the scope {RECEIVE}")
        } else {
            return Ok(());
        };
        Err(Refusal::new(StatusCode::FORBIDDEN, reason))
    }
}

impl fmt::Debug for AccessTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.issuers.status()).finish()
    }
}

fn timestamp(time: SystemTime) -> Timestamp {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_millis(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
}
