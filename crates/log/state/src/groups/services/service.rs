//! Services and their instances. The numbers of the fields are those of the image, and must never change.

use std::collections::BTreeMap;

use flotilla_types::{InstanceId, ServiceType};
use minicbor::{Decode, Encode};

use crate::DecodeError;
use crate::groups::image::{COUNT_MAX, ensure};
use crate::limits::{COORDINATOR_INSTANCES_MAX, COORDINATOR_SERVICES_MAX};

/// The services of one coordinator. Initially there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Services {
    /// The number of changes of all services so far.
    #[n(0)]
    pub(super) revision: u64,
    /// By type.
    #[n(1)]
    pub(super) services: BTreeMap<String, Service>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Service {
    #[n(0)]
    pub revision: u64,
    /// When an instance last came, went, or changed its health, in milliseconds since 1970.
    #[n(1)]
    pub changed_at_ms: i64,
    /// By id.
    #[n(2)]
    pub instances: BTreeMap<String, Instance>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Instance {
    /// Chosen by the process, to tell it from another one with the same instance id.
    #[n(0)]
    pub registration_id: String,
    /// The revision of its last registration.
    #[n(1)]
    pub registered: u64,
    #[n(2)]
    pub registered_at_ms: i64,
    #[n(3)]
    pub lease_ms: u32,
    #[n(4)]
    pub description: InstanceDescription,
    /// What the instance reports. `None` if it is healthy.
    #[n(5)]
    pub error: Option<String>,
    /// Why its check fails, or that it has not run yet. `None` if it passes, or if there is none.
    #[n(6)]
    pub check_error: Option<String>,
}

/// What an instance says about itself. It was validated before it was proposed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct InstanceDescription {
    #[n(0)]
    pub version: String,
    #[n(1)]
    pub address: String,
    #[n(2)]
    pub endpoints: Vec<String>,
    #[n(3)]
    pub metadata: BTreeMap<String, String>,
    /// The URL at which the cluster checks the instance.
    #[n(4)]
    pub check: Option<String>,
}

/// One registration of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct InstanceKey {
    #[n(0)]
    pub id: String,
    #[n(1)]
    pub registration_id: String,
}

impl Instance {
    /// Why the instance is unhealthy, by its own report or by its check.
    pub fn problem(&self) -> Option<&str> {
        self.error.as_deref().or(self.check_error.as_deref())
    }
}

impl Services {
    pub fn service(&self, service: &str) -> Option<&Service> {
        self.services.get(service)
    }

    /// By type.
    pub fn services(&self) -> impl ExactSizeIterator<Item = (&String, &Service)> {
        self.services.iter()
    }

    /// The instance, if it still belongs to this registration.
    pub fn instance(&self, service: &str, key: &InstanceKey) -> Option<&Instance> {
        let instance = self.service(service)?.instances.get(&key.id)?;
        (instance.registration_id == key.registration_id).then_some(instance)
    }

    pub fn instance_count(&self) -> usize {
        let services = self.services.values();
        services.map(|service| service.instances.len()).sum()
    }

    /// Checks a decoded image.
    pub(in crate::groups) fn verify(self) -> Result<Self, DecodeError> {
        ensure(self.revision <= COUNT_MAX, "a counter is out of range")?;
        let fits = self.services.len() <= COORDINATOR_SERVICES_MAX
            && self.instance_count() <= COORDINATOR_INSTANCES_MAX;
        ensure(fits, "there are too many services or instances")?;
        for (name, service) in &self.services {
            ensure(
                ServiceType::parse(name).is_ok(),
                "invalid type of a service",
            )?;
            ensure(
                service.revision <= self.revision,
                "the revision of a service is invalid",
            )?;
            for (id, instance) in &service.instances {
                let is_valid =
                    InstanceId::parse(id).is_ok() && instance.registered <= service.revision;
                ensure(is_valid, "an instance of a service is invalid")?;
            }
        }
        Ok(self)
    }
}
