//! Client configuration.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flotilla_dial::ClientTls;
use flotilla_kbroker_config::KavakConfig;
use flotilla_types::{ErrorCode, Timestamp};
use tonic::metadata::{Ascii, MetadataValue};

use crate::{ApiError, ClientError};

/// Settings that are shared by everything created from one [`Client`](crate::Client).
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// Initial nodes, as `host:port`. One reachable node is enough: the client learns the others from it.
    pub bootstrap: Vec<String>,
    /// Credentials that are sent with every call. Default: none.
    pub credentials: Option<Credentials>,
    /// TLS settings. Default: connections are not encrypted.
    pub tls: Option<ClientTls>,
    /// Which nodes receive the requests. Default: the partition leaders.
    pub routing: Routing,
    /// Maximum time for one administrative call or metadata request, including retries. Default 30 s.
    pub deadline: Duration,
    /// Maximum time for one attempt of a call that any node can handle. After that, the next node is tried.
    /// Default 2 s.
    pub attempt_timeout: Duration,
    /// Maximum time to establish a connection. Default 2 s.
    pub connect_timeout: Duration,
    /// Initial pause between attempts. It doubles up to `backoff_max`. Each pause is shortened by a random part
    /// of up to one half. Default 10 ms.
    pub backoff_min: Duration,
    /// Maximum pause between attempts. Default 250 ms.
    pub backoff_max: Duration,
    /// Age at which cached metadata (topics and leaders) is refreshed even without errors, so that new
    /// partitions are found. Default 60 s.
    pub metadata_age_max: Duration,
    /// Clock for records without a timestamp. Default: the system clock.
    pub clock: fn() -> Timestamp,
}

/// Credentials of a client. They are never printed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials(Option<MetadataValue<Ascii>>);

impl Credentials {
    /// A token of an issuer that the cluster trusts, or an API key of the cluster. It is sent in clear text, so
    /// the connection should be encrypted.
    pub fn bearer(token: &str) -> Result<Self, ClientError> {
        let mut value =
            MetadataValue::try_from(format!("Bearer {}", token.trim())).map_err(|_| {
                ClientError::invalid("a token must contain only visible ASCII characters")
            })?;
        value.set_sensitive(true);
        Ok(Self(Some(value)))
    }

    /// The client has no credentials of its own. A publish fails before anything is sent, unless it has credentials
    /// from [`Client::with_credentials`](crate::Client::with_credentials).
    pub const fn of_each_call() -> Self {
        Self(None)
    }

    pub(crate) fn header(&self) -> Option<MetadataValue<Ascii>> {
        self.0.clone()
    }
}

/// Which nodes a client sends its requests to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Routing {
    /// The leader of the partition, at the address that the node advertises. While that address is unreachable,
    /// requests go through another node.
    #[default]
    ToLeaders,
    /// Always the bootstrap nodes, which forward requests to the leaders. For clients that can reach no other
    /// address, for example behind a load balancer.
    ThroughBootstrap,
}

impl ClientConfig {
    /// The default settings with these bootstrap nodes.
    pub fn new<A: Into<String>>(bootstrap: impl IntoIterator<Item = A>) -> Self {
        Self {
            bootstrap: bootstrap.into_iter().map(Into::into).collect(),
            credentials: None,
            tls: None,
            routing: Routing::default(),
            deadline: Duration::from_secs(30),
            attempt_timeout: Duration::from_secs(2),
            connect_timeout: Duration::from_secs(2),
            backoff_min: Duration::from_millis(10),
            backoff_max: Duration::from_millis(250),
            metadata_age_max: Duration::from_secs(60),
            clock: system_clock,
        }
    }

    /// Applies `.kavak/config.yaml`, with which services configure the SDK of KBroker. If `auth.enabled` is true and no
    /// credentials are set, these are [`Credentials::of_each_call`].
    #[must_use]
    pub fn with_kavak(mut self, config: KavakConfig) -> Self {
        if config.auth_enabled && self.credentials.is_none() {
            self.credentials = Some(Credentials::of_each_call());
        }
        self
    }

    /// Checks that a publish has the credentials that it needs.
    pub(crate) fn check_credentials(&self) -> Result<(), ClientError> {
        match self.credentials {
            Some(Credentials(None)) => Err(ApiError::new(
                ErrorCode::Unauthenticated,
                "each publish needs credentials of its own: use `Client::with_credentials`",
            )
            .into()),
            _ => Ok(()),
        }
    }

    pub(crate) fn validate(&self) -> Result<(), ClientError> {
        if self.bootstrap.is_empty() {
            return Err(ClientError::invalid("at least one node address is needed"));
        }
        if self.backoff_min.is_zero() || self.backoff_min > self.backoff_max {
            return Err(ClientError::invalid(
                "backoff_min must be greater than zero and at most backoff_max",
            ));
        }
        Ok(())
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "an application's client has no other clock; simulations hand in theirs"
)]
fn system_clock() -> Timestamp {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    let millis = since_epoch.map_or(0, |elapsed| elapsed.as_millis());
    Timestamp::from_millis(i64::try_from(millis).unwrap_or(i64::MAX))
}
