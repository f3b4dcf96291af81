//! Resolves host names to permitted addresses.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use url::Url;

use super::{AllowedNetworks, OutboundError};

/// Addresses of a host, or why there are none.
pub type FoundAddresses = Pin<Box<dyn Future<Output = io::Result<Vec<IpAddr>>> + Send>>;

/// Looks up the addresses of a host.
pub trait HostLookup: Send + Sync + 'static {
    fn look_up(&self, host: &str) -> FoundAddresses;
}

/// The resolver of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemLookup;

impl HostLookup for SystemLookup {
    fn look_up(&self, host: &str) -> FoundAddresses {
        let host = host.to_owned();
        Box::pin(async move {
            let found = tokio::net::lookup_host((host, 0)).await?;
            Ok(found.map(|address| address.ip()).collect())
        })
    }
}

/// Ports of other protocols, whose servers could misinterpret an HTTP request (Fetch standard, "bad port").
#[rustfmt::skip]
const OTHER_PROTOCOLS: [u16; 83] = [
    0, 1, 7, 9, 11, 13, 15, 17, 19, 20, 21, 22, 23, 25, 37, 42, 43, 53, 69, 77, 79, 87, 95, 101, 102, 103, 104, 109,
    110, 111, 113, 115, 117, 119, 123, 135, 137, 139, 143, 161, 179, 389, 427, 465, 512, 513, 514, 515, 526, 530, 531,
    532, 540, 548, 554, 556, 563, 587, 601, 636, 989, 990, 993, 995, 1719, 1720, 1723, 2049, 3659, 4045, 4190, 5060,
    5061, 6000, 6566, 6665, 6666, 6667, 6668, 6669, 6679, 6697, 10080,
];

pub(super) fn check_port(url: &Url) -> Result<(), OutboundError> {
    let port = url.port_or_known_default();
    match port.filter(|port| OTHER_PROTOCOLS.contains(port)) {
        Some(port) => Err(OutboundError::Port { port }),
        None => Ok(()),
    }
}

/// A resolver that returns only permitted addresses.
#[derive(Clone)]
pub(super) struct GuardedResolver {
    pub(super) allowed: Arc<AllowedNetworks>,
    pub(super) lookup: Arc<dyn HostLookup>,
}

impl GuardedResolver {
    /// Checks the parts of a URL that are not resolved: the port, and an IP address in place of a host name.
    pub(super) fn check(&self, url: &Url) -> Result<(), OutboundError> {
        let host = url.host_str().unwrap_or_default();
        check_port(url)?;
        if let Some(address) = literal(host)
            && !self.allowed.allow(address)
        {
            return Err(OutboundError::Refused {
                host: host.to_owned(),
                address,
            });
        }
        Ok(())
    }

    /// The permitted addresses of a host name or an IP address.
    pub(super) async fn addresses_of_host(&self, host: &str) -> Result<Vec<IpAddr>, OutboundError> {
        match literal(host) {
            Some(address) if !self.allowed.allow(address) => Err(OutboundError::Refused {
                host: host.to_owned(),
                address,
            }),
            Some(address) => Ok(vec![address]),
            None => self.addresses(host.to_owned()).await,
        }
    }

    /// For a host of which a proxy chooses the address: fails if any address is refused. Empty if the host is unknown here.
    pub(super) async fn all_if_permitted(&self, host: &str) -> Result<Vec<IpAddr>, OutboundError> {
        let found = match literal(host) {
            Some(address) => vec![address],
            None => self.lookup.look_up(host).await.unwrap_or_default(),
        };
        match found.iter().find(|address| !self.allowed.allow(**address)) {
            Some(&address) => Err(OutboundError::Refused {
                host: host.to_owned(),
                address,
            }),
            None => Ok(found),
        }
    }

    async fn addresses(&self, host: String) -> Result<Vec<IpAddr>, OutboundError> {
        let found = self.lookup.look_up(&host).await;
        let found = found.map_err(|source| OutboundError::Unresolved {
            host: host.clone(),
            reason: source.to_string(),
        })?;
        let (allowed, refused): (Vec<_>, Vec<_>) = found
            .into_iter()
            .partition(|address| self.allowed.allow(*address));
        match (allowed.is_empty(), refused.first()) {
            (false, _) => Ok(allowed),
            (true, Some(address)) => Err(OutboundError::Refused {
                host,
                address: *address,
            }),
            (true, None) => Err(OutboundError::Unresolved {
                host,
                reason: "it has no addresses".to_owned(),
            }),
        }
    }
}

pub(super) fn literal(host: &str) -> Option<IpAddr> {
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host.parse().ok()
}
