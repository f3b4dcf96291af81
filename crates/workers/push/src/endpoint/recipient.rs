//! One request to the endpoint, and the meaning of its response.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, Utc};
use flotilla_client::{
    ConsumerRecord, MESSAGE_ID_HEADER, MessageFormat, Offset, PartitionIndex, SubscriptionConfig,
    Timestamp, TopicName,
};
use flotilla_net::{OutboundClient, OutboundError, OutboundRequest, OutboundResponse};

use super::access_token::{AccessTokens, TokenError, TokenSource};
use super::attributes::{message_id, place_of, rfc_3339};
use super::outcome::{Ended, Health, Verdict};
use super::secret::Secret;
use super::signature::sign;
use super::{cloud_event, header_encoding};
use crate::limits::RESPONSE_EXCERPT_BYTES_MAX;

/// The response header that says what happens to the message next.
const DISPOSITION: &str = "x-kb-disposition";
/// The header that marks a test message.
const TEST: &str = "x-kb-test";
/// Headers that HTTP or this module sets.
const RESERVED: [&str; 10] = [
    "authorization",
    "connection",
    "content-length",
    "expect",
    "host",
    "proxy-authorization",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
/// Part of the messages about connections that could not be opened.
const NOT_CONNECTED: &str = "(Connect)";
/// The longest delay that an endpoint can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The settings and credentials for all requests of a subscription.
#[derive(Clone)]
pub(crate) struct Recipient {
    pub(crate) config: SubscriptionConfig,
    pub(crate) signing_secrets: Vec<Secret>,
    pub(crate) bearer_token: Option<Secret>,
    /// Where access tokens come from, and the current one.
    pub(crate) access_tokens: Option<(TokenSource, Arc<AccessTokens>)>,
    /// Replaces the client of the node if the subscription has its own certificates.
    pub(crate) client: Option<OutboundClient>,
}

/// The facts of one attempt that its headers contain.
#[derive(Clone, Copy, Debug)]
struct AttemptInfo {
    attempt: u32,
    now: DateTime<Utc>,
    is_test: bool,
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
    pub(crate) async fn deliver(
        &self,
        client: &OutboundClient,
        record: &ConsumerRecord,
        attempt: u32,
    ) -> Ended {
        let now = Utc::now();
        let info = AttemptInfo {
            attempt,
            now,
            is_test: false,
        };
        match self.post(client, record, info).await {
            Ok(response) => outcome_of(&response, now),
            Err(error) => Ended {
                verdict: Verdict::Retry { after: None },
                health: health_of(&error),
                status: None,
                detail: with_advice(error.to_string()),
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
        let now = Utc::now();
        let record = ConsumerRecord {
            topic,
            partition: PartitionIndex::new(0),
            // No message has this offset, so receivers do not take a real message for a repetition of the test.
            offset: Offset::new(i64::MAX.cast_unsigned().saturating_sub(number)),
            timestamp: Timestamp::from_millis(now.timestamp_millis()),
            key: None,
            value: Some(Bytes::from_static(br#"{"test":true}"#)),
            headers: Vec::new(),
        };
        let info = AttemptInfo {
            attempt: 1,
            now,
            is_test: true,
        };
        match self.post(client, &record, info).await {
            Ok(response) => (Some(response.status), excerpt(&response)),
            Err(error) => (None, error.to_string()),
        }
    }

    /// Sends a message, with an access token if the endpoint requires one.
    async fn post(
        &self,
        client: &OutboundClient,
        record: &ConsumerRecord,
        info: AttemptInfo,
    ) -> Result<OutboundResponse, PostError> {
        let client = self.client.as_ref().unwrap_or(client);
        let access_token = match &self.access_tokens {
            Some((source, tokens)) => Some(tokens.get(client, source).await?),
            None => None,
        };
        let mut headers = self.headers(record, info);
        if let Some(token) = access_token.as_ref().or(self.bearer_token.as_ref()) {
            let value = format!("Bearer {}", token.reveal());
            headers.push(("authorization".to_owned(), value.into_bytes()));
        }
        let request = OutboundRequest {
            url: self.config.endpoint.clone(),
            headers,
            body: record.value.clone().unwrap_or_default(),
            time_limit: self.config.attempt_timeout,
        };
        let response = client.post(request).await?;
        if response.status == 401
            && let (Some((_, tokens)), Some(refused)) = (&self.access_tokens, &access_token)
        {
            tokens.discard(refused).await;
        }
        Ok(response)
    }

    fn headers(&self, record: &ConsumerRecord, info: AttemptInfo) -> Vec<(String, Vec<u8>)> {
        let AttemptInfo {
            attempt,
            now,
            is_test,
        } = info;
        let place = place_of(record);
        // A receiver may split what is signed at its dots, so this id has none.
        let webhook_id = place.replace(['/', '.'], "_");
        let body = record.value.as_deref().unwrap_or_default();
        let text = |name: &str, value: String| (name.to_owned(), value.into_bytes());
        let is_event = self.config.format == MessageFormat::CloudEvents;
        let mut headers: Vec<_> = record
            .headers
            .iter()
            .filter(|header| is_forwarded(&header.key))
            .filter(|header| !is_event || cloud_event::attribute_of(&header.key).is_none())
            .map(|header| {
                (
                    header.key.clone(),
                    header.value.clone().unwrap_or_default().to_vec(),
                )
            })
            .collect();
        let has_type = headers
            .iter()
            .any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
        if !has_type {
            let is_json = matches!(body.first(), Some(b'{' | b'['));
            let content_type = if is_json {
                "application/json"
            } else {
                "application/octet-stream"
            };
            headers.push(text("content-type", content_type.to_owned()));
        }
        headers.extend([
            ("x-kb-messageid".to_owned(), message_id(record).to_vec()),
            text("x-kb-publishtime", rfc_3339(record.timestamp)),
            text("x-kb-topic", record.topic.to_string()),
            text("x-kb-partition", record.partition.to_string()),
            text("x-kb-offset", record.offset.to_string()),
            text("x-kb-attempt", attempt.to_string()),
            text("webhook-id", webhook_id.clone()),
            text("webhook-timestamp", now.timestamp().to_string()),
        ]);
        if is_test {
            headers.push(text(TEST, "true".to_owned()));
        }
        if is_event {
            headers.extend(cloud_event::headers(record));
        }
        if let Some(key) = &record.key {
            headers.push(("x-kb-key".to_owned(), key.to_vec()));
        }
        if !self.signing_secrets.is_empty() {
            let signature = sign(&self.signing_secrets, &webhook_id, now.timestamp(), body);
            headers.push(text("webhook-signature", signature));
        }
        header_encoding::encode(&mut headers);
        headers
    }
}

/// Headers of a record can neither replace those of this module nor change how the request is parsed.
fn is_forwarded(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_ours =
        name.starts_with("x-kb-") || name.starts_with("webhook-") || name == MESSAGE_ID_HEADER;
    !is_ours && !RESERVED.contains(&name.as_str())
}

/// The TLS library does not know how authorities are configured.
fn with_advice(reason: String) -> String {
    match reason.contains("invalid peer certificate") {
        true => {
            format!("{reason}; `tls_ca` of the subscription names the authorities of its endpoint")
        }
        false => reason,
    }
}

fn health_of(error: &PostError) -> Health {
    let PostError::Endpoint(error) = error else {
        // Without the issuer, the endpoint cannot be used.
        return Health::Unavailable;
    };
    match error {
        // These errors are permanent, so the attempts count and the dead letter has the reason.
        OutboundError::Url { .. } | OutboundError::Port { .. } => Health::Refuses,
        OutboundError::Refused { .. } | OutboundError::Unresolved { .. } => Health::Unreachable,
        OutboundError::Failed(reason) if reason.contains(NOT_CONNECTED) => Health::Unreachable,
        OutboundError::TimedOut(_) | OutboundError::Failed(_) => Health::Unavailable,
    }
}

fn outcome_of(response: &OutboundResponse, now: DateTime<Utc>) -> Ended {
    let is_success = (200..300).contains(&response.status);
    let asked = response.header(DISPOSITION).map(str::to_ascii_lowercase);
    let verdict = match asked.as_deref() {
        Some("drop") => Verdict::Done,
        Some("dead-letter") => Verdict::DeadLetter,
        Some("retry") => Verdict::Retry {
            after: retry_after(response, now),
        },
        _ if is_success => Verdict::Done,
        _ => Verdict::Retry {
            after: retry_after(response, now),
        },
    };
    let health = match response.status {
        429 | 502 | 503 | 504 => Health::Unavailable,
        _ if is_success || verdict == Verdict::Done => Health::Accepts,
        _ => Health::Refuses,
    };
    Ended {
        verdict,
        health,
        status: Some(response.status),
        detail: if is_success {
            String::new()
        } else {
            excerpt(response)
        },
    }
}

/// The beginning of the response.
fn excerpt(response: &OutboundResponse) -> String {
    let excerpt = &response.body[..response.body.len().min(RESPONSE_EXCERPT_BYTES_MAX)];
    let text = String::from_utf8_lossy(excerpt);
    // Bytes that are not UTF-8 have become longer.
    let end = text.floor_char_boundary(RESPONSE_EXCERPT_BYTES_MAX);
    text[..end].trim().to_owned()
}

/// Seconds or a date (RFC 9110, section 10.2.3).
fn retry_after(response: &OutboundResponse, now: DateTime<Utc>) -> Option<Duration> {
    let text = response.header("retry-after")?.trim();
    let after = match text.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            let date = DateTime::parse_from_rfc2822(text).ok()?;
            (date.to_utc() - now).to_std().unwrap_or_default()
        }
    };
    Some(after.min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use flotilla_client::Header;

    use super::*;

    fn record(headers: &[(&str, &str)]) -> ConsumerRecord {
        let headers = headers.iter().map(|(key, value)| Header {
            key: (*key).to_owned(),
            value: Some(Bytes::copy_from_slice(value.as_bytes())),
        });
        ConsumerRecord {
            topic: TopicName::parse("orders.v1").unwrap(),
            partition: PartitionIndex::new(2),
            offset: Offset::new(7),
            timestamp: Timestamp::from_millis(1_700_000_000_123),
            key: None,
            value: Some(Bytes::from_static(b"{}")),
            headers: headers.collect(),
        }
    }

    fn headers(record: &ConsumerRecord) -> Vec<(String, String)> {
        let recipient = Recipient {
            config: SubscriptionConfig::default(),
            signing_secrets: Vec::new(),
            bearer_token: None,
            access_tokens: None,
            client: None,
        };
        let info = AttemptInfo {
            attempt: 3,
            now: Utc::now(),
            is_test: false,
        };
        let headers = recipient.headers(record, info).into_iter();
        headers
            .map(|(name, value)| (name, String::from_utf8(value).unwrap()))
            .collect()
    }

    #[test]
    fn headers_contain_the_id_and_metadata_of_the_message() {
        let headers = headers(&record(&[("traceparent", "00-1-2-01")]));
        for (name, value) in [
            ("x-kb-messageid", "orders.v1/2/7"),
            ("x-kb-publishtime", "2023-11-14T22:13:20.123Z"),
            ("x-kb-attempt", "3"),
            ("webhook-id", "orders_v1_2_7"),
            ("content-type", "application/json"),
            ("traceparent", "00-1-2-01"),
        ] {
            assert!(
                headers.contains(&(name.to_owned(), value.to_owned())),
                "{name}: {headers:?}"
            );
        }
    }

    #[tokio::test]
    async fn refused_connection_counts_as_unreachable() {
        // A port that belongs to this test, but does not listen.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let recipient = Recipient {
            config: SubscriptionConfig {
                endpoint: format!("http://{}/", socket.local_addr().unwrap()),
                ..SubscriptionConfig::default()
            },
            signing_secrets: Vec::new(),
            bearer_token: None,
            access_tokens: None,
            client: None,
        };
        let allowed = flotilla_net::AllowedNetworks::loopback();
        let client = OutboundClient::new(allowed).unwrap();
        let ended = recipient.deliver(&client, &record(&[]), 1).await;
        assert_eq!(ended.health, Health::Unreachable, "{}", ended.detail);
    }

    #[test]
    fn records_cannot_set_headers_of_the_delivery() {
        let forged = [
            ("message-id", "order-1"),
            ("Host", "other"),
            ("X-KB-Attempt", "1"),
            ("Webhook-Signature", "v1,x"),
            ("Authorization", "Bearer x"),
            ("Transfer-Encoding", "chunked"),
        ];
        let headers = headers(&record(&forged));
        assert!(headers.contains(&("x-kb-messageid".to_owned(), "order-1".to_owned())));
        for (name, value) in &forged[1..] {
            let is_there = headers
                .iter()
                .any(|(known, given)| known.eq_ignore_ascii_case(name) && given == value);
            assert!(!is_there, "{name}");
        }
    }
}
