//! Gives the broker the checks of whether this node could take over work and clients from others.

use std::sync::Arc;

use flotilla_broker::{AllWork, TakeoverChecker, TakeoverProblem};
use flotilla_cdc::CaptureConfig;
use flotilla_client::Client;
use flotilla_net::{Keyring, expiry};
use flotilla_push::PushConfig;
use futures::FutureExt;

use super::certificates;
use crate::config::{PartialAddress, ServerConfig};

/// The hosts to which this node sends clients, and its certificates.
#[derive(Clone)]
pub(super) struct Advertised {
    hosts: Vec<String>,
    keyring: Option<Arc<Keyring>>,
}

impl Advertised {
    pub(super) fn of(config: &ServerConfig, keyring: Option<&Arc<Keyring>>) -> Self {
        let client =
            PartialAddress::parse(&config.addresses.client).and_then(|address| address.host);
        let mut hosts = Vec::from_iter(client);
        if config.listen.kafka.is_some() {
            hosts.push(config.kafka.advertised.host.clone());
        }
        if config.listen.kafka_external.is_some() && config.kafka.has_external_tls {
            hosts.push(config.kafka.advertised_external.host.clone());
        }
        hosts.sort();
        hosts.dedup();
        Self {
            hosts,
            keyring: keyring.cloned(),
        }
    }

    fn problems(&self) -> Vec<TakeoverProblem> {
        let Some(keyring) = &self.keyring else {
            return Vec::new();
        };
        let missing = self.hosts.iter().filter(|host| !keyring.is_valid_for(host));
        let problem = |host| TakeoverProblem {
            subject: format!("address {host}"),
            reason: format!(
                "its certificate for clients lacks the advertised host {host}, so clients that verify it cannot connect"
            ),
            is_certain: true,
        };
        let expired = certificates::own_expiry().filter(|own| own.at < expiry::now());
        let expired = expired.map(|_| TakeoverProblem {
            subject: "encrypted connections".to_owned(),
            reason: "its certificate has expired".to_owned(),
            is_certain: true,
        });
        missing.map(problem).chain(expired).collect()
    }
}

pub(super) fn checker(
    advertised: Advertised,
    client: Client,
    push: PushConfig,
    capture: CaptureConfig,
) -> TakeoverChecker {
    Box::new(move |work: AllWork| {
        let mut problems = advertised.problems();
        let subscriptions = flotilla_push::check_takeover(push.clone(), work.subscriptions);
        let connectors =
            flotilla_cdc::check_takeover(client.clone(), capture.clone(), work.connectors);
        async move {
            let (subscriptions, connectors) = tokio::join!(subscriptions, connectors);
            for (kind, shortcomings) in [("subscription", subscriptions), ("connector", connectors)]
            {
                problems.extend(shortcomings.into_iter().map(|shortcoming| TakeoverProblem {
                    subject: format!("{kind} {}", shortcoming.work),
                    reason: shortcoming.reason,
                    is_certain: shortcoming.is_certain,
                }));
            }
            problems
        }
        .boxed()
    })
}
