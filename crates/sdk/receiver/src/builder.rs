//! The settings of a receiver.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use crate::bearer::BearerTokens;
use crate::handled::{HandledMessages, LastMessages, Store};
use crate::keyed_lock::KeyedLock;
#[cfg(feature = "oidc")]
use crate::oidc::TokenIssuer;
use crate::receiver::{Checks, Receiver};
use crate::signature::SigningSecrets;

const TOLERANCE: Duration = Duration::from_secs(5 * 60);
/// The largest record of Flotilla.
const BODY_BYTES_MAX: usize = 8 << 20;

/// Settings of a [`Receiver`]. At least one setting must verify the sender. Of several, all must accept it.
#[must_use]
pub struct ReceiverBuilder {
    signing_secrets: Option<Vec<String>>,
    tolerance: Duration,
    bearer_tokens: Option<Vec<String>>,
    #[cfg(feature = "oidc")]
    issuer: Option<TokenIssuer>,
    any_sender: bool,
    memory: Memory,
    body_bytes_max: usize,
}

enum Memory {
    Nothing,
    Last(usize),
    Store(Arc<dyn Store>),
}

/// Why a receiver cannot be created. The message never contains a secret.
#[derive(Debug, thiserror::Error)]
pub enum ReceiverError {
    #[error("nothing verifies the sender: set signing_secrets, bearer_tokens or access_tokens")]
    Unprotected,
    #[error("{setting} is empty")]
    Empty { setting: &'static str },
    #[error(
        "signing secret {number} {problem}: it must be the secret of the subscription, whsec_BASE64"
    )]
    SigningSecret {
        number: usize,
        problem: &'static str,
    },
    #[error("bearer token {number} is empty, or has a character that is not allowed in a token")]
    BearerToken { number: usize },
    #[cfg(feature = "oidc")]
    #[error(transparent)]
    Issuer(#[from] flotilla_identity::IssuersError),
}

impl Receiver {
    /// The settings of a new receiver.
    pub fn builder() -> ReceiverBuilder {
        ReceiverBuilder::new()
    }
}

impl ReceiverBuilder {
    fn new() -> Self {
        Self {
            signing_secrets: None,
            tolerance: TOLERANCE,
            bearer_tokens: None,
            #[cfg(feature = "oidc")]
            issuer: None,
            any_sender: false,
            memory: Memory::Nothing,
            body_bytes_max: BODY_BYTES_MAX,
        }
    }

    /// Accepts messages that are signed with one of these secrets, as in Standard Webhooks: `signing_secrets` of the
    /// subscription. Give the old and the new one while a secret is being replaced.
    ///
    /// The signature covers the body, but not the other headers. So the service also needs HTTPS.
    pub fn signing_secrets(mut self, secrets: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.signing_secrets = Some(secrets.into_iter().map(Into::into).collect());
        self
    }

    /// Maximum difference between the time in a signature and the clock of this machine. Default: 5 minutes.
    pub fn tolerance(mut self, tolerance: Duration) -> Self {
        self.tolerance = tolerance;
        self
    }

    /// Accepts requests with one of these tokens: `bearer_token` of the subscription.
    pub fn bearer_tokens(mut self, tokens: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.bearer_tokens = Some(tokens.into_iter().map(Into::into).collect());
        self
    }

    /// Accepts requests with an access token of this issuer: `oauth_token_url` of the subscription. The client needs the
    /// scope `event-receive` twice: in the token, where it can also be `WORKLOAD.event-receive`, and in the file of the
    /// allowed clients.
    #[cfg(feature = "oidc")]
    pub fn access_tokens(
        mut self,
        issuer: flotilla_identity::IssuerConfig,
        workload: &str,
        allowed: flotilla_kbroker_config::AllowedClients,
    ) -> Self {
        self.issuer = Some(TokenIssuer::new(issuer, workload, allowed));
        self
    }

    /// Accepts requests of every sender, for example behind a proxy that verifies them.
    pub fn any_sender(mut self) -> Self {
        self.any_sender = true;
        self
    }

    /// Remembers the last messages that were handled with success, and acknowledges them without the handler when they
    /// are repeated. A repeated message waits while the first one is being handled.
    ///
    /// The memory ends with the process. A rewind of the subscription repeats messages on purpose: restart the service
    /// first.
    ///
    /// Several routes can share a receiver, because the path belongs to what is remembered. Nested routers need one each:
    /// axum removes the beginning of their paths.
    pub fn deduplicate(mut self, messages_max: usize) -> Self {
        self.memory = Memory::Last(messages_max);
        self
    }

    /// Like [`deduplicate`](Self::deduplicate), with a memory of your own.
    pub fn deduplicate_with(mut self, handled: impl HandledMessages) -> Self {
        self.memory = Memory::Store(Arc::new(handled));
        self
    }

    /// Maximum size of a message. Default: 8 MiB, the largest record of Flotilla.
    pub fn body_bytes_max(mut self, bytes: usize) -> Self {
        self.body_bytes_max = bytes;
        self
    }

    /// Creates the receiver. With `access_tokens`, it must be called within a Tokio runtime, and fetches the keys of the
    /// issuer in the background.
    pub fn build(self) -> Result<Receiver, ReceiverError> {
        let empty = |setting| ReceiverError::Empty { setting };
        if self.signing_secrets.as_ref().is_some_and(Vec::is_empty) {
            return Err(empty("signing_secrets"));
        }
        if self.bearer_tokens.as_ref().is_some_and(Vec::is_empty) {
            return Err(empty("bearer_tokens"));
        }
        let signature = self.signing_secrets.map(|secrets| {
            let parsed = SigningSecrets::parse(&secrets, self.tolerance);
            parsed.map_err(|(number, problem)| ReceiverError::SigningSecret { number, problem })
        });
        let bearer = self.bearer_tokens.map(|tokens| {
            BearerTokens::parse(&tokens).map_err(|number| ReceiverError::BearerToken { number })
        });
        let checks = Checks {
            signature: signature.transpose()?,
            bearer: bearer.transpose()?,
            #[cfg(feature = "oidc")]
            issuer: self.issuer.map(TokenIssuer::start).transpose()?,
            body_bytes_max: self.body_bytes_max,
        };
        if !self.any_sender && !checks.verify_the_sender() {
            return Err(ReceiverError::Unprotected);
        }
        let handled: Option<Arc<dyn Store>> = match self.memory {
            Memory::Nothing => None,
            Memory::Last(messages_max) => {
                let messages_max = NonZeroUsize::new(messages_max);
                let messages_max = messages_max.ok_or_else(|| empty("deduplicate"))?;
                Some(Arc::new(LastMessages::new(messages_max)))
            }
            Memory::Store(store) => Some(store),
        };
        Ok(Receiver::new(
            checks,
            handled.map(|store| (store, KeyedLock::default())),
        ))
    }
}
