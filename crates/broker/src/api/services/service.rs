//! The `Services` service.

use std::sync::Arc;

use flotilla_protocol::{ApiError, v1};
use futures::future::BoxFuture;
use tokio::sync::Notify;

use super::list::{SharedList, list};
use crate::api::sessions::Sessions;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;

pub(crate) struct RegistryService {
    pub(super) node: Arc<Node>,
    pub(super) sessions: Arc<Sessions>,
    pub(super) list: SharedList,
    /// Signals that an instance with a check has registered.
    pub(super) has_new_check: Notify,
}

impl RegistryService {
    pub(crate) fn new(node: Arc<Node>, sessions: Arc<Sessions>) -> Self {
        Self {
            node,
            sessions,
            list: SharedList::default(),
            has_new_check: Notify::new(),
        }
    }
}

impl ApiService for RegistryService {
    fn node(&self) -> &Node {
        &self.node
    }

    fn check_available(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move { self.node.require_support("the registry of services").await })
    }
}

impl Call for v1::ListServicesRequest {
    type Service = RegistryService;
    type Route = Local;

    /// The response has only the services that the caller may describe.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListServicesRequest {
    async fn handle(
        self,
        service: &RegistryService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        list(service, self, &origin).await
    }
}
