//! Requests an access token with the client credentials grant of OAuth 2.0 (RFC 6749, section 4.4).

use std::time::Duration;

use flotilla_client::ClientAuthentication;
use flotilla_net::{OutboundClient, OutboundRequest};
use form_urlencoded::{Serializer, byte_serialize};
use serde_json::Value;
use tokio::time::Instant;

use super::secret::Secret;

/// Timeout for the response of the issuer.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Lifetime of a token for which the issuer names none.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(300);
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// How much of a text of the issuer an error repeats.
const QUOTED_CHARACTERS_MAX: usize = 200;

/// The parameters of a token request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TokenSource {
    pub(super) url: String,
    pub(super) client_id: String,
    pub(super) client_secret: Secret,
    pub(super) authentication: ClientAuthentication,
    pub(super) scope: Option<String>,
    /// Several have spaces between.
    pub(super) resource: Option<String>,
    pub(super) audience: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Token {
    pub(super) secret: Secret,
    pub(super) renew_at: Instant,
}

/// Why there is no token. The message contains no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot get an access token from {url}: {reason}")]
pub(super) struct TokenError {
    url: String,
    reason: String,
}

impl TokenSource {
    pub(super) async fn fetch(&self, client: &OutboundClient) -> Result<Token, TokenError> {
        let asked_at = Instant::now();
        let response = client.post(self.request()).await;
        let response = response.map_err(|error| self.error(error.to_string()))?;
        let (secret, lifetime) = self.read(response.status, &response.body)?;
        Ok(Token {
            secret,
            // A request that starts with this token still has time to arrive.
            renew_at: asked_at + lifetime * 4 / 5,
        })
    }

    pub(super) fn error(&self, reason: impl Into<String>) -> TokenError {
        // The query can have a secret.
        let url = self.url.split('?').next().unwrap_or_default().to_owned();
        let reason = reason.into();
        TokenError { url, reason }
    }

    fn request(&self) -> OutboundRequest {
        let text = |name: &str, value: &str| (name.to_owned(), value.as_bytes().to_vec());
        let mut headers = vec![
            text("content-type", "application/x-www-form-urlencoded"),
            text("accept", "application/json"),
        ];
        let mut form = Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        form.extend_pairs(self.scope.iter().map(|scope| ("scope", scope)));
        let resources = self.resource.iter().flat_map(|all| all.split_whitespace());
        form.extend_pairs(resources.map(|resource| ("resource", resource)));
        form.extend_pairs(self.audience.iter().map(|audience| ("audience", audience)));
        if self.authentication == ClientAuthentication::Post {
            form.append_pair("client_id", &self.client_id);
            form.append_pair("client_secret", self.client_secret.reveal());
        } else {
            let (id, secret) = (
                encoded(&self.client_id),
                encoded(self.client_secret.reveal()),
            );
            headers.push(text("authorization", Secret::basic(&id, &secret).reveal()));
        }
        OutboundRequest {
            url: self.url.clone(),
            headers,
            body: form.finish().into(),
            time_limit: FETCH_TIMEOUT,
        }
    }

    /// The token in a response, and its lifetime.
    fn read(&self, status: u16, body: &[u8]) -> Result<(Secret, Duration), TokenError> {
        let members = serde_json::from_slice::<Value>(body).unwrap_or_default();
        let text = |name: &str| members.get(name).and_then(Value::as_str);
        let token = text("access_token").filter(|token| !token.is_empty());
        let Some(token) = token.filter(|_| (200..300).contains(&status)) else {
            let said = ["error", "error_description"].into_iter().filter_map(text);
            let said: Vec<_> = said.map(|text| self.quoted(text)).collect();
            return Err(self.error(match said.is_empty() {
                true => format!("it answered with status {status} and no access token"),
                false => format!("it answered with status {status} ({})", said.join(": ")),
            }));
        };
        // The type is required, but some issuers leave it out.
        if let Some(kind) = text("token_type").filter(|kind| !kind.eq_ignore_ascii_case("bearer")) {
            let kind = self.quoted(kind);
            return Err(self.error(format!(
                "its token has the type {kind}: configure the client {} for bearer tokens",
                self.client_id
            )));
        }
        if token.contains(char::is_control) {
            return Err(self.error("its token has control characters"));
        }
        // Some issuers send the number as a string.
        let seconds = members.get("expires_in").and_then(Value::as_f64);
        let seconds = seconds.or_else(|| text("expires_in")?.trim().parse().ok());
        let lifetime = seconds.filter(|seconds| seconds.is_finite());
        let lifetime = lifetime.map_or(LIFETIME_DEFAULT, |seconds| {
            Duration::from_secs_f64(seconds.clamp(0.0, LIFETIME_MAX.as_secs_f64()))
        });
        Ok((Secret::new(token.to_owned()), lifetime))
    }

    /// A text of the issuer, which may repeat the secret of the client.
    fn quoted(&self, text: &str) -> String {
        let secret = self.client_secret.reveal();
        let text = text
            .replace(secret, "********")
            .replace(&encoded(secret), "********");
        let text: String = text.chars().take(QUOTED_CHARACTERS_MAX).collect();
        format!("{text:?}")
    }
}

fn encoded(text: &str) -> String {
    byte_serialize(text.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source() -> TokenSource {
        TokenSource {
            url: "https://login.example/token?key=hidden".to_owned(),
            client_id: "shop".to_owned(),
            client_secret: Secret::from("hidden+1"),
            authentication: ClientAuthentication::Post,
            scope: None,
            resource: Some("urn:a urn:b".to_owned()),
            audience: Some("billing".to_owned()),
        }
    }

    #[test]
    fn request_names_resources_and_audience() {
        let request = source().request();
        let expected = "grant_type=client_credentials&resource=urn%3Aa&resource=urn%3Ab&audience=billing\
                        &client_id=shop&client_secret=hidden%2B1";
        assert_eq!(request.body, expected);
        assert!(
            request
                .headers
                .iter()
                .all(|(name, _)| name != "authorization")
        );
    }

    #[test]
    fn lifetime_is_a_number_or_a_string() {
        for (given, seconds) in [
            ("3", 3),
            ("\"3\"", 3),
            ("3.0", 3),
            ("-1", 0),
            ("1e30", 86_400),
            ("\"NaN\"", 300),
        ] {
            let body =
                format!(r#"{{"access_token":"t","token_type":"BEARER","expires_in":{given}}}"#);
            let (_, lifetime) = source().read(200, body.as_bytes()).unwrap();
            assert_eq!(lifetime.as_secs(), seconds, "{given}");
        }
    }

    #[test]
    fn refusals_say_why_without_secrets() {
        for (status, body, expected) in [
            (
                200,
                r#"{"access_token":"t","token_type":"mac"}"#,
                "the type \"mac\"",
            ),
            (200, r#"{"access_token":"a\nb"}"#, "control characters"),
            (200, "<html>", "no access token"),
            (
                401,
                r#"{"error":"invalid_client","error_description":"hidden+1 has expired"}"#,
                "has expired",
            ),
        ] {
            let message = source()
                .read(status, body.as_bytes())
                .unwrap_err()
                .to_string();
            assert!(
                message.contains(expected) && !message.contains("hidden"),
                "{message}"
            );
        }
    }
}
