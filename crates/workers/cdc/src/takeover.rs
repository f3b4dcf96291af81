//! Finds the connectors that this node could not run, because of its secrets, certificates or allowed networks.

use std::time::Duration;

use flotilla_client::Client;
use flotilla_client::internal::read_owned_connector;
use flotilla_net::OutboundError;
use flotilla_postgres::Source;
use flotilla_protocol::v1::Connector;
use flotilla_types::{ErrorChain, WorkName};
use flotilla_worker::Shortcoming;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use tokio::time::timeout;

use crate::access::OwnedConnector;
use crate::context::Context;
use crate::error::CaptureError;
use crate::{CaptureConfig, resolve};

const CHECKS_MAX: usize = 16;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads the secrets and resolves the addresses as a capture does, but connects to no database.
pub fn check_takeover(
    client: Client,
    config: CaptureConfig,
    connectors: Vec<Connector>,
) -> BoxFuture<'static, Vec<Shortcoming>> {
    Box::pin(async move {
        // The watch of the connectors meets and reports one that cannot be read.
        let connectors = connectors.into_iter().flat_map(read_owned_connector);
        // No node reads the secrets of an owner without access, and the state of the connector says so.
        let connectors: Vec<_> = connectors
            .filter(|one| one.owner.refusal.is_none())
            .collect();
        let checks = stream::iter(connectors).map(|connector| {
            let context = config.context(client.clone());
            async move { Vec::from_iter(check(&connector, &context).await.err()) }
        });
        checks.buffered(CHECKS_MAX).concat().await
    })
}

/// Errors about a property or a host are not passed on, because a secret may have given its value.
async fn check(connector: &OwnedConnector, context: &Context) -> Result<(), Shortcoming> {
    let name = &connector.work.name;
    let lacks = |error: CaptureError| Shortcoming::certain(name, error.to_string());
    let properties = resolve::with_secrets(connector, context).map_err(lacks)?;
    let settings = resolve::parse(connector, properties)
        .await
        .map_err(|error| match error {
            CaptureError::Permanent(_) => Shortcoming::certain(
                name,
                "its properties are not valid with the secrets of this node",
            ),
            _ => Shortcoming::possible(name, "this node is too busy to read its properties"),
        })?;
    let source = resolve::source(connector, &settings, context).map_err(lacks)?;
    if let Err(error) = source.tls.check() {
        return Err(Shortcoming::certain(name, ErrorChain(&error).to_string()));
    }
    check_hosts(name, &source).await
}

async fn check_hosts(name: &WorkName, source: &Source) -> Result<(), Shortcoming> {
    let mut is_resolved = false;
    for host in &source.hosts {
        match timeout(
            LOOKUP_TIMEOUT,
            source.outbound.addresses_of_host(&host.name),
        )
        .await
        {
            Ok(Ok(_)) => is_resolved = true,
            Ok(Err(OutboundError::Refused { .. })) => {
                let reason = "the address of its database is not in outbound.allowed_networks";
                return Err(Shortcoming::certain(name, reason));
            }
            Ok(Err(_)) | Err(_) => {}
        }
    }
    if !is_resolved {
        return Err(Shortcoming::possible(
            name,
            "the host of its database cannot be resolved",
        ));
    }
    Ok(())
}
