//! Reads the credentials for the requests to an endpoint: secrets, certificates and access tokens.

use std::sync::Arc;

use flotilla_client::{EndpointOptions, SubscriptionConfig, SubscriptionSecret};
use flotilla_net::expiry::{ExpiryWatch, Purpose};
use flotilla_net::{NamedPem, OutboundCertificates, OutboundClient, TlsError};
use flotilla_types::ErrorChain;

use super::access_token::AccessTokens;
use super::headers::HeaderRules;
use super::recipient::Recipient;
use super::secret::{Secret, SecretError, Secrets};
use super::token_request::TokenSource;

/// Reads recipients. Keeps what can be used again while the configuration and the secrets are the same.
pub(crate) struct Recipients {
    secrets: Secrets,
    outbound: OutboundClient,
    access_tokens: Arc<AccessTokens>,
    /// Present if the subscription has its own certificates.
    certified: Option<(OutboundCertificates, OutboundClient, Option<ExpiryWatch>)>,
    /// Whether the node reports when these certificates expire.
    watches_expiry: bool,
}

/// Why no request can be sent. The message never contains a secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RecipientError {
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error("{}", ErrorChain(.0))]
    Certificate(#[from] TlsError),
    #[error(
        "the secret for the header {0} has a line break or another control character: remove it"
    )]
    Header(String),
}

impl Recipients {
    pub(crate) fn new(secrets: Secrets, outbound: OutboundClient) -> Self {
        Self {
            secrets,
            outbound,
            access_tokens: Arc::default(),
            certified: None,
            watches_expiry: true,
        }
    }

    /// For a node that does not deliver the subscription.
    pub(crate) const fn for_one_check(mut self) -> Self {
        self.watches_expiry = false;
        self
    }

    /// Reads the secrets again, because files can change.
    pub(crate) fn read(
        &mut self,
        config: &SubscriptionConfig,
        options: &EndpointOptions,
    ) -> Result<Recipient, RecipientError> {
        let client = self.client(config)?;
        let secrets = &self.secrets;
        let source = match (&config.oauth_token_url, &config.oauth_client_secret) {
            (Some(url), Some(client_secret)) => Some(TokenSource {
                url: url.clone(),
                client_id: config.oauth_client_id.clone(),
                client_secret: secrets.read("oauth_client_secret", client_secret)?,
                authentication: options.oauth_client_auth,
                scope: config.oauth_scope.clone(),
                resource: options.oauth_resource.clone(),
                audience: options.oauth_audience.clone(),
            }),
            _ => None,
        };
        let signing = config.signing_secrets.iter();
        let signing = signing.map(|secret| secrets.read("signing_secrets", secret));
        Ok(Recipient {
            access_tokens: source.map(|source| (source, Arc::clone(&self.access_tokens))),
            headers: HeaderRules {
                format: config.format,
                encoding: options.header_encoding,
                signing_secrets: signing.collect::<Result<_, _>>()?,
                fixed: self.fixed_headers(config, options)?,
            },
            client,
            config: config.clone(),
        })
    }

    fn fixed_headers(
        &self,
        config: &SubscriptionConfig,
        options: &EndpointOptions,
    ) -> Result<Vec<(String, Secret)>, RecipientError> {
        let mut headers = Vec::new();
        for header in &options.headers {
            headers.push((
                header.name.clone(),
                self.secrets.read("headers", &header.value)?,
            ));
        }
        if let Some(token) = &config.bearer_token {
            let token = self.secrets.read("bearer_token", token)?;
            let value = Secret::new(format!("Bearer {}", token.reveal()));
            headers.push(("Authorization".to_owned(), value));
        }
        if let (Some(user), Some(password)) = (&options.basic_user, &options.basic_password) {
            let password = self.secrets.read("basic_password", password)?;
            headers.push((
                "Authorization".to_owned(),
                Secret::basic(user, password.reveal()),
            ));
        }
        let is_invalid = |value: &Secret| value.reveal().contains(char::is_control);
        match headers.iter().find(|(_, value)| is_invalid(value)) {
            Some((name, _)) => Err(RecipientError::Header(name.clone())),
            None => Ok(headers),
        }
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
        if let Some((known, client, _)) = &self.certified
            && *known == certificates
        {
            return Ok(Some(client.clone()));
        }
        let client = self.outbound.with_certificates(&certificates)?;
        let purpose = Purpose::Subscription(self.secrets.subscription.to_string());
        let watch = self
            .watches_expiry
            .then(|| certificates.watch_expiry(purpose));
        let watch = watch.transpose()?;
        self.certified = Some((certificates, client.clone(), watch));
        Ok(Some(client))
    }
}
