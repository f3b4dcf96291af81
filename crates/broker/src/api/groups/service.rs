//! The `ConsumerGroups` service.

use std::sync::Arc;

use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::Resource;

use super::describe::list_message;
use crate::api::sessions::Sessions;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::coordinators::list_coordinated;
use crate::core::node::Node;
use crate::core::origin::Origin;

pub(crate) struct GroupService {
    pub(super) node: Arc<Node>,
    pub(super) sessions: Arc<Sessions>,
}

impl GroupService {
    pub(crate) fn new(node: Arc<Node>, sessions: Arc<Sessions>) -> Self {
        Self { node, sessions }
    }
}

impl ApiService for GroupService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::ListGroupsRequest {
    type Service = GroupService;
    type Route = Local;

    /// The response has only the groups that the caller may describe.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListGroupsRequest {
    async fn handle(
        self,
        service: &GroupService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        let mut listed = list_coordinated(&service.node, &(), &origin).await?;
        let sees =
            |group: &v1::GroupSummary| service.node.sees(&origin, Resource::Group(&group.group_id));
        listed.parts.retain(sees);
        Ok(list_message(listed))
    }
}
