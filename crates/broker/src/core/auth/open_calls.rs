//! Middleware that limits the calls that need no credentials: health checks, reflection and the explanation of a token. Each
//! one has buffers for as long as its client wants.

use std::convert::Infallible;
use std::task::{Context, Poll};

use flotilla_net::RemoteCertificate;
use flotilla_net::limits::UNAUTHENTICATED_CALLS_MAX;
use flotilla_protocol::{ApiError, map_status};
use flotilla_types::ErrorCode;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use tonic::Status;
use tonic::codegen::{Body, Bytes, Service, StdError, http};
use tonic::service::Routes;
use tower::layer::layer_fn;

use super::auth_layer::OPEN_TO_ALL;

/// The paths of health checks and of reflection begin with this.
const STANDARD_SERVICES: &str = "/grpc.";

pub(crate) fn limit_open_calls(routes: Routes) -> Routes {
    Routes::from(routes.into_axum_router().layer(layer_fn(OpenCalls)))
}

#[derive(Clone)]
struct OpenCalls<S>(S);

impl<S, B, R> Service<http::Request<B>> for OpenCalls<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>, Error = Infallible>,
    S::Future: Send + 'static,
    R: Body<Data = Bytes> + Send + 'static,
    R::Error: Into<StdError>,
{
    type Response = http::Response<tonic::body::Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let path = request.uri().path();
        let is_open = path == OPEN_TO_ALL || path.starts_with(STANDARD_SERVICES);
        let remote = request.extensions().get::<RemoteCertificate>();
        let admission = remote.map(RemoteCertificate::admission);
        let limited = admission.filter(|admission| is_open && !admission.is_admitted());
        let permit = match limited.map(|admission| admission.begin_open_call()) {
            Some(None) => return ready(Ok(too_many().into_http())).boxed(),
            permit => permit.flatten(),
        };
        let responding = self.0.call(request);
        Box::pin(async move {
            let response = responding.await?;
            let Some(permit) = permit else {
                return Ok(response.map(tonic::body::Body::new));
            };
            // The body owns the function, so the permit lasts until the response has ended.
            let holding = map_status(response, move |status| {
                let _held = &permit;
                status
            });
            Ok(holding.map(tonic::body::Body::new))
        })
    }
}

fn too_many() -> Status {
    let message = format!(
        "the connection has {UNAUTHENTICATED_CALLS_MAX} open calls without credentials, which is the limit: wait for one of \
         them, or make a call with credentials first"
    );
    ApiError::new(ErrorCode::Overloaded, message).into()
}
