//! Access tokens for endpoints that require them: the client credentials grant of OAuth 2.0 (RFC 6749, section 4.4).

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_net::{OutboundClient, OutboundRequest};
use form_urlencoded::{Serializer, byte_serialize};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::secret::Secret;

/// Timeout for the response of the issuer.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Lifetime of a token for which the issuer names none.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(300);
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The parameters of a token request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TokenSource {
    pub(crate) url: String,
    pub(crate) client_id: String,
    pub(crate) client_secret: Secret,
    pub(crate) scope: Option<String>,
}

/// The token of one subscription. It is renewed before it expires.
#[derive(Debug, Default)]
pub(crate) struct AccessTokens {
    /// Locked while a token is fetched, so that concurrent attempts do not fetch more.
    cached: Mutex<Option<Cached>>,
}

#[derive(Debug)]
struct Cached {
    source: TokenSource,
    token: Secret,
    renew_at: Instant,
}

/// Why there is no token. The message contains no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot get an access token from {url}: {reason}")]
pub(crate) struct TokenError {
    url: String,
    reason: String,
}

struct TokenResponse {
    access_token: String,
    expires_in: Option<u64>,
}

impl AccessTokens {
    pub(crate) async fn get(
        &self,
        client: &OutboundClient,
        source: &TokenSource,
    ) -> Result<Secret, TokenError> {
        let mut cached = self.cached.lock().await;
        if let Some(known) = &*cached
            && known.source == *source
            && Instant::now() < known.renew_at
        {
            return Ok(known.token.clone());
        }
        let asked_at = Instant::now();
        let response = source.fetch(client).await?;
        let lifetime = response
            .expires_in
            .map_or(LIFETIME_DEFAULT, Duration::from_secs);
        let lifetime = lifetime.min(LIFETIME_MAX);
        let token = Secret::new(response.access_token);
        *cached = Some(Cached {
            source: source.clone(),
            token: token.clone(),
            // A request that starts with this token still has time to arrive.
            renew_at: asked_at + lifetime * 4 / 5,
        });
        Ok(token)
    }

    /// The endpoint has refused the token, so the next attempt gets another one.
    pub(crate) async fn discard(&self, refused: &Secret) {
        let mut cached = self.cached.lock().await;
        if cached.as_ref().is_some_and(|known| known.token == *refused) {
            *cached = None;
        }
    }
}

impl TokenSource {
    fn form(&self) -> String {
        let mut form = Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        if let Some(scope) = &self.scope {
            form.append_pair("scope", scope);
        }
        form.finish()
    }

    async fn fetch(&self, client: &OutboundClient) -> Result<TokenResponse, TokenError> {
        let error = |reason: String| TokenError {
            url: self.url.clone(),
            reason,
        };
        let encoded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
        let (id, secret) = (
            encoded(&self.client_id),
            encoded(self.client_secret.reveal()),
        );
        let credentials = format!("{id}:{secret}");
        let text = |name: &str, value: String| (name.to_owned(), value.into_bytes());
        let request = OutboundRequest {
            url: self.url.clone(),
            headers: vec![
                text(
                    "authorization",
                    format!("Basic {}", STANDARD.encode(credentials)),
                ),
                text(
                    "content-type",
                    "application/x-www-form-urlencoded".to_owned(),
                ),
                text("accept", "application/json".to_owned()),
            ],
            body: self.form().into(),
            time_limit: FETCH_TIMEOUT,
        };
        let response = client
            .post(request)
            .await
            .map_err(|source| error(source.to_string()))?;
        let members = serde_json::from_slice::<Value>(&response.body).unwrap_or_default();
        let text = |name: &str| members.get(name).and_then(Value::as_str);
        if response.status != 200 {
            let code = text("error").map_or_else(String::new, |code| format!(" ({code:?})"));
            let status = response.status;
            return Err(error(format!("it answered with status {status}{code}")));
        }
        let access_token = text("access_token")
            .ok_or_else(|| error("its answer contains no access token".to_owned()))?;
        Ok(TokenResponse {
            access_token: access_token.to_owned(),
            expires_in: members.get("expires_in").and_then(Value::as_u64),
        })
    }
}
