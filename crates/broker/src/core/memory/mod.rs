//! Middleware that takes the memory of large requests and responses from the budget of the node, and keeps the reserved
//! connections for administrators.

mod request_body;

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use flotilla_net::memory::budget;
use flotilla_net::{ConnectionHandle, RemoteCertificate, Role};
use flotilla_protocol::ApiError;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, Principal};
use http_body_util::BodyExt;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Bytes, Service, StdError, http};
use tonic::service::Routes;
use tower::Layer;

pub(crate) use self::request_body::connection_window_bytes;
use self::request_body::{CallMemory, RequestBody, WaitingStreams};
use crate::core::node::Node;

/// Smaller pieces of a response are not counted. A stream has few of them at a time.
const COUNTED_BYTES_MIN: usize = 64 << 10;

/// For the port for clients. It must be inside of authentication.
pub(crate) fn for_clients(routes: Routes, node: &Arc<Node>) -> Routes {
    let clients = Clients {
        node: Arc::clone(node),
        waiting: WaitingStreams::default(),
    };
    Routes::from(routes.into_axum_router().layer(MemoryLayer(Some(clients))))
}

/// For the peer port. Forwarded requests do not wait: both nodes hold memory for them, so they could wait for each other.
pub(crate) fn for_peers(routes: Routes) -> Routes {
    Routes::from(routes.into_axum_router().layer(MemoryLayer(None)))
}

/// A caller that may alter the cluster counts as an administrator.
pub(crate) fn role_of(node: &Node, caller: &Principal) -> Role {
    if node.authenticator.is_none() {
        Role::Unknown
    } else if node.may(caller, AccessAction::Alter, Resource::Cluster) {
        Role::Administrator
    } else {
        Role::Client
    }
}

#[derive(Clone)]
struct Clients {
    node: Arc<Node>,
    waiting: WaitingStreams,
}

#[derive(Clone)]
struct MemoryLayer(Option<Clients>);

#[derive(Clone)]
struct WithMemory<S> {
    clients: Option<Clients>,
    inner: S,
}

impl<S> Layer<S> for MemoryLayer {
    type Service = WithMemory<S>;

    fn layer(&self, inner: S) -> WithMemory<S> {
        let clients = self.0.clone();
        WithMemory { clients, inner }
    }
}

impl Clients {
    fn accept(
        &self,
        request: http::Request<Body>,
        connection: &ConnectionHandle,
        call: &CallMemory,
    ) -> Result<http::Request<Body>, ApiError> {
        let caller = request.extensions().get::<Principal>();
        let role = caller.map_or(Role::Unknown, |caller| role_of(&self.node, caller));
        let checked = connection.check_caller(role);
        checked.map_err(|error| ApiError::new(ErrorCode::Overloaded, error.to_string()))?;
        let (head, body) = request.into_parts();
        let body = RequestBody::new(body, head.uri.path(), connection, call, &self.waiting);
        Ok(http::Request::from_parts(head, Body::new(body)))
    }
}

impl<S, B, R> Service<http::Request<B>> for WithMemory<S>
where
    S: Service<http::Request<Body>, Response = http::Response<R>, Error = Infallible>,
    S::Future: Send + 'static,
    B: http_body::Body<Data = Bytes, Error: Into<StdError>> + Send + 'static,
    R: http_body::Body<Data = Bytes, Error: Into<StdError>> + Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let mut request = request.map(Body::new);
        let remote = request.extensions().get::<RemoteCertificate>();
        let Some(connection) = remote.and_then(RemoteCertificate::connection).cloned() else {
            let responding = self.inner.call(request);
            return Box::pin(async move { Ok(responding.await?.map(Body::new)) });
        };
        let call = CallMemory::default();
        if let Some(clients) = &self.clients {
            request = match clients.accept(request, &connection, &call) {
                Ok(request) => request,
                Err(error) => {
                    return Box::pin(std::future::ready(Ok(Status::from(error).into_http())));
                }
            };
        }
        let responding = connection.clone().scope(self.inner.call(request));
        Box::pin(async move {
            let response = responding.await?;
            drop(call);
            Ok(response.map(|body| counted(Body::new(body), connection)))
        })
    }
}

/// Counts each large piece of the body until it is written to the socket.
fn counted(body: Body, connection: ConnectionHandle) -> Body {
    if http_body::Body::is_end_stream(&body) {
        return body;
    }
    Body::new(body.map_frame(move |frame| {
        frame.map_data(|data| match data.len() {
            bytes @ COUNTED_BYTES_MIN.. => budget()
                .responses
                .charge(bytes, Some(&connection))
                .attach(data),
            _ => data,
        })
    }))
}
