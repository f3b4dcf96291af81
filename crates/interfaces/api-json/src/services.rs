//! Services, their instances, and the traffic between them.

use std::collections::BTreeMap;

use flotilla_client::{ServiceDescription, ServiceGraph, ServiceInstance, ServiceTraffic};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

#[derive(Debug, Serialize, ToSchema)]
pub struct ServiceBody {
    r#type: String,
    /// `ok` if all instances are healthy, `degraded` if some are, and `down` if none is.
    status: &'static str,
    /// When an instance last came, went, or changed its health (RFC 3339).
    since: Option<String>,
    /// Sorted by id.
    instances: Vec<InstanceBody>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Instance, title = "InstanceBody")]
struct InstanceBody {
    id: String,
    version: String,
    address: String,
    endpoints: Vec<String>,
    metadata: BTreeMap<String, String>,
    /// The URL at which the cluster checks the instance.
    #[serde(skip_serializing_if = "String::is_empty")]
    check: String,
    healthy: bool,
    /// Why the instance is unhealthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[schema(minimum = 0)]
    lease_ms: u64,
    /// RFC 3339.
    registered_at: Option<String>,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct GraphBody {
    /// Sorted by sender, addressee and kind.
    edges: Vec<EdgeBody>,
}

#[derive(Debug, Serialize, ToSchema)]
struct EdgeBody {
    /// Null if the sender is not a service.
    from: Option<String>,
    to: String,
    /// `message`, `call` or `direct`.
    kind: &'static str,
    #[schema(minimum = 0)]
    count: u64,
    /// Calls without a successful reply, or messages that became dead letters.
    #[schema(minimum = 0)]
    errors: u64,
    /// The mean duration of the calls.
    mean_ms: Option<f64>,
}

impl ServiceBody {
    /// The command line also prints the empty `check` and `error` of an instance.
    pub fn for_cli(service: &ServiceDescription) -> Value {
        let mut body = json!(Self::from(service));
        for (index, instance) in service.instances.iter().enumerate() {
            body["instances"][index]["check"] = json!(instance.description.check);
            body["instances"][index]["error"] = json!(instance.error);
        }
        body
    }
}

impl From<&ServiceDescription> for ServiceBody {
    fn from(service: &ServiceDescription) -> Self {
        Self {
            r#type: service.service.to_string(),
            status: service.health().as_str(),
            since: service.changed_at.to_rfc_3339(),
            instances: service.instances.iter().map(InstanceBody::from).collect(),
        }
    }
}

impl From<&ServiceInstance> for InstanceBody {
    fn from(instance: &ServiceInstance) -> Self {
        Self {
            id: instance.id.to_string(),
            version: instance.description.version.clone(),
            address: instance.description.address.clone(),
            endpoints: instance.description.endpoints.clone(),
            metadata: instance.description.metadata.clone(),
            check: instance.description.check.clone(),
            healthy: instance.error.is_none(),
            error: instance.error.clone(),
            lease_ms: instance.lease_duration.as_millis() as u64,
            registered_at: instance.registered_at.to_rfc_3339(),
        }
    }
}

impl From<&ServiceGraph> for GraphBody {
    fn from(graph: &ServiceGraph) -> Self {
        Self {
            edges: graph.edges.iter().map(EdgeBody::from).collect(),
        }
    }
}

impl From<&ServiceTraffic> for EdgeBody {
    fn from(edge: &ServiceTraffic) -> Self {
        Self {
            from: edge.from.as_ref().map(ToString::to_string),
            to: edge.to.to_string(),
            kind: edge.kind.as_str(),
            count: edge.count,
            errors: edge.errors,
            mean_ms: edge.mean_ms(),
        }
    }
}
