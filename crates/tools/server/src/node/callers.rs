//! Connects the ports for HTTP, text and Kafka's clients to the broker in this process.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_broker::{Broker, ScramKey};
use flotilla_client::{
    ApiError, CallerCredentials, Client, ClientConfig, ClientError, ErrorCode, NodeChannel,
    Principal, Routing,
};
use flotilla_ingress::{Account, Authenticator};
use flotilla_net::Role;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tower::util::BoxCloneSyncService;

use super::client_clock;

/// A placeholder for the address of the node. It is never resolved, because calls go to the broker directly.
const THIS_NODE: &str = "this-node:1";
/// Delay between attempts to connect to the broker.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Authenticates callers through the broker.
#[derive(Default)]
pub(super) struct BrokerAuthenticator {
    broker: OnceLock<Broker>,
}

impl BrokerAuthenticator {
    pub(super) fn begin(&self, broker: Broker) {
        // A node has one broker.
        let _ = self.broker.set(broker);
    }

    fn broker(&self) -> Result<&Broker, ApiError> {
        self.broker.get().ok_or_else(|| {
            let message = "the node is starting: try again in a moment";
            ApiError::new(ErrorCode::LeaderNotAvailable, message)
        })
    }
}

impl Authenticator for BrokerAuthenticator {
    fn identify<'a>(
        &'a self,
        shown: CallerCredentials<'a>,
    ) -> BoxFuture<'a, Result<Principal, ClientError>> {
        async move { Ok(self.broker()?.identify(shown).await?) }.boxed()
    }

    fn scram_key(&self, name: &str) -> Result<(Principal, ScramKey), ClientError> {
        Ok(self.broker()?.scram_key(name)?)
    }

    fn time_left<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Option<Duration>> {
        async move { self.broker.get()?.time_left(token).await }.boxed()
    }

    fn has_rules_for(&self, caller: &Principal, address: IpAddr) -> bool {
        self.broker
            .get()
            .is_some_and(|broker| broker.has_rules_for(caller, address))
    }

    fn role_of(&self, caller: &Principal) -> Role {
        self.broker
            .get()
            .map_or(Role::Unknown, |broker| broker.role_of(caller))
    }

    fn account_of(&self, principal: &Principal) -> Option<Arc<Account>> {
        Some(self.broker.get()?.account_of(principal))
    }
}

/// Connects to the broker as soon as the node has the metadata of its cluster. The client acts for the node.
/// `None` if the node stops before.
pub(super) async fn connect(routes: Routes, stop: &CancellationToken) -> Option<Client> {
    let node = NodeChannel::local(BoxCloneSyncService::new(routes));
    let config = ClientConfig {
        routing: Routing::ThroughBootstrap,
        clock: client_clock::now,
        ..ClientConfig::new([THIS_NODE])
    };
    loop {
        let node = node.clone();
        let connecting = Client::over(Arc::new(move |_| Ok(node.clone())), config.clone());
        match stop.run_until_cancelled(connecting).await? {
            Ok(client) => return Some(client),
            Err(error) => {
                tracing::debug!(%error, "the broker of this node does not answer yet");
                stop.run_until_cancelled(tokio::time::sleep(RETRY_DELAY))
                    .await;
            }
        }
    }
}
