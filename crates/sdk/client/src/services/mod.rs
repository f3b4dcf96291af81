//! Services: instances register with a lease, others find and watch them, and they send each other messages.

mod description;
mod graph;
mod inbox;
mod message;
mod messages;
mod registration;

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_types::ServiceType;

pub use description::{
    InstanceDescription, InstanceLease, NewInstance, ServiceDescription, ServiceHealth,
    ServiceInstance, ServiceList,
};
pub use graph::{ServiceGraph, ServiceTraffic, TrafficKind};
pub use inbox::{Inbox, InboxMessage, InboxStatus};
pub use message::{Recipient, ServiceError, ServiceMessage, ServiceReply};
pub use messages::ServiceMessages;
pub use registration::Registration;

use crate::ClientError;
use crate::core::{Call, Core, Repeat};

/// Nodes look for changes at this interval, so they cannot wait for a shorter time.
const WAIT_MIN: Duration = Duration::from_millis(200);

/// The registry of services. Cheap to clone.
///
/// ```no_run
/// # use flotilla_client::{Client, NewInstance, ServiceQuery, ServiceType};
/// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
/// let auth = ServiceType::parse("auth")?;
/// let instance = NewInstance::new(auth.clone(), "1.4.2").address("10.0.0.7:9000");
/// let registration = client.services().register(instance).await?;
///
/// let found = client.services().get(&auth, "^1.4").await?;
/// let addresses: Vec<_> = found.healthy().map(|instance| &instance.description.address).collect();
///
/// registration.deregister().await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct ServiceRegistry {
    core: Arc<Core>,
}

/// Which services and instances a list has. By default, all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceQuery {
    pub service: Option<ServiceType>,
    /// Such as `^1.4` or `>=1.2, <3`. Empty means all versions.
    pub version_range: String,
}

impl ServiceRegistry {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self { core }
    }

    /// Registers an instance, and renews its lease in the background until the result is dropped.
    pub async fn register(&self, instance: NewInstance) -> Result<Registration, ClientError> {
        self.register_with_health(instance, Ok(())).await
    }

    /// As [`register`](Self::register), for an instance that may not be healthy yet.
    pub async fn register_with_health(
        &self,
        instance: NewInstance,
        health: Result<(), String>,
    ) -> Result<Registration, ClientError> {
        let error = health.err();
        let duration = self.acquire_lease(&instance, error.as_deref()).await?;
        Ok(Registration::start(self.clone(), instance, duration, error))
    }

    /// Registers an instance for a caller that [renews](Self::renew_lease) the lease itself. `error` says why the instance is
    /// unhealthy. Returns the duration of the lease.
    pub async fn acquire_lease(
        &self,
        instance: &NewInstance,
        error: Option<&str>,
    ) -> Result<Duration, ClientError> {
        let request = v1::RegisterInstanceRequest {
            lease: Some(instance.lease.to_message()),
            description: Some(instance.description.to_message()),
            // 0 would mean the default.
            lease_ms: u32::try_from(instance.lease_duration.as_millis())
                .unwrap_or(u32::MAX)
                .max(1),
            error: error.map(str::to_owned),
        };
        let response = self.core.call(Repeat::Always, request).await?;
        Ok(Duration::from_millis(response.lease_ms.into()))
    }

    /// Renews a lease, and reports why the instance is unhealthy, if it is. Fails with `UNKNOWN_INSTANCE` if the lease has ended.
    pub async fn renew_lease(
        &self,
        lease: &InstanceLease,
        error: Option<&str>,
    ) -> Result<(), ClientError> {
        self.core
            .call(Repeat::Always, renewal(lease, error))
            .await
            .map(drop)
    }

    /// Removes an instance at once. It is not an error if its lease has already ended, unless another registration has its id:
    /// that fails with `INSTANCE_EXISTS`.
    pub async fn release_lease(&self, lease: &InstanceLease) -> Result<(), ClientError> {
        let lease = Some(lease.to_message());
        let request = v1::DeregisterInstanceRequest { lease };
        self.core.call(Repeat::Always, request).await.map(drop)
    }

    /// A service with its instances in a range of versions, such as `^1.4`. An empty range means all.
    pub async fn get(
        &self,
        service: &ServiceType,
        version_range: &str,
    ) -> Result<ServiceDescription, ClientError> {
        let request = v1::GetServiceRequest {
            r#type: service.to_string(),
            version_range: version_range.to_owned(),
        };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        ServiceDescription::read(
            response
                .service
                .ok_or_else(|| ClientError::missing("the service"))?,
        )
    }

    pub async fn list(&self, query: &ServiceQuery) -> Result<ServiceList, ClientError> {
        self.watch(query, "", Duration::ZERO).await
    }

    /// As [`list`](Self::list), but waits until the list differs from the one with this [`etag`](ServiceList::etag). Returns
    /// the same list after about `wait`.
    pub async fn watch(
        &self,
        query: &ServiceQuery,
        known_etag: &str,
        wait: Duration,
    ) -> Result<ServiceList, ClientError> {
        let until = crate::deadline::after(tokio::time::Instant::now(), wait);
        loop {
            let left = || until.saturating_duration_since(tokio::time::Instant::now());
            let call = Call::per_attempt(|timeout| {
                v1::ListServicesRequest {
                    r#type: query
                        .service
                        .as_ref()
                        .map(ToString::to_string)
                        .unwrap_or_default(),
                    version_range: query.version_range.clone(),
                    known_etag: known_etag.to_owned(),
                    // Leaves time for the response.
                    max_wait_ms: u32::try_from(left().min(timeout / 2).as_millis())
                        .unwrap_or(u32::MAX),
                }
            });
            let response = self.core.call(Repeat::ReadOnly, call).await?;
            if response.etag != known_etag || left() < WAIT_MIN {
                return ServiceList::read(response);
            }
        }
    }

    /// Deletes a service without instances and without messages, which is otherwise reported as down for ever.
    pub async fn delete(&self, service: &ServiceType) -> Result<(), ClientError> {
        self.remove(service, false).await
    }

    /// As [`delete`](Self::delete), together with the messages and dead letters of the service.
    pub async fn delete_with_messages(&self, service: &ServiceType) -> Result<(), ClientError> {
        self.remove(service, true).await
    }

    async fn remove(
        &self,
        service: &ServiceType,
        delete_messages: bool,
    ) -> Result<(), ClientError> {
        let request = v1::DeleteServiceRequest {
            r#type: service.to_string(),
            delete_messages,
        };
        self.core.call(Repeat::IfDefinite, request).await.map(drop)
    }
}

impl std::fmt::Debug for ServiceRegistry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServiceRegistry").finish_non_exhaustive()
    }
}

fn renewal(lease: &InstanceLease, error: Option<&str>) -> v1::RenewInstanceRequest {
    v1::RenewInstanceRequest {
        lease: Some(lease.to_message()),
        error: error.map(str::to_owned),
    }
}
