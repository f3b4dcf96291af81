//! The settings of a process.

mod file;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::limits::SESSION_TIMEOUT_MS_DEFAULT;
use flotilla_types::limits::SERVICE_CALL_MS_DEFAULT;
use serde::de::DeserializeOwned;

pub use file::ConfigError;

use crate::{CallOptions, ClientConfig, InstanceId};

/// The settings of a [`Broker`](crate::Broker) and of its services. By default there is no cluster and no port.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    pub server: ServerConfig,
    /// `repositories.postgres`. The library does not connect to it.
    pub postgres: Option<PostgresConfig>,
    /// The cluster. Without it, services reach only those in their own process, and messages are not stored.
    pub cluster: Option<ClientConfig>,
    /// The id of all instances in this process. With a fixed id, messages for this instance wait while it is down. Default: random.
    pub instance_id: Option<InstanceId>,
    /// Shown with the instances in the registry.
    pub metadata: BTreeMap<String, String>,
    /// After this time without a sign of life, other instances take over. 1 second to 30 minutes; default 10 seconds.
    pub lease: Duration,
    /// Number of attempts after which a message becomes a dead letter. At least 1; default 5.
    pub max_attempts: u32,
    /// Pause after the first failed attempt. It doubles up to `backoff_max`. Default 1 second.
    pub backoff_min: Duration,
    /// Default 30 seconds.
    pub backoff_max: Duration,
    /// Timeout for one attempt of a handler. Default 30 seconds.
    pub handler_timeout: Duration,
    /// How long a call through the cluster waits for its reply. At most 60 seconds; default 10 seconds.
    pub call_timeout: Duration,
    /// How `call_direct` chooses instances and retries.
    pub direct_calls: CallOptions,
    /// Timeout for the `start` of a service. Default 60 seconds.
    pub start_timeout: Duration,
    /// Timeout for finishing calls, for finishing the messages of a service, and for its `stop`, each. Default 10 seconds.
    pub stop_timeout: Duration,
    /// Time between two calls of the `health` of a service. Default 2 seconds.
    pub health_interval: Duration,
    /// How long running handlers can continue when their instance becomes unhealthy. Then they are dropped, and other instances
    /// get their messages. Default 500 ms.
    pub failover_timeout: Duration,
    source: Source,
}

/// The section `server`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerConfig {
    /// The address on which both ports listen. Default `127.0.0.1`.
    pub host: String,
    /// The name or address at which other processes reach the gRPC port. Default: `host`.
    pub advertised_host: Option<String>,
    /// The port of the shared gRPC server. 0 selects a free one. Default: no server.
    pub grpc_port: Option<u16>,
    /// The port for `/broker/services`, `/broker/health`, `/health` and `/metrics`. 0 selects a free one. Default: none.
    pub http_port: Option<u16>,
    /// Whether all handlers can be called on the gRPC port, without the access rules of the cluster. Default false.
    pub accepts_direct_calls: bool,
}

/// The section `repositories.postgres`. Its password is never printed.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PostgresConfig {
    /// Default `localhost`.
    pub host: String,
    /// Default 5432.
    pub port: u16,
    /// `user` or `username`.
    pub user: Option<String>,
    pub password: Option<String>,
    /// `database`, `dbname` or `db`.
    pub database: Option<String>,
    pub sslmode: Option<String>,
}

/// The file, which can have secrets.
#[derive(Clone, Default)]
struct Source {
    name: String,
    text: Arc<str>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            server: ServerConfig {
                host: "127.0.0.1".to_owned(),
                advertised_host: None,
                grpc_port: None,
                http_port: None,
                accepts_direct_calls: false,
            },
            postgres: None,
            cluster: None,
            instance_id: None,
            metadata: BTreeMap::new(),
            lease: Duration::from_millis(SESSION_TIMEOUT_MS_DEFAULT.into()),
            max_attempts: 5,
            backoff_min: Duration::from_secs(1),
            backoff_max: Duration::from_secs(30),
            handler_timeout: Duration::from_secs(30),
            call_timeout: Duration::from_millis(SERVICE_CALL_MS_DEFAULT.into()),
            direct_calls: CallOptions::default(),
            start_timeout: Duration::from_secs(60),
            stop_timeout: Duration::from_secs(10),
            health_interval: Duration::from_secs(2),
            failover_timeout: Duration::from_millis(500),
            source: Source::default(),
        }
    }
}

impl Config {
    /// Reads a YAML file. The environment variables `FLOTILLA_BOOTSTRAP`, `FLOTILLA_TOKEN` and `FLOTILLA_INSTANCE_ID` take
    /// precedence over it.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        file::load(path.as_ref(), &|name| {
            std::env::var(name).ok().filter(|value| !value.is_empty())
        })
    }

    /// Reads the whole file into a type of the service, which names the keys that it needs.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, ConfigError> {
        file::parse(&self.source)
    }
}

impl PostgresConfig {
    /// The settings in the key-value format of libpq, which tokio-postgres and its pools accept.
    pub fn connection_string(&self) -> String {
        let settings = [
            ("host", Some(self.host.clone())),
            ("port", Some(self.port.to_string())),
            ("user", self.user.clone()),
            ("password", self.password.clone()),
            ("dbname", self.database.clone()),
            ("sslmode", self.sslmode.clone()),
        ];
        let quoted = |(key, value): (&str, Option<String>)| {
            Some(format!(
                "{key}='{}'",
                value?.replace('\\', "\\\\").replace('\'', "\\'")
            ))
        };
        settings
            .into_iter()
            .filter_map(quoted)
            .collect::<Vec<_>>()
            .join(" ")
    }
}

impl fmt::Debug for PostgresConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("PostgresConfig");
        fields
            .field("host", &self.host)
            .field("port", &self.port)
            .field("user", &self.user)
            .field("database", &self.database);
        fields.finish_non_exhaustive()
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.fmt(f)
    }
}
