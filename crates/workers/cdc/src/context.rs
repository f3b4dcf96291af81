//! Clients and settings that a connector gets from its node.

use std::path::PathBuf;

use flotilla_client::{Client, Principal};
use flotilla_net::OutboundClient;
use flotilla_secrets::SecretKeys;
use flotilla_worker::Clock;

#[derive(Clone)]
pub(crate) struct Context {
    /// Client with the identity of the node.
    pub(crate) client: Client,
    pub(crate) creator: Principal,
    pub(crate) outbound: OutboundClient,
    pub(crate) clock: Clock,
    pub(crate) secrets_directory: PathBuf,
    pub(crate) secret_keys: Option<SecretKeys>,
}
