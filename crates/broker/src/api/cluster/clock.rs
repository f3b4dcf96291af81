//! Confirms a jump of the clocks.

use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::ErrorCode;

use super::service::ClusterService;
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::origin::Origin;
use crate::core::peer_clocks::confirmed_time;

impl Call for v1::ConfirmClockRequest {
    type Service = ClusterService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        Audit::Entry(Change::new("ConfirmClock", Resource::Cluster))
    }
}

impl LocalCall for v1::ConfirmClockRequest {
    async fn handle(self, service: &ClusterService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = service.node();
        let Some(now) = confirmed_time(node).await else {
            let message = "no majority of the nodes agrees on the time, or it has just changed: check the clocks, and retry";
            return Err(ApiError::new(ErrorCode::LeaderNotAvailable, message));
        };
        Ok(v1::ConfirmClockResponse {
            now_ms: now.as_millis(),
            jump_ms: node.deletion_clock.confirm(now).as_millis() as u64,
        })
    }
}
