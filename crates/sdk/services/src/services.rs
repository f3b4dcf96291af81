//! The services that a process knows: its own, and those of the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{ServiceDescription, ServiceHealth, ServiceQuery};
use futures::future::join_all;
use parking_lot::Mutex;

use crate::ServiceType;
use crate::health_state::Health;
use crate::instance::Instance;
use crate::router::Router;

/// Timeout for the list of the services in other processes.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// The services that a process knows.
pub(crate) struct Services {
    pub(crate) router: Arc<Router>,
    /// In the order of their registration.
    local: Mutex<Vec<Arc<Instance>>>,
    /// The last list of the cluster.
    remote: Mutex<Vec<ServiceDescription>>,
}

impl Services {
    pub(crate) fn new(router: Arc<Router>) -> Self {
        Self {
            router,
            local: Mutex::default(),
            remote: Mutex::default(),
        }
    }

    pub(crate) fn add(&self, instance: Instance) {
        self.local.lock().push(Arc::new(instance));
    }

    pub(crate) fn local(&self) -> Vec<Arc<Instance>> {
        self.local.lock().clone()
    }

    pub(crate) fn find(&self, service_type: &str) -> Option<Arc<Instance>> {
        self.local
            .lock()
            .iter()
            .find(|instance| instance.context.service_type().as_str() == service_type)
            .cloned()
    }

    pub(crate) async fn local_health(&self) -> BTreeMap<ServiceType, Health> {
        let checks = self.local().into_iter().map(|instance| async move {
            (
                instance.context.service_type().clone(),
                instance.health().await,
            )
        });
        join_all(checks).await.into_iter().collect()
    }

    pub(crate) async fn health_check(&self) -> BTreeMap<ServiceType, Health> {
        let (local, (remote, reachable)) = tokio::join!(self.local_health(), self.remote());
        let remote = remote.into_iter().map(|service| {
            let error = service
                .error()
                .filter(|_| service.health() == ServiceHealth::Down);
            (
                service.service,
                reachable.clone().err().or(error).map_or(Ok(()), Err),
            )
        });
        remote.chain(local).collect()
    }

    /// The services of the cluster. If it cannot be reached, they are those of the last list.
    pub(crate) async fn remote(&self) -> (Vec<ServiceDescription>, Health) {
        let Some(cluster) = &self.router.cluster else {
            return (Vec::new(), Ok(()));
        };
        let why = match tokio::time::timeout(
            LIST_TIMEOUT,
            cluster.services().list(&ServiceQuery::default()),
        )
        .await
        {
            Ok(Ok(list)) => {
                self.remote.lock().clone_from(&list.services);
                return (list.services, Ok(()));
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the cluster does not answer".to_owned(),
        };
        (
            self.remote.lock().clone(),
            Err(format!("its health is unknown: {why}")),
        )
    }
}
