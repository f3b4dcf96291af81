//! Reads the credentials for the requests to an endpoint: secrets, certificates and access tokens.

use std::sync::Arc;

use flotilla_client::{SubscriptionConfig, SubscriptionSecret};
use flotilla_net::{NamedPem, OutboundCertificates, OutboundClient, TlsError};
use flotilla_types::ErrorChain;

use super::access_token::{AccessTokens, TokenSource};
use super::recipient::Recipient;
use super::secret::{SecretError, Secrets};

/// Reads recipients. Keeps what can be used again while the configuration and the secrets are the same.
pub(crate) struct Recipients {
    secrets: Secrets,
    outbound: OutboundClient,
    access_tokens: Arc<AccessTokens>,
    /// Present if the subscription has its own certificates.
    certified: Option<(OutboundCertificates, OutboundClient)>,
}

/// Why no request can be sent. The message never contains a secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RecipientError {
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error("{}", ErrorChain(.0))]
    Certificate(#[from] TlsError),
}

impl Recipients {
    pub(crate) fn new(secrets: Secrets, outbound: OutboundClient) -> Self {
        Self {
            secrets,
            outbound,
            access_tokens: Arc::default(),
            certified: None,
        }
    }

    /// Reads the secrets again, because files can change.
    pub(crate) fn read(
        &mut self,
        config: &SubscriptionConfig,
    ) -> Result<Recipient, RecipientError> {
        let client = self.client(config)?;
        let secrets = &self.secrets;
        let source = match (&config.oauth_token_url, &config.oauth_client_secret) {
            (Some(url), Some(client_secret)) => Some(TokenSource {
                url: url.clone(),
                client_id: config.oauth_client_id.clone(),
                client_secret: secrets.read("oauth_client_secret", client_secret)?,
                scope: config.oauth_scope.clone(),
            }),
            _ => None,
        };
        let signing = config.signing_secrets.iter();
        let signing = signing.map(|secret| secrets.read("signing_secrets", secret));
        let bearer_token = config.bearer_token.as_ref();
        let bearer_token = bearer_token.map(|token| secrets.read("bearer_token", token));
        Ok(Recipient {
            access_tokens: source.map(|source| (source, Arc::clone(&self.access_tokens))),
            signing_secrets: signing.collect::<Result<_, _>>()?,
            bearer_token: bearer_token.transpose()?,
            client,
            config: config.clone(),
        })
    }

    /// A client with the certificates of the subscription, if it has some. A changed certificate gets new connections.
    fn client(
        &mut self,
        config: &SubscriptionConfig,
    ) -> Result<Option<OutboundClient>, RecipientError> {
        let pem = |name, secret: &Option<SubscriptionSecret>| {
            let text = secret
                .as_ref()
                .map(|secret| self.secrets.read(name, secret));
            let text = text.transpose()?;
            Ok::<_, SecretError>(text.map(|text| NamedPem {
                name,
                text: text.reveal().to_owned(),
            }))
        };
        let certificates = OutboundCertificates {
            authorities: pem("tls_ca", &config.tls_ca)?,
            own: pem("tls_certificate", &config.tls_certificate)?
                .zip(pem("tls_key", &config.tls_key)?),
        };
        if certificates == OutboundCertificates::default() {
            self.certified = None;
            return Ok(None);
        }
        if let Some((known, client)) = &self.certified
            && *known == certificates
        {
            return Ok(Some(client.clone()));
        }
        let client = self.outbound.with_certificates(&certificates)?;
        self.certified = Some((certificates, client.clone()));
        Ok(Some(client))
    }
}
