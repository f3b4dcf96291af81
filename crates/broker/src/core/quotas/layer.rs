//! Middleware that attaches the [`Payer`] to a call. For gRPC clients, it also enforces the quotas on connections and
//! requests. It runs after authentication.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use flotilla_protocol::{ApiError, Method, PacedByInterface, Rpc, read_timeout, v1};
use flotilla_quota::{Rate, Seat};
use flotilla_types::Principal;
use tonic::Status;
use tonic::codegen::{Service, http};
use tonic::service::Routes;
use tower::Layer;

use super::interface_payer;
use crate::core::node::Node;
use crate::core::usage::Payer;

/// Every client begins with this call. Without authentication, it is free, because the caller may be an administrator.
const FIRST_CALL: Method = v1::GetMetadataRequest::METHOD;

/// For the client port. The `free_calls` do not count as requests.
pub(crate) fn for_clients(routes: Routes, node: &Arc<Node>, mut free_calls: Vec<Method>) -> Routes {
    if node.authenticator.is_none() {
        free_calls.push(FIRST_CALL);
    }
    let layer = QuotaLayer {
        node: Arc::clone(node),
        is_client_port: true,
        free_calls: free_calls.into(),
    };
    Routes::from(routes.into_axum_router().layer(layer))
}

/// For the other interfaces of this process.
pub(crate) fn for_interfaces(routes: Routes, node: &Arc<Node>) -> Routes {
    let layer = QuotaLayer {
        node: Arc::clone(node),
        is_client_port: false,
        free_calls: Arc::default(),
    };
    Routes::from(routes.into_axum_router().layer(layer))
}

#[derive(Clone)]
struct QuotaLayer {
    node: Arc<Node>,
    is_client_port: bool,
    free_calls: Arc<[Method]>,
}

impl QuotaLayer {
    async fn admit(&self, head: &mut http::request::Parts) -> Result<(), ApiError> {
        let Some(payer) = self.payer(head) else {
            return Ok(());
        };
        if let Some(seat) = head.extensions.get::<Seat>() {
            seat.take(&payer.account)?;
        }
        if self.is_client_port && !self.is_free(head.uri.path()) {
            payer.admit(Rate::Requests, 1).await?;
        }
        head.extensions.insert(payer);
        Ok(())
    }

    fn payer(&self, head: &http::request::Parts) -> Option<Payer> {
        let principal = match head.extensions.get::<Principal>() {
            Some(_) if head.extensions.get::<PacedByInterface>().is_some() => return None,
            Some(principal) => principal.clone(),
            None => self.is_client_port.then(Principal::anonymous)?,
        };
        // A call can wait for two quotas, and must then still have time for its work.
        let share = read_timeout(&head.headers).map_or(Duration::MAX, |timeout| timeout / 3);
        let payer = interface_payer(&self.node, principal);
        Some(Payer {
            is_grpc_client: self.is_client_port,
            wait_max: share.min(payer.wait_max),
            ..payer
        })
    }

    fn is_free(&self, path: &str) -> bool {
        self.free_calls.iter().any(|call| call.path() == path)
    }
}

impl<S> Layer<S> for QuotaLayer {
    type Service = WithQuotas<S>;

    fn layer(&self, inner: S) -> WithQuotas<S> {
        let layer = self.clone();
        WithQuotas { layer, inner }
    }
}

#[derive(Clone)]
struct WithQuotas<S> {
    layer: QuotaLayer,
    inner: S,
}

impl<S, B, R> Service<http::Request<B>> for WithQuotas<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>, Error = Infallible>
        + Clone
        + Send
        + 'static,
    S::Future: Send,
    B: Send + 'static,
    R: Default,
{
    type Response = http::Response<R>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        // The instance that is ready must be used for this request.
        let next = self.clone();
        let Self { layer, mut inner } = std::mem::replace(self, next);
        Box::pin(async move {
            let (mut head, body) = request.into_parts();
            match layer.admit(&mut head).await {
                Ok(()) => inner.call(http::Request::from_parts(head, body)).await,
                Err(error) => Ok(Status::from(error).into_http()),
            }
        })
    }
}
