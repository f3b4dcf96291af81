//! Finds the subscriptions that this node could not deliver, because of its secrets, certificates or allowed networks.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::internal::read_owned_subscription;
use flotilla_net::{OutboundClient, OutboundError};
use flotilla_protocol::v1::PushSubscription;
use flotilla_types::WorkName;
use flotilla_worker::Shortcoming;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::PushConfig;
use crate::endpoint::{Recipients, Secrets};

const LOOKUPS_MAX: usize = 16;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The result of reading the secrets of all subscriptions.
#[derive(Default)]
struct Examined {
    shortcomings: Vec<Shortcoming>,
    /// The other subscriptions, by the scheme, host and port of each URL that they call.
    origins: BTreeMap<String, Vec<WorkName>>,
}

/// Reads the secrets and resolves the addresses as a delivery does, but sends nothing.
pub fn check_takeover(
    config: PushConfig,
    subscriptions: Vec<PushSubscription>,
) -> BoxFuture<'static, Vec<Shortcoming>> {
    Box::pin(async move {
        if subscriptions.is_empty() {
            return Vec::new();
        }
        let outbound = &config.outbound.clone();
        let examined = match spawn_blocking(move || examine(&config, subscriptions)).await {
            Ok(examined) => examined,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The node stops.
            Err(_) => return std::future::pending().await,
        };
        let lookups = stream::iter(examined.origins)
            .map(|(origin, names)| async move { check_origin(outbound, &origin, &names).await });
        let mut all = examined.shortcomings;
        all.extend(lookups.buffered(LOOKUPS_MAX).concat().await);
        all
    })
}

fn examine(config: &PushConfig, subscriptions: Vec<PushSubscription>) -> Examined {
    let mut examined = Examined::default();
    // The watch of the subscriptions meets and reports one that cannot be read.
    let subscriptions = subscriptions.into_iter().flat_map(read_owned_subscription);
    for owned in subscriptions.filter(|owned| !owned.details.delivery.is_queue()) {
        let name = &owned.work.name;
        let settings = &owned.work.config;
        let secrets = Secrets {
            subscription: name.clone(),
            directory: config.secrets_directory.clone(),
            keys: config.secret_keys.clone(),
        };
        let mut recipients = Recipients::new(secrets, config.outbound.clone()).for_one_check();
        if let Err(error) = recipients.read(settings, &owned.details.endpoint) {
            examined
                .shortcomings
                .push(Shortcoming::certain(name, error.to_string()));
            continue;
        }
        for url in [&settings.endpoint]
            .into_iter()
            .chain(&settings.oauth_token_url)
        {
            let names = examined
                .origins
                .entry(origin_of(url).to_owned())
                .or_default();
            if names.last() != Some(name) {
                names.push(name.clone());
            }
        }
    }
    examined
}

/// A path or a query can have a secret, and does not matter for the address.
fn origin_of(url: &str) -> &str {
    let authority = url.find("://").map_or(0, |at| at + "://".len());
    let end = url[authority..].find(['/', '?', '#']);
    end.map_or(url, |end| &url[..authority + end])
}

async fn check_origin(
    outbound: &OutboundClient,
    origin: &str,
    names: &[WorkName],
) -> Vec<Shortcoming> {
    let checked = timeout(LOOKUP_TIMEOUT, outbound.permitted_addresses(origin)).await;
    let shortcoming = |name| match &checked {
        Ok(Ok(_)) => None,
        Ok(Err(error @ (OutboundError::Refused { .. } | OutboundError::Port { .. }))) => {
            Some(Shortcoming::certain(name, error.to_string()))
        }
        Ok(Err(_)) | Err(_) => Some(Shortcoming::possible(
            name,
            "the host of its endpoint cannot be resolved",
        )),
    };
    names.iter().filter_map(shortcoming).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_has_no_path_or_query() {
        assert_eq!(
            origin_of("https://hooks.example:8443/a/secret"),
            "https://hooks.example:8443"
        );
        assert_eq!(origin_of("http://[::1]?token=secret"), "http://[::1]");
        assert_eq!(origin_of("http://hooks.example"), "http://hooks.example");
    }
}
