//! The configuration of the HTTP port.

use std::time::Duration;

use flotilla_identity::ApiKeyHash;

use crate::console::ConsoleConfig;
use crate::middleware::hosts::AllowedHosts;
use crate::middleware::origins::AllowedOrigins;

/// Limits of the HTTP port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// Origins of web pages that can call the node.
    pub allowed_origins: AllowedOrigins,
    /// Names under which the port can be called.
    pub allowed_hosts: AllowedHosts,
    /// The same for the port of Kafka Connect's REST interface, which can listen on another address.
    pub connect_allowed_hosts: AllowedHosts,
    /// The same for the port of the schema registry.
    pub registry_allowed_hosts: AllowedHosts,
    /// The key that `/metrics` requires, if any.
    pub metrics_key: Option<ApiKeyHash>,
    pub console: ConsoleConfig,
    pub has_tls: bool,
    /// Maximum size of a request body in bytes. Larger requests are refused with 413.
    pub body_bytes_max: usize,
    /// Maximum size of the bodies of all requests in progress, in bytes. Further requests are refused with 503.
    pub bodies_bytes_max: usize,
    /// Timeout for receiving a request body. After that, the request is refused with 408.
    pub body_limit: Duration,
    /// Timeout for receiving the headers of a request.
    pub header_timeout: Duration,
    /// Time after which a connection without a request is closed.
    pub idle_limit: Duration,
    /// Timeout for a client that does not read its response. After that, the connection is closed.
    pub write_stall_limit: Duration,
    /// Maximum number of connections. Further connections are refused with 503.
    pub connections_max: usize,
    /// Maximum number of open live tails. Further ones are refused with 503.
    pub tails_max: usize,
    /// Timeout for requests in progress when the server stops.
    pub drain_limit: Duration,
}
