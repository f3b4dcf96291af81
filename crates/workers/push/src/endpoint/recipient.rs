//! One request to the endpoint.

use std::sync::Arc;

use bytes::Bytes;
use chrono::Utc;
use flotilla_client::admin::IdSuffix;
use flotilla_client::{
    ConsumerRecord, Offset, PartitionIndex, SubscriptionConfig, Timestamp, TopicId, TopicName,
};
use flotilla_net::{OutboundClient, OutboundError, OutboundRequest, OutboundResponse};

use super::access_token::AccessTokens;
use super::headers::{Attempt, HeaderRules};
use super::outcome::{Ended, Health, Verdict};
use super::response::{excerpt, outcome_of};
use super::secret::Secret;
use super::token_request::{TokenError, TokenSource};

/// The settings and credentials for all requests of a subscription.
#[derive(Clone)]
pub(crate) struct Recipient {
    pub(crate) config: SubscriptionConfig,
    pub(super) headers: HeaderRules,
    /// Where access tokens come from, and the current one.
    pub(super) access_tokens: Option<(TokenSource, Arc<AccessTokens>)>,
    /// Replaces the client of the node if the subscription has its own certificates.
    pub(super) client: Option<OutboundClient>,
}

/// A response, and the access token of its request.
struct Reply {
    response: OutboundResponse,
    access_token: Option<Secret>,
}

/// Why there is no response.
#[derive(Clone, Debug, thiserror::Error)]
enum PostError {
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error(transparent)]
    Endpoint(#[from] OutboundError),
}

impl Recipient {
    /// A recipient whose secrets are not read yet.
    pub(crate) fn without_secrets(config: SubscriptionConfig) -> Self {
        Self {
            config,
            headers: HeaderRules::default(),
            access_tokens: None,
            client: None,
        }
    }

    pub(crate) async fn deliver(
        &self,
        client: &OutboundClient,
        record: &ConsumerRecord,
        id_suffix: Option<IdSuffix>,
        number: u32,
    ) -> Ended {
        let attempt = Attempt {
            record,
            id_suffix,
            number,
            is_test: false,
        };
        match self.post(client, attempt).await {
            Ok(reply) => outcome_of(&reply.response, self.credentials(&reply), Utc::now()),
            Err(error) => Ended {
                verdict: Verdict::Retry { after: None },
                health: error.health(),
                status: None,
                detail: error.with_advice(),
            },
        }
    }

    /// Sends a test message. Returns the status of the response and its beginning, or why there is no response.
    pub(crate) async fn test(
        &self,
        client: &OutboundClient,
        topic: TopicName,
        number: u64,
    ) -> (Option<u16>, String) {
        let record = ConsumerRecord {
            topic,
            partition: PartitionIndex::new(0),
            // No message has this offset, so receivers do not take a real message for a repetition of the test.
            offset: Offset::new(i64::MAX.cast_unsigned().saturating_sub(number)),
            timestamp: Timestamp::from_millis(Utc::now().timestamp_millis()),
            key: None,
            value: Some(Bytes::from_static(br#"{"test":true}"#)),
            headers: Vec::new(),
        };
        let attempt = Attempt {
            record: &record,
            // The numbers of requests start again in each subscription.
            id_suffix: Some(IdSuffix::new(TopicId::new(0), record.timestamp, 0)),
            number: 1,
            is_test: true,
        };
        match self.post(client, attempt).await {
            Ok(reply) => (
                Some(reply.response.status),
                excerpt(&reply.response, self.credentials(&reply)),
            ),
            Err(error) => (None, error.with_advice()),
        }
    }

    /// Resolves and checks the addresses of the endpoint and of the issuer as a request does, but sends nothing.
    pub(crate) async fn check(&self, client: &OutboundClient) -> Result<(), String> {
        let checked = client.permitted_addresses(&self.config.endpoint).await;
        checked.map_err(|error| error.to_string())?;
        if let Some(url) = &self.config.oauth_token_url {
            let checked = client.permitted_addresses(url).await;
            checked.map_err(|error| format!("oauth_token_url cannot be used: {error}"))?;
        }
        Ok(())
    }

    /// Sends a message, with an access token if the endpoint requires one.
    async fn post(
        &self,
        client: &OutboundClient,
        attempt: Attempt<'_>,
    ) -> Result<Reply, PostError> {
        let client = self.client.as_ref().unwrap_or(client);
        let time_limit = self.config.attempt_timeout;
        let access_token = match &self.access_tokens {
            Some((source, tokens)) => Some(tokens.get(client, source, time_limit).await?),
            None => None,
        };
        let mut headers = self.headers.headers(attempt, Utc::now().timestamp());
        if let Some(token) = &access_token {
            let value = format!("Bearer {}", token.reveal());
            headers.push(("authorization".to_owned(), value.into_bytes()));
        }
        let request = OutboundRequest {
            url: self.config.endpoint.clone(),
            headers,
            body: attempt.record.value.clone().unwrap_or_default(),
            time_limit,
        };
        let response = client.post_for_status(request).await?;
        if response.status == 401
            && let (Some((_, tokens)), Some(refused)) = (&self.access_tokens, &access_token)
        {
            tokens.discard(refused);
        }
        Ok(Reply {
            response,
            access_token,
        })
    }

    fn credentials<'a>(&'a self, reply: &'a Reply) -> impl Iterator<Item = &'a Secret> {
        let fixed = self.headers.fixed.iter().map(|(_, value)| value);
        fixed.chain(&reply.access_token)
    }
}

impl PostError {
    fn health(&self) -> Health {
        match self {
            Self::Endpoint(error) if error.may_have_arrived() => Health::Unavailable,
            Self::Endpoint(_) | Self::Token(_) => Health::Unreachable,
        }
    }

    /// The TLS library does not know how certificates are configured.
    fn with_advice(&self) -> String {
        let reason = self.to_string();
        let advice = if reason.contains("CaUsedAsEndEntity") {
            "the certificate is self-signed: set `tls_ca` of the subscription to it"
        } else if reason.contains("not valid for name") || reason.contains("NotValidForName") {
            "the certificate must have the host of the URL as a subject alternative name"
        } else if reason.contains("invalid peer certificate") {
            "`tls_ca` of the subscription names the authorities of its endpoint"
        } else if reason.contains("CertificateRequired") {
            "set `tls_certificate` and `tls_key` of the subscription"
        } else {
            return reason;
        };
        format!("{reason}; {advice}")
    }
}

#[cfg(test)]
mod tests {
    use flotilla_net::AllowedNetworks;

    use super::*;

    #[tokio::test]
    async fn request_that_was_not_sent_counts_as_unreachable() {
        // A port that belongs to this test, but does not listen.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let recipient = Recipient::without_secrets(SubscriptionConfig {
            endpoint: format!("http://{}/", socket.local_addr().unwrap()),
            ..SubscriptionConfig::default()
        });
        let record = ConsumerRecord {
            topic: TopicName::parse("orders").unwrap(),
            partition: PartitionIndex::new(0),
            offset: Offset::new(0),
            timestamp: Timestamp::from_millis(0),
            key: None,
            value: None,
            headers: Vec::new(),
        };
        for (allowed, reason) in [
            (AllowedNetworks::loopback(), "cannot connect to 127.0.0.1"),
            (
                AllowedNetworks::default(),
                "127.0.0.1 is not a public address",
            ),
        ] {
            let client = OutboundClient::new(allowed).unwrap();
            let ended = recipient.deliver(&client, &record, None, 1).await;
            assert_eq!(ended.health, Health::Unreachable, "{}", ended.detail);
            assert!(ended.detail.starts_with(reason), "{}", ended.detail);
        }
    }
}
