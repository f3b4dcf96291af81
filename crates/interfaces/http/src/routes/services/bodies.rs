//! The bodies of the registry that only the HTTP port has.

use std::collections::BTreeMap;

use flotilla_api_json::ServiceBody;
use flotilla_client::ServiceList;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Services, sorted by type.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ServicesBody {
    services: Vec<ServiceBody>,
    /// Send it as `known_etag` to wait for a change.
    etag: String,
}

/// The health of all services.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ServicesHealthBody {
    /// The worst status of any service.
    status: &'static str,
    /// By type.
    services: BTreeMap<String, ServiceHealthBody>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ServiceHealthBody {
    /// `ok` if all instances are healthy, `degraded` if some are, and `down` if none is.
    status: &'static str,
    /// Why the status is not `ok`.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[schema(minimum = 0)]
    healthy_instances: usize,
    #[schema(minimum = 0)]
    instances: usize,
    /// When an instance last came, went, or changed its health (RFC 3339).
    since: Option<String>,
}

/// An instance to be registered. Its version, address, endpoints, metadata and check together can have 2 KiB.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewInstanceBody {
    /// A semantic version.
    #[schema(example = "1.4.2")]
    pub(crate) version: String,
    /// Where other services reach the instance.
    #[serde(default)]
    pub(crate) address: String,
    /// What the instance offers, for example the names of its methods.
    #[serde(default)]
    pub(crate) endpoints: Vec<String>,
    #[serde(default)]
    pub(crate) metadata: BTreeMap<String, String>,
    /// How the cluster checks the instance: `http://HOST:PORT/PATH`, `grpc://HOST:PORT` or `tcp://HOST:PORT`.
    #[serde(default)]
    pub(crate) check: String,
    /// The instance is removed if it does not renew its lease for this time. By default 10,000.
    #[schema(minimum = 1_000, maximum = 1_800_000)]
    pub(crate) lease_ms: Option<u32>,
    /// Tells this process from another one with the same instance id. With it, the request can be repeated. By default a
    /// random one.
    pub(crate) registration_id: Option<String>,
    /// Why the instance is unhealthy.
    pub(crate) error: Option<String>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct LeaseBody {
    /// Send it to renew the lease, and to remove the instance.
    pub(crate) registration_id: String,
    #[schema(minimum = 0)]
    pub(crate) lease_ms: u64,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RenewalBody {
    pub(crate) registration_id: String,
    /// Why the instance is unhealthy. Without it, the instance is healthy.
    pub(crate) error: Option<String>,
}

impl From<ServiceList> for ServicesBody {
    fn from(list: ServiceList) -> Self {
        Self {
            services: list.services.iter().map(ServiceBody::from).collect(),
            etag: list.etag,
        }
    }
}

impl From<&ServiceList> for ServicesHealthBody {
    fn from(list: &ServiceList) -> Self {
        let services = list.services.iter().map(|service| {
            let health = ServiceHealthBody {
                status: service.health().as_str(),
                error: service.error(),
                healthy_instances: service.healthy().count(),
                instances: service.instances.len(),
                since: service.changed_at.to_rfc_3339(),
            };
            (service.service.to_string(), health)
        });
        Self {
            status: list.health().as_str(),
            services: services.collect(),
        }
    }
}
