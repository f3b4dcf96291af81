//! HTTP requests to addresses that users configure, such as the endpoints of subscriptions.
//!
//! A host name is resolved first, and requests are sent only to permitted addresses. Redirects are not followed.
//! Without these checks, a user who can create subscriptions could make the nodes send requests to internal
//! addresses, such as their own ports or the metadata service of a cloud provider.

mod certificates;
mod client;
mod connector;
mod error;
mod networks;
mod pool;
mod proxy;
mod resolver;

pub use certificates::{NamedPem, OutboundCertificates};
pub use client::{OutboundClient, OutboundRequest, OutboundResponse, check_url};
pub use error::OutboundError;
pub use networks::{AllowedNetworks, NetworkError};
pub use proxy::{OutboundProxy, ProxyAddress, ProxyExceptions, ProxyLogin};
pub use resolver::{FoundAddresses, HostLookup, SystemLookup};
