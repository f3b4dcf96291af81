//! Lists all services, and waits for their changes.
//!
//! The services are on the leaders of all coordinators. All callers of a node share the lists that it collects from them, so
//! the traffic between the nodes does not depend on the number of callers that wait.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::limits::JOB_WAIT_MS_MAX;
use flotilla_protocol::{ApiError, MissingMajority, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::Resource;
use flotilla_types::ServiceType;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};
use tonic::Response;

use super::descriptions::{VersionRange, service_message};
use super::service::RegistryService;
use crate::core::coordinators::{Listed, Listing, list_coordinated};
use crate::core::copy_note::CopyNote;
use crate::core::majority;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Minimum time between two lists.
const INTERVAL: Duration = Duration::from_millis(200);

/// All services, sorted by type, and whether they were read from copies.
type Collected = Result<(Arc<[v1::Service]>, Option<MissingMajority>), ApiError>;

/// The last list, and when its collection began.
#[derive(Default)]
pub(crate) struct SharedList(Mutex<Option<(Instant, Collected)>>);

impl Listing for v1::Service {
    type Request = v1::ListServicesRequest;
    type Source = ();

    fn led(_: &Node, _: &(), coordinator: &Coordinator) -> Option<Vec<Self>> {
        Some(coordinator.look(|state| {
            let services = state.services().services();
            services
                .map(|(name, service)| service_message(name, service))
                .collect()
        }))
    }

    fn read(response: Response<v1::ListServicesResponse>) -> Listed<Self> {
        Listed::read(response, |response| response.services)
    }
}

pub(super) async fn list(
    registry: &RegistryService,
    request: v1::ListServicesRequest,
    origin: &Origin,
) -> Result<v1::ListServicesResponse, ApiError> {
    let node = &registry.node;
    if origin.local_only() {
        let listed = list_coordinated(node, &(), origin).await?;
        return Ok(v1::ListServicesResponse {
            services: listed.parts,
            etag: String::new(),
        });
    }
    let range = VersionRange::parse(&request.version_range)?;
    if !request.r#type.is_empty() {
        ServiceType::parse(&request.r#type)?;
    }
    let wait = Duration::from_millis(request.max_wait_ms.min(JOB_WAIT_MS_MAX).into());
    let deadline = Instant::now() + wait;
    loop {
        node.refuse_when_stopping()?;
        let (all, missing) = registry.list.next(node).await?;
        match missing {
            Some(missing) if origin.accepts_copy() => origin.note_copy(&missing),
            Some(missing) => return Err(missing.error("the services cannot be listed")),
            None => {}
        }
        let is_wanted = |service: &&v1::Service| {
            (request.r#type.is_empty() || service.r#type == request.r#type)
                && node.sees(origin, Resource::Service(&service.r#type))
        };
        let wanted: Vec<_> = all.iter().filter(is_wanted).collect();
        let etag = etag(&wanted);
        if etag != request.known_etag || Instant::now() + INTERVAL > deadline {
            let services = wanted
                .into_iter()
                .map(|service| range.select(service.clone()))
                .collect();
            return Ok(v1::ListServicesResponse { services, etag });
        }
    }
}

impl SharedList {
    /// A list whose collection begins after this call, so that it has every change that the caller may know of.
    pub(super) async fn next(&self, node: &Node) -> Collected {
        let asked_at = Instant::now();
        let mut last = self.0.lock().await;
        if let Some((began_at, collected)) = &*last {
            if *began_at > asked_at {
                return collected.clone();
            }
            sleep_until(*began_at + INTERVAL).await;
        }
        let began_at = Instant::now();
        let collected = collect(node).await;
        last.insert((began_at, collected)).1.clone()
    }
}

async fn collect(node: &Node) -> Collected {
    let reader = Origin::node_with(Some(CopyNote::default()));
    // This node may not know yet that there are coordinators.
    if node.state().coordinators().is_empty() {
        majority::catch_up_to_read(node, &reader).await?;
    }
    let listed = list_coordinated::<v1::Service>(node, &(), &reader).await?;
    let mut services = listed.parts;
    // While a leader changes, two nodes can respond for its coordinator.
    services.sort_by(|a, b| a.r#type.cmp(&b.r#type).then(b.revision.cmp(&a.revision)));
    services.dedup_by(|a, b| a.r#type == b.r#type);
    Ok((services.into(), reader.missing_majority()))
}

/// Nodes of different releases may compute different values. A caller then gets one response without a change.
fn etag(services: &[&v1::Service]) -> String {
    let mut hasher = DefaultHasher::new();
    for service in services {
        (&service.r#type, service.revision).hash(&mut hasher);
    }
    format!("{:016x}", hasher.finish())
}
