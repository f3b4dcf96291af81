//! Middleware that tells clients which cluster they have reached, and refuses calls that are meant for another one.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use flotilla_protocol::{ApiError, ClusterOrigin, ErrorReason};
use flotilla_types::ErrorCode;
use futures::TryFutureExt;
use futures::future::{self, BoxFuture};
use tonic::Status;
use tonic::codegen::{Service, http};
use tonic::service::Routes;
use tower::layer::layer_fn;

use crate::core::node::Node;

pub(crate) fn check_expected_cluster(routes: Routes, node: &Arc<Node>) -> Routes {
    let node = Arc::clone(node);
    let layer = layer_fn(move |inner| {
        let node = Arc::clone(&node);
        ExpectedCluster { node, inner }
    });
    Routes::from(routes.into_axum_router().layer(layer))
}

#[derive(Clone)]
struct ExpectedCluster<S> {
    node: Arc<Node>,
    inner: S,
}

impl<S, B, R> Service<http::Request<B>> for ExpectedCluster<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>, Error = Infallible>,
    S::Future: Send + 'static,
    R: Default + Send + 'static,
{
    type Response = http::Response<R>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let Some(own) = ClusterOrigin::new(self.node.state().origin()) else {
            return Box::pin(self.inner.call(request));
        };
        if ClusterOrigin::read(request.headers()).is_some_and(|expected| expected != own) {
            let message =
                "the node at this address belongs to another cluster: correct advertise.client";
            let error = ApiError::new(ErrorCode::ClusterMismatch, message)
                .with_reason(ErrorReason::WrongAdvertisedAddress);
            return Box::pin(future::ok(Status::from(error).into_http()));
        }
        Box::pin(self.inner.call(request).map_ok(move |mut response| {
            own.write(response.headers_mut());
            response
        }))
    }
}
