//! Enforces what a call declares, and passes it to its route.

use std::sync::Arc;

use flotilla_protocol::ApiError;
use flotilla_quota::Rate;
use tonic::Request;

use super::{Access, ApiService, Audit, Call, Route};
use crate::core::audit::Noted;
use crate::core::majority;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::quotas::partitions;

/// Serves the calls of one gRPC service.
pub(crate) struct Dispatcher<S>(Arc<S>);

impl<S: ApiService> Dispatcher<S> {
    pub(crate) fn new(service: impl Into<Arc<S>>) -> Self {
        Self(service.into())
    }

    pub(crate) async fn dispatch<C: Call<Service = S>>(
        &self,
        request: Request<C>,
    ) -> Result<C::Response, ApiError> {
        let noted = note_change(&request);
        if C::CHECKS_CLUSTER {
            Origin::check_cluster(request.metadata(), self.0.node().peers.cluster())?;
        }
        let origin = Origin::of(&request);
        let call = request.into_inner();
        if !S::SERVES_UNREGISTERED && !call.serves_unregistered() {
            majority::require_registered(self.0.node(), &origin).await?;
        }
        C::check_available(&*self.0).await?;
        let copy_note = origin.copy_note();
        if let Some(payer) = origin.payer().filter(|_| call.written_bytes() > 0) {
            payer.admit(Rate::Write, call.written_bytes()).await?;
        }
        let caller = origin
            .payer()
            .map_or_else(|| origin.caller(), |payer| &payer.principal);
        let response =
            partitions::on_behalf_of(caller.clone(), route(&*self.0, call, origin)).await;
        let response = response.map_err(|error| match copy_note {
            Some(note) => note.qualify(error),
            None => error,
        })?;
        if let Some(noted) = noted {
            noted.amend(|change| C::amend_audit(change, &response));
        }
        Ok(response)
    }
}

/// Checks access, and handles the call here or on another node. Services also use this to call each other. Such calls are
/// not audited.
pub(crate) async fn route<C: Call>(
    service: &C::Service,
    call: C,
    origin: Origin,
) -> Result<C::Response, ApiError> {
    let node = service.node();
    C::Route::validate(&call, node)?;
    call.validate(node)?;
    check_access(node, &origin, call.access())?;
    C::Route::run(service, call, origin).await
}

/// `None` if the call is not audited, or if this node keeps no audit log for it.
fn note_change<C: Call>(request: &Request<C>) -> Option<Noted> {
    let noted = request.extensions().get::<Noted>()?;
    let Audit::Entry(change) = request.get_ref().audit() else {
        return None;
    };
    noted.set(change, request.extensions());
    Some(noted.clone())
}

fn check_access(node: &Node, origin: &Origin, access: Access<'_>) -> Result<(), ApiError> {
    if !matches!(access, Access::Anyone | Access::PeerPort) {
        node.require_current_rules(origin)?;
    }
    match access {
        Access::Needs(action, resource) => node.allow(origin, action, resource),
        Access::NeedsAll(rules) => rules
            .into_iter()
            .try_for_each(|(action, resource)| node.allow(origin, action, resource)),
        Access::Administrator => node.require_administrator(origin),
        Access::PerItem | Access::AfterLookup | Access::Anyone | Access::PeerPort => Ok(()),
    }
}
