//! Clients and settings that a connector gets from its node.

use std::path::PathBuf;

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
    pub(crate) scratch: Scratch,
}

/// The place for temporary files.
#[derive(Clone, Debug)]
pub struct Scratch {
    pub directory: PathBuf,
    /// The free space below which the node refuses records.
    pub reserve_bytes: u64,
}
