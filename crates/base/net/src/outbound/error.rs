//! Why a request has no response.

use std::net::IpAddr;
use std::time::Duration;

/// Why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutboundError {
    #[error("{url:?} is not the URL of an HTTP endpoint")]
    Url { url: String },
    #[error("port {port} belongs to another protocol than HTTP")]
    Port { port: u16 },
    #[error(
        "{} is not a public address: add its network to outbound.allowed_networks of the nodes if it may be called",
        subject(.host, .address)
    )]
    Refused { host: String, address: IpAddr },
    #[error("cannot resolve the host {host}: {reason}")]
    Unresolved { host: String, reason: String },
    /// The connection, its tunnel through a proxy, or its TLS handshake has failed.
    #[error("{0}")]
    NotConnected(String),
    #[error("no answer within {} ms", .0.as_millis())]
    TimedOut(Duration),
    #[error("{0}")]
    Failed(String),
}

impl OutboundError {
    /// Whether the server may have received the request.
    pub fn may_have_arrived(&self) -> bool {
        matches!(self, Self::TimedOut(_) | Self::Failed(_))
    }
}

fn subject(host: &str, address: &IpAddr) -> String {
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(_) => host.to_owned(),
        Err(_) => format!("{host} is {address}, which"),
    }
}
