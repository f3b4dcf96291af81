//! Fetches the documents of an issuer, with limits on time and size.

use std::sync::Arc;
use std::time::Duration;

use flotilla_types::ErrorChain;
use reqwest::{Client, Response, StatusCode, Url, redirect};
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;

use crate::issuer_config::IssuerConfig;
use crate::key_set::{KeySet, KeySetError};
use crate::sanitized::SanitizedText;
use crate::strict_json::parse_object;

/// Timeout for fetching keys, including discovery.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a document, in bytes.
const DOCUMENT_BYTES_MAX: usize = 256 << 10;

/// Why keys could not be fetched.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FetchFailure {
    #[error("the issuer is unreachable: {reason}")]
    Unreachable { reason: String },
    #[error("the issuer did not answer within {seconds} seconds")]
    TookTooLong { seconds: u64 },
    #[error("the issuer answered with HTTP status {status} instead of 200")]
    Status { status: u16 },
    #[error("the issuer's document is larger than {DOCUMENT_BYTES_MAX} bytes")]
    TooLarge,
    #[error("the discovery document is not a JSON object with issuer and jwks_uri")]
    NotADiscovery,
    #[error("the discovery document belongs to a different issuer, {seen}")]
    OtherIssuer { seen: SanitizedText },
    #[error("keys cannot be fetched from {url}: use https, or http on this machine only")]
    AddressRefused { url: SanitizedText },
    #[error(transparent)]
    Keys(#[from] KeySetError),
}

impl FetchFailure {
    /// The value of the metric label.
    pub(crate) const fn label(&self) -> &'static str {
        match self {
            Self::Unreachable { .. } => "unreachable",
            Self::TookTooLong { .. } => "took_too_long",
            Self::Status { .. } => "status",
            Self::TooLarge => "too_large",
            Self::NotADiscovery => "not_a_discovery",
            Self::OtherIssuer { .. } => "other_issuer",
            Self::AddressRefused { .. } => "address_refused",
            Self::Keys(_) => "bad_keys",
        }
    }
}

/// Fetches the keys of one issuer.
pub(crate) struct Fetcher {
    client: Client,
    config: IssuerConfig,
}

impl Fetcher {
    /// # Errors
    ///
    /// The HTTP client cannot be created, with the reason.
    pub(crate) fn new(config: &IssuerConfig) -> Result<Self, String> {
        let client = Client::builder()
            .tls_backend_preconfigured(tls(config)?)
            // The target of a redirect is neither configured nor checked.
            .redirect(redirect::Policy::none())
            .no_proxy()
            // Fetches are minutes apart, so an idle connection may be broken.
            .pool_max_idle_per_host(0)
            .user_agent(concat!("flotilla/", env!("CARGO_PKG_VERSION")))
            .build()
            .map_err(|error| ErrorChain(&error).to_string())?;
        Ok(Self {
            client,
            config: config.clone(),
        })
    }

    pub(crate) async fn fetch(&self) -> Result<KeySet, FetchFailure> {
        let fetched = tokio::time::timeout(FETCH_TIMEOUT, self.fetch_without_timeout()).await;
        fetched.unwrap_or(Err(FetchFailure::TookTooLong {
            seconds: FETCH_TIMEOUT.as_secs(),
        }))
    }

    async fn fetch_without_timeout(&self) -> Result<KeySet, FetchFailure> {
        let url = match &self.config.jwks_url {
            Some(configured) => self.configured(configured)?,
            None => self.discover().await?,
        };
        let document = self.document(url).await?;
        KeySet::from_json(&document).map_err(FetchFailure::Keys)
    }

    /// Gets the address of the keys from the issuer's discovery document. A document of a different issuer is
    /// refused (RFC 8414, sections 3.3 and 6.2).
    async fn discover(&self) -> Result<Url, FetchFailure> {
        let url = self.configured(&self.config.discovery_url())?;
        let document = self.document(url).await?;
        let members = parse_object(&document).map_err(|_| FetchFailure::NotADiscovery)?;
        let text = |name| members.get(name).and_then(Value::as_str);
        let issuer = text("issuer").ok_or(FetchFailure::NotADiscovery)?;
        if issuer != self.config.issuer {
            return Err(FetchFailure::OtherIssuer {
                seen: SanitizedText::new(issuer),
            });
        }
        let address = text("jwks_uri").ok_or(FetchFailure::NotADiscovery)?;
        Url::parse(address)
            .ok()
            .filter(|url| self.config.may_follow(url))
            .ok_or_else(|| FetchFailure::AddressRefused {
                url: SanitizedText::new(address),
            })
    }

    fn configured(&self, address: &str) -> Result<Url, FetchFailure> {
        let parsed = Url::parse(address).ok();
        let allowed = parsed.filter(|url| self.config.may_fetch(url));
        allowed.ok_or_else(|| FetchFailure::AddressRefused {
            url: SanitizedText::new(address),
        })
    }

    async fn document(&self, url: Url) -> Result<Vec<u8>, FetchFailure> {
        let request = self.client.get(url).header("accept", "application/json");
        let response = request.send().await.map_err(unreachable)?;
        if response.status() != StatusCode::OK {
            return Err(FetchFailure::Status {
                status: response.status().as_u16(),
            });
        }
        body(response).await
    }
}

/// Reads the body up to the size limit, regardless of the declared length.
async fn body(mut response: Response) -> Result<Vec<u8>, FetchFailure> {
    let mut document = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(unreachable)? {
        if document.len() + chunk.len() > DOCUMENT_BYTES_MAX {
            return Err(FetchFailure::TooLarge);
        }
        document.extend_from_slice(&chunk);
    }
    Ok(document)
}

fn unreachable(error: reqwest::Error) -> FetchFailure {
    // The URL is omitted, because it is known from the configuration and long.
    let error = error.without_url();
    FetchFailure::Unreachable {
        reason: ErrorChain(&error).to_string(),
    }
}

/// The cryptography provider is specified here, so that it does not depend on the default of the process.
fn tls(config: &IssuerConfig) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    // Even without system certificates, an issuer may be reachable with the configured ones, or without TLS.
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    for root in config.extra_roots()? {
        roots
            .add(root)
            .map_err(|error| ErrorChain(&error).to_string())?;
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| ErrorChain(&error).to_string())?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}
