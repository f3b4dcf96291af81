//! Serves the calls of one gRPC service over HTTP/2.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use flotilla_protocol::{CallVisitor, UnaryHandler, WireMessage, serve_unary};
use futures::future::BoxFuture;
use tonic::body::Body;
use tonic::codegen::{Service, StdError, http};
use tonic::service::Routes;
use tonic::{Request, Status};

use super::dispatcher::{AnyCall, ReceivedCall, dispatch};
use super::{ApiService, Call};

/// A call whose request or response is a stream. Each of them has its own way to move large messages without copies.
pub(crate) trait StreamingCall: Call {
    /// Decodes the request, passes it to [`dispatch_stream`](super::dispatch_stream), and encodes the response.
    fn serve(
        service: Arc<Self::Service>,
        request: http::Request<Body>,
    ) -> impl Future<Output = http::Response<Body>> + Send + 'static;
}

/// Collects the calls of a service whose handlers get the state `S`.
pub(crate) struct GrpcService<S> {
    state: Arc<S>,
    methods: Vec<(&'static str, Handler)>,
}

enum Handler {
    Unary(Box<UnaryHandler>),
    Streaming(Box<StreamingHandler>),
}

type StreamingHandler =
    dyn Fn(http::Request<Body>) -> BoxFuture<'static, http::Response<Body>> + Send + Sync;

type Decode<S> = fn(Arc<S>, Bytes) -> Result<Box<dyn AnyCall<Bytes>>, Status>;

/// The handlers of a service, each with its path.
#[derive(Clone)]
struct Methods(Arc<[(&'static str, Handler)]>);

impl<S: ApiService> GrpcService<S> {
    pub(crate) fn new(state: Arc<S>) -> Self {
        Self {
            state,
            methods: Vec::new(),
        }
    }

    pub(crate) fn add_streaming<C: StreamingCall<Service = S>>(&mut self) {
        let state = Arc::clone(&self.state);
        let handler: Box<StreamingHandler> =
            Box::new(move |request| Box::pin(C::serve(Arc::clone(&state), request)));
        self.methods
            .push((C::METHOD.path(), Handler::Streaming(handler)));
    }

    /// `name` is the full name of the service.
    pub(crate) fn add_to(self, routes: Routes, name: &str) -> Routes {
        let methods = Methods(self.methods.into());
        let router = routes.into_axum_router();
        Routes::from(router.route_service(&format!("/{name}/{{*method}}"), methods))
    }

    fn add_unary(&mut self, path: &'static str, decode: Decode<S>) {
        let state = Arc::clone(&self.state);
        let handler: Box<UnaryHandler> = Box::new(move |request| {
            let (metadata, extensions, bytes) = request.into_parts();
            let head = Request::from_parts(metadata, extensions, ());
            handle_unary(head, decode(Arc::clone(&state), bytes))
        });
        self.methods.push((path, Handler::Unary(handler)));
    }
}

impl<C> CallVisitor<C> for GrpcService<C::Service>
where
    C: Call + WireMessage,
    C::Response: WireMessage,
{
    fn visit(&mut self) {
        self.add_unary(C::METHOD.path(), |service, bytes| {
            Ok(Box::new(ReceivedCall {
                service,
                call: C::from_bytes(bytes)?,
                encode: |response: C::Response| response.to_bytes(),
            }))
        });
    }
}

fn handle_unary(
    head: Request<()>,
    decoded: Result<Box<dyn AnyCall<Bytes>>, Status>,
) -> BoxFuture<'static, Result<tonic::Response<Bytes>, Status>> {
    Box::pin(async move { Ok(dispatch(head, decoded?).await?) })
}

impl<B> Service<http::Request<B>> for Methods
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<StdError>,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let methods = Arc::clone(&self.0);
        let request = request.map(Body::new);
        Box::pin(async move {
            let found = methods
                .iter()
                .find(|(path, _)| *path == request.uri().path());
            Ok(match found {
                Some((_, Handler::Unary(handler))) => serve_unary(handler, request).await,
                Some((_, Handler::Streaming(handler))) => handler(request).await,
                None => Status::unimplemented("").into_http(),
            })
        })
    }
}
