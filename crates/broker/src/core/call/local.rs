//! Calls that begin on the node that receives them.

use flotilla_protocol::ApiError;
use futures::future::BoxFuture;

use super::{Call, Route};
use crate::core::node::Node;
use crate::core::origin::Origin;

/// The route to a handler on this node.
///
/// The handler may need other nodes for a part of its work: [`Node::propose`] sends a change to the leader of the metadata
/// group, and produce and fetch find the partition's leader or a replica for each request.
pub(crate) struct Local;

/// A call that the receiving node handles.
pub(crate) trait LocalCall: Call {
    fn handle(
        self,
        service: &Self::Service,
        origin: Origin,
    ) -> impl Future<Output = Result<Self::Response, ApiError>> + Send;
}

impl<C: LocalCall> Route<C> for Local {
    fn validate(_: &C, _: &Node) -> Result<(), ApiError> {
        Ok(())
    }

    fn run(
        service: &C::Service,
        call: C,
        origin: Origin,
    ) -> BoxFuture<'_, Result<C::Response, ApiError>> {
        Box::pin(call.handle(service, origin))
    }
}
