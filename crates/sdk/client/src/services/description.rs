//! Services and their instances.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::limits::SESSION_TIMEOUT_MS_DEFAULT;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{InstanceId, ServiceType, Timestamp};

use crate::ClientError;

/// An instance to be registered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewInstance {
    pub lease: InstanceLease,
    /// The instance is removed if it does not renew its lease for this time. 1 second to 30 minutes; default 10 seconds.
    pub lease_duration: Duration,
    pub description: InstanceDescription,
}

/// One registration of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceLease {
    pub service: ServiceType,
    pub id: InstanceId,
    /// Tells this process from another one with the same `id`. Default: random.
    pub registration_id: String,
}

/// What an instance says about itself. All strings together can have 2 KiB.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InstanceDescription {
    /// A semantic version, such as `1.4.2`.
    pub version: String,
    /// Where other services reach the instance. Can be empty.
    pub address: String,
    /// What the instance offers, for example the names of its methods.
    pub endpoints: Vec<String>,
    pub metadata: BTreeMap<String, String>,
    /// How the cluster checks the instance: `http://HOST:PORT/PATH`, `grpc://HOST:PORT` or `tcp://HOST:PORT`. Empty means no check.
    pub check: String,
}

/// Services, sorted by type.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceList {
    pub services: Vec<ServiceDescription>,
    /// Differs after every change of these services.
    pub etag: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceDescription {
    pub service: ServiceType,
    /// Sorted by id.
    pub instances: Vec<ServiceInstance>,
    /// When an instance last came, went, or changed its health.
    pub changed_at: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceInstance {
    pub id: InstanceId,
    pub description: InstanceDescription,
    pub lease_duration: Duration,
    pub registered_at: Timestamp,
    /// Why the instance is unhealthy, by its own report or by its check. `None` if it is healthy.
    pub error: Option<String>,
}

/// The health of a service, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServiceHealth {
    /// All instances are healthy.
    Ok,
    /// Some instances are healthy, and some are not.
    Degraded,
    /// No instance is healthy, or there is none.
    Down,
}

impl NewInstance {
    /// An instance with a random id.
    pub fn new(service: ServiceType, version: impl Into<String>) -> Self {
        let random = crate::identity::new_identity();
        let id =
            InstanceId::parse(random.as_str()).expect("invariant: a random id is a short name");
        Self {
            lease: InstanceLease {
                service,
                id,
                registration_id: crate::identity::new_identity().to_string(),
            },
            lease_duration: Duration::from_millis(SESSION_TIMEOUT_MS_DEFAULT.into()),
            description: InstanceDescription {
                version: version.into(),
                ..InstanceDescription::default()
            },
        }
    }

    #[must_use]
    pub fn id(mut self, id: InstanceId) -> Self {
        self.lease.id = id;
        self
    }

    #[must_use]
    pub fn address(mut self, address: impl Into<String>) -> Self {
        self.description.address = address.into();
        self
    }

    #[must_use]
    pub fn endpoint(mut self, endpoint: impl Into<String>) -> Self {
        self.description.endpoints.push(endpoint.into());
        self
    }

    #[must_use]
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.description.metadata.insert(key.into(), value.into());
        self
    }

    #[must_use]
    pub fn check(mut self, url: impl Into<String>) -> Self {
        self.description.check = url.into();
        self
    }

    #[must_use]
    pub fn lease_duration(mut self, duration: Duration) -> Self {
        self.lease_duration = duration;
        self
    }
}

impl InstanceLease {
    pub(super) fn to_message(&self) -> v1::InstanceLease {
        v1::InstanceLease {
            r#type: self.service.to_string(),
            id: self.id.to_string(),
            registration_id: self.registration_id.clone(),
        }
    }
}

impl InstanceDescription {
    pub(super) fn to_message(&self) -> v1::InstanceDescription {
        let Self {
            version,
            address,
            endpoints,
            metadata,
            check,
        } = self.clone();
        v1::InstanceDescription {
            version,
            address,
            endpoints,
            metadata,
            check,
        }
    }
}

impl ServiceList {
    /// The health of the service that is worst off.
    pub fn health(&self) -> ServiceHealth {
        let all = self.services.iter().map(ServiceDescription::health);
        all.max().unwrap_or(ServiceHealth::Ok)
    }

    pub(super) fn read(message: v1::ListServicesResponse) -> Result<Self, ClientError> {
        let services = message.services.into_iter().map(ServiceDescription::read);
        Ok(Self {
            services: services.collect::<Result<_, _>>()?,
            etag: message.etag,
        })
    }
}

impl ServiceDescription {
    pub fn healthy(&self) -> impl Iterator<Item = &ServiceInstance> {
        self.instances
            .iter()
            .filter(|instance| instance.error.is_none())
    }

    pub fn health(&self) -> ServiceHealth {
        ServiceHealth::of(self.healthy().count(), self.instances.len())
    }

    /// Why the health is not [`ServiceHealth::Ok`]: the error of the first unhealthy instance, or that there is no instance.
    pub fn error(&self) -> Option<String> {
        if self.instances.is_empty() {
            return Some("no instance is running".to_owned());
        }
        let mut instances = self.instances.iter();
        instances.find_map(|instance| {
            Some(format!(
                "instance {}: {}",
                instance.id,
                instance.error.as_ref()?
            ))
        })
    }

    pub(super) fn read(message: v1::Service) -> Result<Self, ClientError> {
        let instances = message.instances.into_iter().map(read_instance);
        Ok(Self {
            service: ServiceType::parse(&message.r#type).map_err(ApiError::from)?,
            instances: instances.collect::<Result<_, _>>()?,
            changed_at: Timestamp::from_millis(message.changed_at_ms),
        })
    }
}

impl ServiceHealth {
    /// The health of a service with so many healthy instances, of so many in total.
    pub const fn of(healthy: usize, instances: usize) -> Self {
        match healthy {
            0 => Self::Down,
            _ if healthy < instances => Self::Degraded,
            _ => Self::Ok,
        }
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Degraded => "degraded",
            Self::Down => "down",
        }
    }
}

fn read_instance(message: v1::ServiceInstance) -> Result<ServiceInstance, ClientError> {
    let v1::InstanceDescription {
        version,
        address,
        endpoints,
        metadata,
        check,
    } = message.description.unwrap_or_default();
    Ok(ServiceInstance {
        id: InstanceId::parse(&message.id).map_err(ApiError::from)?,
        description: InstanceDescription {
            version,
            address,
            endpoints,
            metadata,
            check,
        },
        lease_duration: Duration::from_millis(message.lease_ms.into()),
        registered_at: Timestamp::from_millis(message.registered_at_ms),
        error: message.error,
    })
}
