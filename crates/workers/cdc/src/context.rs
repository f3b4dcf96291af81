//! Clients and settings that a connector gets from its node.

use flotilla_client::Client;
use flotilla_net::OutboundClient;
use flotilla_secrets::SecretKeys;
use flotilla_worker::Clock;

use crate::access::Secrets;

#[derive(Clone)]
pub(crate) struct Context {
    /// Client with the identity of the node.
    pub(crate) client: Client,
    pub(crate) outbound: OutboundClient,
    pub(crate) clock: Clock,
    pub(crate) secrets: Secrets,
    pub(crate) secret_keys: Option<SecretKeys>,
}
